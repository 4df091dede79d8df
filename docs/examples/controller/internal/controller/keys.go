package controller

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrlclient "sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// +kubebuilder:rbac:groups="",resources=secrets,verbs=get

// QuorumKeys is the KeyWriter for real quorums. It logs in as the user app.
type QuorumKeys struct {
	Secrets ctrlclient.Reader // uncached, because a cache would list and watch all Secrets
	Dial    client.DialFunc   // nil in a cluster
}

// Set writes the key, unless it already has the value.
func (q QuorumKeys) Set(ctx context.Context, mq *v1alpha1.MetadataQuorum, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // after an error, controller-runtime calls Reconcile again
	defer cancel()
	c, err := q.clientFor(ctx, mq)
	if err != nil {
		return err
	}

	table, err := c.OpenTable(ctx, nil, client.TableOptions{Prefix: key})
	if err != nil {
		return err
	}
	defer table.Close()
	if entry, found := table.Get(key); found && string(entry.Value) == value {
		return nil
	}
	_, err = table.Put(ctx, key, []byte(value))
	return err
}

func (q QuorumKeys) clientFor(ctx context.Context, mq *v1alpha1.MetadataQuorum) (*client.Client, error) {
	var secret corev1.Secret
	name := types.NamespacedName{Namespace: mq.Namespace, Name: mq.Name + "-user-app"}
	if err := q.Secrets.Get(ctx, name, &secret); err != nil {
		return nil, fmt.Errorf("get Secret %s: %w", name, err)
	}

	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(secret.Data["ca.crt"])
	c := &client.Client{Bootstrap: []string{mq.Status.Bootstrap}, Dial: q.Dial}
	c.Security = &client.Security{
		TLS:      &tls.Config{RootCAs: authorities},
		User:     string(secret.Data["username"]),
		Password: string(secret.Data["password"]),
	}
	return c, nil
}
