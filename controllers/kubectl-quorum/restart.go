package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// restartManager is the field manager of spec.rollout.restartedAt. Its name does not start with kubectl, because Flux
// removes the fields of such managers, which would end the restart halfway.
const restartManager = "quorum-restart"

func newRestart(c *cluster) *cobra.Command {
	return &cobra.Command{
		Use:   "restart NAME",
		Short: "Restart all members in a rolling update",
		Long: `Request a rolling restart of all members, by setting spec.rollout.restartedAt. The operator restarts one member at a
time, and the leader hands off first. The command does not wait for that, but prints the operator's first report.

A restart also ends an outage that a change of the spec has caused or should repair. If the quorum has had no leader
for a minute, every voter that does not run gets the current spec. So revert a bad change first.`,
		Example: "  kubectl quorum restart orders",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("no quorum is named: run kubectl quorum restart NAME")
			}
			mq, err := c.quorum(cmd.Context(), args)
			if err != nil {
				return err
			}
			return c.restart(cmd.Context(), mq)
		},
	}
}

func (c *cluster) restart(ctx context.Context, mq *v1alpha1.MetadataQuorum) error {
	switch spec := v1alpha1.Resolve(&mq.Spec); {
	case *spec.Paused:
		return fmt.Errorf("%s is paused, so the operator would restart nothing. To resume it, run: %s", mq.Name,
			shellquote.Command(`kubectl patch mq -n %s %s --type merge -p '{"spec":{"paused":false}}'`, mq.Namespace, mq.Name))
	case *spec.Hibernated:
		return fmt.Errorf("%s is hibernated, so it has no members to restart", mq.Name)
	}
	now, err := c.serverTime(ctx, mq)
	if err != nil {
		return err
	}
	at := now
	for i := range c.members { // only Pods that are older are restarted, and times have whole seconds
		if created := c.members[i].CreationTimestamp; !created.Time.Before(at) {
			at = created.Add(time.Second)
		}
	}
	// A time in the future would only schedule the restart. The quorum would stay Ready until then, and a script that waits
	// for Ready would go on too early.
	select {
	case <-time.After(at.Sub(now)):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := c.setRestartedAt(ctx, mq, at); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "Requested a restart of the members of %s/%s. To follow it, run: %s\n", mq.Namespace, mq.Name,
		shellquote.Command("kubectl get mq -n %s %s --watch", mq.Namespace, mq.Name))
	c.showResponse(ctx, mq)
	return nil
}

// responseWait is how long a command waits for the operator to report on a request.
const responseWait = 5 * time.Second

// showResponse prints what the operator reports once it has seen a changed spec. An earlier status could name an obstacle that
// the change has removed.
func (c *cluster) showResponse(ctx context.Context, changed *v1alpha1.MetadataQuorum) {
	var mq v1alpha1.MetadataQuorum
	err := wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, responseWait, true, func(ctx context.Context) (bool, error) {
		err := c.Get(ctx, client.ObjectKeyFromObject(changed), &mq)
		return err == nil && mq.Status.ObservedGeneration >= changed.Generation, nil
	})
	ready := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReady)
	if err != nil || ready == nil {
		fmt.Fprintf(c.out, "The operator has not reported on it yet. If this lasts, check that it is running: %s\n", findOperator)
		return
	}
	fmt.Fprintf(c.out, "The operator reports %s: %s\n", ready.Reason, ready.Message)
}

// serverTime returns the API server's time, with which it stamps a dry run. This machine's clock may be ahead,
// which would postpone the restart.
func (c *cluster) serverTime(ctx context.Context, mq *v1alpha1.MetadataQuorum) (time.Time, error) {
	probe := mq.DeepCopy()
	if err := c.setRestartedAt(ctx, probe, time.Unix(0, 0), client.DryRunAll); err != nil {
		return time.Time{}, err
	}
	for _, entry := range probe.ManagedFields {
		if entry.Manager == restartManager && entry.Time != nil {
			return entry.Time.Time, nil
		}
	}
	return time.Now().Truncate(time.Second), nil
}

func (c *cluster) setRestartedAt(ctx context.Context, mq *v1alpha1.MetadataQuorum, at time.Time, opts ...client.PatchOption) error {
	patch := fmt.Appendf(nil, `{"spec":{"rollout":{"restartedAt":%q}}}`, at.UTC().Format(time.RFC3339))
	if err := c.Patch(ctx, mq, client.RawPatch(types.MergePatchType, patch), append(opts, client.FieldOwner(restartManager))...); err != nil {
		return fmt.Errorf("set spec.rollout.restartedAt of %s: %w", mq.Name, err)
	}
	return nil
}
