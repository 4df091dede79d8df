package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/clientconfig"
)

// remote holds the flags of commands that connect to a running quorum.
type remote struct {
	env       *Env
	bootstrap []string
	topic     string
	rack      string
	timeout   time.Duration
	settings  clientconfig.Settings // read from the file that --command-config names
}

const clientAddresses = "CLIENT addresses of one or more members: HOST:PORT,…"

// The environment variables that are defaults for flags.
const (
	envServer           = "QUORUM_BOOTSTRAP_SERVER"
	envController       = "QUORUM_BOOTSTRAP_CONTROLLER"
	envConfig           = "QUORUM_COMMAND_CONFIG"
	envControllerConfig = "QUORUM_CONTROLLER_COMMAND_CONFIG" // overrides envConfig for CONTROLLER listeners
	envTopic            = "QUORUM_TOPIC"
)

// ignoresEnvironment is the annotation of a command that finds its quorum by name (see Remote). Such a
// command ignores the QUORUM_ environment variables, which may be meant for another quorum.
const ignoresEnvironment = "ignores the environment"

func (e *Env) remoteFlags(cmd *cobra.Command, flag, usage string) *remote {
	r := &remote{env: e}
	variables := map[string][]string{flag: {envController}, "command-config": {envControllerConfig, envConfig}, "topic": {envTopic}}
	forClients := flag == "bootstrap-server"
	if forClients {
		variables[flag], variables["command-config"] = []string{envServer}, []string{envConfig}
		usage += " (or --bootstrap)"
		cmd.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
			if name == "bootstrap" {
				name = "bootstrap-server" // the name that Kafka's tools use
			}
			return pflag.NormalizedName(name)
		})
	}
	cmd.Flags().StringSliceVar(&r.bootstrap, flag, nil, usage+" [$"+variables[flag][0]+"]")
	cmd.Flags().StringVar(&r.topic, "topic", "__cluster_metadata", "name of the quorum's topic (topic.name)")
	cmd.Flags().DurationVar(&r.timeout, "timeout", 10*time.Second, "fail after this long without a response")
	var file string
	cmd.Flags().StringVar(&file, "command-config", "", "properties file with certificates and credentials, as for Kafka's tools (default: plaintext)")
	checkFirst(cmd, func() (err error) {
		if r.timeout <= 0 {
			return fmt.Errorf("--timeout %s: it must be above 0, e.g. 10s", r.timeout)
		}
		if err := e.flagsFromEnvironment(cmd, variables); err != nil {
			return err
		}
		if file != "" {
			if r.settings, err = e.readCommandConfig(file); err != nil {
				return err
			}
		}
		if forClients && len(r.bootstrap) == 0 {
			r.bootstrap = r.settings.Bootstrap
		}
		if len(r.bootstrap) == 0 {
			return fmt.Errorf("--%s is missing: give HOST:PORT,… or set %s", flag, variables[flag][0])
		}
		r.bootstrap, err = servers(flag, r.bootstrap)
		return err
	})
	return r
}

// readerFlags is remoteFlags for a command that reads the log.
func (e *Env) readerFlags(cmd *cobra.Command) *remote {
	r := e.remoteFlags(cmd, "bootstrap-server", clientAddresses)
	cmd.Flags().StringVar(&r.rack, "rack", "", "zone of this client, to read from a member in it (default: client.rack of --command-config)")
	return r
}

// flagsFromEnvironment sets each flag that was not given from the first of its variables that is not empty.
func (e *Env) flagsFromEnvironment(cmd *cobra.Command, variables map[string][]string) error {
	if cmd.Annotations[ignoresEnvironment] != "" {
		return nil
	}
	for flag, names := range variables {
		for _, name := range names {
			if value, ok := e.LookupEnv(name); ok && strings.TrimSpace(value) != "" && !cmd.Flags().Changed(flag) {
				if err := cmd.Flags().Set(flag, strings.TrimSpace(value)); err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
			}
		}
	}
	return nil
}

func (r *remote) client() *client.Client {
	s := r.settings
	c := &client.Client{Dial: r.env.Dial, Topic: r.topic, Timeout: min(r.timeout, 3*time.Second), Rack: cmp.Or(r.rack, s.Rack)}
	if s.TLS != nil {
		c.Security = &client.Security{TLS: s.TLS, User: s.User, Password: s.Password}
	}
	return c
}
