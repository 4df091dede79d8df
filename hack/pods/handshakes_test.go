package pods

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// handshakes follows the TCP handshakes that clients in this network namespace begin with port 9092.
// A kernel accepts or refuses a connection however busy the member is, so a handshake that stays
// open went to a Pod that is gone.
type handshakes struct {
	mu        sync.Mutex
	firstSeen map[string]time.Time // of the open ones, by local and remote address and inode
	longest   time.Duration        // since Mark
	record    time.Duration        // since the start
	recordBy  string
}

// handshakeMax allows for two retransmissions, because the kernel limits the rate of the ICMP
// messages with which a Service refuses connections.
const handshakeMax = 4 * time.Second

// poll reads the kernel's sockets. Java's are in the table for IPv6.
func (h *handshakes) poll() error {
	v4, err := os.ReadFile("/proc/net/tcp")
	v6, _ := os.ReadFile("/proc/net/tcp6") // IPv6 may be off
	h.update(time.Now(), string(v4)+string(v6))
	return err
}

func (h *handshakes) update(now time.Time, sockets string) {
	const clientPort, synSent = ":2384", "02"
	h.mu.Lock()
	defer h.mu.Unlock()

	open := map[string]time.Time{}
	for line := range strings.Lines(sockets) {
		f := strings.Fields(line)
		if len(f) < 10 || f[3] != synSent || !strings.HasSuffix(f[2], clientPort) {
			continue
		}

		socket := fmt.Sprintf("from %s to %s with inode %s", f[1], f[2], f[9])
		began, known := h.firstSeen[socket]
		if !known {
			began = now
		}
		open[socket] = began

		h.longest = max(h.longest, now.Sub(began))
		if now.Sub(began) > h.record {
			h.record = now.Sub(began)
			h.recordBy = socket + " at " + began.Format(time.TimeOnly)
		}
	}
	h.firstSeen = open
}

func (h *handshakes) Mark() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.longest = 0
}

func (h *handshakes) LongestGap() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.longest
}

// check fails if a client has waited for a Pod that was gone.
func (h *handshakes) check() (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.record >= handshakeMax {
		return "", fmt.Errorf("the connection %s got no response for %.1f s", h.recordBy, h.record.Seconds())
	}
	return fmt.Sprintf("the longest TCP handshake took %.1f s", h.record.Seconds()), nil
}

func TestOnlyAnUnansweredHandshakeWithAMemberFailsTheCheck(t *testing.T) {
	for name, c := range map[string]struct {
		remote, state string
		fails         bool
	}{
		"unanswered":      {remote: "0A00600A:2384", state: "02", fails: true},
		"established":     {remote: "0A00600A:2384", state: "01"},
		"to another port": {remote: "0A00600A:2385", state: "02"},
	} {
		line := fmt.Sprintf("0: 0100F40A:C350 %s %s 00000001:00000000 01:00000064 00000002 0 0 4711 2\n", c.remote, c.state)
		var h handshakes
		h.update(time.Unix(0, 0), line)
		h.update(time.Unix(5, 0), line)
		h.update(time.Unix(6, 0), "")
		if _, err := h.check(); (err != nil) != c.fails {
			t.Errorf("%s: got %v, want a failure: %t", name, err, c.fails)
		}
	}
}
