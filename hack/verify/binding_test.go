package verify

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// Spring Cloud Bindings turns each file of a binding into the property k8s.bindings.BINDING.FILE.
func TestSpringPropertiesNameKeysOfAUsersSecret(t *testing.T) {
	files := identity.UserFiles{Name: "app", Password: "secret", Bootstrap: []string{"orders:9092"}, Authorities: []byte("CA")}.Render()
	for _, m := range submatches(t, `\$\{k8s\.bindings\.orders\.(.*?)\}`, fileText(t, "docs/examples/clients.md")) {
		if len(files[m[1]]) == 0 {
			t.Errorf("docs/examples/clients.md uses %s, but a user's Secret has no key %s", m[0], m[1])
		}
	}
}
