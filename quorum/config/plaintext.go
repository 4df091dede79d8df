package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// CheckPlaintext returns an error unless the member may run without an access file. Each listener
// must then be on loopback, or be named in listener.security.protocol.map. HEALTH serves no data.
func (c *Config) CheckPlaintext() error {
	var open []string
	for _, l := range c.Listeners {
		if l.Name != Health && !loopback(l.Host) && !slices.Contains(c.Plaintext, l.Name) {
			open = append(open, l.Name)
		}
	}
	if len(open) == 0 {
		return nil
	}

	entries := strings.Join(slices.Concat(c.Plaintext, open), ":PLAINTEXT,") + ":PLAINTEXT"
	return fmt.Errorf("without TLS, every client that reaches %s would have full access: "+
		"pass --access-file with the files of `quorum certificate`, or accept that with listener.security.protocol.map=%s",
		strings.Join(open, " or "), entries)
}

// loopback resolves no name, because its address can change after the check.
func loopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || (err == nil && address.IsLoopback())
}
