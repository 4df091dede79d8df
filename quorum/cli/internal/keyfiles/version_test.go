//go:build unix

package keyfiles

import "testing"

// A directory that an earlier release has written has this checksum in its name.
func TestTheChecksumStaysAsItIsStored(t *testing.T) {
	if got, want := checksum(filesOf("a=1", "b/c=", "zürich=0123456789")), "_c518f485"; got != want {
		t.Errorf("the checksum is %s, want %s", got, want)
	}
}
