package program

import (
	"fmt"
	"io"
	"strings"
	"time"
)

// ProgressLine shows the progress of long work on standard error. On a terminal it is one line that is
// erased at the end; in a log or pipe it is an occasional line. It uses no escape sequences, so it
// works on any terminal.
type ProgressLine struct {
	out      io.Writer
	terminal bool
	every    time.Duration
	last     time.Time // when progress was last shown, or else when the work started
	width    int       // length of the line that is shown
}

const (
	progressOnTerminal = 500 * time.Millisecond
	progressInLog      = 10 * time.Second
)

func (e *Env) ProgressLine() *ProgressLine {
	p := &ProgressLine{out: e.Stderr, every: progressInLog, last: time.Now()}
	p.terminal = IsTerminal(e.Stderr)
	if p.terminal {
		p.every = progressOnTerminal
	}
	return p
}

// Show prints the progress, unless it was printed recently.
func (p *ProgressLine) Show(format string, args ...any) {
	now := time.Now()
	if now.Sub(p.last) < p.every {
		return
	}
	p.last = now
	text := fmt.Sprintf(format, args...)
	if !p.terminal {
		fmt.Fprintln(p.out, text)
		return
	}
	fmt.Fprint(unprotected(p.out), "\r")
	fmt.Fprintf(p.out, "%-*s", p.width, text)
	p.width = max(p.width, len(text))
}

// End erases the line.
func (p *ProgressLine) End() {
	if p.width > 0 {
		fmt.Fprintf(unprotected(p.out), "\r%s\r", strings.Repeat(" ", p.width))
		p.width = 0
	}
}
