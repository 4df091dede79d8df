//go:build interop

package interop

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const differencesFile = "testdata/differences.md"

// TestAnswersEqualKafkas sends the same requests to Apache Kafka and to two quorums, one with Kafka's topic name and one with the
// default name. Every field of every response must be equal, unless testdata/differences.md gives a reason.
func TestAnswersEqualKafkas(t *testing.T) {
	inTurn(t, electing)
	broker := kafka(t, "kafka.Kafka")
	kafkas, named, unnamed := answers{}, answers{}, answers{}
	ran := t.Run("requests", func(t *testing.T) {
		for name, ask := range map[string]func(*testing.T){
			"Kafka":        func(t *testing.T) { startKafka(t, broker).askEverything(kafkas) },
			"custom name":  func(t *testing.T) { startPair(t, "flags").askEverything(named) },
			"default name": func(t *testing.T) { startPair(t, clusterMetadata.name).askEverything(unnamed) },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				ask(t)
			})
		}
	})
	if !ran {
		return
	}
	known := readDifferences(t)
	for name, got := range map[string]answers{"custom": named, "default": unnamed} {
		equal, explained := compare(t, kafkas, got, known)
		t.Logf("interop: %d requests with the %s topic name: %d responses equal Kafka's, %d differ as documented, %d differ without a reason",
			len(kafkas), name, equal, explained, len(kafkas)-equal-explained)
	}
	for _, d := range known {
		if !d.seen {
			t.Errorf("%s lists a difference that does not occur: %s", differencesFile, d.row)
		}
	}
}

// answers holds the response to each request.
type answers map[question]answer

// question names a request, such as Fetch/at-end, and its version.
type question struct {
	name    string
	version int16
}

// compare reports each field that differs without a reason, and counts the other responses.
func compare(t *testing.T, kafkas, got answers, known []*difference) (equal, explained int) {
	t.Helper()
	unexplained := map[string][]int16{} // the versions of each difference
	for q, want := range kafkas {
		fields := maps.Clone(want)
		maps.Copy(fields, got[q])
		same, ok := true, true
		for field := range fields {
			cells := [4]string{q.name, field, want.get(field), got[q].get(field)}
			if cells[2] == cells[3] {
				continue
			}
			same = false
			if !slices.ContainsFunc(known, func(d *difference) bool { return d.explains(cells) }) {
				text := fmt.Sprintf("%s: %s is %s in Kafka, and %s here", cells[0], cells[1], cells[2], cells[3])
				unexplained[text] = append(unexplained[text], q.version)
				ok = false
			}
		}
		switch {
		case same:
			equal++
		case ok:
			explained++
		}
	}
	for _, text := range slices.Sorted(maps.Keys(unexplained)) {
		t.Errorf("%s (versions %v)", text, slices.Sorted(slices.Values(unexplained[text])))
	}
	return equal, explained
}

// difference is a row of differencesFile.
type difference struct {
	row      string
	patterns [4]*regexp.Regexp // for the request, the field, Kafka's value and ours
	seen     bool
}

func (d *difference) explains(cells [4]string) bool {
	for i, pattern := range d.patterns {
		if !pattern.MatchString(cells[i]) {
			return false
		}
	}
	d.seen = true
	return true
}

func readDifferences(t *testing.T) (all []*difference) {
	t.Helper()
	for line := range strings.Lines(readFile(t, differencesFile)) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		d, cells := &difference{row: line}, strings.Split(line, "|")[1:]
		if len(cells) != len(d.patterns)+2 || strings.TrimSpace(cells[len(d.patterns)]) == "" {
			t.Fatalf("%s: want four patterns and a reason in %s", differencesFile, line)
		}
		for i := range d.patterns {
			quoted := regexp.QuoteMeta(strings.TrimSpace(cells[i]))
			d.patterns[i] = regexp.MustCompile("^(" + strings.NewReplacer("`, `", "|", "`", "", `\*`, ".*").Replace(quoted) + ")$")
		}
		all = append(all, d)
	}
	return all
}
