// Command goka loads a topic into a goka View, and prints the value of a key once the View has recovered:
// goka SERVERS TOPIC KEY. It is a module of its own, because goka needs its own version of sarama.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/lovoo/goka"
	"github.com/lovoo/goka/codec"
	"github.com/lovoo/goka/storage"
)

func main() {
	servers := strings.Split(os.Args[1], ",")
	topic := os.Args[2]
	key := os.Args[3]
	view, err := goka.NewView(servers, goka.Table(topic), new(codec.String), goka.WithViewStorageBuilder(storage.MemoryBuilder()))
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatalf("the view has stopped: %v", view.Run(context.Background())) }()
	<-view.WaitRunning()
	value, err := view.Get(key)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("recovered %s=%v\n", key, value)
}
