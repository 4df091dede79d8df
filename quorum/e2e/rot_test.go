//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

var flips = flag.Int("flips", 6, "how many bits TestBitRot flips")

// Bits flip in the files of one member at a time, running or killed, while clients append. Each time the member
// must notice and recover without help. In the end no acknowledged record is lost, and every directory is intact.
func TestBitRot(t *testing.T) {
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("repeat with -seed %d (the machine's own timing is not repeated)", *seed)
	dice := rand.New(rand.NewPCG(*seed, 1))
	q := start(t, 3, "log.scrub.interval.ms=200", "metadata.log.max.record.bytes.between.snapshots=65536")
	q.settled()
	l := begin(t, q.bootstrap(), 2)
	for round := range *flips {
		l.run(*steady)
		p, _ := q.settled()
		if round%3 == 2 {
			p = q.members[(p.id+1)%3]
		}
		running := round%2 == 0
		if !running {
			p.kill()
		}
		before := strings.Count(p.said(), foundCorruption)
		t.Logf("member %d, running %v: %s", p.id, running, flipBit(t, dice, p))
		if running {
			q.await("the member to exit", func() bool { return strings.Contains(lastLine(p.said()), "LOG_CORRUPT") })
			p.kill()
		}
		if exec.Command(binary, "verify", p.data()).Run() == nil {
			t.Errorf("quorum verify finds no damage")
		}
		p.start()
		q.await("the member to report the corruption", func() bool {
			s := p.status()
			return s != nil && s.Disk.Corruption != nil && strings.Count(p.said(), foundCorruption) > before
		})
		q.settled()
		kept, _ := filepath.Glob(filepath.Join(p.data(), "*.damaged-*"))
		if len(kept) != 1 {
			t.Fatalf("quarantine directories: %v, want one", kept)
		}
		if err := os.RemoveAll(kept[0]); err != nil {
			t.Fatal(err)
		}
	}
	l.end()
	for _, p := range q.members {
		p.terminate()
		command(t, "verify", p.data())
	}
}

const foundCorruption = "Found corrupt data"

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// flipBit flips one bit of a batch in a member's newest snapshot or first segment. In half of the cases it is in
// the batch's offset or epoch, which have no checksum.
func flipBit(t *testing.T, dice *rand.Rand, p *process) string {
	t.Helper()
	segments, _ := filepath.Glob(filepath.Join(p.data(), topic+"-0", "*.log"))
	snapshots, _ := filepath.Glob(filepath.Join(p.data(), topic+"-0", "*.checkpoint"))
	snapshots = slices.DeleteFunc(snapshots, func(name string) bool { return strings.Contains(name, "00000000000000000000-") })
	name := segments[0]
	if len(snapshots) > 0 && dice.IntN(2) == 0 {
		name = snapshots[len(snapshots)-1]
	}
	raw, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	starts := []int{0}
	for b, err := range record.All(raw) {
		if err == nil {
			starts = append(starts, starts[len(starts)-1]+b.Size)
		}
	}
	i := dice.IntN(max(len(starts)-2, 1)) // not a snapshot's footer, whose offset and epoch nothing uses
	at := starts[i] + []int{7, 15, 30, starts[i+1] - starts[i] - 2}[dice.IntN(4)]
	if err := os.Chmod(name, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{raw[at] ^ 1<<dice.IntN(8)}, int64(at)); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("flipped a bit at position %d of %s, byte %d of a batch", at, filepath.Base(name), at-starts[i])
}
