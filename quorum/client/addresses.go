package client

import (
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
)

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
		return nil, failure.ErrNoBootstrap
	}
	return kept, nil
}
