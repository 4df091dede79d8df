package remote

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// runAt runs a command against a quorum, and returns its exit code and standard error.
func runAt(t *testing.T, q *memquorum.Quorum, stdin string, stdout io.Writer, args ...string) (int, string) {
	return runUntil(t.Context(), q, stdin, stdout, args)
}

func runUntil(ctx context.Context, q *memquorum.Quorum, stdin string, stdout io.Writer, args []string) (int, string) {
	var stderr strings.Builder
	env := &Env{
		Args: args, Stdin: strings.NewReader(stdin), Stdout: stdout, Stderr: &stderr, FS: vfs.OS, Dial: q.Net.Dial, Listen: q.Net.Listen,
		LookupHost: func(_ context.Context, host string) ([]string, error) { // "ips.1.2" has the addresses 127.0.0.1 and 127.0.0.2
			var ips []string
			for _, last := range strings.Split(host, ".")[1:] {
				ips = append(ips, "127.0.0."+last)
			}
			if len(ips) == 0 {
				return nil, &net.DNSError{Err: "no such host", Name: host}
			}
			return ips, nil
		},
		LookupEnv: func(name string) (string, bool) {
			return strings.Join(q.Addresses(config.Client), ","), name == program.EnvServer
		},
	}
	root := &cobra.Command{Use: "quorum", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(Commands(env)...)
	code := program.Run(ctx, env, root)
	return code, stderr.String()
}
