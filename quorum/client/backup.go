package client

import (
	"context"
	"net/http"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// BackupStatus returns the state of a running backup. Address is HOST:PORT or a URL of `quorum backup run --health`.
func (c *Client) BackupStatus(ctx context.Context, address string) (*status.Backup, error) {
	var b status.Backup
	if err := c.call(ctx, http.MethodGet, address, status.BackupPath, nil, &b, false); err != nil {
		return nil, err
	}
	return &b, nil
}
