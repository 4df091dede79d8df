package program

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/clientconfig"
)

func (e *Env) ReadCommandConfig(file string) (clientconfig.Settings, error) {
	return clientconfig.Read(file, func(name string) ([]byte, error) { return e.ReadFile(name, config.MaxBytes) })
}

var closedConnection = regexp.MustCompile(
	`the connection was closed(: use the CLIENT address of a member)?(; (or )?the member may be busy, so try again)?$`)

// FitConfigHint adds advice about credentials to an error message if only one side of a connection
// uses TLS. It matches the message's text instead of an error type, because one message may combine
// the errors of several members.
func FitConfigHint(cmd *cobra.Command, text string) string {
	flag := cmd.Flags().Lookup("command-config")
	wantsTLS := strings.Contains(text, "the listener requires TLS")
	closed := closedConnection.MatchString(text)
	switch {
	case wantsTLS && cmd.Flags().Lookup("access-file") != nil:
		return text + ": set --access-file to the access.properties of an observer; see --help"
	case closed && flag != nil && flag.Value.String() != "":
		return text + fmt.Sprintf("; if this quorum has no TLS, do not use %s (--command-config or %s)", flag.Value, EnvConfig)
	case flag == nil || !wantsTLS:
		return text
	case flag.Value.String() != "":
		text += fmt.Sprintf(", but %s sets no security.protocol=SSL or SASL_SSL", flag.Value)
	case flag.Changed:
		text += ", but --command-config names no file"
	}
	return text + ": set --command-config to a user's client.properties or admin.properties"
}
