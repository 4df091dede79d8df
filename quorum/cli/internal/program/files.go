package program

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// ReadConfig reads and checks a member's properties file.
func (e *Env) ReadConfig(name string) (*config.Config, error) {
	data, err := e.ReadFile(name, config.MaxBytes)
	if err != nil {
		return nil, err
	}
	if name == "-" {
		name = "standard input"
	}
	hostname, ok := e.LookupEnv("HOSTNAME") // in a container, this variable holds its host name
	if !ok {
		hostname, _ = os.Hostname()
	}
	return config.Parse(name, data, config.Host{LookupEnv: e.LookupEnv, Hostname: hostname})
}

// ReadFile reads a whole file; "-" is standard input. It fails as soon as it has read more than limit
// bytes.
func (e *Env) ReadFile(name string, limit int64) ([]byte, error) {
	in := e.Stdin
	if name != "-" {
		f, err := e.FS.Open(name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, Cause(err))
		}
		defer f.Close()
		if stream, ok := f.(io.Reader); ok {
			in = stream // read sequentially: it may be a pipe, as in --config <(envsubst <template)
		} else {
			in = io.NewSectionReader(f, 0, limit+1)
		}
	}
	data, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, Cause(err))
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s: it is larger than %d bytes: is it the right file?", name, limit)
	}
	return data, nil
}

// Cause strips the operation and path from an error of package os, for callers that name the file
// themselves.
func Cause(err error) error {
	if p, ok := errors.AsType[*os.PathError](err); ok {
		return p.Err
	}
	return err
}
