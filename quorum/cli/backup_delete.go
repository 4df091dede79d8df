package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// historyDeletion is what `quorum backup delete -o json` prints.
type historyDeletion struct {
	History string          `json:"history"`
	Owner   string          `json:"owner,omitempty"`
	Chains  []*backup.Chain `json:"chains"`
	Deleted bool            `json:"deleted"`
}

func newBackupDelete(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete URL --history NAME",
		Short: "Delete a history that is no longer written",
		Long: `Show the chains of a history, and with --confirm delete them. After an interruption, run the command again.

` + locationHelp,
		Example: `  quorum backup delete s3://backups/orders --history b8tRS7h4TJ2Vt43Dp85v2A.host-1 --confirm`,
	}
	l, o := locationFlags(e, cmd), program.OutputFlag(cmd)
	var d historyDeletion
	cmd.Flags().StringVar(&d.History, "history", "", "the history to delete")
	confirmed := cmd.Flags().Bool("confirm", false, "delete it")
	program.CheckFirst(cmd, func() error {
		d.History = strings.TrimSuffix(d.History, "/") // as a shell completes a directory
		if d.History == "" {
			return errors.New("--history is missing: expected a name from quorum backup list")
		}
		return nil
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := d.run(cmd, l, *confirmed); err != nil {
			return err
		}
		if *o == program.AsJSON {
			return program.PrintJSON(e.Stdout, d)
		}
		outcome := "Nothing was deleted. To delete these chains permanently, add --confirm."
		if d.Deleted {
			outcome = "These chains were deleted. A running backup notices within ten minutes."
		}
		_, err := fmt.Fprintf(e.Stdout, "%s\n%s%s\n", historyTitle(d.History, d.Owner), chainTable(d.Chains), outcome)
		return err
	}
	return cmd
}

func (d *historyDeletion) run(cmd *cobra.Command, l *location, confirmed bool) error {
	catalog, _, err := l.catalog(cmd)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(catalog.Histories, func(h *backup.History) bool { return h.Name == d.History }); i >= 0 {
		d.Owner = catalog.Histories[i].Owner
	}
	d.Chains, err = catalog.Deletable(cmd.Context(), d.History)
	if err != nil || !confirmed {
		return err
	}
	progress := l.env.ProgressLine()
	defer progress.End()
	for i, chain := range d.Chains { // oldest first, so that an interruption never makes an older point the latest
		progress.Show("deleting chain %d of %d", i+1, len(d.Chains))
		if err := catalog.Delete(cmd.Context(), chain); err != nil {
			return fmt.Errorf("chain %s: %w", chain.Name, err)
		}
	}
	d.Deleted = true
	return nil
}
