package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// floor does only what every durable log with three members must do: send, check, write, sync, and
// wait for two copies. Member 0 leads.
type floor struct{ embedded }

func (floor) command(_ context.Context, c *cluster, m *member) ([]string, error) {
	return assignment{Kind: floorKind, Self: m, Voters: c.members[:voters]}.command()
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func runFloor(ctx context.Context, a assignment) error {
	log, err := os.Create(filepath.Join(a.Self.Dir, "log"))
	if err != nil {
		return err
	}
	leads, address := a.Self.ID == 0, a.Self.Peer
	if leads {
		address = a.Self.Client
	}
	l, err := listen(ctx, address)
	if err != nil {
		return err
	}
	ended := make(chan error)
	go func() { ended <- serveAdmin(a.Self, http.NewServeMux(), func() state { return state{Leads: leads} }) }()
	if !leads {
		go func() { ended <- followFloor(l, log) }()
		return <-ended
	}
	leader := &floorLeader{proposals: make(chan proposal, inFlightMax)}
	var followers []net.Conn
	for _, m := range a.Voters[1:] {
		var conn net.Conn
		if err := awaitChecked(ctx, "a follower", func() (bool, error) { conn, err = dial(ctx, m.Peer); return true, err }); err != nil {
			return err
		}
		followers = append(followers, conn)
		go func() { ended <- leader.hear(m.ID, conn) }()
	}
	go func() { ended <- leader.replicate(log, followers) }()
	go func() {
		ended <- serveClients(l, func(data []byte, done func(error)) { leader.proposals <- proposal{data, done} })
	}()
	return <-ended
}

type proposal struct {
	data []byte
	done func(error)
}

// floorLeader replicates blocks. A block holds the proposals that arrived during the previous sync.
type floorLeader struct {
	proposals chan proposal

	mu        sync.Mutex
	synced    [voters]int
	committed int
	waiting   [][]proposal
}

func (f *floorLeader) replicate(log *os.File, followers []net.Conn) error {
	frame := make([]byte, 8) // length and checksum, then the values
	for {
		block := []proposal{<-f.proposals}
		for len(f.proposals) > 0 {
			block = append(block, <-f.proposals)
		}
		frame = frame[:8]
		for _, p := range block {
			frame = append(frame, p.data...)
		}
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		binary.BigEndian.PutUint32(frame[4:], crc32.Checksum(frame[8:], castagnoli))
		f.mu.Lock()
		f.waiting = append(f.waiting, block)
		f.mu.Unlock()
		for _, conn := range followers {
			if _, err := conn.Write(frame); err != nil {
				return err
			}
		}
		if err := store(log, frame[4:]); err != nil {
			return err
		}
		f.confirm(0)
	}
}

// hear reads one byte for each block that the follower has synced.
func (f *floorLeader) hear(id int, conn net.Conn) error {
	for in := bufio.NewReader(conn); ; f.confirm(id) {
		if _, err := in.ReadByte(); err != nil {
			return err
		}
	}
}

// confirm notes that a member has synced one more block.
func (f *floorLeader) confirm(id int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.synced[id]++
	sorted := f.synced
	slices.Sort(sorted[:])
	for ; f.committed < sorted[voters/2]; f.committed++ {
		for _, p := range f.waiting[0] {
			p.done(nil)
		}
		f.waiting = f.waiting[1:]
	}
}

func followFloor(l net.Listener, log *os.File) error {
	conn, err := l.Accept()
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(conn, 64<<10)
	var frame []byte
	for {
		if frame, err = readFrame(in, frame); err != nil {
			return err
		}
		if binary.BigEndian.Uint32(frame) != crc32.Checksum(frame[4:], castagnoli) {
			return errors.New("a block has a wrong checksum")
		}
		if err := store(log, frame); err != nil {
			return err
		}
		if _, err := conn.Write(frame[:1]); err != nil {
			return err
		}
	}
}

func store(log *os.File, data []byte) error {
	if _, err := log.Write(data); err != nil {
		return err
	}
	return syscall.Fdatasync(int(log.Fd()))
}
