package keyfiles

import (
	"bytes"
	"slices"
	"strings"
)

// contents is a list of files, sorted by path. Versions share these lists, so none is ever modified.
type contents []File

func byPath(a, b File) int { return strings.Compare(a.Path, b.Path) }

func (c contents) get(name string) (data []byte, exists bool) {
	i, exists := slices.BinarySearchFunc(c, File{Path: name}, byPath)
	if !exists {
		return nil, false
	}
	return c[i].Data, true
}

func (c contents) has(name string) bool {
	_, exists := c.get(name)
	return exists
}

// without returns the files that other does not have, or has with other data. It takes one pass, and
// does not read data whose memory both lists share, as the states of one table do.
func (c contents) without(other contents) contents {
	var rest contents
	for i, f := range c {
		for len(other) > 0 && other[0].Path < f.Path {
			other = other[1:]
		}
		if len(other) == 0 {
			return append(rest, c[i:]...)
		}

		if other[0].Path != f.Path || !bytes.Equal(other[0].Data, f.Data) {
			rest = append(rest, f)
		}
	}
	return rest
}

// paths is an iter.Seq.
func (c contents) paths(yield func(string) bool) {
	for _, f := range c {
		if !yield(f.Path) {
			return
		}
	}
}

// topNames returns the first name of each path.
func (c contents) topNames() map[string]bool {
	all := map[string]bool{}
	for name := range c.paths {
		top, _, _ := strings.Cut(name, "/")
		all[top] = true
	}
	return all
}
