package program

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
)

// Interactive reports whether a user can see a question and answer it. A redirection of any stream indicates a script.
func (e *Env) Interactive() bool {
	in, ok := e.Stdin.(*os.File)
	return ok && IsTerminal(in) && IsTerminal(e.Stdout) && IsTerminal(e.Stderr)
}

// Confirm asks a question, and reports whether the answer is yes. Any other answer means no, and so do the end of the input and
// an interrupt.
func (e *Env) Confirm(ctx context.Context, question string) bool {
	fmt.Fprintf(e.Stderr, "%s [y/N] ", question)
	line, err := bufio.NewReader(e.Stdin).ReadString('\n')
	if err != nil {
		fmt.Fprintln(e.Stderr)
		return false
	}
	answer := strings.ToLower(strings.TrimSpace(line))
	return ctx.Err() == nil && (answer == "y" || answer == "yes")
}
