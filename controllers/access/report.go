package access

import (
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// listedMax bounds lists in the status and in messages.
const listedMax = 10

// report is a plan without its writes.
func (r *Record) report(f Facts, s propagation) Plan {
	st := v1alpha1.SecurityStatus{
		Step: string(r.Step), UpToDate: s.majority && !s.behind, Passwords: map[string]string{},
		AuthorityEnds: new(metav1.NewTime(r.newest().certificate.NotAfter)),
	}
	var plain []string
	for _, m := range f.Members {
		if m.Access == nil {
			continue
		}
		plain = append(plain, m.Access.PlainCallers...)
		if st.CertificateEnds == nil || m.Access.CertificateEnds.Before(st.CertificateEnds.Time) {
			st.CertificateEnds = new(metav1.NewTime(m.Access.CertificateEnds))
		}
	}
	if r.Step == identity.StepTLS && st.CertificateEnds != nil { // somebody has answered
		slices.Sort(plain)
		plain = slices.Compact(plain)
		st.PlainCallers, st.PlainAddresses = new(int32(len(plain))), plain[:min(len(plain), listedMax)]
	}
	for _, spec := range Users(&f.Spec) {
		if u := r.Users[spec.Name]; u != nil && u.Version != "" && spec.PasswordSecretName != nil {
			st.Passwords[spec.Name] = u.Version
		}
	}
	reason, message := r.condition(f, s)
	return Plan{Status: st, Reason: reason, Message: message}
}

// condition is the first thing that keeps the quorum from being secured.
func (r *Record) condition(f Facts, s propagation) (reason, message string) {
	given := true
	for _, u := range Users(&f.Spec) {
		if u.PasswordSecretName != nil && f.chosen(u.Name) == "" {
			return v1alpha1.ReasonInvalidSecret, fmt.Sprintf("Secret %s has no password for user %s: want the key %s with 1 to 512 printable ASCII characters and no space", *u.PasswordSecretName, u.Name, PasswordKey)
		}
		given = given && r.Users[u.Name].Delivered
	}
	tooOld := f.members(func(m Member) bool { return m.Mounts && m.Responds && m.Access == nil })
	expired := f.members(func(m Member) bool { return m.Access != nil && f.Now.After(m.Access.CertificateEnds) })
	switch {
	case f.goal() == identity.StepPlain && r.Step == identity.StepPlain && (!s.behind || len(tooOld)+len(f.unmounted()) > 0):
		return v1alpha1.ReasonPlain, "security.mode is Plain: whoever reaches a member may do everything"
	case len(tooOld) > 0:
		return v1alpha1.ReasonImageTooOld, fmt.Sprintf("the image of %s does not know TLS, so everything stays plain: set spec.image to a newer one", named(tooOld))
	case len(expired) > 0:
		return v1alpha1.ReasonCertificateExpired, fmt.Sprintf("the certificate of %s has ended; clients refuse it until the kubelet has brought the new one", named(expired))
	case len(f.unmounted()) > 0:
		return v1alpha1.ReasonMoving, fmt.Sprintf("%s must be replaced once, to mount a Secret", named(f.unmounted()))
	case r.Step != f.goal():
		return v1alpha1.ReasonMoving, fmt.Sprintf("the members are on their way from step %s to %s%s", r.Step, f.goal(), s.waiting())
	case r.Phase != settled && !r.inGrace(f):
		return v1alpha1.ReasonMoving, "a new authority is on its way" + s.waiting()
	case s.behind || !s.majority || !given:
		return v1alpha1.ReasonMoving, "the members have not all confirmed their newest files" + s.waiting()
	case r.inGrace(f):
		return v1alpha1.ReasonNewAuthority, fmt.Sprintf("Secret %s was lost, so there is a new authority: clients must read the ca.crt of their Secrets again before %s",
			AuthoritySecret(f.Quorum), r.graceEnds().UTC().Format(time.RFC3339))
	case f.Spec.ModeOrDefault() == v1alpha1.ModeMixed:
		return v1alpha1.ReasonPlainAllowed, "clients may come in plain: set security.mode to TLS when status.security.plainCallers has been 0 for long enough"
	}
	return v1alpha1.ReasonSecured, "nothing is plain but probes and metrics"
}

func (s propagation) waiting() string {
	switch {
	case len(s.late) > 0:
		return fmt.Sprintf("; %s got no new files for %s: look at the kubelet there, or delete the Pod", named(s.late), propagationTimeout)
	case len(s.awaited) > 0:
		return "; waiting for " + named(s.awaited)
	case !s.majority:
		return "; no majority of the voters answers the operator"
	}
	return ""
}

func named(ids []int32) string {
	if len(ids) == 1 {
		return fmt.Sprint("member ", ids[0])
	}
	text := "members " + strings.ReplaceAll(strings.Trim(fmt.Sprint(ids[:min(len(ids), listedMax)]), "[]"), " ", ", ")
	if len(ids) > listedMax {
		text += fmt.Sprintf(" and %d more", len(ids)-listedMax)
	}
	return text
}
