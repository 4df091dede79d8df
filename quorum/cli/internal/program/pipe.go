package program

import (
	"context"
	"io/fs"
	"os"
	"sync"
	"time"
)

// HasPipedInput reports whether standard input is a pipe or a file, and not a terminal or the null device.
func (e *Env) HasPipedInput() bool {
	f, ok := e.Stdin.(*os.File)
	if !ok {
		return e.Stdin != nil
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&fs.ModeCharDevice == 0
}

// EndWithOutput is for a command that may write nothing for a long time. When the reader of standard output is gone, it
// ends the process by SIGPIPE, as the next write would. If the process ignores that signal, it cancels the context.
func (e *Env) EndWithOutput(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	f, ok := unprotected(e.Stdout).(*os.File)
	if !ok {
		return ctx, cancel
	}
	var polling sync.WaitGroup
	polling.Go(func() {
		defer cancel()
		for !lostReader(f) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
		_, _ = f.WriteString("\n") // this write fails, and raises the signal
	})
	return ctx, func() {
		cancel()
		polling.Wait()
	}
}
