package controllers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// refusal is a write that was not done for a reason that a person can read:
// something to wait for, or, if stalled, something to decide. It's no failure
// of the pass, and trying again faster would not help.
type refusal struct {
	Reason, Message string
	Stalled         bool
	quota           bool // there is no room in one: whoever goes makes some
	minor           bool // nothing else waits for it
}

func (r *refusal) Error() string { return r.Reason + ": " + r.Message }

func isRefusal(err error) bool {
	refused := (*refusal)(nil)
	return errors.As(err, &refused)
}

func byQuota(err error) bool {
	refused := (*refusal)(nil)
	return errors.As(err, &refused) && refused.quota
}

// ignoreRefusal is what is left of act's error to be retried with back-off.
func ignoreRefusal(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var rest []error
		for _, e := range joined.Unwrap() {
			rest = append(rest, ignoreRefusal(e))
		}
		return errors.Join(rest...)
	}
	if isRefusal(err) {
		return nil
	}
	return err
}

// refusalOf reads what the API server, an admission plugin, a webhook or a
// policy answers to a write; nil if it is none of their words. Most of them are
// Forbidden or Invalid, and have no other mark than what they say.
func refusalOf(what string, pod bool, err error) *refusal {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return nil
	}
	says := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(status.Status().Message, w) })
	}
	refused := &refusal{Reason: v1alpha1.ReasonRefused, Stalled: true, Message: fmt.Sprintf("the API server refuses %s: %v", what, err)}
	denied := apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || says("denied the request")
	switch {
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		return &refusal{Reason: v1alpha1.ReasonDeleting, Message: "the namespace is being deleted"}
	case says("failed calling webhook"), denied && says("exceeded quota", "status unknown for quota", "error looking up service account"):
		refused.Reason, refused.Stalled = v1alpha1.ReasonRefusedForNow, false
		refused.quota = says("quota")
		refused.Message = fmt.Sprintf("the API server refuses %s for now: %v", what, err)
	case !denied:
		return nil
	case pod && !says(" in API group "): // a right that is missing is no fault of the template
		refused.Reason = v1alpha1.ReasonInvalidTemplate
		refused.Message = fmt.Sprintf("the API server refuses Pod %s: %v", what, err)
	}
	return refused
}

// outcome is what a pass comes to: the planner's word, or why it could not be
// carried out.
type outcome struct {
	reason, message string
	stalled         bool
	failed          bool // a step was refused, or failed
}

// refusedPoll is how soon a step is tried again that waits for a person.
const refusedPoll = 5 * time.Second
