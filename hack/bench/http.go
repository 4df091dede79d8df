package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	httpPrefix   = "bench/"
	manyCallers  = 64
	manyKeys     = 200_000
	manyWatchers = 1000
)

var (
	httpValue   = strings.Repeat("v", 100)
	agentMemory = unit("agent-MiB")
)

func httpScenarios() []scenario {
	kinds := []kind{consulKind, oursKind}
	return []scenario{
		{name: "http=calls", kinds: kinds, measure: withAgent(measureCalls)},
		{name: "http=large", kinds: kinds, measure: withAgent(measureLargeStore)},
	}
}

// httpSystem is a system with a local process that serves Consul's key-value API at agent.Client.
type httpSystem interface {
	startAgent(ctx context.Context, c *cluster, leader, agent *member) error
}

func (q quorum) startAgent(ctx context.Context, c *cluster, leader, agent *member) error {
	return c.launch(ctx, agent, []string{
		q.program, "serve", httpPrefix, "--listen", agent.Client,
		"--bootstrap-server", strings.Join(c.clientAddresses(leader), ","), "--command-config", passwordProperties(c),
	})
}

// withAgent returns a measurement that starts the servers and their agent, and calls measure.
func withAgent(measure func(context.Context, agentClient, time.Duration) (figures, error)) measurement {
	return func(ctx context.Context, c *cluster) (figures, error) {
		leader, err := c.up(ctx, earlyElection)
		if err != nil {
			return nil, err
		}
		agent, err := c.newMember(ctx)
		if err != nil {
			return nil, err
		}
		if err := c.system.(httpSystem).startAgent(ctx, c, leader, agent); err != nil {
			return nil, err
		}

		transport := &http.Transport{MaxIdleConnsPerHost: 2 * manyWatchers}
		defer transport.CloseIdleConnections()
		a := agentClient{address: agent.Client, http: &http.Client{Transport: transport}}
		if err := awaitChecked(ctx, "the agent", func() (bool, error) { return true, a.put(ctx, "ready") }); err != nil {
			return nil, err
		}

		f, err := measure(ctx, a, c.options.duration)
		if err != nil {
			return nil, err
		}
		f[agentMemory] = float64(usageOf(agent.process.Pid).residentKiB) / 1024
		f[memory] = float64(usageOf(leader.process.Pid).residentKiB) / 1024
		return f, nil
	}
}

func measureCalls(ctx context.Context, a agentClient, d time.Duration) (figures, error) {
	if err := inParallel(manyCallers, func(i int) error { return a.put(ctx, strconv.Itoa(i)) }); err != nil {
		return nil, err
	}

	f := figures{}
	for _, each := range []struct {
		name string
		call keyCall
	}{
		{name: "put", call: a.put},
		{name: "get", call: a.get},
		{name: "stale", call: a.getStale},
		{name: "cas", call: a.compareAndSet},
	} {
		alone, err := repeatCall(ctx, each.call, 1, d)
		if err != nil {
			return nil, err
		}
		together, err := repeatCall(ctx, each.call, manyCallers, d)
		if err != nil {
			return nil, err
		}
		f[unit(each.name+"-ms")] = quantile(alone, 0.5)
		f[unit(each.name+"/s")] = float64(len(together)) / d.Seconds()
	}

	w, err := startWatchers(ctx, a, 100)
	if err != nil {
		return nil, err
	}
	defer w.stop()
	f[deliveryAll], err = w.timeWrites(ctx, 15)
	return f, err
}

func measureLargeStore(ctx context.Context, a agentClient, d time.Duration) (figures, error) {
	if err := errors.Join(a.fill(ctx, manyKeys), a.put(ctx, "0")); err != nil {
		return nil, err
	}
	w, err := startWatchers(ctx, a, manyWatchers)
	if err != nil {
		return nil, err
	}
	defer w.stop()

	f := figures{}
	if f[deliveryAll], err = w.timeWrites(ctx, 9); err != nil {
		return nil, err
	}
	if err := w.settle(ctx); err != nil {
		return nil, err
	}

	puts, putErr := repeatCall(ctx, a.put, 1, d)
	gets, getErr := repeatCall(ctx, a.get, 1, d)
	f["put-ms"] = quantile(puts, 0.5)
	f["get-ms"] = quantile(gets, 0.5)
	return f, errors.Join(putErr, getErr)
}

// keyCall is one operation on a key below httpPrefix.
type keyCall func(ctx context.Context, key string) error

// repeatCall lets each caller repeat the call on its own key. It returns the milliseconds of each
// call that ends within d, after a fifth of that time to warm up.
func repeatCall(ctx context.Context, call keyCall, callers int, d time.Duration) ([]float64, error) {
	window := span{from: now() + d/5}
	window.to = window.from + d

	spans := make([][]span, callers)
	err := inParallel(callers, func(i int) error {
		for began := now(); began < window.to; began = now() {
			if err := call(ctx, strconv.Itoa(i)); err != nil {
				return err
			}
			spans[i] = append(spans[i], span{from: began, to: now()})
		}
		return nil
	})
	return durations(slices.Concat(spans...), window), err
}

// inParallel calls f with 0 to n-1 at once, and returns one of the errors.
func inParallel(n int, f func(i int) error) error {
	var running sync.WaitGroup
	var failure atomic.Pointer[error]
	for i := range n {
		running.Go(func() {
			if err := f(i); err != nil {
				failure.CompareAndSwap(nil, &err)
			}
		})
	}

	running.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}

// agentClient sends the same requests to both systems.
type agentClient struct {
	address string
	http    *http.Client
}

type agentResponse struct{ body, index string }

func (a agentClient) request(ctx context.Context, method, path, body string) (agentResponse, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+a.address+path, strings.NewReader(body))
	if err != nil {
		return agentResponse{}, err
	}
	response, err := a.http.Do(request)
	if err != nil {
		return agentResponse{}, err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return agentResponse{body: string(text), index: response.Header.Get("X-Consul-Index")}, err
}

func (a agentClient) read(ctx context.Context, keyAndQuery string) (agentResponse, error) {
	return a.request(ctx, http.MethodGet, "/v1/kv/"+httpPrefix+keyAndQuery, "")
}

func (a agentClient) write(ctx context.Context, keyAndQuery, value string) error {
	response, err := a.request(ctx, http.MethodPut, "/v1/kv/"+httpPrefix+keyAndQuery, value)
	if err == nil && strings.TrimSpace(response.body) != "true" {
		return fmt.Errorf("the write of %s has returned %s", keyAndQuery, response.body)
	}
	return err
}

func (a agentClient) get(ctx context.Context, key string) error {
	_, err := a.read(ctx, key)
	return err
}

func (a agentClient) getStale(ctx context.Context, key string) error { return a.get(ctx, key+"?stale") }

// put writes a new value each time, because Consul does less for an unchanged one.
func (a agentClient) put(ctx context.Context, keyAndQuery string) error {
	return a.write(ctx, keyAndQuery, fmt.Sprintf("%0*d", len(httpValue), now()))
}

func (a agentClient) compareAndSet(ctx context.Context, key string) error {
	current, err := a.read(ctx, key)
	if err != nil {
		return err
	}
	return a.put(ctx, key+"?cas="+current.index)
}

// fill writes n keys, in transactions that every release of Consul accepts.
func (a agentClient) fill(ctx context.Context, n int) error {
	const writers, perTransaction = 8, 64
	value := base64.StdEncoding.EncodeToString([]byte(httpValue))

	return inParallel(writers, func(writer int) error {
		for first := writer * perTransaction; first < n; first += writers * perTransaction {
			var operations []string
			for i := first; i < min(first+perTransaction, n); i++ {
				operations = append(operations, fmt.Sprintf(`{"KV":{"Verb":"set","Key":"%susers/%06d","Value":"%s"}}`, httpPrefix, i, value))
			}
			if _, err := a.request(ctx, http.MethodPut, "/v1/txn", "["+strings.Join(operations, ",")+"]"); err != nil {
				return err
			}
		}
		return nil
	})
}
