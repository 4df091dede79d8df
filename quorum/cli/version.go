package cli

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

func newVersion(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program",
		Example: `  quorum version`,
		Args:    cobra.NoArgs,
	}
	o := outputFlag(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		v := versionInfo{Version: version.Number, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
		if info, ok := debug.ReadBuildInfo(); ok {
			v.Revision = setting(info, "vcs.revision")
		}
		if *o == asJSON {
			return PrintJSON(e.Stdout, v)
		}
		_, err := fmt.Fprintf(e.Stdout, "quorum %s (%s, %s)\n", v.Version, v.Go, v.Platform)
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
