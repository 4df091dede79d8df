package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	batches "github.com/kraft-operator/kraft-operator/quorum/record"
)

type applyFlags struct {
	prefix        string
	prune, dryRun bool
}

// applied is what -o json prints. The lists hold keys.
type applied struct {
	Created   []string `json:"created"`
	Updated   []string `json:"updated"`
	Deleted   []string `json:"deleted"`
	Kept      []string `json:"kept"` // by --prune, because no file can represent them
	Unchanged int      `json:"unchanged"`
	DryRun    bool     `json:"dryRun"`
	Offset    int64    `json:"offset"` // of the first record; -1 if nothing was written
}

var errOneBatch = fmt.Errorf("the changes do not fit into one transaction of %d MiB (or message.max.bytes), "+
	"so nothing was written: apply each subdirectory to its own prefix", client.MaxRecordBytes>>20)

func newApply(e *Env) *cobra.Command {
	var f applyFlags
	cmd := &cobra.Command{
		Use:   "apply DIR --prefix PREFIX",
		Short: "Write the files of a directory as keys",
		Long: `Write each file below DIR to the key PREFIX + its path. One transaction writes the differences, which are printed. The
command skips .git, and refuses links that lead out of DIR.`,
		Example: `  quorum apply ./flags --prefix flags/ --prune --bootstrap-server 127.0.0.1:9092`,
		Args:    program.OneArg("DIR"),
	}
	r := remoteFlags(e, cmd, "bootstrap-server", clientAddresses)
	cmd.Flags().StringVar(&f.prefix, "prefix", "", `prefix of the keys; "flags" means "flags/" (required)`)
	cmd.Flags().BoolVar(&f.prune, "prune", false, "delete the keys below the prefix that have no file")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only print the differences")
	o := program.OutputFlag(cmd)
	program.CheckFirst(cmd, func() error {
		f.prefix = keyfiles.Prefix(f.prefix)
		switch {
		case !cmd.Flags().Changed("prefix"):
			return errors.New("--prefix is missing: expected the prefix of the keys, such as flags/")
		case f.prune && f.prefix == "":
			return errors.New("--prune needs a --prefix that is not empty: it would delete all other keys of the quorum")
		}
		return nil
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		result, err := r.apply(cmd.Context(), args[0], f)
		switch {
		case errors.Is(err, client.ErrUnknownOutcome):
			return program.WithExitCode(fmt.Errorf("%w; run the command again", err), program.UnknownOutcome)
		case err != nil:
			return fmt.Errorf("apply %s: %w", args[0], err)
		case *o == program.AsJSON:
			return program.PrintJSON(program.Screen(e.Stdout), result)
		}
		_, err = io.WriteString(program.Screen(e.Stdout), result.String())
		return err
	}
	return cmd
}

func (r *remote) apply(ctx context.Context, dir string, f applyFlags) (*applied, error) {
	files, err := keyfiles.Read(dir)
	if err != nil {
		return nil, err
	}
	if f.prune && len(files) == 0 {
		return nil, fmt.Errorf("it has no files, so --prune would delete all keys below %q: is it the right directory?", f.prefix)
	}
	t, err := r.openTable(ctx, f.prefix)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	wanted := map[string][]byte{} // nil deletes the key
	var kept map[string]error
	if f.prune {
		var existing []keyfiles.File
		existing, kept = keyfiles.FromEntries(f.prefix, t.List(f.prefix))
		for _, file := range existing {
			wanted[f.prefix+file.Path] = nil
		}
	}
	for _, file := range files {
		wanted[f.prefix+file.Path] = append([]byte{}, file.Data...)
		delete(kept, f.prefix+file.Path)
	}
	var result *applied
	offset, err := t.Txn(ctx, func(tx *client.Tx) (err error) {
		result, err = writeDifferences(tx, wanted, f)
		return err
	})
	if rejected, ok := errors.AsType[*client.Error](err); ok && rejected.Code == batches.MessageTooLarge {
		return nil, errOneBatch
	}
	if err != nil {
		return nil, err
	}
	result.Offset = offset
	result.Kept = append([]string{}, slices.Sorted(maps.Keys(kept))...)
	return result, nil
}

// writeDifferences reads all wanted keys, so that two concurrent runs cannot leave a mix of their files.
func writeDifferences(tx *client.Tx, wanted map[string][]byte, f applyFlags) (*applied, error) {
	a := &applied{Created: []string{}, Updated: []string{}, Deleted: []string{}, DryRun: f.dryRun}
	size := 0
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		value := wanted[key]
		switch current, exists := tx.Get(key); {
		case value == nil && !exists:
			continue
		case value == nil:
			a.Deleted = append(a.Deleted, key)
		case !exists:
			a.Created = append(a.Created, key)
		case !bytes.Equal(current.Value, value):
			a.Updated = append(a.Updated, key)
		default:
			a.Unchanged++
			continue
		}
		size += len(key) + len(value)
		switch {
		case size > client.MaxRecordBytes:
			return nil, errOneBatch
		case f.dryRun:
		case value == nil:
			tx.Delete(key)
		default:
			tx.Put(key, value)
		}
	}
	return a, nil
}

// String lists the differences, and ends with a summary.
func (a *applied) String() string {
	var b strings.Builder
	list := func(format string, keys []string) {
		for _, key := range keys {
			fmt.Fprintf(&b, format, program.QuoteText([]byte(key), true))
		}
	}
	list("create  %s\n", a.Created)
	list("update  %s\n", a.Updated)
	list("delete  %s\n", a.Deleted)
	list("keep    %s (no file can represent it)\n", a.Kept)
	fmt.Fprintf(&b, "%d created, %d updated, %d deleted, %d unchanged", len(a.Created), len(a.Updated), len(a.Deleted), a.Unchanged)
	if a.DryRun {
		b.WriteString(" (dry run: nothing was written)")
	}
	return b.String() + "\n"
}
