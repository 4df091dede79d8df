package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A transient error must not end a member. Each row makes one operation fail three times, and expects
// the member either to continue or to exit with a token. Package vfs has its own table for the retries
// of file operations.
func TestWhichErrorsAreFatal(t *testing.T) {
	const goesOn = ""
	notFound := &net.DNSError{Err: "no such host", Name: "q-1", IsNotFound: true}
	ill := &net.DNSError{Err: "server misbehaving", Name: "q-1", IsTemporary: true}
	for _, row := range []struct {
		place   string
		call    vfs.Op // the failing file operation, on a file with this suffix
		file    string
		errors  []error
		outcome string
	}{
		{"write to the log", vfs.OpWrite, ".log", []error{syscall.EINTR, syscall.EAGAIN, syscall.ENOMEM}, goesOn},
		{"write to the log once", vfs.OpWrite, ".log", []error{syscall.ENOSPC, syscall.EDQUOT}, goesOn}, // deleting the ballast frees space
		{"write to the log", vfs.OpWrite, ".log", []error{syscall.ENOSPC}, string(replica.DiskFull)},
		{"write to the log", vfs.OpWrite, ".log", []error{syscall.EIO}, string(storage.DiskIOError)},
		{"write to the log", vfs.OpWrite, ".log", []error{syscall.EROFS}, string(storage.NotWritable)},
		{"fsync the log", vfs.OpSync, ".log", []error{syscall.EINTR, syscall.ENOMEM, syscall.EIO, syscall.ENOSPC}, string(storage.DiskIOError)},
		{"note what is committed", vfs.OpCreate, "committed.tmp", []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOSPC}, goesOn},
		{"note what is committed", vfs.OpCreate, "committed.tmp", []error{syscall.EIO}, string(storage.DiskIOError)}, // even an idle leader must exit
		{"ask for free space", vfs.OpFreeSpace, "", []error{syscall.EINTR, syscall.EIO}, goesOn},
		{"listen", "", "", []error{syscall.EMFILE, syscall.EADDRNOTAVAIL, notFound, ill}, goesOn},
		{"listen", "", "", []error{syscall.EADDRINUSE}, string(PortInUse)},
		{"listen", "", "", []error{syscall.EACCES}, string(ListenFailed)},
		{"dial for a handoff", "", "", []error{syscall.EMFILE, syscall.ECONNREFUSED, syscall.EHOSTUNREACH, notFound, ill}, goesOn},
		{"dial", "", "", []error{syscall.EMFILE, syscall.ECONNREFUSED, syscall.EHOSTUNREACH, notFound, ill}, goesOn},
	} {
		for _, why := range row.errors {
			t.Run(fmt.Sprintf("%s/%v", row.place, why), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var left atomic.Int32 // remaining failures
					fail := func() error {
						if left.Add(-1) >= 0 {
							return why
						}
						return nil
					}
					c := &cluster{t: t, mayErr: true}
					if strings.HasPrefix(row.place, "dial") {
						c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
							if err := fail(); err != nil {
								return nil, &net.OpError{Op: "dial", Net: network, Err: err}
							}
							return c.connect(ctx, network, address)
						}
						c.form(3, 0)
						lost := c.leader()
						if row.place == "dial" {
							left.Store(3)
							c.killMember(lost)
						} else {
							target := c.members[(slices.Index(c.members, lost)+1)%3]
							c.post(lost, status.HandoffRequest{DryRun: true, Target: &status.ReplicaKey{NodeID: int32(target.ID)}}) // waits until a handoff is possible
							left.Store(3)
							c.post(lost, status.HandoffRequest{Target: &status.ReplicaKey{NodeID: int32(target.ID)}})
							c.await("the handoff to be over", func() bool { h := c.status(lost).Handoff; return h != nil && h.Done() })
							if h := c.status(lost).Handoff; h.Phase != status.Succeeded || h.To != int32(target.ID) {
								t.Errorf("the handoff to %d ended as %+v", target.ID, h)
							}
						}
						if p, _ := c.produceRaw(c.leader(), build(t, -1, -1, -1, 1), -1); p.ErrorCode != 0 {
							t.Errorf("an append to the next leader: %v", code(p.ErrorCode))
						}
						return
					}
					c.form(1, 0)
					m := c.leader()
					c.killMember(m)
					if row.place == "listen" {
						left.Store(3)
						m.listenError = fail
					}
					m.Disk = vfs.WithFaults(c.disk, func(call vfs.Call) error {
						if row.call != "" && call.Op == row.call && strings.HasSuffix(call.Path, row.file) {
							return fail()
						}
						return nil
					})
					c.start(m)
					if row.place == "listen" && row.outcome != goesOn {
						c.expectExit(m, row.outcome)
						return
					}
					c.leader()
					left.Store(3)
					if strings.HasSuffix(row.place, "once") {
						left.Store(1)
					}
					response, err := c.raw(m, produce(build(t, -1, -1, -1, 1), -1))
					if err == nil {
						err = code(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
					}
					if row.outcome != goesOn {
						c.expectExit(m, row.outcome)
					} else if err != nil {
						t.Errorf("an append: %v, want it to be taken", err)
					}
				})
			})
		}
	}
}

// expectExit waits for a member to end, with that token.
func (c *cluster) expectExit(m *testMember, token string) {
	c.t.Helper()
	err := m.Wait()
	if fatal, ok := errors.AsType[*Fatal](err); !ok || fatal.Token != raft.FatalReason(token) {
		c.t.Errorf("ended with %v, want %s", err, token)
	}
}
