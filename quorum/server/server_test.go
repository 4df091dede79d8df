package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// An opaque topic of another name takes records without a key, as Kafka's own peers write them.
func TestOpaqueTopicOfAnotherName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, topic: "registry"}
		c.form(3, 0, "topic.mode=opaque", "topic.id=0123456789abcdefghijkA")
		c.leader()
		client := c.client(kgo.DefaultProduceTopic("registry"))
		for i := range 10 {
			c.append(client, &kgo.Record{Value: fmt.Appendf(nil, "%d", i)})
		}
		reader := c.client(load.FromStart("registry"))
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for next := 0; next < 10; {
			fetches := reader.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				if r.Key != nil || string(r.Value) != fmt.Sprint(next) {
					t.Fatalf("record %d is %q=%q", next, r.Key, r.Value)
				}
				next++
			}
		}
	})
}
