package remote

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

func TestASuggestedCommandReachesTheSameQuorum(t *testing.T) {
	for _, test := range []struct{ program, args, want string }{
		{program: "quorum", args: "get k", want: "quorum get -- k"},
		{program: "quorum", args: "get k --bootstrap a:1 --bootstrap b:1 --timeout 1s", want: "quorum get --bootstrap-server=a:1,b:1 -- k"},
		{program: "kubectl quorum", args: "get orders k -n shop --token secret", want: "kubectl quorum get orders --namespace=shop -- k"},
	} {
		env := &Env{LookupEnv: func(name string) (string, bool) { return "elsewhere:1", name == "QUORUM_BOOTSTRAP_SERVER" }}
		root := &cobra.Command{Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: test.program}}
		root.PersistentFlags().StringP("namespace", "n", "", "")
		root.PersistentFlags().String("token", "", "")
		get := &cobra.Command{Use: "get KEY", Args: cobra.ExactArgs(1), RunE: func(*cobra.Command, []string) error { return nil }}
		r := remoteFlags(env, get, "bootstrap-server", "")
		if test.program != "quorum" {
			takeName(get, atAddress, func(*cobra.Command, string, string) ([]string, error) { return []string{"orders-0:9092"}, nil })
		}
		root.AddCommand(get)
		root.SetArgs(strings.Fields(test.args))
		if err := root.Execute(); err != nil {
			t.Fatal(err)
		}
		if got := r.command("get", "--", "k"); got != test.want {
			t.Errorf("%s %s suggests %q, want %q", test.program, test.args, got, test.want)
		}
	}
}

func TestASuggestedPipelineKeepsThePrefixAsText(t *testing.T) {
	for _, prefix := range pasted.Hostile {
		list, _, _ := strings.Cut(target{program: "quorum"}.deleteInSteps(prefix), " | ")
		if diff := cmp.Diff([][]string{{"quorum", "list", "--keys-only", "--", prefix}}, pasted.Run(t, list)); diff != "" {
			t.Error(diff)
		}
	}
}

func TestHandoffSaysWhereToRunItIfAdminIsOnLoopback(t *testing.T) {
	for _, test := range []struct {
		controller, admin string
		advises           bool
	}{
		{controller: "q-1", admin: "127.0.0.1", advises: true},
		{controller: "q-1", admin: "localhost", advises: true},
		{controller: "q-1", admin: "q-1"},
		{controller: "127.0.0.1", admin: net.IPv6loopback.String()},
	} {
		q := &client.Quorum{LeaderID: 1, Voters: []client.Replica{{NodeID: 1, Endpoints: []client.Endpoint{
			{Name: config.Controller, Host: test.controller}, {Name: config.Admin, Host: test.admin},
		}}}}
		if got := fmt.Sprint(withLoopbackAdvice(io.EOF, q)); strings.Contains(got, "run this command on q-1") != test.advises {
			t.Errorf("%+v: %s", test, got)
		}
	}
}
