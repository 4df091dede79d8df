package fetch

import (
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/schedule"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// MaxSearchWait is how long a search by time waits for CPU time. Some clients leave the retry to the application, so it waits
// longer than a Fetch, but less than their timeouts.
const MaxSearchWait = 5 * time.Second

// Search responds to a ListOffsets by time, in the background.
func (s *Service) Search(r *Request, search *replica.Search) {
	s.member.Go(func() {
		found, err := s.scheduler.Search(search, s.member.Now().Add(MaxSearchWait))
		switch {
		case errors.Is(err, schedule.ErrBusy): // the offset -1 without an error would mean that there is no such record
			r.Responder.Reply(&wire.ListOffsetsResponse{Error: raft.OffsetNotAvailable}, wire.Extra{})
		case err != nil:
			r.fail(err)
		default:
			r.Responder.Reply(&wire.ListOffsetsResponse{Timestamp: found.Timestamp, Offset: found.Offset, LeaderEpoch: found.Epoch}, wire.Extra{})
		}
	})
}
