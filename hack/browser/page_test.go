package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

var (
	program = flag.String("quorum", "", "the quorum program to try; default: built from this tree")
	picture = flag.String("picture", "", "where to keep pictures of the page: the beginning of their names")
)

type addresses struct {
	Client, Controller, Health []string
}

// build returns the quorum program.
func build(t *testing.T) string {
	t.Helper()
	if *program != "" {
		return *program
	}

	binary := filepath.Join(t.TempDir(), "quorum")
	compile := exec.Command("go", "build", "-o", binary, "./quorum")
	compile.Dir = filepath.Join("..", "..")
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("go build ./quorum: %v\n%s", err, out)
	}
	return binary
}

// quorum runs `quorum dev` for the time of the test.
func quorum(t *testing.T) (string, addresses) {
	t.Helper()
	binary := build(t)
	dev := exec.Command(binary, "dev", "-o", "json")
	dev.Stderr = os.Stderr
	out, err := dev.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = dev.Process.Signal(syscall.SIGTERM)
		_ = dev.Wait()
	})
	var a addresses
	if err := json.NewDecoder(out).Decode(&a); err != nil {
		t.Fatalf("quorum dev -o json: %v", err)
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	return binary, a
}

// chromium opens an empty tab.
func chromium(t *testing.T) context.Context {
	t.Helper()
	var path string
	// Ubuntu's AppArmor rules let Google Chrome create its sandbox without root, but not a Chromium outside Snap.
	for _, name := range []string{"google-chrome", "chromium-headless-shell", "chromium", "chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			path = found
			break
		}
	}
	if path == "" {
		t.Fatal("no Chromium on PATH: install it, on Debian with apt-get install chromium-headless-shell")
	}
	// Not t.TempDir, which fails the test if a process of the browser still writes there.
	profile, err := os.MkdirTemp("", "chromium-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(profile) })
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.UserDataDir(profile), chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-background-networking", true))
	if os.Geteuid() == 0 { // else it refuses to start
		options = append(options, chromedp.NoSandbox)
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

// tab reads and clicks the page. Any failure ends the test.
type tab struct {
	t   *testing.T
	ctx context.Context
}

func (b tab) do(what string, steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		body, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string](`document.body.innerText`))
		b.t.Fatalf("%s: %v; the page shows:\n%s", what, err, body)
	}
}

// until waits for an expression about the page to become true.
func (b tab) until(expression string) {
	b.t.Helper()
	b.do("wait for "+expression, chromedp.Poll[chromedp.Void](expression, chromedp.WithPollingTimeout(time.Minute)))
}

func (b tab) click(selector string) {
	b.t.Helper()
	b.do("click on "+selector, chromedp.Click(chromedp.CSS(selector)))
}

func (b tab) text(selector string) string {
	b.t.Helper()
	return value(b, fmt.Sprintf("document.querySelector(%q).innerText", selector))
}

func (b tab) resize(width, height int64, scheme string) {
	b.t.Helper()
	b.do("resize", chromedp.EmulateViewport(width, height), chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	}))
}

func (b tab) picture(suffix string) {
	b.t.Helper()
	png, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err != nil || len(png) < 5000 {
		b.t.Fatalf("picture of %d bytes: %v", len(png), err)
	}
	if *picture != "" {
		if err := os.WriteFile(*picture+suffix+".png", png, 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}

func value(b tab, expression string) string {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](expression))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// tide is an endless input for quorum append, with a varying rate of at most two thousand records a
// second.
type tide struct{ began time.Time }

func (r *tide) Read(p []byte) (int, error) {
	time.Sleep(20 * time.Millisecond)
	seconds := time.Since(r.began).Seconds()
	return copy(p, strings.Repeat("key\tvalue\n", int(25+10*math.Sin(seconds/5)+3*math.Sin(seconds*1.7)))), nil
}

// handOff retries while a new quorum is busy with its voters' endpoint updates.
func handOff(t *testing.T, binary, controller string, flags ...string) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		out, err := exec.Command(binary, append([]string{"handoff", "--bootstrap-controller", controller}, flags...)...).CombinedOutput()
		if err == nil {
			return
		}
		busy := bytes.Contains(out, []byte("a voter change is under way")) || bytes.Contains(out, []byte("has not fetched"))
		if !busy || time.Since(began) > 30*time.Second {
			t.Fatalf("quorum handoff: %v\n%s", err, out)
		}
	}
}

func TestThePageShowsTheQuorum(t *testing.T) {
	binary, quorum := quorum(t)
	run := func(stdin string, arguments ...string) {
		t.Helper()
		c := exec.Command(binary, arguments...)
		c.Stdin = strings.NewReader(stdin)
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("quorum %s: %v\n%s", strings.Join(arguments, " "), err, out)
		}
	}
	page := tab{t, chromium(t)}
	address := "http://" + quorum.Health[3] + "/" // any member shows the whole quorum; use the observer

	page.resize(1100, 900, "light")
	page.do("open "+address, chromedp.Navigate(address))
	page.until(`document.querySelector("#leader").textContent.startsWith("node ")`)
	page.until(`document.querySelectorAll("#voters details").length === 3 && document.querySelectorAll("#observers details").length === 1`)
	before := page.text("#leader")

	handOff(t, binary, quorum.Controller[0])
	var lines bytes.Buffer
	for i := range 3000 {
		fmt.Fprintf(&lines, "key-%d\tvalue\n", i)
	}
	run(lines.String(), "append", "--bootstrap", quorum.Client[0])
	page.until(`document.querySelector("#events").textContent.includes("handed its leadership to node") && document.querySelector("#events .gap")?.textContent.startsWith("write pause ")`)
	page.until(fmt.Sprintf(`![%q, "none"].includes(document.querySelector("#leader").textContent)`, before))
	page.until(`Number(document.querySelector("#committed").textContent.replaceAll(",", "")) >= 3000`)
	page.until(`document.querySelector("#curve path").getAttribute("d").length > 20`)

	// A click expands a member, which stays expanded while the figures update.
	page.click("#voters details:first-child summary")
	run("one\tmore\n", "append", "--bootstrap", quorum.Client[0])
	committed := page.text("#committed")
	page.until(fmt.Sprintf(`document.querySelector("#committed").textContent !== %q || document.querySelector("#rate").textContent === "0"`, committed))
	if details, want := page.text("#voters details:first-child dl"), "CLIENT://"+quorum.Client[0]; !strings.Contains(details, want) {
		t.Errorf("a click on the first voter shows %q, want its address %s", details, want)
	}
	page.click("#voters details:first-child summary")

	background := func(stdin io.Reader, arguments ...string) {
		t.Helper()
		c := exec.CommandContext(t.Context(), binary, arguments...)
		c.Stdin = stdin
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Wait() }) // the test's context has killed it
	}
	background(nil, "backup", "run", t.TempDir(), "--scratch", t.TempDir(), "--bootstrap-controller", quorum.Controller[0])
	page.until(`[...document.querySelectorAll("#observers b")].map(b => b.textContent).join() === "node 1000,backup"`)

	if *picture != "" { // wait until the chart has enough data
		background(&tide{began: time.Now()}, "append", "--bootstrap", quorum.Client[0])
		for range 3 {
			background(nil, "read", "--follow", "--bootstrap", quorum.Client[0])
		}
		time.Sleep(90 * time.Second)
		page.until(`document.querySelector("#rate").textContent !== "0"`)
	}
	page.resize(1100, 100, "light") // a screenshot is as tall as the page, but at least as tall as the window
	page.picture("")
	for _, width := range []int64{833, 832, 689, 641, 360} {
		page.resize(width, 740, "dark")
		if got := value(page, `String(document.documentElement.scrollWidth)`); got != fmt.Sprint(width) {
			t.Errorf("in a window of %d pixels the page is %s pixels wide", width, got)
		}
	}
	page.picture("-phone")

	// Add and remove a voter. This follows the screenshots, which show only ordinary events.
	for _, change := range []struct{ command, want string }{{"add", "became a voter"}, {"remove", "is no longer a voter"}} {
		run("", "voter", change.command, "--node-id", "1000", "--bootstrap-controller", quorum.Controller[0])
		page.until(fmt.Sprintf(`document.querySelector("#events").textContent.includes("node 1000 %s")`, change.want))
	}
	page.until(`document.querySelectorAll("#voters details").length === 3 && document.querySelectorAll("#observers details").length === 2`)

	page.click("#pause")
	if says := page.text("#pause"); says != "Go on" {
		t.Errorf("the button says %q after a click, want Go on", says)
	}
	page.until(isDimmed + ` && document.querySelector("#age").textContent.startsWith("Paused. The figures are ")`)
	asked := value(page, `[...new Set(performance.getEntriesByType("resource").map(e => e.name))].filter(n => !n.startsWith("data:")).join()`)
	if want := address + "v1/members"; asked != want {
		t.Errorf("the page asked for %s, want nothing but %s", asked, want)
	}
}

func TestMarkupInANameAppearsAsText(t *testing.T) {
	const name = "<i class=smuggled>a &amp; b</i>"
	// Use a fake response, because no real quorum has such a name in all these fields.
	answer := fmt.Sprintf(`{"nodeID": 0, "members": [
		{"nodeID": 0, "status": {
			"nodeID": 0, "role": "Leader", "epoch": 1, "ready": true, "clusterID": %[1]q, "disk": {},
			"voters": [{"nodeID": 0, "rack": %[1]q}],
			"observers": [{"nodeID": 1000, "endpoints": [{"name": "CLIENT", "host": %[1]q, "port": 9092}]}],
			"recent": [{"kind": "VoterAdded", "at": "2026-01-01T00:00:00Z", "message": %[1]q}]}},
		{"nodeID": 1, "error": %[1]q}]}`, name)
	page := showing(t, answer)
	page.until(`document.querySelector("#notice").textContent.startsWith("No answer from")`) // it is written last
	for _, place := range []string{"#cluster", "#voters", "#observers", "#events", "#notice"} {
		if got := value(page, fmt.Sprintf("document.querySelector(%q).textContent", place)); !strings.Contains(got, name) {
			t.Errorf("%s shows %q, want %q in it", place, got, name)
		}
	}
	if got := value(page, `String(document.querySelectorAll(".smuggled").length)`); got != "0" {
		t.Errorf("the name became an element in %s places, want 0", got)
	}
}

func TestPageNamesPodsAndCountsReaders(t *testing.T) {
	page := showing(t, `{"nodeID": 0, "members": [{"nodeID": 0, "status": {
		"nodeID": 0, "role": "Leader", "epoch": 1, "ready": true, "disk": {}, "readers": 1,
		"voters": [{"nodeID": 0, "readers": 1, "endpoints": [{"name": "CLIENT", "host": "my-orders-0.my-orders-peers.shop.svc"}]}],
		"observers": [{"nodeID": 1000, "readers": 1200, "endpoints": [{"name": "CLIENT", "host": "my-orders-1000.my-orders-peers.shop.svc"}]}],
		"recent": [{"kind": "LeaderElected", "at": "2026-01-01T00:00:00Z", "message": "node 0 leads epoch 1"}]}}]}`)
	page.until(`document.querySelector("#events").textContent.includes("my-orders-0 leads epoch 1")`)
	for place, want := range map[string]string{
		"#name": "Quorum shop/my-orders", "#leader": "my-orders-0", "#readers": "1,201",
		"#observers b": "my-orders-1000", "#observers .readers": "1,200 readers",
	} {
		if got := page.text(place); got != want {
			t.Errorf("%s shows %q, want %q", place, got, want)
		}
	}
}

// showing opens the page with a fixed response to /v1/members.
func showing(t *testing.T, answer string) tab {
	t.Helper()
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/members" {
			_, _ = io.WriteString(w, answer)
			return
		}
		http.ServeFile(w, r, filepath.Join("..", "..", "quorum", "server", "internal", "admin", "page.html"))
	}))
	t.Cleanup(member.Close)

	page := tab{t, chromium(t)}
	page.do("open "+member.URL, chromedp.Navigate(member.URL))
	return page
}
