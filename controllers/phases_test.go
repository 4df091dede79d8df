package controllers

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/diff"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// The compiler cannot keep act and report from changing what observe has returned. So this test takes a quorum through
// its life, with and without failing requests, and compares each Snapshot before and after those phases.
func TestLaterPhasesLeaveTheSnapshotUnchanged(t *testing.T) {
	need.Long(t)
	log.SetLogger(logr.Discard())
	for seed := range 2 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, uint64(seed))
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				w.live()
				for _, a := range []plan.Action{plan.HandOff{}, plan.WriteSecrets{}, plan.RaiseRevision{}, plan.ApplyExternal{}, plan.CreateBackupPod{}} {
					if !w.planned[reflect.TypeOf(a)] {
						t.Errorf("no step had the action %T", a)
					}
				}
			})
		})
	}
}

// reconcile runs the phases as an uncached reconcile does. The next one repeats whatever fails.
func (w *world) reconcile() {
	ctx := w.t.Context()
	mq := &v1alpha1.MetadataQuorum{}
	w.must(w.api.Get(ctx, client.ObjectKey{Namespace: "ns", Name: "q"}, mq))
	s, err := w.phases.reader.Observe(ctx, mq, false)
	if err != nil {
		return
	}

	observed := contentOf(s)
	step := plan.Next(s.Obs)
	for _, a := range step.Actions {
		w.planned[reflect.TypeOf(a)] = true
	}
	done := w.phases.runner.Run(ctx, s, step)
	_, _ = w.phases.reporter.Quorum(ctx, s, step, done)
	_ = w.phases.reporter.Recoveries(ctx, s, step)

	if now := contentOf(s); now != observed {
		w.t.Fatalf("the step %+v has changed the Snapshot:\n%s", step, diff.Diff(strings.Split(observed, ","), strings.Split(now, ",")))
	}
}

// contentOf returns the exported fields of a Snapshot as JSON. It converts those that have no such form.
func contentOf(s *observe.Snapshot) string {
	external := map[string]any{"status": s.External.Status}
	for name, obj := range s.External.Live {
		external[fmt.Sprint("live", name)] = obj
	}
	for name, obj := range s.External.Wanted {
		external[fmt.Sprint("wanted", name)] = obj
	}
	return text(struct {
		*observe.Snapshot
		Targets  string
		External map[string]any
	}{Snapshot: s, Targets: fmt.Sprint(s.Targets), External: external})
}

// live changes the spec in most ways, and ends with a recovery from two lost disks.
func (w *world) live() {
	const overQuota = "exceeded quota: tight, requested: limits.memory=2Gi, used: limits.memory=0, limited: limits.memory=1Gi"
	rejecting := func(verb, text, message string) {
		w.policy = func(request string) string {
			if strings.HasPrefix(request, verb) && strings.Contains(request, text) {
				return message
			}
			return ""
		}
	}
	w.spec(14, `{image: "q:1", observers: {replicas: 2}, rollout: {minReadySeconds: 0, leaderTrial: 5s, memberTimeout: 2m}}`)
	w.spec(24, `{image: "q:2"}`)
	w.spec(2, `{image: "q:3"}`)
	w.spec(6, `{image: "q:2"}`)
	w.spec(4, `{image: null}`)
	w.spec(16, `{voters: {replicas: 5}}`)
	w.spec(16, `{voters: {replicas: 3}, observers: {replicas: 1}}`)
	w.spec(3, `{storage: {size: 50Gi, whenDeleted: Delete, volumeAttributesClassName: fast}}`)
	rejecting("create *v1.Secret", "", "exceeded quota: secrets, limited: secrets=1")
	w.spec(4, `{security: {mode: TLS, users: [{name: app, role: append}]}, storage: {volumeAttributesClassName: null}}`)
	w.policy = nil
	w.run(30)
	rejecting("create *v1.Pod q-backup", "", "no team")
	w.spec(3, `{backup: {url: "s3://b/q"}}`)
	w.policy = nil
	w.spec(20, `{advertisedAddress: Service, external: {type: NodePort}}`)
	w.spec(3, `{external: {annotations: {a: b}}, services: {labels: {a: b}}}`)
	w.spec(3, `{external: {type: TCPRoute, port: 9000, gateway: {name: g}}}`)
	w.spec(20, `{external: null, podTemplate: {metadata: {annotations: {large: `+strings.Repeat("x", 16<<10)+`}}}}`)
	rejecting("create *v1.Pod", `"memory":"2Gi"`, overQuota)
	w.spec(30, `{podTemplate: {spec: {containers: [{name: quorum, resources: {limits: {memory: 2Gi}}}]}}}`)
	rejecting("create *v1.Pod", `"memory":"2Gi"`, "no team")
	w.spec(6, `{hibernated: true}`)
	w.spec(8, `{hibernated: false}`)
	w.policy = nil
	w.spec(20, `{podTemplate: null}`)

	rejecting("create *v1.Secret", "", "no team")
	w.spec(4, `{observers: {replicas: 2}}`)
	w.must(client.IgnoreNotFound(w.api.Delete(w.t.Context(), &corev1.Secret{ObjectMeta: named(access.MemberSecret("q", 1))})))
	w.must(client.IgnoreNotFound(w.api.Delete(w.t.Context(), &corev1.Pod{ObjectMeta: named("q-1")})))
	w.run(4)
	w.policy = nil
	w.run(4)
	w.patch(&corev1.Pod{ObjectMeta: named("q-0")}, `{metadata: {labels: null}}`)
	w.patch(&corev1.Service{ObjectMeta: named("q-peers")}, `{spec: {publishNotReadyAddresses: false}}`)
	w.run(3)
	w.spec(3, `{storage: {whenDeleted: Retain}}`)

	for _, lost := range [][]string{{"2"}, {"0", "1"}} {
		for _, id := range lost {
			for _, kind := range []client.Object{&corev1.Pod{}, &corev1.PersistentVolumeClaim{}} {
				w.must(w.api.DeleteAllOf(w.t.Context(), kind, client.InNamespace("ns"), client.MatchingLabels{v1alpha1.LabelNodeID: id}))
			}
		}
		w.run(14)
	}
	recovery := &v1alpha1.QuorumRecovery{ObjectMeta: named("r"), Spec: v1alpha1.QuorumRecoverySpec{QuorumName: "q"}}
	recovery.UID = "recovery"
	w.must(w.api.Create(w.t.Context(), recovery))
	w.run(4)
	w.must(w.api.Get(w.t.Context(), client.ObjectKeyFromObject(recovery), recovery))
	if v := recovery.Status.Verdict; v != nil {
		w.patch(recovery, fmt.Sprintf(`{spec: {acceptedVerdict: %q}}`, v.ID))
	}
	w.run(16)
}

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "ns", Name: name} }
