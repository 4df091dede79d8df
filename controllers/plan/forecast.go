package plan

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file predicts what a spec will do. It runs Next again and again on a simulated cluster (forecast_cluster.go),
// so it has no rules of its own that could differ from the operator's.
//
// The simulation assumes that new Pods start, and that broken ones stay broken until they are replaced. A member that is added
// during a rolling update may start with the previous revision, and then restarts once. That depends on how fast other Pods start
// and stop, so the forecast can be wrong about it.

// Forecast is what the operator will do until the spec is in effect, provided that nothing else fails.
type Forecast struct {
	// Reason and Message are those of the last step. If Stalls is true, the spec does not take effect without a
	// user's action, and they say why.
	Reason, Message string
	Stalls          bool
	// Incomplete is true if the prediction ends early, at the action that Message describes.
	Incomplete bool

	Restarted []int32 // members whose Pods are replaced, in that order
	Started   []int32 // members that get a Pod, and have none now
	Stopped   []int32 // members whose Pods are deleted and not replaced
	// ObserversAtOnce is how many of the restarted observers may be unavailable together.
	ObserversAtOnce int
	// LeaderMoves is true if Leader, the current leader, hands off.
	LeaderMoves bool
	Leader      int32
	// Trial is how long an updated voter leads before the last old one restarts, or 0 if there is no trial.
	Trial time.Duration
	// DrainWait is how long drains wait after a restarted member has got its new address, or 0 if they do not.
	DrainWait time.Duration
	// Revert is true if the spec returns to the stable or the previous revision.
	Revert bool
	// WayBack is the revision to which a later revert could return, if the spec updates the voters. Otherwise it is "".
	WayBack string

	Voters, Observers Replicas
	// Claims are the actions that create, resize, modify, park, reuse or delete a PVC, or change whether it outlives
	// the quorum. Others are those on Services, Secrets, PDBs and the backup.
	Claims, Others []Action
}

// Replicas is the size of a pool now and in the end.
type Replicas struct{ From, To int }

const (
	// forecastHorizon is how long a forecast waits for the next action. It exceeds every delay of the planner.
	forecastHorizon = 48 * time.Hour
	// forecastExactFor is how long a forecast waits in steps of a second, so that short delays end in the right order.
	// Then the steps double.
	forecastExactFor = 20 * time.Second
	// forecastStepsMax ends a forecast in which the planner never comes to rest.
	forecastStepsMax = 20_000
)

// Predict returns the forecast for an observation. The function check says whether the API server would reject an
// action, and returns the zero value if not.
func Predict(o Observation, check func(Action) Finding) Forecast {
	c := newSimulation(o)
	f := Forecast{Leader: noNodeID}
	if LeaderConfirmed(o) {
		f.Leader = o.View.Leader
	}
	u := o.update()
	if f.Revert = u.reverts(); !f.Revert && len(oldVoters(o)) > 0 {
		f.WayBack = u.StableRevision
	}
	c.run(&f, check)
	observers := slices.DeleteFunc(slices.Clone(f.Restarted), func(id int32) bool { return id < v1alpha1.FirstObserverID })
	f.ObserversAtOnce = min(len(observers), int(o.Want.MaxUnavailable))
	f.Voters = Replicas{From: len(voterSet(o)), To: len(voterSet(c.o))}
	f.Observers = Replicas{From: len(observerSlots(o)), To: len(observerSlots(c.o))}
	return f
}

// run reconciles until the spec is in effect, or no more actions follow.
func (c *simulation) run(f *Forecast, check func(Action) Finding) {
	idle := time.Duration(0)
	for range forecastStepsMax {
		step := Next(c.o)
		c.o.Memory = Remember(c.o)
		if c.o.Memory.Update.HeldVoter != nil {
			f.Trial = c.o.Want.LeaderTrial
		}
		progress, rejected := c.execute(step, f, check)
		if f.Incomplete {
			return
		}
		f.Reason, f.Message = step.Reason, step.Message
		if rejected.Reason != "" {
			f.Reason, f.Message = rejected.Reason, rejected.Message
		}
		atRest := Done(f.Reason) || c.o.Want.Paused || c.o.Want.Deleting
		switch untilRestart := c.o.Want.RestartedAt.Sub(c.o.Now); {
		case progress:
			idle = 0
			c.pass(time.Second)
		case slices.ContainsFunc(c.o.Pods, c.stopping):
			c.pass(time.Second)
		case Done(f.Reason) && untilRestart > 0:
			c.pass(untilRestart)
		case atRest:
			return
		case idle >= forecastHorizon:
			f.Stalls = true
			return
		default:
			wait := time.Second
			if idle >= forecastExactFor {
				wait = idle
			}
			idle += wait
			c.pass(wait)
		}
	}
	f.Incomplete = true
}

// execute applies a step's actions as the reconciler would. It reports whether any had an effect, and the first rejection.
func (c *simulation) execute(step Step, f *Forecast, check func(Action) Finding) (progress bool, rejected Finding) {
	var results Results
	for _, a := range step.Actions {
		if !results.Admit(c.o, a) {
			continue
		}
		if r := check(a); r.Reason != "" {
			results.Record(a, Rejected)
			if rejected.Reason == "" {
				rejected = r
			}
			continue
		}
		results.Record(a, Succeeded)
		if _, dryRun := a.(CheckPod); dryRun {
			continue
		}
		if !c.apply(a) {
			f.Reason, f.Message, f.Incomplete = step.Reason, Describe(c.o.Want.Name, a), true
			break
		}
		f.record(a, c)
		progress = true
	}
	return progress, rejected
}

// record adds an action that has just been applied.
func (f *Forecast) record(a Action, c *simulation) {
	switch a := a.(type) {
	case EvictPod:
		f.stop(a.NodeID)
	case DeletePod:
		f.stop(a.NodeID)
	case StopMembers:
		for _, p := range c.o.Pods {
			f.stop(p.NodeID)
		}
	case CreateMemberPod:
		f.start(a.NodeID, c.lastClaim[a.NodeID] == a.Claim)
		if a.Replacement {
			f.DrainWait = c.o.Want.DNSCacheTTL
		}
	case HandOff:
		f.LeaderMoves = f.LeaderMoves || a.Leader == f.Leader
	case CreateClaim, ResizeClaim, ModifyClaim, ParkClaim, UnparkClaim, DeleteClaim, DiscardClaim, OwnClaim:
		f.Claims = append(f.Claims, a)
	case CreateShared, ApplyShared, ApplyMemberService, DeleteMemberService, ApplyExternal, DeleteExternal,
		WriteSecrets, ProtectClaim, CreateBackupPod, DeleteBackupPod:
		f.Others = append(f.Others, a)
	default:
	}
}

func (f *Forecast) stop(id int32) {
	if !slices.Contains(f.Stopped, id) {
		f.Stopped = append(f.Stopped, id)
	}
}

// start records a new Pod. On another PVC it is a new member, even if it reuses a node ID.
func (f *Forecast) start(id int32, sameClaim bool) {
	i := slices.Index(f.Stopped, id)
	if i < 0 || !sameClaim {
		f.Started = append(f.Started, id)
		return
	}
	f.Stopped = slices.Delete(f.Stopped, i, i+1)
	f.Restarted = append(f.Restarted, id)
}
