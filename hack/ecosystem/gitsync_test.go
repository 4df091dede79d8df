//go:build e2e

package ecosystem

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestGitSync runs the first recipe of docs/recipes.md, and then each of its remedies after the fault that needs it.
func TestGitSync(t *testing.T) {
	t.Parallel()
	g := &gitRecipe{namespace: newNamespace(t, "git-sync"), clone: &repository{t: t, dir: t.TempDir()}}
	g.origin = g.clone.create()
	g.url = serveToPods(t, g) + "/repository.git"
	g.apply(replace(t, read(t, "config/samples/metadataquorum.yaml"), "replicas: 2", "replicas: 0"))
	g.awaitCondition("the quorum is ready", orders, "Ready")
	g.follow("From `git push` to a file")

	g.stallFetches()
	g.replaceTokens()
	g.renameRequiredFile()
	g.correctFallback()
}

// gitRecipe is the user's namespace and clone, and the Git server.
type gitRecipe struct {
	namespace
	clone  *repository
	origin http.Handler
	url    string

	mu      sync.Mutex
	token   string        // empty: the repository is public
	stalled chan struct{} // if set, requests wait until it is closed
}

func (g *gitRecipe) stallFetches() {
	stalled := make(chan struct{})
	resume := sync.OnceFunc(func() { close(stalled) })
	defer resume()
	g.mu.Lock()
	g.stalled = stalled
	g.mu.Unlock()

	g.pushBanner("After the stall")
	g.awaitUnready("a stalled fetch counts as an error", "git-sync")
	resume()
	g.awaitFile("banner.txt", "After the stall")
	g.kubectl("wait", "pod", "-l", "app=apply-shop", "--for=condition=Ready", "--timeout=2m")
}

func (g *gitRecipe) replaceTokens() {
	for _, token := range []string{"first", "second"} {
		g.mu.Lock()
		g.token = token
		g.mu.Unlock()

		g.pushBanner("With the " + token + " token")
		g.awaitUnready("git-sync lacks the "+token+" token", "git-sync")
		g.follow("Read a private repository")
		g.awaitFile("banner.txt", "With the "+token+" token")
	}
}

func (g *gitRecipe) renameRequiredFile() {
	g.clone.git("mv", "shop/banner.txt", "shop/news.txt")
	g.clone.push("Rename the banner")
	eventually(g.t, "the manual's commands name the required file", func() error {
		if out := g.follow("If a commit does not arrive"); !regexp.MustCompile(`required file \S*banner.txt`).MatchString(out) {
			return fmt.Errorf("they print:\n%s", out)
		}
		return nil
	})

	g.apply(replace(g.t, g.kubectl("get", "deployment", "shop", "-o", "yaml"), "--require=banner.txt", "--require=news.txt"))
	g.kubectl("rollout", "status", "deployment/shop")
	g.awaitFile("news.txt", "With the second token")
}

func (g *gitRecipe) correctFallback() {
	g.follow("Start Pods during an outage")
	g.follow("Keep the fallback current")

	g.clone.write("shop/news.txt", "Sold out")
	g.clone.write("shop/eu/news.txt", "In a folder")
	g.clone.push("End the sale")
	g.awaitFile("news.txt", "Sold out")
	out, err := g.tryFollow("Keep the fallback current")
	if fmt.Sprint(err) != "exit status 5" || !strings.Contains(out, "shop/news.txt") || !strings.Contains(out, "shop/eu/news.txt") {
		g.t.Errorf("the comparison ends with %v, want exit status 5 and both files:\n%s", err, out)
	}

	g.patch("spec: {hibernated: true}")
	g.awaitCondition("the quorum is down", orders, "Hibernated")
	g.kubectl("delete", "pods", "-l", "app=shop")
	g.awaitFile("news.txt", "With the second token")
	g.follow("Correct the fallback during an outage")
	g.awaitFile("news.txt", "Sold out")
}

func (g *gitRecipe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	token, stalled := g.token, g.stalled
	g.mu.Unlock()

	if stalled != nil {
		<-stalled
	}
	if _, password, _ := r.BasicAuth(); token != "" && password != token {
		w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	g.origin.ServeHTTP(w, r)
}

func (g *gitRecipe) pushBanner(text string) {
	g.t.Helper()
	g.clone.write("shop/banner.txt", text)
	g.clone.push(text)
}

func (g *gitRecipe) awaitUnready(what, container string) {
	g.t.Helper()
	g.await(what, "pods -l app=apply-shop", "{..containerStatuses[?(@.ready==false)].name}", container)
}

func (g *gitRecipe) awaitFile(name, want string) {
	g.t.Helper()
	eventually(g.t, fmt.Sprintf("the application's %s is %q", name, want), func() error {
		got, err := g.try("exec", "deployment/shop", "-c", "app", "--", "cat", "/files/"+name)
		if err == nil && got != want {
			err = fmt.Errorf("it is %q", got)
		}
		return err
	})
}

// follow runs the shell blocks of a section of the page in the clone, and returns their output.
func (g *gitRecipe) follow(heading string) string {
	g.t.Helper()
	out, err := g.tryFollow(heading)
	if err != nil {
		g.t.Fatalf("%s: %v\n%s", heading, err, out)
	}
	return out
}

func (g *gitRecipe) tryFollow(heading string) (string, error) {
	g.t.Helper()
	_, section, _ := strings.Cut(read(g.t, "docs/recipes.md"), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) == 0 {
		g.t.Fatalf("found no commands under %q", heading)
	}

	script := `kubectl() { command kubectl --namespace "$NAMESPACE" "$@"; }
		git() { command git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false "$@"; }
	`
	for _, block := range blocks {
		script += block[1]
	}

	ctx, cancel := context.WithTimeout(g.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euc", script)
	cmd.Dir = g.clone.dir
	cmd.WaitDelay = time.Second
	cmd.Env = append(os.Environ(), "NAMESPACE="+g.name, "IMAGE="+nextImage, "REPO="+g.url, "TOKEN="+g.token)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
