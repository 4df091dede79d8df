package report

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func TestBindingNamesOnlyAnApplicationsSecret(t *testing.T) {
	read := func(role v1alpha1.UserRole, keys ...string) *observe.Security {
		sec := &observe.Security{Plan: access.Plan{Reason: v1alpha1.ReasonSecured}, Facts: access.Facts{Quorum: "q"}}
		sec.Facts.Spec.Users = []v1alpha1.UserSpec{{Name: "app", Role: role}}
		data := map[string][]byte{}
		for _, key := range keys {
			data[key] = []byte("x")
		}
		sec.Facts.Secrets = map[string]access.Secret{"q-user-app": {Data: data}}
		return sec
	}
	for name, test := range map[string]struct {
		security *observe.Security
		want     string
	}{
		"without TLS":                  {},
		"a reader":                     {security: read(v1alpha1.UserRead, access.PasswordKey), want: "q-user-app"},
		"before the Secret is written": {security: read(v1alpha1.UserAppend)},
		"a revoked user":               {security: read(v1alpha1.UserNone, access.PasswordKey)},
		"a new administrator":          {security: read(v1alpha1.UserAdmin, access.PasswordKey)},
		"a former one's key":           {security: read(v1alpha1.UserAppend, access.PasswordKey, identity.KeyFile)},
		"unreadable Secrets":           {security: &observe.Security{}, want: "last"},
	} {
		s := &scope{Snapshot: observe.Snapshot{Quorum: &v1alpha1.MetadataQuorum{}, Security: test.security, Obs: plan.Observation{Identity: &plan.Identity{}}}}
		s.Quorum.Status.Binding = &v1alpha1.BindingStatus{Name: "last"}
		if got := bindingStatus(s); (got == nil) != (test.want == "") || (got != nil && got.Name != test.want) {
			t.Errorf("%s: got %v, want %q", name, got, test.want)
		}
	}
}
