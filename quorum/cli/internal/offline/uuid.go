package offline

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// randomUUID is what -o json prints.
type randomUUID struct {
	UUID string `json:"uuid"`
}

func newRandomUUID(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "random-uuid",
		Short: "Print a new id for a quorum or a directory",
		Long: `Print a new id for a quorum or a directory, as kafka-storage random-uuid does. The id is never one that Kafka reserves, and
never starts with a dash.

Give each quorum its own cluster id. Members of two quorums with the same id can mistake each other for peers.`,
		Example: `  quorum random-uuid
  CLUSTER_ID=$(quorum random-uuid)`,
		Args: cobra.NoArgs,
	}
	o := program.OutputFlag(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		// A directory id also serves as a cluster id, because Kafka generates both the same way. It is a
		// version 4 UUID, and none of the ids that Kafka reserves is one.
		id, err := storage.NewDirectoryID(nil)
		if err != nil {
			return err
		}
		if *o == program.AsJSON {
			return program.PrintJSON(e.Stdout, randomUUID{id.String()})
		}
		_, err = fmt.Fprintln(e.Stdout, id)
		return err
	}
	return cmd
}
