//go:build e2e

package pods

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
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
func (s *suite) backUpAndRestore(ctx context.Context) (string, error) {
	b := &suite{Run: s.InNamespace(s.Namespace + "-backup"), t: s.t}
	b.Name = "orders"
	defer b.Close()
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
		b.Diagnose(context.WithoutCancel(ctx))
		return "", err
	}
	return restored + "; " + cloned, b.deleteNamespace(ctx)
}

// emptyLocation starts an S3 server, and returns a location in it that no earlier run has used.
func (s *suite) emptyLocation(ctx context.Context) (string, error) {
	s.Printf("   $ hack/localkube/s3")
	command := exec.CommandContext(ctx, "hack/localkube/s3")
	command.Stderr = os.Stderr
	endpoint, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("hack/localkube/s3: %w", err)
	}
	return fmt.Sprintf(`{url: "s3://backups/orders-%d", endpoint: %q, secretName: s3}`, time.Now().Unix(), bytes.TrimSpace(endpoint)), nil
}

// loseEverything starts a quorum with a backup, and deletes its namespace under load.
func (s *suite) loseEverything(ctx context.Context, location string) error {
	if err := s.deleteNamespace(ctx); err != nil {
		return err
	}
	if _, err := s.applyBackedUp(ctx, location); err != nil {
		return err
	}
	connection, err := s.Login(ctx)
	if err != nil {
		return err
	}
	if err := s.StartLoad(ctx, connection); err != nil {
		return err
	}
	defer s.Load.Close()
	if err := s.Appending(ctx); err != nil {
		return err
	}
	return s.deleteNamespace(ctx)
}

func (s *suite) restoreFrom(ctx context.Context, location string) (string, error) {
	mq, err := s.applyBackedUp(ctx, location)
	if err != nil {
		return "", err
	}
	if mq.Status.Restore == nil {
		return "", fmt.Errorf("cluster %s started empty", mq.Status.ClusterID)
	}
	s.Load.ForgiveErrors() // appends may fail while the namespace is deleted
	s.Verdict, err = s.checkRecovered(ctx, "restore")
	return "restored " + s.Verdict.String(), err
}

func (s *suite) cloneBeforeBadWrite(ctx context.Context, location string) (string, error) {
	before := time.Now().Add(3 * time.Second).Truncate(time.Second)
	time.Sleep(time.Until(before))
	if err := s.put(ctx, "flag", "bad"); err != nil {
		return "", err
	}
	time.Sleep(6 * time.Second) // until the backup has it
	began := time.Now()
	if err := s.apply(ctx, fmt.Sprintf(clonedQuorum, s.Namespace, location, before.UTC().Format(time.RFC3339))); err != nil {
		return "", err
	}
	s.Name = "clone"
	if _, err := s.Settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	took := time.Since(began)
	if err := s.put(ctx, "cloned", "yes"); err != nil {
		return "", err
	}
	values, err := s.valuesUpTo(ctx, "cloned")
	if err == nil && (values[endOfStream] != "good" || values["flag"] != "") {
		err = fmt.Errorf("the clone has %q and %q, want the good write without the bad one", values[endOfStream], values["flag"])
	}
	return "the clone lacks the bad write, and was ready in " + scenario.Seconds(took), err
}

// applyBackedUp applies the manifest, and waits until the quorum is ready and backed up.
func (s *suite) applyBackedUp(ctx context.Context, location string) (mq *v1alpha1.MetadataQuorum, err error) {
	if err := s.apply(ctx, fmt.Sprintf(backedUpQuorum, s.Namespace, location)); err != nil {
		return nil, err
	}
	err = s.Wait(ctx, 5*time.Minute, func(ctx context.Context) (missing string, err error) {
		if mq, err = s.Settled(ctx, 5*time.Minute); err != nil {
			return "", err
		}
		if c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionBackedUp); c == nil || c.Status != "True" {
			return fmt.Sprintf("BackedUp=True: %v", c), nil
		}
		return "", nil
	})
	return mq, err
}
