package admin

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/published"
)

// clockOnly is a Member whose last view was published at time 0.
type clockOnly struct {
	Member
	now raft.Instant
}

func (m clockOnly) View() *published.View { return &published.View{} }
func (m clockOnly) Now() raft.Instant     { return m.now }

func TestLivezFailsOnlyWhenTheLoopIsStuck(t *testing.T) {
	for age, want := range map[time.Duration]int{0: http.StatusOK, HungAfter: http.StatusOK, HungAfter + 1: http.StatusServiceUnavailable} {
		w := httptest.NewRecorder()
		(&Handlers{Member: clockOnly{now: raft.Instant(age)}}).Health().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/livez", nil))
		if w.Code != want {
			t.Errorf("%v after the last round /livez returns %d %q, want %d", age, w.Code, w.Body, want)
		}
	}
}
