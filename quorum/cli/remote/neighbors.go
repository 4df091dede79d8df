package remote

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// For apply and sync, the prefix "flags" means the folder "flags/". For delete it also matches "flags-old/x", a neighbor of that folder.

// neighborsOf returns the matched keys that are outside the folder, if the prefix looks like the name of a folder.
func neighborsOf(prefix string, matched []string) []string {
	last, _ := utf8.DecodeLastRuneInString(prefix)
	endsWithName := unicode.IsLetter(last) || unicode.IsDigit(last)
	hasFolders := slices.ContainsFunc(matched, func(key string) bool { return strings.Contains(key[len(prefix):], "/") })
	if !endsWithName || !hasFolders {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(matched), func(key string) bool { return key == prefix || strings.HasPrefix(key, prefix+"/") })
}

// widePrefixHint is empty if there are no neighbors.
func widePrefixHint(prefix string, neighbors []string) string {
	if len(neighbors) == 0 {
		return ""
	}
	return describeNeighbors(prefix, neighbors) + "; end the prefix with / to match only that folder"
}

func describeNeighbors(prefix string, neighbors []string) string {
	return fmt.Sprintf("%q also matched %s outside %q, such as %q", prefix, program.Plural(len(neighbors), "key"), prefix+"/", neighbors[0])
}

// neighborsQuestion names the neighbors, which must be sorted. A neighboring folder takes one line.
func neighborsQuestion(prefix string, neighbors []string, total int) string {
	const namedMax = 20
	var names []string
	for _, key := range neighbors {
		if i := strings.IndexByte(key[len(prefix):], '/'); i >= 0 {
			key = key[:len(prefix)+i+1]
		}
		names = append(names, key)
	}
	names = slices.Compact(names)
	var b strings.Builder
	fmt.Fprintf(&b, "%q also matches %s outside %q:\n", prefix, program.Plural(len(neighbors), "key"), prefix+"/")
	for _, name := range names[:min(len(names), namedMax)] {
		fmt.Fprintf(&b, "  %s\n", program.QuoteText([]byte(name), true))
	}
	if len(names) > namedMax {
		fmt.Fprintf(&b, "  and %d more, which --dry-run lists\n", len(names)-namedMax)
	}
	fmt.Fprintf(&b, "Delete %s in all?", program.Plural(total, "key"))
	return b.String()
}
