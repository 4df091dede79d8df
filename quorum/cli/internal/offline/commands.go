// Package offline implements the commands that work on a directory and need no running quorum, such as format, verify and
// recover.
//
// Do not rely on this package: it may change with any release.
package offline

import (
	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// Env holds everything outside the process that a command may use.
type Env = program.Env

// Commands returns the commands of this package.
func Commands(e *Env) []*cobra.Command {
	return []*cobra.Command{newRandomUUID(e), newFormat(e), newDump(e), newVerify(e), newRecover(e), newCertificate(e)}
}
