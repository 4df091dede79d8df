package scale

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/version"
)

// node binds every PVC and runs every Pod immediately. Its fake members have no log: each reports that it is caught up,
// and voter 0 leads.
type node struct {
	client.Client
	cleanup func(func()) // stops a member when the benchmark ends
	formats sync.Map     // the arguments of a format Pod, by the name of its quorum
	started atomic.Int32
	hanging atomic.Int32 // observers of quorums with a lower number never answer
}

func (n *node) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var pod corev1.Pod
	if err := n.Get(ctx, req.NamespacedName, &pod); err != nil || pod.Status.Phase != corev1.PodPending {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	now, spec := metav1.Now(), pod.Spec.Containers[0]
	container := corev1.ContainerStatus{Name: spec.Name, Image: spec.Image, ImageID: spec.Image, ContainerID: "played://" + string(pod.UID)}
	if pod.Labels[v1alpha1.LabelFormat] != "" {
		n.formats.Store(pod.Labels[v1alpha1.LabelQuorum], spec.Args)
		pod.Status.Phase = corev1.PodSucceeded
		container.State.Terminated = &corev1.ContainerStateTerminated{FinishedAt: now}
	} else {
		ip, err := n.start(&pod)
		if err != nil {
			return ctrl.Result{}, err
		}
		pod.Status.Phase, pod.Status.PodIP = corev1.PodRunning, ip
		container.State.Running, container.Ready = &corev1.ContainerStateRunning{StartedAt: now}, true
		for _, t := range []corev1.PodConditionType{corev1.PodScheduled, corev1.PodReadyToStartContainers, corev1.PodInitialized, corev1.ContainersReady, corev1.PodReady} {
			pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: t, Status: corev1.ConditionTrue, LastTransitionTime: now})
		}
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{container}
	return ctrl.Result{}, n.Status().Update(ctx, &pod)
}

// bind marks a PVC as bound. The operator would otherwise read its events every minute, to find out why it is pending.
func (n *node) bind(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var pvc corev1.PersistentVolumeClaim
	if err := n.Get(ctx, req.NamespacedName, &pvc); err != nil || pvc.Status.Phase == corev1.ClaimBound {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	pvc.Status.Phase, pvc.Status.Capacity = corev1.ClaimBound, pvc.Spec.Resources.Requests
	return ctrl.Result{}, n.Status().Update(ctx, &pvc)
}

// start serves a member's status on a loopback address of its own.
func (n *node) start(pod *corev1.Pod) (string, error) {
	i := n.started.Add(1)
	ip := fmt.Sprintf("127.200.%d.%d", i/250, i%250+1)
	l, err := net.Listen("tcp", net.JoinHostPort(ip, strconv.Itoa(resources.HealthPort)))
	if err != nil {
		return "", err
	}
	quorum, began := pod.Labels[v1alpha1.LabelQuorum], time.Now()
	id, _ := resources.NodeID(pod.Labels)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hangs := quorum < name(int(n.hanging.Load()))
		args, formatted := n.formats.Load(quorum)
		if !formatted || hangs && id >= v1alpha1.FirstObserverID {
			<-r.Context().Done()
			return
		}
		m := answer(args.([]string), id)
		m.UptimeMs = time.Since(began).Milliseconds()
		if hangs {
			m.Observers = nil // it does not fetch either
		}
		_ = json.NewEncoder(w).Encode(m)
	})}
	n.cleanup(func() { _ = server.Close() })
	go func() { _ = server.Serve(l) }()
	return ip, nil
}

// answer is the status of a member of the quorum that was formatted with these arguments.
func answer(format []string, id int32) *status.Member {
	const end = 1000
	value := func(flag string) string { return format[slices.Index(format, flag)+1] }
	m := &status.Member{
		NodeID: id, ClusterID: value("--cluster-id"), Ready: true, Role: "Follower", IsVoter: id < v1alpha1.FirstObserverID,
		Epoch: 1, Leader: &status.Leader{NodeID: 0, Epoch: 1}, LogEndOffset: end, HighWatermark: end, VotersCommitted: true,
		Version: version.Number,
	}
	for i, voter := range strings.Split(value("--initial-controllers"), ",") {
		m.Voters = append(m.Voters, status.Replica{NodeID: int32(i), DirectoryID: voter[strings.LastIndex(voter, ":")+1:], LogEndOffset: end})
	}
	if m.IsVoter {
		m.DirectoryID = m.Voters[id].DirectoryID
	}
	if id == 0 {
		m.Role, m.EpochCommitted = "Leader", true
		m.Observers = []status.Replica{{NodeID: 1000, LogEndOffset: end}, {NodeID: 1001, LogEndOffset: end}}
	}
	return m
}
