package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// appended is what -o json prints.
type appended struct {
	Records     int   `json:"records"`
	Deletions   int   `json:"deletions"`   // of those records
	FirstOffset int64 `json:"firstOffset"` // -1: nothing was appended
	LastOffset  int64 `json:"lastOffset"`
}

// appendFlags say what is to be appended.
type appendFlags struct {
	input     string
	valueFile string
	tombstone bool
}

const appendName = "append"

func newAppend(e *Env) *cobra.Command {
	var f appendFlags
	cmd := &cobra.Command{
		Use:   appendName + " [KEY VALUE]",
		Short: "Append one record, or lines of standard input",
		Long: `Append one record, or each line of standard input: KEY, a tab, VALUE. A line without a tab deletes its key; empty
lines are skipped.

Everything else in a line is taken as it is, but for one form: $'line 1\nline 2' is how "quorum read" writes a value that a line
cannot hold, and is read as that value. So the output of "quorum read" can be appended elsewhere. With --input json the input
is JSON instead, as "quorum read -o json" writes it, with headers and times.

A record that was appended is on a majority of the voters' disks. Records keep their order. If one fails, the command stops and
says how many were appended before it; one that nobody acknowledged in time may have been appended all the same. It goes on
for as long as it gets on: --timeout is for silence.`,
		Example: `  quorum append greeting hello --bootstrap-server 127.0.0.1:9092
  quorum append offset -5 --bootstrap-server 127.0.0.1:9092
  quorum append --bootstrap-server 127.0.0.1:9092 -- greeting --hello   # after -- nothing is a flag
  quorum append greeting --delete --bootstrap-server 127.0.0.1:9092
  quorum append schema --value-file schema.json --bootstrap-server 127.0.0.1:9092
  printf 'a\t1\nb\t2\na\n' | quorum append --bootstrap-server 127.0.0.1:9092
  quorum read -o json --bootstrap-server q-0:9092 | quorum append --input json --bootstrap-server 127.0.0.1:9092`,
		Args: func(_ *cobra.Command, args []string) error { return f.check(args) },
	}
	r := e.remoteFlags(cmd, "bootstrap-server", "CLIENT addresses of one or more members: HOST:PORT,…")
	cmd.Flags().StringVarP(&f.input, "input", "i", "text", "form of standard input: text or json")
	cmd.Flags().StringVar(&f.valueFile, "value-file", "", "file with the value of KEY; -: standard input")
	cmd.Flags().BoolVar(&f.tombstone, "delete", false, "delete KEY: append a record without a value")
	o := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		records, err := e.recordsToAppend(f, args)
		if err != nil {
			return err
		}
		return e.append(cmd.Context(), r, records, *o)
	}
	return cmd
}

// check validates the number of arguments against the flags.
func (f appendFlags) check(args []string) error {
	alone := f.tombstone || f.valueFile != ""
	switch {
	case f.input != "text" && f.input != "json":
		return fmt.Errorf("--input %q: want text or json", f.input)
	case f.tombstone && f.valueFile != "":
		return errors.New("--delete and --value-file exclude each other: a deletion has no value")
	case alone && len(args) != 1:
		return fmt.Errorf("%s: --delete and --value-file need one, KEY", plural(len(args), "argument"))
	case !alone && len(args) == 1:
		return errors.New("1 argument: KEY needs a VALUE, --value-file FILE or --delete; without arguments, records are read from standard input")
	case len(args) > 2:
		return fmt.Errorf("%d arguments: want KEY and VALUE; a text with spaces needs quotes", len(args))
	case len(args) > 0 && args[0] == "":
		return errors.New("KEY is empty: a record needs a key")
	}
	return nil
}

func (e *Env) recordsToAppend(f appendFlags, args []string) (iter.Seq2[input, error], error) {
	if len(args) == 0 {
		if f.input == "json" {
			return readJSON(e.Stdin), nil
		}
		return readLines(e.Stdin), nil
	}
	one := input{Record: client.Record{Key: []byte(args[0])}}
	if f.valueFile != "" {
		value, err := e.readFile(f.valueFile, client.MaxRecordBytes)
		if err != nil {
			return nil, err
		}
		one.Value = value
	} else if !f.tombstone {
		one.Value = []byte(args[1])
	}
	return func(yield func(input, error) bool) { yield(one, nil) }, nil
}

func (e *Env) append(ctx context.Context, r *remote, records iter.Seq2[input, error], o output) error {
	log, err := r.openLog(ctx, client.FromEarliest)
	if err != nil {
		return err
	}
	defer log.Close()
	// An interrupt stops the input. Appends in flight get a moment to finish, so that their outcome is
	// known.
	work, cancel := log.WithSilence(context.WithoutCancel(ctx), r.timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace/2, cancel) })()
	a := &appender{ctx: ctx, work: work, log: log, progress: e.progressLine(), result: appended{FirstOffset: -1, LastOffset: -1}}
	ended := a.all(records)
	err = cmp.Or(a.wait(), ended)
	a.progress.end()
	if err != nil {
		return fmt.Errorf("append: %w (%s)", err, a.summary())
	}
	if o == asJSON {
		return PrintJSON(e.Stdout, a.result)
	}
	_, err = fmt.Fprintln(e.Stdout, a.result)
	return err
}

// String is the summary that the command prints.
func (a appended) String() string {
	var s string
	switch {
	case a.Records == 0:
		return "appended nothing: standard input was empty"
	case a.Records == 1:
		s = fmt.Sprintf("appended at offset %d", a.FirstOffset)
	default:
		s = fmt.Sprintf("appended %d records, offsets %d to %d", a.Records, a.FirstOffset, a.LastOffset)
	}
	switch {
	case a.Deletions == 0:
	case a.Records == 1:
		s += "; it deletes its key"
	case a.Deletions == a.Records:
		s += "; each deletes its key: none has a value after a tab"
	case a.Deletions == 1:
		s += "; 1 of them deletes its key"
	default:
		s += fmt.Sprintf("; %d of them delete their keys", a.Deletions)
	}
	return s
}

// openLog opens the log and checks that a member responds.
func (r *remote) openLog(ctx context.Context, from int64) (*client.Log, error) {
	log, err := r.client().OpenLog(r.bootstrap, from)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	if err := log.Ping(ctx); err != nil {
		log.Close()
		if e, ok := errors.AsType[*client.Error](err); ok && e.Code == wire.SaslAuthenticationFailed {
			return nil, errors.New("the login was refused: SASL_AUTHENTICATION_FAILED: check the user and password in --command-config")
		}
		return nil, fmt.Errorf("no member answers: %w", err)
	}
	return log, nil
}

// appender appends many records concurrently and counts the outcomes.
type appender struct {
	ctx, work context.Context //nolint:containedctx // the command's and the appends'; an appender does not outlive them
	log       *client.Log
	progress  *progressLine

	mu     sync.Mutex
	result appended // before the first failure
	after  int      // records that were in flight when one failed, and were appended
	err    error    // the first failure
}

// all appends records until the input ends, an append fails, or the context ends. It does not wait for
// more input then, which may never come. It returns only errors from reading the input.
func (a *appender) all(records iter.Seq2[input, error]) error {
	type item struct {
		input
		err error
	}
	next := make(chan item)
	go func() {
		defer close(next)
		for r, err := range records {
			select {
			case next <- item{r, err}:
			case <-a.ctx.Done():
				return
			case <-a.work.Done():
				return
			}
		}
	}()
	for !a.failed() {
		select {
		case r, more := <-next:
			if !more || r.err != nil {
				return r.err
			}
			a.log.AppendRecord(a.work, r.Record, func(offset int64, err error) { a.done(r.input, offset, err) })
		case <-a.ctx.Done():
			return context.Cause(a.ctx)
		case <-a.work.Done():
			return a.abortReason()
		}
	}
	return nil
}

func (a *appender) failed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err != nil
}

func (a *appender) fail(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err == nil {
		a.err = err
	}
}

// done counts the outcome of one record. Records finish in order.
func (a *appender) done(r input, offset int64, err error) {
	if err != nil {
		if a.work.Err() != nil {
			err = a.abortReason() // instead of the last attempt's error
		} else if r.number > 0 {
			err = &inputError{r.unit, r.number, err}
		}
		a.fail(err)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		a.after++
		return
	}
	if a.result.Records++; a.result.FirstOffset < 0 {
		a.result.FirstOffset = offset
	}
	if r.Value == nil {
		a.result.Deletions++
	}
	a.result.LastOffset = offset
	a.progress.show("appended %d records, up to offset %d", a.result.Records, offset)
}

// abortReason explains why the appends were abandoned.
func (a *appender) abortReason() error {
	if a.ctx.Err() != nil {
		return context.Cause(a.ctx)
	}
	err := context.Cause(a.work)
	if silence, ok := errors.AsType[*client.SilenceError](err); ok {
		err = fmt.Errorf("nothing was acknowledged within %s", silence.Limit)
		if trouble := a.log.Trouble(); trouble != nil {
			err = fmt.Errorf("%w: %w", err, trouble)
		}
	}
	return err
}

// wait blocks until all appends in flight have finished, and returns the first failure.
func (a *appender) wait() error {
	flushed := a.log.Flush(a.work)
	if a.work.Err() != nil {
		a.fail(a.abortReason())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return a.err
	}
	return flushed
}

// summary says how many records were appended, so that the user knows where to resume.
func (a *appender) summary() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := "1 record was appended"
	if a.result.Records != 1 {
		s = fmt.Sprintf("%d records were appended", a.result.Records)
	}
	if a.after > 0 {
		s += fmt.Sprintf(", and %d after it", a.after)
	}
	return s
}
