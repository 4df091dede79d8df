package keyhttp

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestReadsHaveConsulsForms(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/a=1", "app/ab=", "app/dir/x=2", "app/dir/y=3")
		a, empty := p.expect("GET app/a", "", 200, "").index(), p.expect("GET app/ab", "", 200, "").index()
		const form = `{"LockIndex":0,"Key":%q,"Flags":0,"Value":%s,"CreateIndex":%s,"ModifyIndex":%[3]s}`
		pairA, pairEmpty := fmt.Sprintf(form, "app/a", `"MQ=="`, a), fmt.Sprintf(form, "app/ab", "null", empty)

		for path, want := range map[string]string{
			"app/a":                    "[" + pairA + "]",
			"app/a?recurse":            "[" + pairA + "," + pairEmpty + "]",
			"app/a?recurse&raw":        "[" + pairA + "," + pairEmpty + "]",
			"app/a?raw":                "1",
			"app/ab?raw":               "",
			"app/?keys":                `["app/a","app/ab","app/dir/x","app/dir/y"]`,
			"app/?keys&separator=/":    `["app/a","app/ab","app/dir/"]`,
			"app?keys&separator=/":     `["app/"]`,
			"app/dir/?keys&pretty":     "[\n    \"app/dir/x\",\n    \"app/dir/y\"]",
			"/v1/status/leader":        `"127.0.0.1:8500"`,
			"/v1/agent/self?token=any": `{"Config":{"Datacenter":"dc1","NodeName":"quorum"}}`,
		} {
			got := p.expect("GET "+path, "", 200, "")
			if got.body != want || got.header.Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("GET %s: got %v with %v, want %s with nosniff", path, got, got.header, want)
			}
		}

		for _, path := range []string{"app/dir", "app/none?raw", "app/none?recurse", "app/none?keys"} {
			got := p.expect("GET "+path, "", 404, "")
			if got.body != "" || got.index() == "" || got.header.Get("X-Consul-KnownLeader") != "true" {
				t.Errorf("GET %s: got %v with %v, want no body, an index and a leader", path, got, got.header)
			}
		}
	})
}

func TestAnyKeyAndValueComesBackUnchanged(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		want := []kv{
			{Key: "app/\x00\"\\<\n", Value: []byte("\x00\xff\r\n")},
			{Key: "app/../a", Value: []byte(strings.Repeat("large", flushBytes))},
			{Key: "app//100% a+b?#", Value: []byte("1")},
			{Key: "app/grüße\u2028", Value: []byte("2")},
		}
		for i, pair := range want {
			p.expect("PUT "+url.PathEscape(pair.Key), string(pair.Value), 200, "true")
			want[i].ModifyIndex = p.expect("GET "+url.PathEscape(pair.Key), "", 200, "").pairs()[0].ModifyIndex
		}

		for _, path := range []string{"app/?recurse", "app/?recurse&pretty"} {
			if got := p.expect("GET "+path, "", 200, "").pairs(); !reflect.DeepEqual(got, want) { // cmp is slow for large values
				t.Errorf("GET %s (-want +got):\n%.2000s", path, cmp.Diff(want, got))
			}
		}
	})
}

func TestARequestStaysWithinOnePrefix(t *testing.T) {
	withSidecar(t, Options{Prefixes: []string{"flags/eu/", "common/", "flags/", "compat/", "flags/"}}, func(t *testing.T, p *process) {
		p.put("flags/a=1", "flags/eu/b=2", "common/c=3")
		const filtered = "X-Consul-Results-Filtered-By-ACLs"
		for path, want := range map[string]string{"flags/": "", "flags": "true", "f": "true"} {
			if got := p.expect("GET "+path+"?keys", "", 200, `["flags/a","flags/eu/b"]`); got.header.Get(filtered) != want {
				t.Errorf("the listing of %q has the headers %v, want %s: %q", path, got.header, filtered, want)
			}
		}

		for _, line := range []string{"GET other", "GET flags", "GET other/?recurse", "PUT other", "DELETE flags?recurse"} {
			p.expect(line, "", 403, `which are ["common/" "compat/" "flags/"]`)
		}
		p.expect("GET ?recurse", "", 403, "serve their common prefix")
		p.expect("GET com?keys", "", 403, `spans the prefixes ["common/" "compat/"]`)
		p.expect("PUT /v1/txn", txnBody(kv{Verb: "delete", Key: "flags/a"}, kv{Verb: "delete", Key: "common/c"}), 403, "cannot span")
		p.expect("PUT /v1/txn", txnBody(kv{Verb: "delete", Key: "flags/a"}, kv{Verb: "delete", Key: "other"}), 403, "outside")
		p.expect("GET flags/a?raw", "", 200, "1")
	})
}

func TestTheEmptyPrefixServesAllKeys(t *testing.T) {
	withSidecar(t, Options{Prefixes: []string{"app/", ""}}, func(t *testing.T, p *process) {
		p.put("app/a=1", "b=2")
		p.expect("GET ?keys", "", 200, `["app/a","b"]`)
		p.expect("DELETE ?recurse", "", 200, "true")
		p.expect("GET ?keys", "", 200, "[]")
		p.expect("GET ?recurse", "", 404, "")
	})
}

func TestCASWritesOnlyAtTheCurrentIndex(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.expect("PUT app/a?cas=7", "0", 200, "false")
		p.expect("PUT app/a?cas=0", "1", 200, "true")
		p.expect("PUT app/a?cas=0", "2", 200, "false")

		p.put("app/newer=1") // it must not change the index of app/a
		old := p.expect("GET app/a?raw", "", 200, "1").index()
		p.expect("PUT app/a?cas="+old, "3", 200, "true")
		p.expect("PUT app/a?cas="+old, "4", 200, "false")
		p.expect("DELETE app/a?cas="+old, "", 200, "false")
		p.expect("DELETE app/a?cas=0", "", 200, "false")

		current := p.expect("GET app/a?raw", "", 200, "3").index()
		p.expect("DELETE app/a?cas="+current, "", 200, "true")
		p.expect("GET app/a", "", 404, "")
		p.expect("DELETE app/a?cas="+old, "", 200, "true")
		p.expect("DELETE app/a", "", 200, "true")
	})
}

func TestATransactionSeesItsOwnWritesAndReturnsTheirIndexes(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/t/old=1", "app/kept=2", "app/gone=3")
		kept := p.expect("GET app/kept", "", 200, "").pairs()[0]

		got := p.expect("PUT /v1/txn", txnBody(
			kv{Verb: "check-index", Key: "app/kept", Index: kept.ModifyIndex},
			kv{Verb: "delete", Key: "app/gone"},
			kv{Verb: "check-not-exists", Key: "app/gone"},
			kv{Verb: "set", Key: "app/t/early", Value: []byte("4")},
			kv{Verb: "delete-tree", Key: "app/t/"},
			kv{Verb: "cas", Key: "app/t/new", Value: []byte("5")},
			kv{Verb: "get-tree", Key: "app/t/"},
			kv{Verb: "get", Key: "app/kept"},
			kv{Verb: "get-or-empty", Key: "app/none"},
		), 200, `"Errors":null`)
		if want := "app/kept= app/t/early= app/t/new= app/t/new=5 app/kept=2 app/none="; got.content() != want {
			t.Fatalf("the results are %q, want %q", got.content(), want)
		}

		stored := p.expect("GET app/?recurse", "", 200, "").pairs()
		if diff := cmp.Diff([]kv{got.pairs()[4], got.pairs()[3]}, stored); diff != "" {
			t.Errorf("the results differ from the keys (-results +keys):\n%s", diff)
		}
		p.expect("PUT /v1/txn", "[]", 200, `{"Results":null,"Errors":null}`)
	})
}

func TestATransactionWithFailedConditionsNamesAllAndWritesNothing(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		p.put("app/a=1")
		index := p.expect("GET app/a", "", 200, "").pairs()[0].ModifyIndex

		got := p.expect("PUT /v1/txn", txnBody(
			kv{Verb: "set", Key: "app/b"},
			kv{Verb: "check-index", Key: "app/a", Index: index + 1},
			kv{Verb: "get", Key: "app/none"},
			kv{Verb: "cas", Key: "app/a", Index: index},
			kv{Verb: "delete-cas", Key: "app/a", Index: index},
		), 409, `"Results":null`)
		var decoded struct{ Errors []failure }
		if err := json.Unmarshal([]byte(got.body), &decoded); err != nil {
			t.Fatal(err)
		}

		want := []failure{
			{OpIndex: 1, What: fmt.Sprint(`check-index "app/a": the key exists with the index `, index)},
			{OpIndex: 2, What: `get "app/none": the key does not exist`},
			{OpIndex: 4, What: `delete-cas "app/a": an earlier operation has written the key`},
		}
		if diff := cmp.Diff(want, decoded.Errors); diff != "" {
			t.Errorf("the errors (-want +got):\n%s", diff)
		}
		if got := p.expect("GET app/?recurse", "", 200, "").content(); got != "app/a=1" {
			t.Errorf("the keys are %q, want them unchanged", got)
		}
	})
}

func TestABodyThatIsTooLargeOrCutWritesNothing(t *testing.T) {
	withSidecar(t, Options{}, func(t *testing.T, p *process) {
		for head, want := range map[string]int{ // no request sends all that it announces
			fmt.Sprintf("/v1/kv/app/a HTTP/1.1\r\nContent-Length: %d\r\nHost: localhost\r\n\r\n", maxValueBytes+1): 413,
			fmt.Sprintf("/v1/txn HTTP/1.1\r\nContent-Length: %d\r\nHost: localhost\r\n\r\n", maxTxnBytes+1):        413,
			"/v1/kv/app/a HTTP/1.1\r\nTransfer-Encoding: chunked\r\nHost: localhost\r\n\r\n1\r\nv\r\ncut\r\n":      400,
			"/v1/kv/app/a?token=" + strings.Repeat("x", 2*maxHeaderBytes):                                          431,
		} {
			conn, err := p.q.Net.Dial(t.Context(), "tcp", p.address)
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(time.Second))
			fmt.Fprint(conn, "PUT "+head)
			got, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || got.StatusCode != want {
				t.Fatalf("PUT %.100q: got %v, %v, want %d", head, got, err, want)
			}
			conn.Close()
			got.Body.Close()
		}

		p.expect("PUT app/a", strings.Repeat("v", maxValueBytes), 413, "MESSAGE_TOO_LARGE") // with its key
		p.expect("GET app/a", "", 404, "")
	})
}

func TestAValueBeyondMaxBytesIsNeverServedAsEmpty(t *testing.T) {
	withSidecar(t, Options{MaxBytes: 1000}, func(t *testing.T, p *process) {
		value := strings.Repeat("v", 600)
		p.put("app/a="+value, "app/b="+value)

		const advice = `--max-bytes, so that of "app/b" is not in memory: delete keys`
		p.expect("GET app/a?raw", "", 200, value)
		p.expect("GET app/?keys", "", 200, `["app/a","app/b"]`)
		p.expect("GET app/b?raw", "", 503, advice)
		p.expect("GET app/?recurse", "", 503, advice)
		p.expect("PUT /v1/txn", txnBody(kv{Verb: "get", Key: "app/b"}), 503, advice)
		p.expect("PUT /v1/txn", txnBody(kv{Verb: "get-tree", Key: "app/"}), 503, advice)
		p.expectMetrics(`quorum_serve_omitted_values{prefix="app/"} 1`, `quorum_serve_responses_total{code="503"} 4`)

		p.expect("DELETE app/a", "", 200, "true")
		p.expect("GET app/b?raw", "", 200, value)
		if log := p.stop(); strings.Count(log, "Cannot serve a request") != 1 || !strings.Contains(log, "--max-bytes") {
			t.Errorf("want one warning with the cause in the log:\n%s", log)
		}
	})
}

func TestTooManyKeysFailEveryReadUntilSomeAreDeleted(t *testing.T) {
	withSidecar(t, Options{MaxBytes: 300}, func(t *testing.T, p *process) {
		p.put("app/a=1", "app/b=2")
		waiting := p.watch("app/a?stale")
		p.put("app/c=3")

		const advice = "too many keys for --max-bytes: delete keys"
		expectWithin(t, 5*time.Second, waiting, 503, advice)
		p.expect("GET app/a?stale", "", 503, advice)
		p.expect("PUT app/a?cas=0", "", 503, advice)
		p.expectMetrics(`quorum_serve_failing{prefix="app/"} 1`)
		if _, err := launch(t, p.q, 8501, Options{MaxBytes: 300}).wait(); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("a new sidecar ends with %v, want %q", err, advice)
		}

		p.expect("DELETE app/c", "", 200, "true")
		time.Sleep(5 * time.Second)
		waiting = p.watch("app/a?raw")
		p.put("app/a=new")
		expectWithin(t, time.Second, waiting, 200, "new")
	})
}
