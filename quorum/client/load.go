package client

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/clientconfig"
)

// Load returns a Client that is configured by a client.properties file, or by a directory that contains one, such as a mounted
// user Secret. It reads bootstrap.servers, client.rack, and the TLS and SASL keys of Kafka's Java client. Stores may be PEM,
// PKCS12 or JKS.
//
// The Client reads the files again for each new connection. Once they have changed, their TLS and SASL keys replace Security.
func Load(path string) (*Client, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, identity.ClientFile)
	}
	c, loaded, err := load(path)
	if err != nil {
		return nil, err
	}
	c.GetSecurity = func() *Security {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			return nil // a pipe can be read only once
		}
		if latest, content, err := load(path); err == nil && !bytes.Equal(content, loaded) {
			return latest.Security
		}
		return nil
	}
	return c, nil
}

// load also returns the content of all files that it has read.
func load(path string) (*Client, []byte, error) {
	var content []byte
	s, err := clientconfig.Read(path, func(name string) ([]byte, error) {
		data, err := readSmallFile(name)
		content = append(content, data...)
		return data, err
	})
	if err != nil {
		return nil, nil, err
	}
	c := &Client{Bootstrap: s.Bootstrap, Rack: s.Rack}
	if s.TLS != nil {
		c.Security = &Security{TLS: s.TLS, User: s.User, Password: s.Password}
	}
	return c, content, nil
}

func readSmallFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, config.MaxBytes+1))
	if len(data) > config.MaxBytes {
		return nil, fmt.Errorf("%s is larger than %d bytes: is it the right file?", name, config.MaxBytes)
	}
	return data, err
}
