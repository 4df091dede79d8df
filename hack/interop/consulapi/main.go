// Command consulapi uses the keys below shop/ with Consul's Go client, and prints each result: consulapi ADDRESS. See serve_test.go.
// It is a module of its own, so that the project does not depend on Consul.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hashicorp/consul/api"
)

func main() {
	consul, err := api.NewClient(&api.Config{Address: os.Args[1]})
	check(err)

	leader, err := consul.Status().Leader()
	check(err)
	fmt.Println("has a leader:", leader != "")

	compareAndSet(consul.KV())
	watchTransaction(consul)
	deleteTree(consul.KV())

	_, _, err = consul.KV().Get("other/key", nil)
	fmt.Println("foreign key:", statusOf(err))
	_, _, err = consul.KV().Acquire(&api.KVPair{Key: "shop/lock", Session: "any"}, nil)
	fmt.Println("lock:", statusOf(err))
}

func compareAndSet(kv *api.KV) {
	absent, _, err := kv.Get("shop/banner", nil)
	check(err)
	fmt.Println("absent:", absent == nil)

	_, err = kv.Put(&api.KVPair{Key: "shop/banner", Value: []byte("\x00\xff")}, nil)
	check(err)
	pair, _, err := kv.Get("shop/banner", &api.QueryOptions{RequireConsistent: true})
	check(err)
	fmt.Printf("get: %q\n", pair.Value)

	for range 2 { // the first changes the index
		written, _, err := kv.CAS(pair, nil)
		check(err)
		fmt.Println("cas:", written)
	}
	deleted, _, err := kv.DeleteCAS(pair, nil)
	check(err)
	fmt.Println("delete with an old index:", deleted)
}

func watchTransaction(consul *api.Client) {
	_, before, err := consul.KV().List("shop/db/", nil)
	check(err)
	watched := make(chan api.KVPairs)
	go func() {
		pairs, _, err := consul.KV().List("shop/db/", &api.QueryOptions{WaitIndex: before.LastIndex, WaitTime: time.Minute})
		check(err)
		watched <- pairs
	}()

	for range 2 { // the first creates the key that must not exist
		committed, response, _, err := consul.Txn().Txn(api.TxnOps{
			{KV: &api.KVTxnOp{Verb: api.KVCheckNotExists, Key: "shop/db/host"}},
			{KV: &api.KVTxnOp{Verb: api.KVSet, Key: "shop/db/host", Value: []byte("db-2")}},
			{KV: &api.KVTxnOp{Verb: api.KVSet, Key: "shop/db/port", Value: []byte("5432")}},
		}, nil)
		check(err)
		fmt.Printf("transaction: %t, %d results, %d errors\n", committed, len(response.Results), len(response.Errors))
	}

	for _, pair := range <-watched {
		fmt.Printf("watched: %s=%s\n", pair.Key, pair.Value)
	}
}

func deleteTree(kv *api.KV) {
	keys, _, err := kv.Keys("shop/", "/", nil)
	check(err)
	fmt.Println("keys:", keys)

	_, err = kv.DeleteTree("shop/db/", nil)
	check(err)
	keys, _, err = kv.Keys("shop/", "", &api.QueryOptions{AllowStale: true})
	check(err)
	fmt.Println("keys after the deletion:", keys)
}

// statusOf returns the HTTP status of a refusal, which the client's writes report only as text.
func statusOf(err error) (status int) {
	_, _ = fmt.Sscanf(fmt.Sprint(err), "Unexpected response code: %d", &status)
	return status
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
