package keyhttp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/healthport"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// maxHeaderBytes limits a request's key, query and headers together.
const maxHeaderBytes = 64 << 10

// Options configure Run.
type Options struct {
	Prefixes  []string
	Client    *client.Client
	Bootstrap []string
	MaxBytes  int           // client.TableOptions.MaxBytes of each prefix
	Timeout   time.Duration // how long a request waits for the quorum

	// Listen opens the address of the keys. Run calls it only once they are loaded, so that a client
	// never takes a key that is still loading for an absent one.
	Listen func() (net.Listener, error)
	Health net.Listener // may be nil
	Log    *slog.Logger
}

// Run serves the keys until ctx ends. Waiting reads then return, and all other requests complete. It
// waits out an outage at its start, but fails on a permanent error, such as a refused user or prefix.
func Run(ctx context.Context, o Options) error {
	var stores []*store
	var background sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		background.Wait()
		for _, s := range stores {
			s.table.Close()
		}
	}()

	probes := &health{started: time.Now()}
	if o.Health != nil {
		background.Go(func() { healthport.Serve(ctx, o.Health, o.Log, probes.endpoints()) })
	}

	h := &handler{
		prefixes: outermost(o.Prefixes), stores: map[string]*store{},
		responses: &probes.responses, warnings: sidecar.NewWarnings(o.Log),
	}
	for _, prefix := range h.prefixes {
		log := o.Log.With("prefix", prefix)
		table, err := load(ctx, o, prefix, log)
		if table == nil {
			return err
		}

		s := &store{
			prefix: prefix, table: table, timeout: o.Timeout, loadedAt: time.Now(),
			waiters: newWaiters(), stopping: ctx.Done(),
		}
		stores = append(stores, s)
		h.stores[prefix] = s
		background.Go(func() { s.signalChanges(ctx) })
		background.Go(func() { s.reportContact(ctx, log) })
	}

	listener, err := o.Listen()
	if err != nil {
		return err
	}
	h.address = listener.Addr().String()
	probes.stores.Store(&stores)
	o.Log.Info("Serving the keys", "listener", h.address)
	return serveUntilDone(ctx, listener, h, o)
}

// load opens the Table of a prefix, and logs why that has to wait. It returns neither a Table nor an
// error if ctx ends.
func load(ctx context.Context, o Options, prefix string, log *slog.Logger) (*client.Table, error) {
	options := client.TableOptions{Prefix: prefix, IdleTimeout: o.Timeout, AllowStale: true, MaxBytes: o.MaxBytes}
	warnings := sidecar.NewWarnings(log)
	for ctx.Err() == nil {
		table, err := o.Client.OpenTable(ctx, o.Bootstrap, options)
		if err != nil && ctx.Err() == nil && !client.IsRefusal(err) && !errors.Is(err, client.ErrTooManyKeys) {
			warnings.Warn("Cannot load the keys; not listening yet", err)
			table, err = awaitQuorum(ctx, o, options)
		}

		switch {
		case table != nil:
			loaded := table.Status()
			log.Info("Loaded the keys", "cluster", loaded.ClusterID, "offset", loaded.Offset, "keys", loaded.Keys)
			return table, nil
		case err != nil && ctx.Err() == nil:
			return nil, fmt.Errorf("prefix %q: %w", prefix, withAdvice(err))
		}
	}
	return nil, nil
}

// awaitQuorum leaves it to the client to tell an outage from a permanent error, such as a member that
// is too old. After a minute of outage it returns neither a Table nor an error, so that the caller can
// log the current cause.
func awaitQuorum(ctx context.Context, o Options, options client.TableOptions) (*client.Table, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	options.KeepTrying = true
	table, err := o.Client.OpenTable(ctx, o.Bootstrap, options)
	if deadline, _ := ctx.Deadline(); !time.Now().Before(deadline) { // a socket may time out before ctx does
		return table, nil
	}
	return table, err
}

// serveUntilDone lets the requests in flight complete, so that a signal leaves no outcome unknown.
func serveUntilDone(ctx context.Context, listener net.Listener, h http.Handler, o Options) error {
	server := &http.Server{
		Handler: h, ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelWarn),
	}
	defer server.Close()

	ended := make(chan error, 1) // Serve must not block once this function has returned
	go func() { ended <- server.Serve(listener) }()
	select {
	case err := <-ended:
		return fmt.Errorf("serve the keys: %w", err)
	case <-ctx.Done():
	}

	longestRequest := o.Timeout + maxConflictTime
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), longestRequest+time.Second)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		o.Log.Warn("Closed the connections of clients that had stalled", "err", err)
	}
	if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the keys: %w", err)
	}
	return nil
}
