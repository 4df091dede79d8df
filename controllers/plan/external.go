package plan

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// External is the state of the objects for external clients. No other action depends on them.
type External struct {
	Wanted  bool
	Objects []Shared // the Services and routes that should exist
	Surplus []Shared // those that exist but are no longer wanted
	// Addresses lists each member's external address, in the format that members read.
	Addresses string
	// Pending explains why an external address does not work yet, or is "". Since is when the wait for
	// that address began. It is zero if waiting will not help, because a user has to act.
	Pending string
	Since   time.Time
}

type (
	// ApplyExternal creates or updates a Service or route for external clients. UID is empty for a new
	// one.
	ApplyExternal struct {
		Kind Kind
		Name string
		UID  types.UID
	}
	// DeleteExternal deletes such a Service or route.
	DeleteExternal ApplyExternal
	// PublishAddresses annotates a Pod with External.Addresses. The kubelet passes the annotation to the
	// member as a file.
	PublishAddresses struct {
		Pod string
		UID types.UID
	}
)

func (a ApplyExternal) traits(string) (impact, string) {
	return optional, fmt.Sprintf("create or update %s %s", a.Kind, a.Name)
}

func (a DeleteExternal) traits(string) (impact, string) {
	return optional, fmt.Sprintf("delete %s %s", a.Kind, a.Name)
}

func (a PublishAddresses) traits(string) (impact, string) {
	return optional, "publish the external addresses to Pod " + a.Pod
}

// external creates, updates and deletes the objects for external clients.
func external(o Observation) []Action {
	var acts []Action
	// Deleting a load balancer loses its address, so wait until a leader confirms which members have left.
	for _, s := range o.External.Surplus {
		if s.Kind != KindService || !o.External.Wanted || LeaderConfirmed(o) {
			acts = append(acts, DeleteExternal{s.Kind, s.Name, s.UID})
		}
	}
	for _, s := range o.External.Objects {
		if s.State == SharedAbsent || s.State == SharedOutdated {
			acts = append(acts, ApplyExternal{s.Kind, s.Name, s.UID})
		}
	}
	for _, p := range o.Pods {
		if o.External.Wanted && p.Addresses != o.External.Addresses {
			acts = append(acts, PublishAddresses{p.Name, p.UID})
		}
	}
	return acts
}

// externalPending keeps a quorum from being Ready while external clients cannot reach it.
func externalPending(o Observation) (Step, bool) {
	switch e := o.External; {
	case e.Pending == "":
		return Step{}, false
	case o.Now.Sub(e.Since) > o.Want.MemberTimeout:
		return stall(v1alpha1.ReasonExternalPending, "%s", e.Pending)
	default:
		return waitUntil(EndsByOwnTimeout, v1alpha1.ReasonExternalPending, "%s", e.Pending)
	}
}
