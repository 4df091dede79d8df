package client_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func openLog(t *testing.T, q *memquorum.Quorum, topic string) *client.Log {
	t.Helper()
	log, err := (&client.Client{Dial: q.Net.Dial, Topic: topic}).OpenLog(q.Addresses(config.Client), client.FromEarliest)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(log.Close)
	return log
}

func TestReadsThroughACompaction(t *testing.T) {
	for name, want := range map[string]string{"Records": "[a b c d]", "Read": "[a b]"} {
		t.Run(name, func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 1, Properties: compactSoon}, func(t *testing.T, q *memquorum.Quorum) {
				writer, log := openTable(t, q, q.Net.Dial, ""), openLog(t, q, "")
				for _, key := range []string{"a", "b", "c", "d"} {
					write(t, writer, key+"="+strings.Repeat("x", 600<<10)) // two of them exceed one response
				}
				keys := map[string]bool{}
				visit := func(r client.Record) error {
					if len(keys) == 0 {
						write(t, writer, "c=new", "d=new")
						time.Sleep(5 * time.Second) // until the snapshot has dropped the old values
					}
					keys[string(r.Key)] = true
					return nil
				}
				var err error
				if name == "Read" {
					err = log.Read(t.Context(), writer.Status().Offset, visit)
				} else {
					for r, failed := range log.Records(t.Context(), client.ReadOptions{}) {
						err = errors.Join(failed, visit(r))
					}
				}
				if got := fmt.Sprint(slices.Sorted(maps.Keys(keys))); got != want || err != nil {
					t.Errorf("got the keys %s, want %s: %v", got, want, err)
				}
			})
		})
	}
}

func TestRecordsEndAtWhatWasCommittedIfNothingIsCompacted(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer, keys := openTable(t, q, q.Net.Dial, ""), ""
		for _, key := range []string{"a", "b"} {
			write(t, writer, key+"="+strings.Repeat("x", 600<<10))
		}
		for r, err := range openLog(t, q, "").Records(t.Context(), client.ReadOptions{}) {
			if keys += string(r.Key); err != nil || len(keys) > 2 {
				t.Fatalf("got the keys %s: %v", keys, err)
			}
			write(t, writer, "later=1")
		}
	})
}

func TestClientsFindTheTopic(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1, Properties: []string{"topic.name=_schemas"}}, func(t *testing.T, q *memquorum.Quorum) {
		for _, topic := range []string{"", "_schemas"} {
			if _, err := openLog(t, q, topic).Append(t.Context(), []byte("n"), []byte("1")); err != nil {
				t.Errorf("with the topic %q: %v", topic, err)
			}
		}
		table := openTable(t, q, q.Net.Dial, "")
		if _, err := table.Update(t.Context(), "n", increment); err != nil {
			t.Error(err)
		}
		wantContent(t, table, "", "n=2")

		const want = "the quorum's topic is _schemas, not other"
		wrong := &client.Client{Dial: q.Net.Dial, Topic: "other"}
		wantError(t, second(wrong.OpenTable(t.Context(), q.Addresses(config.Client), client.TableOptions{})), want)
		wantError(t, second(openLog(t, q, "other").Append(t.Context(), []byte("n"), nil)), want)
		wantError(t, second(openLog(t, q, "other").End(t.Context())), want)
	})
}
