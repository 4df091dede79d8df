package plan

import (
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
)

// The API server does not validate a PVC's spec.volumeName.
func TestAdviceTakesAVolumeNameAsText(t *testing.T) {
	for _, name := range pasted.Hostile {
		_, command, _ := strings.Cut(Observation{}.howToReplace(&Claim{Name: "data-q-0", VolumeName: name}), "run: ")
		if got := pasted.Run(t, command); len(got) != 2 || got[0][3] != name {
			t.Errorf("%s runs %q, want a patch of PV %q and a deletion", command, got, name)
		}
	}
}
