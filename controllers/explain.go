package controllers

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"unicode"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// Explain observes and plans like Reconcile but writes nothing. It returns what the operator would do
// next, and why. It needs only Client, APIReader, Admin and DefaultImage.
func (r *MetadataQuorumReconciler) Explain(ctx context.Context, mq *v1alpha1.MetadataQuorum) (plan.Observation, plan.Step, error) {
	s, err := r.observe(ctx, mq, false)
	if err != nil {
		return plan.Observation{}, plan.Step{}, fmt.Errorf("observe: %w", err)
	}
	return s.obs, plan.Next(s.obs), nil
}

// Describe says in a few words what an action does.
func Describe(a plan.Action) string {
	switch a := a.(type) {
	case plan.CreateShared:
		return fmt.Sprintf("create %s %s", a.Kind, a.Name)
	case plan.ApplyShared:
		return fmt.Sprintf("bring %s %s in line with the spec", a.Kind, a.Name)
	case plan.ApplyExternal:
		return fmt.Sprintf("bring %s %s in line with spec.external", a.Kind, a.Name)
	case plan.DeleteExternal:
		return fmt.Sprintf("delete %s %s", a.Kind, a.Name)
	case plan.PublishAddresses:
		return fmt.Sprintf("tell Pod %s the addresses for clients outside", a.Pod)
	case plan.CreateClaim:
		return fmt.Sprintf("create claim %s of member %d", a.Name, a.NodeID)
	case plan.OwnClaim:
		if a.Own {
			return fmt.Sprintf("let claim %s go when the quorum is deleted", a.Name)
		}
		return fmt.Sprintf("let claim %s stay when the quorum is deleted", a.Name)
	case plan.CreateFormatPod:
		return fmt.Sprintf("format claim %s of member %d", a.Claim, a.NodeID)
	case plan.CreateMemberPod:
		return fmt.Sprintf("create the Pod of member %d from revision %s", a.NodeID, a.Revision)
	case plan.CheckPod:
		return fmt.Sprintf("ask the API server whether it takes the new Pod of member %d", a.NodeID)
	case plan.EvictPod:
		return fmt.Sprintf("replace member %d: evict its Pod %s", a.NodeID, a.Pod)
	case plan.DeletePod:
		return fmt.Sprintf("delete Pod %s of member %d", a.Pod, a.NodeID)
	case plan.AddVoter:
		return fmt.Sprintf("ask leader %d to make a voter of member %d", a.Leader, a.NodeID)
	case plan.RemoveVoter:
		return fmt.Sprintf("ask leader %d to vote member %d out", a.Leader, a.NodeID)
	case plan.HandOff:
		return fmt.Sprintf("ask leader %d to hand over to member %d", a.Leader, a.Target)
	default:
		return describeByName(a)
	}
}

// describeByName serves the actions that are named for what they do: ParkClaim is "park claim", and what it's done to follows.
func describeByName(a plan.Action) string {
	v := reflect.ValueOf(a)
	var b strings.Builder
	for i, c := range v.Type().Name() {
		if i > 0 && unicode.IsUpper(c) {
			b.WriteByte(' ')
		}
		b.WriteRune(unicode.ToLower(c))
	}
	for _, field := range []string{"Name", "Claim", "Pod"} {
		if f := v.FieldByName(field); f.IsValid() && f.Kind() == reflect.String {
			b.WriteString(" " + f.String())
			break
		}
	}
	return b.String()
}
