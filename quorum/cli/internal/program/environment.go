package program

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// The environment variables that are defaults for flags.
const (
	EnvServer           = "QUORUM_BOOTSTRAP_SERVER"
	EnvController       = "QUORUM_BOOTSTRAP_CONTROLLER"
	EnvConfig           = "QUORUM_COMMAND_CONFIG"
	EnvControllerConfig = "QUORUM_CONTROLLER_COMMAND_CONFIG" // overrides EnvConfig for CONTROLLER listeners
	EnvTopic            = "QUORUM_TOPIC"
)

// IgnoresEnvironment is the annotation of a command that finds its quorum by name (see remote.ByName). Such a
// command ignores the QUORUM_ environment variables, which may be meant for another quorum.
const IgnoresEnvironment = "ignores the environment"

// FlagsFromEnvironment sets each flag that was not given from the first of its variables that is not empty.
func (e *Env) FlagsFromEnvironment(cmd *cobra.Command, variables map[string][]string) error {
	if cmd.Annotations[IgnoresEnvironment] != "" {
		return nil
	}
	for flag, names := range variables {
		for _, name := range names {
			if value, ok := e.LookupEnv(name); ok && strings.TrimSpace(value) != "" && !cmd.Flags().Changed(flag) {
				if err := cmd.Flags().Set(flag, strings.TrimSpace(value)); err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
			}
		}
	}
	return nil
}
