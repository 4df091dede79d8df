package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/version"
)

// The consumer group that a quorum of 0.2.0 or later carries through the upgrade, and its committed offset.
const (
	upgradeGroup  = "upgrade"
	upgradeOffset = 42
)

// upgrade takes the operator and a quorum from an earlier release to this one and back, while a client appends.
// dir holds that release's source tree and a kustomization that installs its operator.
func upgrade(dir, image string) []step {
	release := filepath.Base(dir)
	reports := "" // the status.operatorVersion of that operator
	var setUp, check []step
	if release != "0.1.0" {
		setUp = append(setUp, step{"commit an offset of a consumer group", (*demo).commitOffset})
		check = append(check, step{"read the group's offset", (*demo).checkOffset})
	}
	if release != "0.1.0" && release != "0.2.0" {
		reports = release
		setUp = append(setUp, step{"start a backup", (*demo).startBackup})
		check = append(check, step{"the backup goes on", (*demo).backupAdvances})
	}
	return slices.Concat([]step{
		{"install the operator of " + release, func(d *demo, ctx context.Context) (string, error) { return d.installFrom(ctx, dir) }},
		{"apply its sample: the quorum forms", func(d *demo, ctx context.Context) (string, error) {
			d.sample = filepath.Join(dir, "config", "samples")
			return d.formInHaste(ctx)
		}},
	}, setUp, []step{
		{"upgrade the operator to " + version.Number, func(d *demo, ctx context.Context) (string, error) {
			return d.switchOperator(ctx, d.operator, version.Number)
		}},
	}, check, []step{
		{"upgrade the quorum", (*demo).rollImage},
	}, check, []step{
		{"downgrade the quorum", func(d *demo, ctx context.Context) (string, error) { return d.rollTo(ctx, image) }},
		{"downgrade the operator", func(d *demo, ctx context.Context) (string, error) { return d.switchOperator(ctx, dir, reports) }},
	}, check, []step{
		{"read everything back", (*demo).readBack},
	})
}

// startBackup backs the quorum up to a PVC.
func (d *demo) startBackup(ctx context.Context) (string, error) {
	const claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups, namespace: %s},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	if err := d.apply(ctx, "---\n"+fmt.Sprintf(claim, d.namespace)); err != nil {
		return "", err
	}
	if err := d.patch(ctx, `{"spec":{"backup":{"url":"file:///orders","claimName":"backups"}}}`); err != nil {
		return "", err
	}
	return d.backupAdvances(ctx)
}

// backupAdvances waits until the backup has all records that are acknowledged now.
func (d *demo) backupAdvances(ctx context.Context) (string, error) {
	last := slices.Max(slices.Concat(d.load.Offsets()...))
	return fmt.Sprintf("it has offset %d", last), d.wait(ctx, 5*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := d.quorum(ctx)
		if err != nil {
			return "", err
		}
		backedUp := apimeta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionBackedUp)
		if !backedUp || mq.Status.Backup == nil || mq.Status.Backup.Offset <= last {
			return fmt.Sprintf("BackedUp=True beyond offset %d: %+v", last, mq.Status.Backup), nil
		}
		return "", nil
	})
}

// switchOperator installs another operator over the running one, and checks that no member restarts.
// reports is the status.operatorVersion of that operator; releases before 0.3.0 have none.
func (d *demo) switchOperator(ctx context.Context, kustomization, reports string) (string, error) {
	before, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	if err := d.applyOperator(ctx, kustomization); err != nil {
		return "", err
	}
	// Two edits that restart nothing: the operator has then reconciled the quorum more than once.
	for _, seconds := range []int{1, 0} {
		if err := d.patch(ctx, fmt.Sprintf(`{"spec":{"rollout":{"minReadySeconds":%d}}}`, seconds)); err != nil {
			return "", err
		}
		mq, err := d.settled(ctx, 2*time.Minute)
		if err != nil {
			return "", err
		}
		if mq.Status.OperatorVersion != reports {
			return "", fmt.Errorf("status.operatorVersion is %q, want %q", mq.Status.OperatorVersion, reports)
		}
	}
	after, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	for name, old := range before {
		if now := after[name]; now == nil || now.UID != old.UID || restarts(now) != restarts(old) {
			return "", fmt.Errorf("%s was restarted", name)
		}
	}
	return fmt.Sprintf("none of %d members restarted", len(before)), d.appending(ctx)
}

func restarts(pod *corev1.Pod) (count int32) {
	for _, container := range pod.Status.ContainerStatuses {
		count += container.RestartCount
	}
	return count
}

func (d *demo) commitOffset(ctx context.Context) (string, error) {
	client, err := d.groupClient(ctx)
	if err != nil {
		return "", err
	}
	defer client.Close()
	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Offset = upgradeOffset
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = upgradeGroup
	request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return "", err
	}
	if err := kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode); err != nil {
		return "", err
	}
	return d.checkOffset(ctx)
}

func (d *demo) checkOffset(ctx context.Context) (string, error) {
	client, err := d.groupClient(ctx)
	if err != nil {
		return "", err
	}
	defer client.Close()
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = upgradeGroup
	request.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return "", err
	}
	if len(response.Topics) == 0 {
		return "", errors.Join(errors.New("the group has no offset"), kerr.ErrorForCode(response.ErrorCode))
	}
	if got := response.Topics[0].Partitions[0].Offset; got != upgradeOffset {
		return "", fmt.Errorf("the group is at offset %d, want %d", got, upgradeOffset)
	}
	return fmt.Sprintf("group %s is at offset %d", upgradeGroup, upgradeOffset), nil
}

func (d *demo) groupClient(ctx context.Context) (*kgo.Client, error) {
	connection, err := d.login(ctx)
	if err != nil {
		return nil, err
	}
	return kafkaClient(connection)
}
