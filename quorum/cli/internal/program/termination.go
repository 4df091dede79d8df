package program

import "github.com/kraft-operator/kraft-operator/quorum/storage/vfs"

// terminationLog is where Kubernetes reads a container's termination message. It is written only if it
// exists.
const terminationLog = "/dev/termination-log"

// WriteTerminationLog tells Kubernetes why the process exits. The reason's text must begin with an error code.
// Errors are ignored, because standard error has the same message.
func (e *Env) WriteTerminationLog(reason error) {
	if there, _ := vfs.Exists(e.FS, terminationLog); there {
		_ = vfs.WriteFile(e.FS, terminationLog, []byte(reason.Error()+"\n"))
	}
}
