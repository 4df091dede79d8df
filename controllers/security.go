package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// security is the state of one reconcile that concerns certificates and users. It is nil for a quorum
// that has only ever been in mode Plain, and the operator then reads no Secrets.
type security struct {
	facts   access.Facts
	record  *access.Record
	step    identity.Step             // the step of the migration to TLS at the start of this reconcile
	live    map[string]*corev1.Secret // every Secret that was read, whoever owns it; nil if it was not found
	plan    access.Plan               // after writeSecrets, plan.Writes holds the writes that failed
	problem *refusal                  // why Secrets cannot be read or written

	secretBytes int // the size of the Secrets that this reconcile has read
}

// observeSecurity reads the Secrets and sets the TLS configuration for requests to the members.
func (r *MetadataQuorumReconciler) observeSecurity(ctx context.Context, s *scope) error {
	if s.obs.Identity == nil || s.mq.Spec.Security.ModeOrDefault() == v1alpha1.ModePlain && s.mq.Status.Security == nil && len(s.mounting) == 0 {
		return nil
	}
	sec := &security{facts: accessFacts(s)}
	s.security = sec
	if err := r.readSecrets(ctx, s); err != nil && !errors.As(err, &sec.problem) {
		return err
	}
	sec.step = access.StepOf(sec.facts, sec.record)
	if sec.needsMount() {
		for i, p := range s.obs.Pods {
			s.obs.Pods[i].LacksSecret = !slices.Contains(s.mounting, p.NodeID)
		}
	}
	if sec.step == identity.StepPlain {
		return nil
	}
	to, err := access.Operator(sec.record, s.obs.Now)
	if err != nil {
		return err
	}
	for i, t := range s.targets {
		s.targets[i].TLS = to(t.NodeID)
	}
	return nil
}

// accessFacts returns the facts that are known before reading Secrets and polling members.
func accessFacts(s *scope) access.Facts {
	mq := s.mq
	f := access.Facts{
		Now: s.obs.Now, Quorum: mq.Name, Cluster: s.clusterID(), Retain: !s.obs.Want.DeleteWithQuorum, Formatted: plan.Lived(s.obs),
		Bootstrap: bootstrapAddress(mq),
		Topic:     *cmp.Or(mq.Spec.Topic, new(v1alpha1.DefaultTopic)),
		Secrets:   map[string]access.Secret{}, Passwords: map[string]access.Password{},
	}
	if mq.Spec.Security != nil {
		f.Spec = *mq.Spec.Security
	}
	if mq.Status.Security != nil {
		f.LastStep = identity.Step(mq.Status.Security.Step)
		f.Confirmed = mq.Status.Security.UpToDate && mq.Status.ObservedGeneration == mq.Generation
	}
	var pods []int32
	for _, p := range s.obs.Pods {
		pods = append(pods, p.NodeID)
	}
	ids := slices.Clone(pods)
	if mq.Spec.Backup != nil {
		// The backup gets a Secret with a member's name, but a certificate rotation does not wait for its Pod.
		ids = append(ids, v1alpha1.BackupNodeID)
	}
	for _, c := range s.obs.Claims {
		if !c.Parked {
			ids = append(ids, c.NodeID)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		f.Members = append(f.Members, access.Member{
			NodeID: id, HasPod: slices.Contains(pods, id), Mounts: slices.Contains(s.mounting, id),
		})
	}
	return f
}

// planSecurity computes the desired Secrets. It runs after the members were polled.
func (s *scope) planSecurity() (err error) {
	sec := s.security
	if sec == nil || sec.problem != nil {
		return nil //nolint:nilerr // the status reports it
	}
	for i := range sec.facts.Members {
		m := &sec.facts.Members[i]
		s.addHosts(m)
		m.PollError = s.obs.PollErrors[m.NodeID]
		m.Follows = plan.CaughtUp(s.obs, m.NodeID)
		if at := slices.IndexFunc(s.answers, func(a *status.Member) bool { return a.NodeID == m.NodeID }); at >= 0 {
			m.Responds, m.Access = true, s.answers[at].Access
			m.Before030 = !access.Since030(s.answers[at])
			m.Before040 = !access.Since040(s.answers[at])
		}
	}
	sec.facts.WantsServices = s.obs.Services.Wanted
	sec.facts.ExternalPending = s.obs.External.Pending != ""
	if s.obs.View != nil {
		for _, v := range s.obs.View.Voters {
			sec.facts.Voters = append(sec.facts.Voters, v.NodeID)
		}
	}
	if sec.plan, err = access.Next(sec.facts, sec.record); err != nil {
		return fmt.Errorf("plan the Secrets: %w", err)
	}
	for i, p := range s.obs.Pods { // do not restart a member before its Secret exists
		s.obs.Pods[i].LacksSecret = p.LacksSecret && !sec.unwritten(p.NodeID)
	}
	return nil
}

// addHosts fills in the names by which clients reach a member, and those for its certificate.
func (s *scope) addHosts(m *access.Member) {
	external := externalHosts(s.outside.status, m.NodeID)
	if m.NodeID == v1alpha1.BackupNodeID {
		m.Hosts = resources.CertificateHosts(s.mq, m.NodeID, external...)
		return
	}

	m.External = external
	m.Internal = resources.ClientHost(s.mq, m.NodeID, plan.AdvertisesService(s.obs, m.NodeID))
	if next := resources.ClientHost(s.mq, m.NodeID, s.obs.Services.Wanted); next != m.Internal {
		m.NextInternal = next
	}

	more := external
	if plan.UsesService(s.obs, m.NodeID) {
		more = slices.Concat(external, resources.ServiceHosts(s.mq, s.podName(m.NodeID)))
	}
	m.Hosts = resources.CertificateHosts(s.mq, m.NodeID, more...)
}

// externalHosts returns the host names and IP addresses at which external clients can reach a member.
func externalHosts(e *v1alpha1.ExternalStatus, nodeID int32) []string {
	if e == nil {
		return nil
	}
	var hosts []string
	for _, address := range append(strings.Split(e.Bootstrap, ","), e.Members[fmt.Sprint(nodeID)]) {
		if host, _, err := net.SplitHostPort(address); err == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// needsMount reports whether every member's Pod has to mount its Secret.
func (sec *security) needsMount() bool {
	if sec == nil || sec.problem != nil {
		return false
	}
	return sec.step != identity.StepPlain || sec.facts.Spec.ModeOrDefault() != v1alpha1.ModePlain
}

// unwritten reports whether a member's Secret has a pending write.
func (sec *security) unwritten(nodeID int32) bool {
	name := access.MemberSecret(sec.facts.Quorum, nodeID)
	return slices.ContainsFunc(sec.plan.Writes, func(w access.Write) bool { return w.Name == name })
}

// staysPlain reports whether the members use plaintext and a problem with the Secrets needs manual
// action. Until it is fixed, the operator manages the quorum as a plaintext one. A transient error
// does not count: members would be restarted once without their Secrets, and again to mount them.
func (sec *security) staysPlain() bool { return sec.step == identity.StepPlain && sec.problem != nil }

// mount adds the member's Secret to a new Pod.
func (sec *security) mount(pod *corev1.Pod) error {
	if sec == nil || pod.Labels[v1alpha1.LabelFormat] != "" {
		return nil
	}
	id, _ := resources.NodeID(pod.Labels)
	name := access.MemberSecret(sec.facts.Quorum, id)
	_, exists := sec.facts.Secrets[name]
	switch {
	case sec.staysPlain() && (!sec.planned() || sec.unwritten(id)):
		return nil
	case sec.unwritten(id) && !exists:
		return cmp.Or(sec.problem, &refusal{Reason: v1alpha1.ReasonCreatingMembers, Message: fmt.Sprintf("Pod %s waits for Secret %s", pod.Name, name)})
	}
	resources.MountSecret(pod, name)
	if sec.step == identity.StepTLS && sec.facts.Spec.ModeOrDefault() != v1alpha1.ModePlain {
		resources.RequireTLS(pod)
	}
	return nil
}

// planned reports whether the Secrets could be read and a plan was computed.
func (sec *security) planned() bool { return sec.plan.Reason != "" }

// reportSecurity sets status.security.
func reportSecurity(next *v1alpha1.MetadataQuorumStatus, s *scope) {
	switch sec := s.security; {
	case sec == nil:
	case s.neverSecured():
		next.Security = nil
	case sec.problem != nil:
		next.Security = &v1alpha1.SecurityStatus{Step: string(sec.step)}
	default:
		next.Security = &sec.plan.Status
	}
}

// neverSecured reports whether the mode was set back to Plain before anything changed.
func (s *scope) neverSecured() bool {
	return s.security.staysPlain() && s.security.facts.Spec.ModeOrDefault() == v1alpha1.ModePlain && len(s.mounting) == 0
}

func securedCondition(f conditionFacts) condition {
	sec := f.security
	switch {
	case sec == nil:
		return f.previous(v1alpha1.ConditionSecured)
	case f.neverSecured():
		return condition{}
	case sec.problem != nil:
		return condition{metav1.ConditionFalse, sec.problem.Reason, sec.problem.Message}
	case sec.plan.Reason == v1alpha1.ReasonSecured:
		return condition{metav1.ConditionTrue, sec.plan.Reason, sec.plan.Message}
	}
	moving := sec.plan.Reason == v1alpha1.ReasonMoving
	if moving && f.obs.Want.Hibernated && !f.starting {
		return condition{metav1.ConditionFalse, v1alpha1.ReasonHibernated, "the members load their certificates when they start"}
	}
	if sec.plan.Unknown && !f.starting {
		return condition{status: metav1.ConditionUnknown, reason: sec.plan.Reason, message: sec.plan.Message}
	}
	return f.report(metav1.ConditionFalse, plan.Finding{Reason: sec.plan.Reason, Message: sec.plan.Message, NormalAtStart: moving})
}
