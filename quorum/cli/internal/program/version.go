package program

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/version"
)

// versionInfo is what -o json prints.
type versionInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"` // commit of the source, if Go recorded it
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// NewVersion returns the command "version".
func NewVersion(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program",
		Example: `  quorum version`,
		Args:    cobra.NoArgs,
	}
	o := OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		v := versionInfo{Version: version.Number, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
		if info, ok := debug.ReadBuildInfo(); ok {
			v.Revision = setting(info, "vcs.revision")
		}
		if *o == AsJSON {
			return PrintJSON(e.Stdout, v)
		}
		_, err := fmt.Fprintf(e.Stdout, "%s %s (%s, %s)\n", cmd.Root().DisplayName(), v.Version, v.Go, v.Platform)
		return err
	}
	return cmd
}

func setting(info *debug.BuildInfo, key string) string {
	for _, s := range info.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}
