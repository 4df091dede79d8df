package client

import (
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
// PKCS12 or JKS. The file is read once: call Load again after the credentials have changed.
func Load(path string) (*Client, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, identity.ClientFile)
	}
	s, err := clientconfig.Read(path, readSmallFile)
	if err != nil {
		return nil, err
	}
	c := &Client{Bootstrap: s.Bootstrap, Rack: s.Rack}
	if s.TLS != nil {
		c.Security = &Security{TLS: s.TLS, User: s.User, Password: s.Password}
	}
	return c, nil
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
