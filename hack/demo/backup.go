package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// The manifests take the namespace and the backup's location. The credentials are those of hack/localkube/s3.
const (
	backedUpQuorum = `
{apiVersion: v1, kind: Namespace, metadata: {name: %[1]s, labels: {pod-security.kubernetes.io/enforce: restricted}}}
---
apiVersion: v1
kind: Secret
metadata: {name: s3, namespace: %[1]s}
stringData: {AWS_ACCESS_KEY_ID: localkube, AWS_SECRET_ACCESS_KEY: only-for-tests}
---
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata: {name: orders, namespace: %[1]s}
spec:
  security: {mode: TLS}
  rollout: {minReadySeconds: 1}
  backup: %[2]s
  restore: {ifEmpty: StartEmpty}
`
	clonedQuorum = `
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata: {name: clone, namespace: %s}
spec:
  voters: {replicas: 1}
  rollout: {minReadySeconds: 1}
  restore: {from: %s, toTime: %q}
`
)

// backUpAndRestore deletes a namespace under load, applies the same manifest, and reads everything back. It then clones that
// quorum to a time before a bad write. It has its own namespace and its own client.
func (d *demo) backUpAndRestore(ctx context.Context) (string, error) {
	b := &demo{options: d.options, kube: d.kube, out: d.out, started: d.started, load: &load.Load{Writers: writers, Pause: d.pause}, name: "orders"}
	b.namespace += "-backup"
	defer b.close()
	location, err := b.emptyLocation(ctx)
	if err != nil {
		return "", err
	}
	err = b.loseEverything(ctx, location)
	var restored, cloned string
	if err == nil {
		restored, err = b.restoreFrom(ctx, location)
	}
	if err == nil {
		cloned, err = b.cloneBeforeBadWrite(ctx, location)
	}
	if err != nil {
		b.diagnose(context.WithoutCancel(ctx))
		return "", err
	}
	return restored + "; " + cloned, b.deleteNamespace(ctx)
}

// emptyLocation starts an S3 server, and returns a location in it that no earlier run has used.
func (d *demo) emptyLocation(ctx context.Context) (string, error) {
	d.printf("   $ hack/localkube/s3")
	command := exec.CommandContext(ctx, "hack/localkube/s3")
	command.Stderr = os.Stderr
	endpoint, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("hack/localkube/s3: %w", err)
	}
	return fmt.Sprintf(`{url: "s3://backups/orders-%d", endpoint: %q, secretName: s3}`, time.Now().Unix(), bytes.TrimSpace(endpoint)), nil
}

// loseEverything starts a quorum with a backup, and deletes its namespace under load.
func (d *demo) loseEverything(ctx context.Context, location string) error {
	if err := d.deleteNamespace(ctx); err != nil {
		return err
	}
	if _, err := d.applyBackedUp(ctx, location); err != nil {
		return err
	}
	connection, err := d.login(ctx)
	if err != nil {
		return err
	}
	if err := d.startLoad(ctx, connection); err != nil {
		return err
	}
	defer d.load.Close()
	if err := d.appending(ctx); err != nil {
		return err
	}
	return d.deleteNamespace(ctx)
}

func (d *demo) restoreFrom(ctx context.Context, location string) (string, error) {
	mq, err := d.applyBackedUp(ctx, location)
	if err != nil {
		return "", err
	}
	if mq.Status.Restore == nil {
		return "", fmt.Errorf("cluster %s started empty", mq.Status.ClusterID)
	}
	d.load.ForgiveErrors() // appends may fail while the namespace is deleted
	v, err := d.checkRecovered(ctx, "restore")
	return "restored " + v.String(), err
}

func (d *demo) cloneBeforeBadWrite(ctx context.Context, location string) (string, error) {
	before := time.Now().Add(3 * time.Second).Truncate(time.Second)
	time.Sleep(time.Until(before))
	if err := d.put(ctx, "flag", "bad"); err != nil {
		return "", err
	}
	time.Sleep(6 * time.Second) // until the backup has it
	began := time.Now()
	if err := d.apply(ctx, fmt.Sprintf(clonedQuorum, d.namespace, location, before.UTC().Format(time.RFC3339))); err != nil {
		return "", err
	}
	d.name = "clone"
	if _, err := d.settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	took := time.Since(began)
	if err := d.put(ctx, "cloned", "yes"); err != nil {
		return "", err
	}
	values, err := d.valuesUpTo(ctx, "cloned")
	if err == nil && (values[endOfStream] != "good" || values["flag"] != "") {
		err = fmt.Errorf("the clone has %q and %q, want the good write without the bad one", values[endOfStream], values["flag"])
	}
	return "the clone lacks the bad write, and was ready in " + seconds(took), err
}

// applyBackedUp applies the manifest, and waits until the quorum is ready and backed up.
func (d *demo) applyBackedUp(ctx context.Context, location string) (mq *v1alpha1.MetadataQuorum, err error) {
	if err := d.apply(ctx, fmt.Sprintf(backedUpQuorum, d.namespace, location)); err != nil {
		return nil, err
	}
	err = d.wait(ctx, 5*time.Minute, func(ctx context.Context) (missing string, err error) {
		if mq, err = d.settled(ctx, 5*time.Minute); err != nil {
			return "", err
		}
		if c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionBackedUp); c == nil || c.Status != "True" {
			return fmt.Sprintf("BackedUp=True: %v", c), nil
		}
		return "", nil
	})
	return mq, err
}

func (d *demo) apply(ctx context.Context, manifest string) error {
	d.printf("   $ kubectl apply -f -")
	command := exec.CommandContext(ctx, "kubectl", "apply", "-f", "-")
	command.Stdin = strings.NewReader(manifest)
	_, err := d.show(command)
	return err
}

func (d *demo) deleteNamespace(ctx context.Context) error {
	return d.kubectl(ctx, "delete", "namespace", d.namespace, "--ignore-not-found", "--wait", "--timeout=180s")
}

// withClient runs a function with a new client and a deadline.
func (d *demo) withClient(ctx context.Context, use func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	connection, err := d.login(ctx)
	if err != nil {
		return err
	}
	c, err := kafkaClient(connection, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(ctx, c)
}

func (d *demo) put(ctx context.Context, key, value string) error {
	return d.withClient(ctx, func(ctx context.Context, c *kgo.Client) error {
		return c.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr()
	})
}

// valuesUpTo reads from the beginning until it has seen a key.
func (d *demo) valuesUpTo(ctx context.Context, last string) (map[string]string, error) {
	values := map[string]string{}
	return values, d.withClient(ctx, func(ctx context.Context, c *kgo.Client) error {
		for values[last] == "" {
			fetches := c.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			fetches.EachRecord(func(r *kgo.Record) { values[string(r.Key)] = string(r.Value) })
		}
		return nil
	}, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
}
