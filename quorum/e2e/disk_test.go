//go:build e2e && linux

package e2e

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

const (
	volumeBytes  = 34 << 20 // with the ballast
	reserveBytes = "log.reserve.bytes=2097152"
)

// mount gives a member a small ext4 of its own, in a file.
func (p *process) mount() { p.mountOf(volumeBytes) }

func (p *process) mountOf(size int64) {
	p.t.Helper()
	image := filepath.Join(p.dir, "image")
	if err := errors.Join(os.MkdirAll(p.dir, 0o755), os.WriteFile(image, nil, 0o600), os.Truncate(image, size)); err != nil {
		p.t.Fatal(err)
	}
	// Reserve no blocks for root, since the members run as root here.
	if out, err := exec.Command("mkfs.ext4", "-q", "-m", "0", image).CombinedOutput(); err != nil {
		need.Missing(p.t, "this machine cannot make an ext4 in a file: %v\n%s", err, out)
	}
	p.mountVolume("-o", "loop", image)
}

// mountMemory gives a member a file system in memory, which can be made larger while it is in use.
func (p *process) mountMemory(size int64) {
	p.t.Helper()
	p.mountVolume("-t", "tmpfs", "-o", fmt.Sprintf("size=%d", size), "tmpfs")
}

// mountVolume runs mount with these arguments and the member's mount point, and unmounts when the test ends.
func (p *process) mountVolume(args ...string) {
	p.t.Helper()
	if os.Getuid() != 0 {
		need.Missing(p.t, "only root may mount the small file systems that this test fills")
	}
	p.volume = "volume"
	point := filepath.Join(p.dir, p.volume)
	if err := os.MkdirAll(point, 0o755); err != nil {
		p.t.Fatal(err)
	}
	if out, err := exec.Command("mount", append(args, point)...).CombinedOutput(); err != nil {
		need.Missing(p.t, "this machine cannot mount %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	p.t.Cleanup(func() {
		if out, err := exec.Command("umount", "--lazy", point).CombinedOutput(); err != nil {
			p.t.Errorf("umount %s: %v\n%s", point, err, out)
		}
	})
}

// enlarge resizes the file system of mountMemory.
func (p *process) enlarge(size int64) {
	p.t.Helper()
	if err := p.resize(size); err != nil {
		p.t.Fatal(err)
	}
}

// resize fails while the files take more than size.
func (p *process) resize(size int64) error {
	if out, err := exec.Command("mount", "-o", fmt.Sprintf("remount,size=%d", size), filepath.Join(p.dir, p.volume)).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (p *process) filler() string { return filepath.Join(p.dir, p.volume, "filler") }

func (p *process) freeBytes() int64 {
	p.t.Helper()
	var st syscall.Statfs_t
	if err := syscall.Statfs(filepath.Join(p.dir, p.volume), &st); err != nil {
		p.t.Fatal(err)
	}
	return int64(st.Bavail) * st.Bsize
}

// fill uses up the members' volumes to the last byte. A member that notices releases its preallocated
// space, so fill takes that too.
func (q *quorum) fill(members ...*process) {
	q.t.Helper()
	for _, p := range members {
		p.takeFreeBytes()
	}
	for _, p := range members {
		q.await("a member to notice its full disk", func() bool {
			p.takeFreeBytes() // it may have released its preallocated space in the meantime
			s := p.status()
			return s != nil && s.Disk.Full
		})
	}
	// A member also tries a snapshot, which frees space when it succeeds or fails.
	taken := time.Now()
	q.await("no byte to be free for a while", func() bool {
		for _, p := range members {
			if p.freeBytes() > 0 || usage(q.t, p.data()).partial > 0 {
				p.takeFreeBytes()
				taken = time.Now()
			}
		}
		return time.Since(taken) > 300*time.Millisecond
	})
}

func (p *process) takeFreeBytes() {
	p.t.Helper()
	f, err := os.OpenFile(p.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer f.Close()
	block := make([]byte, 1<<10)
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		p.t.Fatal(err)
	}
	for free := p.freeBytes(); ; free /= 2 { // the file system needs some of it for the file itself
		if free < int64(len(block)) {
			n, err := f.WriteAt(block, size)
			size += int64(n)
			if errors.Is(err, syscall.ENOSPC) {
				break
			} else if err != nil {
				p.t.Fatal(err)
			}
			free = p.freeBytes()
			continue
		}
		err := syscall.Fallocate(int(f.Fd()), 0, size, free)
		if err == nil {
			size += free
			free = 2 * p.freeBytes()
		} else if !errors.Is(err, syscall.ENOSPC) {
			p.t.Fatal(err)
		}
	}
	if err := f.Sync(); err != nil {
		p.t.Fatal(err)
	}
}

// drain frees the space that fill has used.
func (p *process) drain() {
	p.t.Helper()
	if err := os.Remove(p.filler()); err != nil {
		p.t.Fatal(err)
	}
}

// livesOn fails the test if a member has exited by itself.
func (q *quorum) livesOn() {
	q.t.Helper()
	for _, p := range q.members {
		if strings.Contains(p.said(), "DISK_FULL") {
			q.t.Errorf("member %d has ended", p.id)
		}
		q.await("all members to be there", func() bool { return p.status() != nil })
	}
}

// get returns the status code and the body of a path on the HEALTH listener.
func (p *process) get(path string) (int, string) {
	p.t.Helper()
	r, err := quiet.Get("http://" + p.health() + path)
	if err != nil {
		p.t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return r.StatusCode, string(body)
}

// ST-01: the leader's disk fills up completely and suddenly. Another voter leads within three seconds.
// The member keeps running, and catches up soon after it has space again.
func TestDiskFullOnTheLeader(t *testing.T) {
	q := startOn(t, 3, (*process).mount, reserveBytes)
	old, _ := q.settled()
	l := begin(t, q.bootstrap(), 4)
	l.run(*steady)
	// ends counts the EndQuorumEpoch requests that the others got.
	ends := func() (n float64) {
		for _, p := range q.members {
			if p != old {
				if got := p.metric(`quorum_requests_total{listener="CONTROLLER",request="EndQuorumEpoch"}`); !math.IsNaN(got) {
					n += got
				}
			}
		}
		return n
	}
	before, began := ends(), time.Now()
	old.takeFreeBytes()
	q.await("another leader", func() bool {
		old.takeFreeBytes() // it releases its preallocated space
		s := old.status()
		return s != nil && s.Role == "Follower" && s.Leader != nil && s.Disk.Full && s.Disk.BelowReserve
	})
	if took := time.Since(began); took > 3*time.Second {
		t.Errorf("another leads after %v, want at most 3s", took)
	}
	q.fill(old)
	if ends() == before {
		t.Error("no member received an EndQuorumEpoch: the full leader did not leave by itself")
	}
	if got := old.metric("quorum_disk_full"); got != 1 {
		t.Errorf("with a full disk quorum_disk_full is %v, want 1", got)
	}
	if code, why := old.get("/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(why, "disk") {
		t.Errorf("with a full disk /readyz answers %d %q, want 503 and the disk", code, why)
	}
	for range 5 {
		l.run(*steady)
	}
	if s := old.status(); s == nil || s.Disk.FreeBytes != 0 {
		t.Errorf("the full member says %+v", s)
	}
	old.drain()
	q.awaitFor(10*time.Second, "the old leader to have everything", func() bool {
		s := old.status()
		return s != nil && s.Ready && !s.Disk.BelowReserve
	})
	if code, why := old.get("/readyz"); code != http.StatusOK {
		t.Errorf("with free space again /readyz answers %d %q", code, why)
	}
	q.settled()
	q.livesOn()
	l.end()
}

// ST-02: all disks are completely full, and all members are restarted. They keep running, but none
// campaigns. Once one has space, the others may vote for it. Once two have, appends continue. No
// acknowledged record is lost, and no repair or restart is needed.
func TestDiskFullEverywhere(t *testing.T) {
	q := startOn(t, 3, (*process).mount, reserveBytes)
	q.settled()
	l := begin(t, q.bootstrap(), 4)
	l.run(*steady)
	q.fill(q.members...)
	q.livesOn()
	for _, p := range q.members {
		p.kill()
	}
	for _, p := range q.members {
		p.start()
	}
	epochs := map[int]int32{}
	q.await("all to be back, in one epoch", func() bool {
		for _, p := range q.members {
			s := p.status()
			if s == nil || !s.Disk.Full {
				return false
			}
			epochs[p.id] = s.Epoch
		}
		return epochs[0] == epochs[1] && epochs[1] == epochs[2] // an election may have started while the disks filled up
	})
	before := l.Count()
	time.Sleep(10 * time.Second) // several election timeouts, in which nothing may happen
	q.livesOn()
	for _, p := range q.members {
		if s := p.status(); s != nil && (s.Role == "Leader" || s.Epoch != epochs[p.id] || s.Disk.FreeBytes != 0) {
			t.Errorf("without free space member %d is %s of epoch %d, was in %d: %+v", p.id, s.Role, s.Epoch, epochs[p.id], s.Disk)
		}
	}
	if n := l.Count(); n != before {
		t.Errorf("%d appends were acknowledged without space anywhere", n-before)
	}
	q.members[1].drain()
	time.Sleep(2 * time.Second) // unless its log is behind, the full members vote for it
	for _, p := range q.members {
		if s := p.status(); s != nil && s.Role == "Leader" {
			t.Logf("member %d leads epoch %d, with the vote of a member that has no space", p.id, s.Epoch)
		}
	}
	q.members[2].drain()
	began := time.Now()
	l.run(*steady)
	t.Logf("appends went on %v after two had space", time.Since(began).Round(time.Millisecond))
	q.livesOn()
	q.members[0].drain()
	q.settled()
	q.livesOn()
	l.end()
}
