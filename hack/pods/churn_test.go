//go:build e2e

package pods

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

var (
	churnFor = flag.Duration("churn", 0, "how long TestChurn runs its operations in pairs")
	seed     = flag.Uint64("seed", 1, "decides the order of TestChurn's operations")
)

// TestChurn applies administrative operations to a quorum with default settings, behind a DNS cache.
// It first measures each one alone, and then runs them in random pairs for the time of -churn.
// No operation may stall the quorum.
func TestChurn(t *testing.T) {
	if *churnFor == 0 {
		t.Skip("needs -churn: make churn runs it")
	}
	onPods(t, func(s *suite) {
		s.cacheDNS()
		s.Namespace = "kraft-churn"
		s.step("install the operator", s.Install)
		s.step("apply config/samples: the quorum forms", func(ctx context.Context) (string, error) { return s.formWithObservers(ctx, 2) })

		c := &churn{suite: s}
		for _, op := range operations {
			for next := &op; next != nil; next = next.then {
				c.measure(*next)
			}
		}
		s.step("all of these, two at a time", s.withoutStall(c.runPairs))
		s.step("read everything back", s.ReadBack)
	})
}

// operation is a shell script that uses operationFunctions, and the variables that start sets.
type operation struct {
	name   string
	script string
	// first is true if the operation needs a healthy quorum, so that it cannot be the second of a pair.
	// Most such operations bypass the PDB, and could otherwise cost the quorum its majority.
	first bool
	// then runs once the quorum is healthy again. It may be nil.
	then *operation
}

var operations = []operation{
	{name: "change the image", script: `spec '{"image":"'$OTHER_IMAGE'"}'`},
	{
		name: "change the configuration", script: `spec '{"config":{"log.level":"warn"}}'`,
		then: &operation{name: "revert after the update", script: `spec '{"config":null}'`},
	},
	{name: "update, and revert during the trial", first: true, script: `spec '{"config":{"log.level":"warn"}}'
		k wait mq/$NAME --for=jsonpath='{.status.rollout.trialStarted}'=true --timeout=10m; spec '{"config":null}'`},
	{name: "restart all members", script: `spec '{"rollout":{"restartedAt":"'$(now)'"}}'`},
	// The selector spares the quorums of other namespaces.
	{name: "drain the leader's node", script: `k label pods --all --overwrite churn=$NAMESPACE || true
		k drain $NODE --pod-selector churn=$NAMESPACE --delete-emptydir-data --timeout=10m; k uncordon $NODE`},
	{name: "replace the leader's PVC", first: true, script: `k delete pvc --timeout=10m \
		$(k get pod $LEADER -o jsonpath='{.spec.volumes[*].persistentVolumeClaim.claimName}')`},
	{
		name: "scale to five voters", script: `spec '{"voters":{"replicas":5}}'`,
		then: &operation{name: "scale to three voters", script: `spec '{"voters":{"replicas":3}}'`},
	},
	{name: "rotate the CA", script: `spec '{"security":{"authority":{"rotateBefore":"'$(now)'"}}}'`},
	{name: "hibernate and resume", script: `spec '{"hibernated":true}'
		k wait mq/$NAME --for=condition=Hibernated --timeout=10m; spec '{"hibernated":false}'`},
	{name: "delete a follower's Pod", first: true, script: `k delete pod $FOLLOWER`},
	{name: "delete the leader's Pod by force", first: true, script: `k delete pod $LEADER --force --grace-period=0`},
	{name: "scale the observers", script: `k scale mq/$NAME --replicas=$(((OBSERVERS + 1) % 4))`},
	{name: "cordon a node", script: `k cordon $NODE; sleep 10; k uncordon $NODE`},
	{name: "delete the PDBs", first: true, script: `k delete pdb -l $QUORUM --wait=false`},
	{name: "delete the Services", script: `k delete services -l $QUORUM --wait=false`},
	{name: "delete the operator's Pod", script: `kubectl delete pods --all -n ` + scenario.OperatorNamespace},
	{name: "label the resource and its PVCs", script: `k label mq,pvc --all --overwrite example.com/team=t$COUNT`},
	{name: "pause for a while", script: `spec '{"paused":true}'; sleep 5; spec '{"paused":false}'`},
	{name: "restart the API server", script: `hack/localkube/restart-apiserver`},
}

const operationFunctions = `k() { kubectl -n $NAMESPACE "$@"; }
	spec() { k patch mq $NAME --type=merge -p "{\"spec\":$1}"; }
	now() { date -u +%FT%TZ; }
`

// churn is one run of TestChurn.
type churn struct {
	*suite
	count      int    // of the operations so far
	firstImage string // of the quorum
}

// measure runs an operation as a step of its own, once no DNS cache has an address from the one before.
func (c *churn) measure(op operation) {
	if err := c.awaitOpenPDBs(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.step(op.name, c.withoutStall(func(ctx context.Context) (string, error) {
		elections, err := c.run(ctx, op)
		return fmt.Sprintf("elections: %d, longest gap %d ms", elections, c.Load.LongestGap().Milliseconds()), err
	}))
}

// runPairs runs all operations repeatedly, each time in a different order. The second of a pair starts
// while the operator is busy.
func (c *churn) runPairs(ctx context.Context) (string, error) {
	c.Printf("   to repeat this order: make churn SEED=%d", *seed)
	random := rand.New(rand.NewPCG(*seed, 0))
	before := c.count
	var queue []operation
	for end := time.Now().Add(*churnFor); time.Now().Before(end); {
		if len(queue) == 0 {
			queue = slices.Clone(operations)
			random.Shuffle(len(queue), reflect.Swapper(queue))
		}

		turn := queue[:1]
		if len(queue) > 1 && !queue[1].first {
			turn = queue[:2]
		}
		queue = queue[len(turn):]
		if _, err := c.run(ctx, turn...); err != nil {
			return "", err
		}

		for _, op := range turn {
			if op.then != nil {
				queue = append([]operation{*op.then}, queue...)
			}
		}
	}
	return fmt.Sprintf("%d operations", c.count-before), nil
}

// run starts the operations without a pause, and waits until the quorum is healthy again.
func (c *churn) run(ctx context.Context, turn ...operation) (elections int32, err error) {
	before, err := c.Settled(ctx, 10*time.Minute)
	if err != nil {
		return 0, err
	}
	pods, err := c.Members(ctx)
	if err != nil {
		return 0, err
	}

	for _, op := range turn {
		if err := c.start(ctx, op, before, pods[before.Status.Leader.Pod].Spec.NodeName); err != nil {
			return 0, fmt.Errorf("%s: %w", op.name, err)
		}
	}

	after, err := c.Whole(ctx)
	if err != nil {
		return 0, err
	}
	return after.Status.Leader.Epoch - before.Status.Leader.Epoch, nil
}

// start runs an operation's script. The followers take turns, and so do the two images.
func (c *churn) start(ctx context.Context, op operation, mq *v1alpha1.MetadataQuorum, leadersNode string) error {
	c.count++
	c.Printf("-- %d: %s", c.count, op.name)

	leader := mq.Status.Leader.Pod
	followers := slices.DeleteFunc(votersOf(mq), func(m v1alpha1.MemberStatus) bool { return m.Pod == leader })
	c.firstImage = cmp.Or(c.firstImage, mq.Status.Image)
	otherImage := c.NewImage
	if mq.Status.Image == otherImage {
		otherImage = c.firstImage
	}

	command := exec.CommandContext(ctx, "bash", "-euc", operationFunctions+op.script)
	command.Env = append(command.Environ(),
		"NAMESPACE="+c.Namespace, "NAME="+c.Name, "QUORUM="+v1alpha1.LabelQuorum+"="+c.Name, "OTHER_IMAGE="+otherImage,
		"LEADER="+leader, "NODE="+leadersNode, "FOLLOWER="+followers[c.count%len(followers)].Pod,
		fmt.Sprint("OBSERVERS=", mq.Status.Observers.Ready), fmt.Sprint("COUNT=", c.count))
	_, err := c.Show(command)
	return err
}
