package cli

import (
	"context"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// Main runs the process's own arguments in the process's own world.
func Main() int { return MainOf(newRoot) }

// MainOf does so for another program, whose root has commands of Remote. The root may change what it is given.
func MainOf(root func(*Env) *cobra.Command) int {
	ctx, stop := withSignals(context.Background())
	defer stop()
	env := Env{
		Called: called(os.Args[0]), Args: os.Args[1:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, LookupEnv: os.LookupEnv, FS: vfs.OS,
		Listen: (&net.ListenConfig{}).Listen, Dial: new(transport.Dialer).Dial,
		OutliveReaders: func() { signal.Ignore(syscall.SIGPIPE) },
	}
	return run(ctx, &env, root(&env))
}

// called is how a person calls the program again that was started by this name.
func called(name string) string {
	if strings.Contains(name, "go-build") { // made by go run, which removes it at the end
		return "go run ./quorum"
	}
	return name
}

// interrupted is the cause of a context that a signal has ended.
type interrupted struct{ signal syscall.Signal }

func (i interrupted) Error() string {
	if i.signal == syscall.SIGINT {
		return "interrupted"
	}
	return "ended by signal " + i.signal.String()
}

// withSignals returns a context that ends with the first signal that asks the process to end. A closed terminal is one, unless
// nohup said otherwise. The second signal ends the process at once, as it would without us.
func withSignals(parent context.Context) (context.Context, context.CancelFunc) {
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, cancel := context.WithCancelCause(parent)
	got := make(chan os.Signal, 1)
	signal.Notify(got, signals...)
	go func() {
		select {
		case s := <-got:
			number, _ := s.(syscall.Signal)
			cancel(interrupted{number})
		case <-ctx.Done():
		}
		signal.Stop(got)
	}()
	return ctx, func() { cancel(nil) }
}

func (e *Env) ignoreSIGPIPE() {
	if e.OutliveReaders != nil {
		e.OutliveReaders()
	}
}

// handlesShutdown is the annotation of a command that ends in its own time once its context has: it has to clean up.
const handlesShutdown = "ends by itself"

// interruptGrace is how long an interrupted command may take to say what came of its work. After that the process ends, whatever
// holds the command: a keyboard, a full pipe, a disk that does not answer.
const interruptGrace = 500 * time.Millisecond

func interruptible(cmd *cobra.Command, args []string, run func(*cobra.Command, []string) error) error {
	ctx := cmd.Context()
	done := make(chan error, 1)
	go func() { done <- run(cmd, args) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(interruptGrace):
		return context.Cause(ctx)
	}
}

// Exit codes, beside 0 and 1. docs/cli.md lists them.
const (
	badUsage       = 2   // the command line is wrong: nothing was done
	unknownOutcome = 3   // what was asked may have been done, or not
	signalled      = 128 // and the number of the signal, as a shell has it
)

// exitCode is an error that ends the process with a code of its own.
//
//nolint:errname // the word for what it adds to an error
type exitCode struct {
	error
	code int
}

func (e exitCode) Unwrap() error { return e.error }
