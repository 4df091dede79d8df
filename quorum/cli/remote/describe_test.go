package remote

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// Kafka's tool omits the directory id of a static voter, which has none.
func TestDescribeStatusNamesMembersAsKafkasToolDoes(t *testing.T) {
	var out strings.Builder
	err := showStatus(&out, &client.Quorum{
		Voters:    []client.Replica{{NodeID: 1, DirectoryID: "AAAAAAAAAAAAAAAAAAAAAA", Endpoints: []client.Endpoint{{Name: "CONTROLLER", Host: "q-1", Port: 9093}}}},
		Observers: []client.Replica{{NodeID: 9, DirectoryID: "b8tRS7h4TJ2Vt43Dp85v2A"}},
	}, target{})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		`CurrentVoters:         [{"id":1,"endpoints":["CONTROLLER://q-1:9093"]}]` + "\n",
		`CurrentObservers:      [{"id":9,"directoryId":"b8tRS7h4TJ2Vt43Dp85v2A"}]` + "\n",
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("got\n%swant the line %s", out.String(), line)
		}
	}
}

// Ages use only the leader's clock, which may differ from the client's. Covers PR-37 of the
// conformance index.
func TestAgesInDescribeReplication(t *testing.T) {
	for _, off := range []time.Duration{0, time.Hour, -time.Hour} {
		now := time.Now().Add(off).UnixMilli()
		var out strings.Builder
		err := showReplication(&out, &client.Quorum{
			Voters: []client.Replica{
				{NodeID: 1, Status: "Follower", LastFetchTimestamp: now - 250, LastCaughtUpTimestamp: now - 1250},
				{NodeID: 2, Status: "Leader", LastFetchTimestamp: now, LastCaughtUpTimestamp: now},
			},
			Observers: []client.Replica{{NodeID: 3, Status: "Observer", LastFetchTimestamp: now - 2, LastCaughtUpTimestamp: -1}},
		}, target{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for line := range strings.Lines(out.String()) {
			got = append(got, strings.Join(strings.Fields(line), " "))
		}
		if want := []string{"1 0 0 250ms ago 1.25s ago Follower", "2 0 0 0s ago 0s ago Leader", "3 0 0 2ms ago never Observer"}; !slices.Equal(got[1:], want) {
			t.Errorf("a leader's clock that is off by %v: got %q, want %q", off, got[1:], want)
		}
	}
}

func TestAges(t *testing.T) {
	const now = 10_000
	for millis, want := range map[int64]string{-1: "never", 10_000: "0s ago", 9_500: "500ms ago", 0: "10s ago"} {
		if got := age(millis, now); got != want {
			t.Errorf("age(%d) = %q, want %q", millis, got, want)
		}
	}
}

func TestStatusTellsOfALostDisk(t *testing.T) {
	const (
		lost   = "Node 2 votes with directory B and runs with directory C: its disk was lost, or is not mounted.\n"
		doubt  = "This may be temporary after an election: check again in a few seconds.\n"
		wayOut = `To let it vote with its current directory:
  quorum voter remove --node-id 2 --directory-id B
  quorum voter add --node-id 2
`
	)
	for name, row := range map[string]struct {
		voterFetched, observerFetched int64
		want                          string
	}{
		"the voter is silent":                      {1000, 9000, lost + wayOut},
		"the voter has not fetched from this one":  {-1, 9000, lost + doubt + wayOut},
		"the observer is its former disk":          {9000, 2000, ""},
		"both run, and the observer was the later": {8600, 9000, ""},
	} {
		q := &client.Quorum{
			Voters:    []client.Replica{{NodeID: 1, DirectoryID: "A", LastFetchTimestamp: 9000}, {NodeID: 2, DirectoryID: "B", LastFetchTimestamp: row.voterFetched}},
			Observers: []client.Replica{{NodeID: 2, DirectoryID: "C", LastFetchTimestamp: row.observerFetched}},
		}
		var out strings.Builder
		if err := showStatus(&out, q, target{program: "quorum"}); err != nil {
			t.Fatal(err)
		}
		_, said, _ := strings.Cut(out.String(), "\n\n")
		if diff := cmp.Diff(row.want, said); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", name, diff)
		}
	}
}

func TestCatchUpTimeOfAFollowerThatFetchesIsUnknown(t *testing.T) {
	for fetched, want := range map[int64]string{-1: "never", 9_500: "unknown"} {
		r := client.Replica{Status: "Follower", LastFetchTimestamp: fetched, LastCaughtUpTimestamp: -1}
		if got := caughtUpAge(r, 10_000); got != want {
			t.Errorf("with the last Fetch at %d: got %q, want %q", fetched, got, want)
		}
	}
}
