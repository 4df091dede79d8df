package remote

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

func newRead(e *Env) *cobra.Command {
	var from string
	var what client.ReadOptions
	cmd := &cobra.Command{
		Use:        "read",
		Short:      "Print the records of the log",
		SuggestFor: []string{"history", "consume"},
		Long: `Print the history of the log in order, including overwritten values until they are compacted. For current values use
"quorum get", "list" or "watch". A line is KEY, a tab, VALUE, or only KEY for a tombstone. A key or value that would break the
line or a terminal is quoted as in a shell: $'line 1\nline 2'.

With -o json each record is one line of JSON, with offset, epoch, timestamp and headers. Bytes that are not UTF-8 are also given
in base64. "quorum append --input json" reads these lines.

The command stops at the end of what was committed when it started, or later if compaction has replaced records: it never omits
a key. With --follow it waits for more until it is interrupted.`,
		Example: `  quorum read --bootstrap-server 127.0.0.1:9092
  quorum read --from latest --follow -o json --bootstrap-server 127.0.0.1:9092
  quorum read -o json --bootstrap-server 127.0.0.1:9092 | jq 'select(.key == "greeting")'   # the history of one key`,
		Annotations: map[string]string{program.WhenSuggested: `For the history of one key, pipe read -o json into jq 'select(.key == "KEY")'`},
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			t := targetOf(cmd, "bootstrap-server")
			return fmt.Errorf("read takes no key: for the current value, run %s; for the history, run %s", t.command("get", "--", args[0]), historyOf(t, args[0]))
		},
	}
	r := readerFlags(e, cmd)
	cmd.Flags().StringVar(&from, "from", "earliest", "where to begin: earliest, latest or an offset")
	cmd.Flags().BoolVarP(&what.Follow, "follow", "f", false, "wait for new records")
	o := program.OutputFlag(cmd)
	program.CheckFirst(cmd, func() (err error) {
		what.From, err = parseFrom(from)
		return err
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runRead(cmd.Context(), e, r, what, *o) }
	return cmd
}

// historyOf returns a pipeline that prints the records of one key.
func historyOf(t target, key string) string {
	literal, _ := json.Marshal(key) // a string cannot fail
	return t.command("read", "-o", "json") + shellquote.Command(" | jq %s", "select(.key == "+string(literal)+")")
}

func parseFrom(from string) (int64, error) {
	switch from {
	case "earliest":
		return client.FromEarliest, nil
	case "latest":
		return client.FromLatest, nil
	}
	offset, err := strconv.ParseInt(from, 10, 64)
	if err != nil || offset < 0 {
		return 0, fmt.Errorf("--from %q: expected earliest, latest or an offset of at least 0", from)
	}
	return offset, nil
}

func runRead(ctx context.Context, e *Env, r *remote, what client.ReadOptions, o program.Output) error {
	if what.Follow {
		defer e.RunsUntilSignal(ctx, r.logger(o, slog.LevelInfo))()
		var stop func()
		ctx, stop = e.EndWithOutput(ctx)
		defer stop()
	}
	log, err := r.openLog(ctx, what.From)
	if err != nil {
		return err
	}
	defer log.Close()
	out := bufio.NewWriter(e.Stdout)
	encoder := jsonLines(out)
	ctx, cancel := log.WithSilence(ctx, r.timeout)
	defer cancel()
	// A reader that starts at the beginning needs no warning: it has no older values that a missed
	// tombstone should delete.
	warned := what.From <= 0
	warnIfStale := sync.OnceFunc(func() { r.warnIfStale(log.Stale()) })
	warnOnce := func() {
		warnIfStale()
		if !warned && log.Compacted() {
			warned = true
			fmt.Fprintf(e.Stderr, "warning: the log is compacted from offset %d on, so tombstones older than delete.retention.ms "+
				"may be missing; for the current values use %s\n", what.From, r.command("list"))
		}
	}
	defer warnOnce()
	what.AllowStale = r.allowsStale()
	for rec, err := range log.Records(ctx, what) {
		warnOnce()
		if err != nil {
			err = errors.Join(out.Flush(), err)
			if what.Follow && errors.Is(err, context.Canceled) {
				return nil // an interrupt is the normal way to end --follow
			}
			return fmt.Errorf("read: %w", r.suggestStale(err))
		}
		if o == program.AsJSON {
			err = encoder.Encode(jsonOf(rec))
		} else {
			_, err = out.WriteString(lineOf(rec))
		}
		if err == nil && what.Follow {
			err = out.Flush() // the user is waiting for this record
		}
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
	}
	return out.Flush()
}
