package client_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A program keeps the current values in memory, and changes one by compare-and-set.
func ExampleTable() {
	quorum := startQuorum()
	defer quorum.stop()
	ctx := context.Background()

	c := client.Client{} // or client.Load("/etc/quorum-user"), for a mounted user Secret
	table, err := c.OpenTable(ctx, quorum.Client, client.TableOptions{Prefix: "flags/"})
	if err != nil {
		log.Panic(err)
	}
	defer table.Close()
	if _, err := table.Put(ctx, "flags/regions", []byte("eu")); err != nil {
		log.Panic(err)
	}
	addRegion := func(old []byte, _ bool) ([]byte, error) { return fmt.Appendf(nil, "%s,us", old), nil }
	if _, err := table.Update(ctx, "flags/regions", addRegion); err != nil {
		log.Panic(err)
	}
	for e := range table.List("") {
		fmt.Printf("%s = %s\n", e.Key, e.Value)
	}
	// Output: flags/regions = eu,us
}

// A program appends to the log, and reads it from the beginning.
func Example() {
	quorum := startQuorum()
	defer quorum.stop()
	ctx := context.Background()

	c := client.Client{}
	l, err := c.OpenLog(quorum.Client, client.FromEarliest) // such as 127.0.0.1:9092
	if err != nil {
		log.Panic(err)
	}
	defer l.Close()
	if _, err := l.Append(ctx, []byte("greeting"), []byte("hello")); err != nil {
		log.Panic(err)
	}
	for r, err := range l.Records(ctx, client.ReadOptions{}) {
		if err != nil {
			log.Panic(err)
		}
		fmt.Printf("%s = %s\n", r.Key, r.Value)
	}
	// Output: greeting = hello
}

// A program appends many records concurrently. They may take as long as they make progress: only ten
// seconds of silence cancel them.
func ExampleLog_WithSilence() {
	quorum := startQuorum()
	defer quorum.stop()

	l, err := new(client.Client).OpenLog(quorum.Client, client.FromEarliest)
	if err != nil {
		log.Panic(err)
	}
	defer l.Close()
	ctx, cancel := l.WithSilence(context.Background(), 10*time.Second)
	defer cancel()
	appended := 0
	for i := range 1000 {
		l.AppendAsync(ctx, fmt.Appendf(nil, "key-%d", i), []byte("value"), func(_ int64, err error) {
			if err != nil {
				log.Panic(err)
			}
			appended++
		})
	}
	if err := l.Flush(ctx); err != nil {
		log.Panic(err)
	}
	fmt.Println(appended, "records are on a majority of the voters' disks")
	// Output: 1000 records are on a majority of the voters' disks
}

// The leader reports the voters and each member's progress.
func ExampleClient_DescribeQuorum() {
	quorum := startQuorum()
	defer quorum.stop()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	q, err := new(client.Client).DescribeQuorum(ctx, quorum.Controller) // such as 127.0.0.1:9093
	if err != nil {
		log.Panic(err)
	}
	fmt.Printf("node %d leads, voters: %d\n", q.LeaderID, len(q.Voters))
	// Output: node 0 leads, voters: 1
}

// running is a quorum of one voter on loopback, as `quorum dev` runs it.
type running struct {
	Client, Controller []string
	stop               func()
}

func startQuorum() *running {
	ctx, cancel := context.WithCancel(context.Background())
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cli.Run(ctx, cli.Env{
			Args:  strings.Fields("dev --voters 1 --observers 0 -o json"),
			Stdin: strings.NewReader(""), Stdout: w, Stderr: os.Stderr, LookupEnv: os.LookupEnv, FS: vfs.OS,
			Listen: new(net.ListenConfig).Listen, Dial: new(net.Dialer).DialContext,
		})
	}()
	q := &running{stop: func() { cancel(); <-ended }}
	if err := json.NewDecoder(r).Decode(q); err != nil {
		log.Panic(err)
	}
	return q
}
