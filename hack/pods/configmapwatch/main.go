// Configmapwatch is the peer of quorum sync in make bench-files: a sidecar that watches one ConfigMap
// at the API server, and keeps its keys as files.
//
//	configmapwatch NAME DIR
//
// It replaces the link DIR/current in one step, so a reader gets each change whole. It does only what
// the benchmark needs: it has no probe or metrics, and exits when its watch ends.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
)

const serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount/"

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: configmapwatch NAME DIR")
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "configmapwatch:", watch(context.Background(), os.Args[1], os.Args[2]))
	os.Exit(1)
}

// watch returns the reason why the watch has ended.
func watch(ctx context.Context, name, dir string) error {
	authority, authorityErr := os.ReadFile(serviceAccount + "ca.crt")
	namespace, namespaceErr := os.ReadFile(serviceAccount + "namespace")
	token, tokenErr := os.ReadFile(serviceAccount + "token")
	if err := errors.Join(authorityErr, namespaceErr, tokenErr); err != nil {
		return err
	}

	// From version 0, the first event has the current object.
	query := url.Values{"watch": {"true"}, "resourceVersion": {"0"}, "fieldSelector": {"metadata.name=" + name}}
	target := url.URL{
		Scheme:   "https",
		Host:     net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")),
		Path:     fmt.Sprintf("/api/v1/namespaces/%s/configmaps", namespace),
		RawQuery: query.Encode(),
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))

	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	config.RootCAs.AppendCertsFromPEM(authority)
	response, err := (&http.Transport{TLSClientConfig: config}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("watch the ConfigMap %s: %s", name, response.Status)
	}
	return follow(response.Body, dir)
}

// follow publishes the data of each event.
func follow(events io.Reader, dir string) error {
	for decoder := json.NewDecoder(events); ; {
		var event struct {
			Type   string
			Object struct{ Data map[string]string }
		}
		if err := decoder.Decode(&event); err != nil {
			return fmt.Errorf("read an event: %w", err)
		}
		if event.Type != "ADDED" && event.Type != "MODIFIED" {
			return fmt.Errorf("got an event of the type %s", event.Type)
		}

		if err := publish(dir, event.Object.Data); err != nil {
			return err
		}
	}
}

// publish writes the files into a new directory, points the link at that, and removes the previous one.
func publish(dir string, files map[string]string) error {
	version, err := os.MkdirTemp(dir, "version-")
	if err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(version, name), []byte(text), 0o600); err != nil {
			return err
		}
	}

	current, next := filepath.Join(dir, "current"), filepath.Join(version, "..next")
	previous, _ := os.Readlink(current) // the first version has none
	if err := os.Symlink(filepath.Base(version), next); err != nil {
		return err
	}
	if err := os.Rename(next, current); err != nil || previous == "" {
		return err
	}
	return os.RemoveAll(filepath.Join(dir, previous))
}
