// Command kubectl-quorum is `kubectl quorum`: what a MetadataQuorum does and why, from wherever kubectl works. kubectl
// finds it on PATH by its name.
//
// It reaches members as `kubectl port-forward` does, and asks them with the commands of quorum/cli. Why a quorum waits,
// and what comes next, is decided by the operator's own code.
//
// Do not rely on the Go code of this command: it may change with any release.
package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli"
	"github.com/kraft-operator/kraft-operator/quorum/version"

	_ "k8s.io/client-go/plugin/pkg/client/auth" // logins by OIDC
)

func main() {
	os.Exit(cli.MainOf(func(env *cli.Env) *cobra.Command { return newRoot(&cluster{}, env) }))
}

func newRoot(c *cluster, env *cli.Env) *cobra.Command {
	env.Dial, c.env = c.dial, env
	c.out, c.progress = env.Stdout, env.Stderr
	root := &cobra.Command{
		Use:   "kubectl-quorum",
		Short: "Look at metadata quorums, and tell them things",
		Example: `  kubectl quorum status orders             # the members, who leads, and what is wrong
  kubectl quorum explain orders            # why it waits, and what the operator does next
  kubectl quorum handoff orders --to 1     # move the leader
  kubectl quorum append orders greeting hello
  kubectl quorum read orders
  kubectl quorum report orders             # all that a bug report needs, in one file`,
		Annotations:       map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl quorum"},
		Version:           version.Number,
		Args:              cobra.NoArgs,
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w (see %s --help)", err, cmd.CommandPath())
	})
	c.bind(root.PersistentFlags())
	root.AddCommand(newStatus(c), newExplain(c), newReport(c))
	root.AddCommand(cli.Remote(env, c.locate)...)
	return root
}
