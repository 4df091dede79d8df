package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/clientconfig"
)

func (e *Env) readCommandConfig(file string) (clientconfig.Settings, error) {
	return clientconfig.Read(file, func(name string) ([]byte, error) { return e.readFile(name, config.MaxBytes) })
}

// fitConfigHint adds advice about --command-config to the client's error for a listener that requires TLS. It works on the text,
// because one error may cover several members.
func fitConfigHint(cmd *cobra.Command, text string) string {
	flag := cmd.Flags().Lookup("command-config")
	if flag == nil || !strings.Contains(text, "the listener requires TLS") {
		return text
	}
	switch {
	case flag.Value.String() != "":
		text += fmt.Sprintf(", but %s sets no security.protocol=SSL or SASL_SSL", flag.Value)
	case flag.Changed:
		text += ", but --command-config names no file"
	}
	return text + ": set --command-config to a user's client.properties or admin.properties"
}
