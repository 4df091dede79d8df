package remote

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	batches "github.com/kraft-operator/kraft-operator/quorum/record"
)

func newDelete(e *Env) *cobra.Command {
	var byPrefix bool
	cmd := &cobra.Command{
		Use:        "delete KEY",
		Short:      "Delete a key",
		SuggestFor: []string{"rm", "remove", "unset"},
		Long: `Delete a key, by appending a tombstone. If the key does not exist, the command says so and succeeds. Earlier values stay
in the log until it is compacted.

With --prefix it reads the keys that start with KEY, and deletes them in one transaction of at most 8 MiB. A key that is
created meanwhile stays.` + conditionHelp,
		Example: `  quorum delete flags/old --bootstrap-server 127.0.0.1:9092
  quorum delete --prefix flags/ --bootstrap-server 127.0.0.1:9092`,
	}
	r := remoteFlags(e, cmd, "bootstrap-server", clientAddresses)
	cmd.Flags().BoolVar(&byPrefix, "prefix", false, "delete all keys that start with KEY")
	c, o := conditionFlags(cmd), program.OutputFlag(cmd)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case byPrefix && c.isSet():
			return errors.New("--prefix cannot be combined with the --if flags, which apply to one key")
		case byPrefix && len(args) == 1 && args[0] == "":
			return errors.New("the prefix is empty, and would match every key: to delete all, run " + deleteInSteps)
		}
		return oneKey(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if byPrefix {
			return deletePrefix(cmd.Context(), e, r, args[0], *o)
		}
		if !c.isSet() {
			t, err := r.openTableKeeping(cmd.Context(), args[0], noValues)
			if err != nil {
				return err
			}
			t.Close()
			if _, exists := t.Get(args[0]); !exists {
				warn(e, missingKeyHint(t, args[0], "delete --prefix"))
				return printResult(e, *o, nothingAppended, fmt.Sprintf("key %q does not exist: nothing was deleted", args[0]))
			}
		}
		return runPut(cmd.Context(), e, r, appendFlags{tombstone: true}, args, c, *o)
	}
	return cmd
}

const deleteInSteps = "quorum list --keys-only [PREFIX] | quorum append --input keys"

var nothingAppended = appended{FirstOffset: -1, LastOffset: -1}

func deletePrefix(ctx context.Context, e *Env, r *remote, prefix string, o program.Output) error {
	t, err := r.openTableKeeping(ctx, prefix, noValues)
	if err != nil {
		return err
	}
	defer t.Close()
	var keys []string
	// The transaction has no conditions, so a busy key cannot make it retry.
	first, err := t.Txn(ctx, func(tx *client.Tx) error {
		keys = nil
		for found := range t.List(prefix) {
			tx.Delete(found.Key)
			keys = append(keys, found.Key)
		}
		return nil
	})
	n := len(keys)
	rejected, _ := errors.AsType[*client.Error](err)
	switch {
	case errors.Is(err, client.ErrUnknownOutcome):
		return program.WithExitCode(fmt.Errorf("%w; check with quorum list", err), program.UnknownOutcome)
	case rejected != nil && rejected.Code == batches.MessageTooLarge:
		return fmt.Errorf("the tombstones of %d keys do not fit into one batch, so nothing was deleted: use a longer prefix, "+
			"or delete them without a transaction: %s", n, deleteInSteps)
	case err != nil:
		return err
	case n == 0:
		warn(e, patternHint(prefix, "delete --prefix"))
		return printResult(e, o, nothingAppended, fmt.Sprintf("no key starts with %q: nothing was deleted", prefix))
	}
	warn(e, widePrefixHint(prefix, keys))
	result := appended{Records: n, Deletions: n, FirstOffset: first, LastOffset: first + int64(n) - 1}
	return printResult(e, o, result, "deleted "+program.Plural(n, "key"))
}
