package program

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// warnOfOverriddenFlags names each single-valued flag that the command line sets to different values. That is no error, because a
// wrapper may override a flag by appending it. The values are never printed, because they may be secret.
func warnOfOverriddenFlags(stderr io.Writer, cmd *cobra.Command, args []string) {
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SetNormalizeFunc(cmd.Flags().GetNormalizeFunc())
	flags.AddFlagSet(cmd.Flags())
	last := map[string]string{}
	var overridden []string
	// ParseAll sets no value. It cannot fail, because cobra has parsed the same arguments.
	_ = flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		_, isList := f.Value.(pflag.SliceValue)
		earlier, repeated := last[f.Name]
		if repeated && !isList && earlier != value && !slices.Contains(overridden, f.Name) {
			overridden = append(overridden, f.Name)
		}
		last[f.Name] = value
		return nil
	})
	for _, name := range overridden {
		fmt.Fprintf(stderr, "warning: --%s is given more than once with different values; only the last one counts\n", name)
	}
}
