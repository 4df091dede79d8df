package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

var errNoBootstrap = errors.New("there is no bootstrap server: give at least one address as HOST:PORT")

// servers returns the bootstrap addresses of a Log or Table.
func (c *Client) servers(bootstrap []string) ([]string, error) {
	if len(bootstrap) == 0 {
		bootstrap = c.Bootstrap
	}
	return withoutEmpty(bootstrap)
}

// withoutEmpty drops the empty addresses that strings.Split returns for an unset variable or a trailing comma.
func withoutEmpty(bootstrap []string) ([]string, error) {
	kept := slices.DeleteFunc(slices.Clone(bootstrap), func(address string) bool { return strings.TrimSpace(address) == "" })
	if len(kept) == 0 {
		return nil, errNoBootstrap
	}
	return kept, nil
}

// withSource adds to the failure of a connection where its address comes from, unless the caller has given that address.
func withSource(err error, address string, bootstrap []string) error {
	_, responded := errors.AsType[*Error](err)
	if err == nil || responded || slices.Contains(bootstrap, address) {
		return err
	}
	return fmt.Errorf("%w (a member advertises this address; if that member is running, check the network and its advertised.listeners)", err)
}
