package plan

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// External is what there is for clients outside the cluster. Nothing else waits for it.
type External struct {
	Wanted  bool
	Objects []Shared // the Services and routes that should exist
	Surplus []Shared // those that exist and should not
	// Addresses is the text that tells members where each of them is reached.
	Addresses string
	// Pending is why some address does not work yet, "" if all do. Since is when the wait began; zero: waiting does not help.
	Pending string
	Since   time.Time
}

type (
	// ApplyExternal makes a Service or a route for clients outside, or brings it to what is rendered now. Fence: UID, which is
	// empty for a new one.
	ApplyExternal struct {
		Kind Kind
		Name string
		UID  types.UID
	}
	// DeleteExternal removes one. Fence: UID.
	DeleteExternal ApplyExternal
	// PublishAddresses annotates a Pod with External.Addresses, which its kubelet hands to the member as a file. Fence: UID.
	PublishAddresses struct {
		Pod string
		UID types.UID
	}
)

func (a ApplyExternal) traits() (impact, string) {
	return optional, fmt.Sprintf("create or update %s %s", a.Kind, a.Name)
}

func (a DeleteExternal) traits() (impact, string) {
	return optional, fmt.Sprintf("delete %s %s", a.Kind, a.Name)
}

func (a PublishAddresses) traits() (impact, string) {
	return optional, "publish the external addresses to Pod " + a.Pod
}

// external keeps the ways in from outside in order.
func external(o Observation) []Action {
	var acts []Action
	// A load balancer that is deleted loses its address. Who has left for good is known only while somebody leads.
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

// externalPending keeps a quorum from being called ready while clients outside cannot reach it.
func externalPending(o Observation) (Step, bool) {
	switch e := o.External; {
	case e.Pending == "":
		return Step{}, false
	case o.Now.Sub(e.Since) > o.Want.MemberTimeout:
		return stall(v1alpha1.ReasonExternalPending, "%s", e.Pending)
	default:
		return wait(v1alpha1.ReasonExternalPending, "%s", e.Pending)
	}
}
