// Figures writes the tables and plots of the benchmarks' pages and the README from the files in hack/bench/results: `make figures`.
//
// results.go reads those files, and refuses one that mixes two machines or versions. defaults.go
// labels the rows without TLS, and refuses a run that has not measured the defaults.
// catalog.go chooses the figures and names them, tables.go, highlights.go, headlines.go, files.go, serve.go,
// sizing.go and plots.go format them, and main.go puts them between the markers of the pages.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

func main() {
	root := flag.String("root", ".", "the repository's directory")
	flag.Parse()
	if err := run(*root); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

func run(root string) error {
	all, err := readPublished(filepath.Join(root, "hack", "bench", "results"))
	if err != nil {
		return err
	}

	if err := all.quorum.checkDefaults(); err != nil {
		return err
	}

	blocks := all.blocks()
	for _, page := range []string{"README.md", "docs/benchmarks.md", "docs/sizing.md", "hack/bench/results/README.md"} {
		path := filepath.Join(root, page)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		filled, err := fill(string(text), blocks)
		if err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
		if err := write(path, filled); err != nil {
			return err
		}
	}
	for _, c := range charts {
		svg, err := c.render(all.quorum)
		if err != nil {
			return fmt.Errorf("plot %s: %w", c.file, err)
		}
		if err := write(filepath.Join(root, "docs", c.file), svg); err != nil {
			return err
		}
	}
	return nil
}

func write(path, text string) error {
	return os.WriteFile(path, []byte(text), 0o644) //nolint:gosec // a public document in the directory that the user named
}

var marked = regexp.MustCompile(`(?s)<!-- make figures: (\S+) -->\n(.*?)<!-- end -->`)

// fill replaces the text between each pair of markers with the block that the first one names.
func fill(page string, blocks map[string]string) (filled string, err error) {
	filled = marked.ReplaceAllStringFunc(page, func(old string) string {
		match := marked.FindStringSubmatch(old)
		name, body := match[1], match[2]
		block, known := blocks[name]
		switch {
		case !known:
			err = fmt.Errorf("there is no block %q: see blocks in tables.go", name)
		case marked.MatchString(body + "<!-- end -->"):
			err = fmt.Errorf("the block %q has no <!-- end -->", name)
		case block != "":
			block = "\n" + block + "\n"
		}
		return fmt.Sprintf("<!-- make figures: %s -->\n%s<!-- end -->", name, block)
	})
	return filled, err
}
