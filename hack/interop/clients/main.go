// Command clients plays a scenario with a client in Go: clients sarama|franz-go|kafka-go SERVERS TOPIC SCENARIO [GROUP]. See clients_test.go.
// It is a module of its own, so that the project does not depend on sarama or kafka-go.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"iter"
	"log"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

var (
	servers, topic, scenario = strings.Split(os.Args[2], ","), os.Args[3], os.Args[4]
	user, password           = os.Getenv("LOGIN_USER"), os.Getenv("LOGIN_PASSWORD")
)

func main() {
	producer := franzProducer
	reader := franzReader
	member := franzMember
	records := franzRecords
	switch os.Args[1] {
	case "sarama":
		producer = saramaProducer
		reader = saramaReader
		member = saramaMember
		records = saramaRecords
	case "kafka-go":
		producer = kafkaGoProducer
		reader = kafkaGoReader
		member = kafkaGoMember
		records = kafkaGoRecords
	}
	if scenario == "audit" {
		serveAudit(os.Args[1])
		return
	}
	if scenario == "load" {
		load(records, os.Args[5], os.Args[6:])
		return
	}
	if scenario == "read" {
		reader()
		return
	}
	if scenario != "member" {
		produce(producer())
		return
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	leave := member(ctx, os.Args[5])
	began := time.Now()
	leave()
	fmt.Println("closed", time.Since(began).Milliseconds())
}

func produce(appendOne func(value []byte) error) {
	var outcomes []string
	var mu sync.Mutex
	send := func(size int) {
		outcome := "ok"
		if err := appendOne(make([]byte, size)); err != nil {
			outcome = err.Error()
		}
		mu.Lock()
		defer mu.Unlock()
		outcomes = append(outcomes, outcome)
	}
	switch scenario {
	case "one":
		send(1)
	case "idle":
		send(1)
		time.Sleep(3 * time.Second)
		send(1)
		send(1)
	case "busy":
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() { send(1) })
		}
		all.Wait()
	case "large":
		send(9 << 20)
	case "write":
		for {
			send(1)
			fmt.Println(outcomes[0])
			outcomes = nil
			time.Sleep(200 * time.Millisecond)
		}
	}
	slices.Sort(outcomes)
	fmt.Println(strings.Join(slices.Compact(outcomes), " "))
}

type record struct {
	offset     int64
	key, value []byte
}

func load(records func(from int64) iter.Seq[record], last string, starts []string) {
	for _, from := range starts {
		for r := range records(must(strconv.ParseInt(from, 10, 64))) {
			size := len(r.value)
			if r.value == nil {
				size = -1
			}
			fmt.Println(from, r.offset, string(r.key), size)
			if fmt.Sprint(r.offset) == last {
				break
			}
		}
	}
}

func received(offset int64) { fmt.Println("record", offset) }

// settings returns the NAME=VALUE pairs in CLIENT_SETTINGS.
func settings() map[string]string {
	all := map[string]string{}
	for setting := range strings.FieldsSeq(os.Getenv("CLIENT_SETTINGS")) {
		name, value, _ := strings.Cut(setting, "=")
		all[name] = value
	}
	return all
}

func encryption() *tls.Config {
	version := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[os.Getenv("LOGIN_TLS")]
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: version, MaxVersion: version}
	c.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("LOGIN_CA"))))
	return c
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
