// Command quorum runs a member of a replicated metadata log, and administers and reads a quorum. See package cli.
//
// Do not rely on the Go code of this command: it may change with any release.
package main

import (
	"os"

	"github.com/kraft-operator/kraft-operator/quorum/cli"

	_ "golang.org/x/crypto/x509roots/fallback" // for backups to S3: the container image has no CA certificates
)

func main() {
	limitMemory()
	relaxTimers()
	os.Exit(cli.Main())
}
