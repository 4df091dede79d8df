package access

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Since030 reports whether a member runs version 0.3.0 or later. Earlier releases report no version number.
func Since030(m *status.Member) bool { return since(m, 3) }

// Since040 reports whether a member runs version 0.4.0 or later.
func Since040(m *status.Member) bool { return since(m, 4) }

// Since090 reports whether a member runs version 0.9.0 or later.
func Since090(m *status.Member) bool { return since(m, 9) }

func since(m *status.Member, minor uint) bool {
	v, err := version.ParseSemantic(m.Version)
	return err == nil && v.AtLeast(version.MajorMinor(0, minor))
}

// fieldOf030 names a field of the spec that is set and that needs members of release 0.3.0 or later.
// It returns "" if there is none.
func (f Facts) fieldOf030() string {
	switch {
	case f.Spec.ServerCertificateSecretName != nil:
		return "security.serverCertificateSecretName"
	case slices.ContainsFunc(Users(&f.Spec), func(u v1alpha1.UserSpec) bool { return u.GroupPrefix != nil }):
		return "the groupPrefix of security.users"
	}
	return ""
}

// confinesWrites reports whether a user has a writePrefix, which needs members of release 0.4.0 or later.
func (f Facts) confinesWrites() bool {
	return slices.ContainsFunc(Users(&f.Spec), func(u v1alpha1.UserSpec) bool { return u.WritePrefix != nil })
}
