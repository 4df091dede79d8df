// Command flags is an example: a feature-flag service that answers from a client.Table.
//
//	quorum dev --port-base 9092                               # in another terminal
//	go run ./docs/examples/flags -bootstrap 127.0.0.1:9092    # or -config /etc/orders, a mounted user Secret
//
//	curl -X PUT -d on localhost:8000/flags/checkout
//	curl localhost:8000/flags/checkout
//	curl -X POST localhost:8000/flags/checkout/toggle
//
// Do not rely on the Go code of this command: copy it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

const prefix = "flags/"

func main() {
	config := flag.String("config", "", "a client.properties, or a mounted user Secret")
	bootstrap := flag.String("bootstrap", "", "CLIENT addresses, if the configuration has none")
	listen := flag.String("listen", "127.0.0.1:8000", "address of this service")
	flag.Parse()
	log.Fatal(run(context.Background(), *config, *bootstrap, *listen))
}

func run(ctx context.Context, config, bootstrap, listen string) (err error) {
	c := &client.Client{}
	if config != "" {
		if c, err = client.Load(config); err != nil {
			return err
		}
	}
	if bootstrap != "" {
		c.Bootstrap = strings.Split(bootstrap, ",")
	}
	log.Printf("waiting for the quorum at %s", strings.Join(c.Bootstrap, ","))
	table, err := c.OpenTable(ctx, nil, client.TableOptions{
		Prefix: prefix, IdleTimeout: 10 * time.Second,
		KeepTrying: true, // wait for a quorum that is not up yet, and keep watching after an error
		AllowStale: true, // start with the last known flags if the quorum has lost its majority
	})
	if err != nil {
		return err
	}
	defer table.Close()
	go logChanges(ctx, table)
	server := http.Server{Addr: listen, Handler: routes(table), ReadHeaderTimeout: 10 * time.Second}
	log.Printf("listening on %s", listen)
	return server.ListenAndServe()
}

// logChanges logs one line for each new state. After a restore or a recovery, the table reports the difference.
func logChanges(ctx context.Context, table *client.Table) {
	var changes []string
	for event, err := range table.Watch(ctx) {
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			log.Printf("the flags are not updated: %v", err)
			continue
		}
		switch event.Kind {
		case client.EventPut:
			changes = append(changes, fmt.Sprintf("put %q %q", event.Key, event.Value))
		case client.EventDelete:
			changes = append(changes, fmt.Sprintf("delete %q", event.Key))
		default:
			changes = append(changes, "loaded")
		}
		if !event.More { // otherwise this is only a part of a transaction
			log.Print(strings.Join(changes, ", "))
			changes = nil
		}
	}
}

func routes(table *client.Table) http.Handler {
	mux := http.NewServeMux()
	// Reads come from memory, so they also work while the quorum is unreachable.
	mux.HandleFunc("GET /flags", func(w http.ResponseWriter, _ *http.Request) {
		all := map[string]string{}
		for e := range table.List(prefix) {
			all[strings.TrimPrefix(e.Key, prefix)] = string(e.Value)
		}
		_ = json.NewEncoder(w).Encode(all)
	})
	mux.HandleFunc("GET /flags/{name}", func(w http.ResponseWriter, r *http.Request) {
		e, found := table.Get(prefix + r.PathValue("name"))
		if !found {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		_, _ = w.Write(e.Value)
	})
	mux.HandleFunc("PUT /flags/{name}", func(w http.ResponseWriter, r *http.Request) {
		value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4096))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_, err = table.Put(r.Context(), prefix+r.PathValue("name"), value)
		respond(w, err)
	})
	mux.HandleFunc("DELETE /flags/{name}", func(w http.ResponseWriter, r *http.Request) {
		_, err := table.Delete(r.Context(), prefix+r.PathValue("name"))
		respond(w, err)
	})
	// Concurrent toggles, also in other replicas of this service, each see the result of the previous one.
	mux.HandleFunc("POST /flags/{name}/toggle", func(w http.ResponseWriter, r *http.Request) {
		_, err := table.Update(r.Context(), prefix+r.PathValue("name"), func(old []byte, _ bool) ([]byte, error) {
			if string(old) == "on" {
				return []byte("off"), nil
			}
			return []byte("on"), nil
		})
		respond(w, err)
	})
	return mux
}

func respond(w http.ResponseWriter, err error) {
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, client.ErrUnknownOutcome): // the caller must read the flag before it toggles again
		http.Error(w, err.Error(), http.StatusGatewayTimeout)
	default: // nothing was written
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
