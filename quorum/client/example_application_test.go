package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// An application in a Pod mounts its user's Secret, and finds the addresses and the credentials there.
func ExampleLoad() {
	secret, stop := mountSecret() // such as /etc/orders
	defer stop()
	ctx := context.Background()

	c, err := client.Load(secret)
	if err != nil {
		log.Panic(err)
	}
	table, err := c.OpenTable(ctx, nil, client.TableOptions{Prefix: "flags/", KeepTrying: true}) // nil: the Secret's addresses
	if err != nil {
		log.Panic(err)
	}
	defer table.Close()
	_, found := table.Get("flags/checkout")
	fmt.Println("flags/checkout is set:", found)
	// Output: flags/checkout is set: false
}

// Watch yields the current entries, then EventLoaded, and then each change.
func ExampleTable_Watch() {
	quorum := startQuorum()
	defer quorum.stop()
	ctx := context.Background()

	table, err := new(client.Client).OpenTable(ctx, quorum.Client, client.TableOptions{Prefix: "flags/", KeepTrying: true})
	if err != nil {
		log.Panic(err)
	}
	defer table.Close()
	if _, err := table.Put(ctx, "flags/checkout", []byte("on")); err != nil {
		log.Panic(err)
	}
	for event, err := range table.Watch(ctx) {
		if err != nil {
			log.Print(err) // the loop ends by itself with the context, or when the table is closed
			continue
		}
		switch event.Kind {
		case client.EventPut:
			fmt.Printf("%s is %s\n", event.Key, event.Value)
		case client.EventLoaded:
			fmt.Println("all flags are loaded")
			if _, err := table.Delete(ctx, "flags/checkout"); err != nil { // usually another program makes the change
				log.Panic(err)
			}
		case client.EventDelete:
			fmt.Printf("%s was deleted\n", event.Key)
			return
		}
	}
	// Output:
	// flags/checkout is on
	// all flags are loaded
	// flags/checkout was deleted
}

// A transaction changes two keys together, and only if the key that it has read is unchanged.
func ExampleTable_Txn() {
	quorum := startQuorum()
	defer quorum.stop()
	ctx := context.Background()

	table, err := new(client.Client).OpenTable(ctx, quorum.Client, client.TableOptions{Prefix: "ports/"})
	if err != nil {
		log.Panic(err)
	}
	defer table.Close()
	for _, service := range []string{"cart", "search"} {
		// After a conflict the function runs again, so it must have no other effects.
		_, err := table.Txn(ctx, func(tx *client.Tx) (err error) {
			port := 30000
			if next, found := tx.Get("ports/next"); found {
				port, err = strconv.Atoi(string(next.Value))
			}
			tx.Put("ports/of/"+service, []byte(strconv.Itoa(port)))
			tx.Put("ports/next", []byte(strconv.Itoa(port+1)))
			return err // if it is not nil, nothing is written
		})
		if errors.Is(err, client.ErrUnknownOutcome) {
			log.Panic("the port may be assigned, so read its key before a retry: ", err)
		} else if err != nil {
			log.Panic("no port was assigned: ", err)
		}
	}
	for entry := range table.List("ports/of/") {
		fmt.Printf("%s = %s\n", entry.Key, entry.Value)
	}
	// Output:
	// ports/of/cart = 30000
	// ports/of/search = 30001
}

// The code of an Error says why the quorum has rejected a request.
func ExampleError() {
	quorum := startQuorum()
	defer quorum.stop()
	ctx := context.Background()

	table, err := new(client.Client).OpenTable(ctx, quorum.Client, client.TableOptions{})
	if err != nil {
		log.Panic(err)
	}
	defer table.Close()
	_, err = table.Put(ctx, "video", make([]byte, 9<<20))
	if rejected, ok := errors.AsType[*client.Error](err); ok && rejected.Code == client.CodeMessageTooLarge {
		fmt.Println("the value is too large")
	}
	// Output: the value is too large
}

// mountSecret starts a quorum, and returns a directory with its client.properties.
func mountSecret() (dir string, stop func()) {
	quorum := startQuorum()
	dir, err := os.MkdirTemp("", "secret-")
	if err != nil {
		log.Panic(err)
	}
	properties := "bootstrap.servers=" + strings.Join(quorum.Client, ",") + "\n"
	if err := os.WriteFile(filepath.Join(dir, "client.properties"), []byte(properties), 0o600); err != nil {
		log.Panic(err)
	}
	return dir, func() {
		quorum.stop()
		os.RemoveAll(dir)
	}
}
