//go:build e2e

package pods

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

var (
	drains    = flag.Int("drains", 5, "how many nodes TestMaintenance drains")
	slowProxy = flag.Bool("slow-proxy", false, "in TestMaintenance, kube-proxy writes its rules only every 10 s")
)

// TestMaintenance takes the sample quorum through a rolling update and several drains, behind a warm DNS
// cache, while every client library writes and reads with its default timeouts. It checks the records, the
// order of the update, and with Service that no client waits for a connection timeout. It only reports the
// clients' pauses, because they depend on the machine.
func TestMaintenance(t *testing.T) {
	for _, address := range []string{"Pod", "Service"} {
		t.Run(address, func(t *testing.T) {
			onPods(t, func(s *suite) {
				s.step("the Pods get CPU time before the clients", s.prioritizePods)
				c := s.formUnderAllLibraries(address)
				if *slowProxy {
					s.step("kube-proxy becomes slow", s.slowDownProxy)
				}
				dials := c.watchHandshakes()
				c.measure("update", s.updateInOrder)
				for round := range *drains {
					s.step("the leader shares its node with an observer", s.moveObserverToLeader)
					c.measure(fmt.Sprint("drain ", round+1), s.drainLeadersNode)
				}
				c.report()
				s.step("read everything back", s.ReadBack)
				s.step("the libraries have lost no record", c.checkLibraries)
				if address == "Service" {
					s.step("no client has dialed a Pod that was gone", func(context.Context) (string, error) { return dials.check() })
				}
			}, "libraries")
		})
	}
}

// prioritizePods gives the Pods of all nodes the highest CPU weight until the test ends. Together they
// otherwise weigh as much as one client process, and starve when all clients log in at once. On
// separate machines, a client could not take a member's CPU time.
func (s *suite) prioritizePods(context.Context) (string, error) {
	file, weightMax := "/sys/fs/cgroup/localkube/cpu.weight", "10000"
	if _, err := os.Stat(file); err != nil { // cgroups v1
		file, weightMax = "/sys/fs/cgroup/cpu/localkube/cpu.shares", "102400"
	}

	previous, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	s.t.Cleanup(func() {
		if err := os.WriteFile(file, previous, 0o600); err != nil {
			s.t.Error(err)
		}
	})
	return "they weigh 100 times as much as a client process", os.WriteFile(file, []byte(weightMax), 0o600)
}

// formUnderAllLibraries forms a quorum with this spec.advertisedAddress, and starts its clients.
func (s *suite) formUnderAllLibraries(address string) *clients {
	s.t.Helper()
	c := newClients(s)
	s.cacheDNS()
	s.step("install the operator", s.Install)
	s.step("the quorum forms", func(ctx context.Context) (string, error) {
		s.Load.Pause = scenario.Writers * time.Second / 10 // 10 appends a second
		return s.FormWith(ctx, fmt.Sprintf(`{"spec":{"advertisedAddress":%q}}`, address))
	})
	s.step("other clients keep the DNS cache warm", s.warmDNSCache)
	c.startTables(20)
	s.step("the libraries start", c.startLibraries)
	return c
}

// warmDNSCache looks up both names of each member once a second, as other clients on a node would.
// A cold cache would fetch a replaced Pod's new address at once.
func (s *suite) warmDNSCache(ctx context.Context) (string, error) {
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}

	var names []string
	for pod := range pods {
		names = append(names, s.podHost(pod), s.serviceHost(pod))
	}
	s.t.Cleanup(every(time.Second, func() {
		for _, name := range names {
			_, _ = net.DefaultResolver.LookupHost(ctx, name+".cluster.local.") // the Pod or the Service may not exist
		}
	}))
	return fmt.Sprintf("%d names are looked up every second", len(names)), nil
}

// slowDownProxy makes kube-proxy write its rules every 10 s until the test ends, as on GKE without
// Dataplane V2. After a quiet time it would write them at once, so a Service keeps changing.
func (s *suite) slowDownProxy(ctx context.Context) (string, error) {
	const restart = "hack/localkube/restart-proxy"
	s.t.Cleanup(func() {
		if out, err := exec.Command(restart).CombinedOutput(); err != nil {
			s.t.Errorf("%s: %v\n%s", restart, err, out)
		}
	})
	// The flag also applies to the mode nftables.
	if _, err := s.Show(exec.CommandContext(ctx, restart, "--iptables-min-sync-period=10s")); err != nil {
		return "", err
	}

	service := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, GenerateName: "changing-"},
		Spec:       corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 1}}},
	}
	if err := s.Kube.Create(ctx, service); err != nil {
		return "", err
	}
	s.t.Cleanup(every(2*time.Second, func() {
		patch := client.MergeFrom(service.DeepCopy())
		service.Spec.Ports[0].Port++
		if err := s.Kube.Patch(s.t.Context(), service, patch); err != nil && s.t.Context().Err() == nil {
			s.t.Errorf("change Service %s: %v", service.Name, err)
		}
	}))
	return "it writes its rules every 10 s, and a Service changes every 2 s", nil
}

// addressAgeMin is the default of --dns-cache-ttl, less the error of a timeline and of Kubernetes' timestamps.
const addressAgeMin = 30*time.Second - 2*time.Second

func (s *suite) formWithObservers(ctx context.Context, observers int) (string, error) {
	s.Load.Pause = scenario.Writers * time.Second / 50 // 50 appends a second
	return s.FormWith(ctx, fmt.Sprintf(`{"spec":{"observers":{"replicas":%d}}}`, observers))
}

// updateInOrder requires that members restart one at a time, the leader as the last voter, and that clients can resolve its successor.
func (s *suite) updateInOrder(ctx context.Context) (string, error) {
	old, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	began := time.Now()
	line, result, err := s.recordTimeline(ctx, s.RollImage)
	if err != nil {
		return "", err
	}
	if n := mostAtOnce(line.replacements); n != 1 {
		return "", fmt.Errorf("%d members were down at once, want 1", n)
	}
	voters := line.inPool(old.Labels[v1alpha1.LabelPool])
	if last := voters[len(voters)-1]; last.pod != old.Name {
		return "", fmt.Errorf("%s was the last voter to restart, want the leader %s", last.pod, old.Name)
	}
	successor, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	age := line.elected[successor.Name].Sub(line.of(successor.Name).addressed)
	if age < addressAgeMin {
		return "", fmt.Errorf("%s became the leader only %s after it got its address", successor.Name, scenario.Seconds(age))
	}
	return fmt.Sprintf("%s; %s in all; the successor's address was %s old", result, scenario.Seconds(time.Since(began)), scenario.Seconds(age)), nil
}

// moveObserverToLeader recreates an observer's Pod on the leader's node, unless one runs there.
func (s *suite) moveObserverToLeader(ctx context.Context) (string, error) {
	leader, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	maps.DeleteFunc(pods, func(_ string, p *corev1.Pod) bool { return p.Labels[v1alpha1.LabelPool] != v1alpha1.PoolObservers })
	for name, pod := range pods {
		if pod.Spec.NodeName == leader.Spec.NodeName {
			return fmt.Sprintf("%s and %s run on %s", leader.Name, name, pod.Spec.NodeName), nil
		}
	}

	observer := slices.Min(slices.Collect(maps.Keys(pods)))
	otherNodes := "--selector=" + corev1.LabelHostname + "!=" + leader.Spec.NodeName
	if err := errors.Join(s.Kubectl(ctx, "cordon", otherNodes), s.Kubectl(ctx, "delete", "pod", "-n", s.Namespace, observer)); err != nil {
		return "", err
	}
	_, err = s.Whole(ctx)
	if err := errors.Join(err, s.Kubectl(ctx, "uncordon", otherNodes), s.awaitOpenPDBs(ctx)); err != nil {
		return "", err
	}
	return s.moveObserverToLeader(ctx)
}

// drainLeadersNode evicts the members on the leader's node. It spares the operator's Pod.
func (s *suite) drainLeadersNode(ctx context.Context) (string, error) {
	leader, before, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}

	node := leader.Spec.NodeName
	out, err := s.KubectlOutput(ctx, "drain", node, "--pod-selector", v1alpha1.LabelQuorum+"="+s.Name, "--delete-emptydir-data", "--timeout=5m")
	if err := errors.Join(err, s.Kubectl(ctx, "uncordon", node)); err != nil {
		return "", err
	}

	mq, err := s.Whole(ctx)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%d members evicted from %s, with the leader %s: epoch %d → %d",
		strings.Count(out, " evicted\n"), node, leader.Name, before, mq.Status.Leader.Epoch), nil
}

// awaitOpenPDBs waits until every PDB allows an eviction. The cached addresses of replaced Pods have then expired.
func (s *suite) awaitOpenPDBs(ctx context.Context) error {
	return s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		var list policyv1.PodDisruptionBudgetList
		if err := s.Kube.List(ctx, &list, client.InNamespace(s.Namespace)); err != nil {
			return "", err
		}
		if len(list.Items) == 0 {
			return "", errors.New("there is no PDB")
		}
		for _, pdb := range list.Items {
			if pdb.Status.ExpectedPods > 0 && pdb.Status.DisruptionsAllowed == 0 {
				return "PDB " + pdb.Name + " to allow an eviction", nil
			}
		}
		return "", nil
	})
}
