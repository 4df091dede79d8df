package follow

import (
	"context"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// A reader makes its next connection before it gives up the one that it has. Meanwhile a Table reads where it is, if its member
// allows that. Any other reader waits for a while, and then reads at the leader.

const maxRedirects = 3

// redirect moves to the member that a response names. Any member may name one, to shed load or because it is stopping.
func (r *Reader) redirect(ctx context.Context, node int32) error {
	r.redirects++
	if r.redirects > maxRedirects {
		r.PreferLeader()
	}

	// A load is better done at one member. A reader that is redirected although it has asked to stay must leave.
	following := r.ofTable && r.served && !r.isBehind()
	switch {
	case following && r.state.hasMember() && !r.stays():
		r.enter(settled)
		return r.stream.MoveTo(ctx, node, 0)
	case r.state == atFirstMember: // a new Table can still load here if the next member is too slow, which spares the leader
		r.enter(settled)
		return r.stream.MoveTo(ctx, node, r.settings.Timeout)
	default:
		r.enter(atLeader)
		return r.stream.LeaveFor(ctx, node)
	}
}

// continueMove settles the reader at its next member, if the connection is ready or becomes so during the move's pause.
func (r *Reader) continueMove(ctx context.Context) {
	switch ended, err := r.stream.ContinueMove(ctx, r.Position.Cluster); {
	case err != nil:
		r.stayUntil = time.Now().Add(sleep.Jitter(stayFor))
		r.noteDisconnect()
	case ended:
		r.enter(settled)
		r.stayUntil = time.Time{}
	}
}

// noteDisconnect sends the reader to the leader if a failure has disconnected its stream.
func (r *Reader) noteDisconnect() {
	if r.stream.Member() == "" {
		r.enter(atLeader)
	}
}

// fallBack leaves the reader's member, and reports whether there is another one to try before the leader.
func (r *Reader) fallBack() bool {
	r.enter(atLeader)
	if r.fellBack {
		return false
	}
	r.fellBack = r.stream.FallBack()
	return r.fellBack
}
