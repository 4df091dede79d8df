package main

import (
	"flag"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/released"
	"github.com/kraft-operator/kraft-operator/quorum/cli/remote"
)

var update = flag.Bool("update", false, "add new names to testdata/commands.txt")

// Every command and flag is recorded, and none is ever removed.
func TestReleasedCommandsStay(t *testing.T) {
	released.CheckCommands(t, "testdata/commands.txt", newRoot(&cluster{}, &remote.Env{}), *update)
}
