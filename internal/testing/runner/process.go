//go:build linux

package runner

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Process is a background program whose output goes to a log file.
type Process struct {
	Name string // of the log file, without its extension
	PID  int
	Done chan struct{} // closed when the process has exited
	Err  error         // how it exited; valid once Done is closed

	cmd *exec.Cmd
	log string
}

// Start starts a command, and appends its output to a file. The process is killed when the test ends, and a failed test shows
// the end of the file.
func Start(t testing.TB, log string, cmd *exec.Cmd) *Process {
	t.Helper()
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd.Stdout = file
	cmd.Stderr = file
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &Process{Name: strings.TrimSuffix(filepath.Base(log), ".log"), PID: cmd.Process.Pid, Done: make(chan struct{}), cmd: cmd, log: log}
	go func() {
		p.Err = cmd.Wait()
		close(p.Done)
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			text := p.Text()
			t.Logf("the end of %s's log:\n%s", p.Name, text[max(0, len(text)-2000):])
		}
	})
	return p
}

// Send sends a signal, unless the process has exited.
func (p *Process) Send(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// Kill sends SIGKILL, and waits for the process to exit.
func (p *Process) Kill() {
	p.Send(syscall.SIGKILL)
	<-p.Done
}

// Text returns the log so far.
func (p *Process) Text() string {
	text, _ := os.ReadFile(p.log) // Start has created it
	return string(text)
}

// Says waits until the process has written something that matches, and returns that line.
func (p *Process) Says(t testing.TB, pattern string) string {
	t.Helper()
	want := regexp.MustCompile(".*(?:" + pattern + ").*")
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if line := want.FindString(p.Text()); line != "" {
			return line
		}
	}
	t.Fatalf("after a minute still waiting for %s to say %s", p.Name, pattern)
	return ""
}
