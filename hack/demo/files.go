package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const routesFile = "files/routes.yaml"

// changeFile shows the application's file before and after a run of quorum apply.
func (d *demo) changeFile(ctx context.Context) (string, error) {
	const oldHost, newHost = "shop.example.com", "store.example.com"
	apply, err := d.Applier(ctx)
	if err != nil {
		return "", err
	}
	before, err := d.printRoutes("before the change")
	if err != nil {
		return "", err
	}

	d.Printf("   $ quorum apply ./routes --prefix=routes/   # with %s for %s", newHost, oldHost)
	began := time.Now()
	if err := apply(map[string]string{"routes.yaml": strings.ReplaceAll(before, oldHost, newHost)}); err != nil {
		return "", err
	}
	if err := d.AwaitFile(ctx, routesFile, newHost); err != nil {
		return "", err
	}
	delay := time.Since(began).Milliseconds()

	_, err = d.printRoutes(fmt.Sprintf("%d ms later", delay))
	return fmt.Sprintf("%s → %s in %d ms, including the login of quorum apply", oldHost, newHost, delay), err
}

func (d *demo) printRoutes(when string) (string, error) {
	content, err := os.ReadFile(filepath.Join(d.Files.Root, routesFile))
	if err != nil {
		return "", err
	}

	d.Printf("   the application's /%s, %s:", routesFile, when)
	for line := range strings.SplitSeq(strings.TrimSpace(string(content)), "\n") {
		d.Printf("     | %s", line)
	}
	return string(content), nil
}
