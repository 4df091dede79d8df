package client_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func openLimited(t *testing.T, q *memquorum.Quorum, o client.TableOptions) (*client.Table, error) {
	table, err := (&client.Client{Dial: q.Net.Dial}).OpenTable(t.Context(), q.Addresses(config.Client), o)
	if err == nil {
		t.Cleanup(table.Close)
	}
	return table, err
}

func TestOnlyTheEndOfTheLogCountsForMaxBytes(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		const limit = 10_000
		writer, value := openTable(t, q, q.Net.Dial, ""), strings.Repeat("x", 4000)
		options := client.TableOptions{MaxBytes: limit, KeepValue: func(key string) bool { return key != "unwanted" }}
		running, err := openLimited(t, q, options)
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			changes []string
			omitted string
		}{
			{[]string{"unwanted=" + value, "a=" + value, "b=" + value, "a=" + value}, "unwanted"},
			{[]string{"c=" + value, "d=" + value}, "c d unwanted"},
			{[]string{"a"}, "c d unwanted"},
			{[]string{"b"}, "unwanted"}, // the values that were left out are now the only ones
		} {
			for _, change := range step.changes {
				write(t, writer, change)
			}
			mustSync(t, running)
			fresh, err := openLimited(t, q, options)
			if err != nil {
				t.Fatal(err)
			}
			for name, table := range map[string]*client.Table{"running": running, "fresh": fresh} {
				var omitted []string
				for e := range table.List("") {
					if !e.HasValue([]byte(value)) || e.HasValue([]byte(value[1:]+"y")) || e.Size() != len(value) {
						t.Errorf("the %s table has a wrong value of %s", name, e.Key)
					}
					if e.Value == nil {
						omitted = append(omitted, e.Key)
					}
				}
				if got := strings.Join(omitted, " "); got != step.omitted {
					t.Errorf("after %.3q the %s table omits %q, want %q", step.changes, name, got, step.omitted)
				}
			}
		}
	})
}

func TestUpdateDoesNotOverwriteAnOmittedValue(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer := openTable(t, q, q.Net.Dial, "")
		write(t, writer, "count=41")
		table, err := openLimited(t, q, client.TableOptions{KeepValue: func(string) bool { return false }})
		if err != nil {
			t.Fatal(err)
		}
		_, err = table.Update(t.Context(), "count", func([]byte, bool) ([]byte, error) { return []byte("1"), nil })
		if err == nil || !strings.Contains(err.Error(), "KeepValue") {
			t.Errorf("got %v, want an error that names KeepValue", err)
		}
		mustSync(t, writer)
		wantContent(t, writer, "", "count=41")
	})
}

func TestMaxBytesAlsoLimitsTheKeys(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		var changes []string
		for i := range 100 {
			changes = append(changes, fmt.Sprint(i, "=1"))
		}
		write(t, openTable(t, q, q.Net.Dial, ""), changes...)
		if _, err := openLimited(t, q, client.TableOptions{MaxBytes: 10_000}); !errors.Is(err, client.ErrTooManyKeys) {
			t.Errorf("got %v, want ErrTooManyKeys", err)
		}
	})
}
