//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
	"github.com/kraft-operator/kraft-operator/quorum/version"
)

// followChangelog takes the upgrade and downgrade steps of the changelog's newest section, for the two
// manifests that need them: one that delivers a Secret to another namespace, and one without a mode.
// After the first step, neither quorum may stall.
func (s *suite) followChangelog(release string) {
	const (
		defaults   = "{name: app, role: Append}, {name: ops, role: Admin}"
		reader     = "{name: reader, role: Read, groupPrefix: reader-}"
		wideReader = "{name: reader, role: Read}"
		copiedEdge = "{name: edge, role: Read, readPrefixes: [routes/], namespaces: [kraft-plain]}"
		edge       = "{name: edge, role: Read, readPrefixes: [routes/]}"
	)
	dir := filepath.Join("dist", "releases", release)
	s.Sample = filepath.Join(dir, "config", "samples")
	plain := &suite{Run: s.InNamespace("kraft-plain"), t: s.t}
	defer plain.Close()
	step := func(name string, do func(context.Context) (string, error)) {
		s.t.Helper()
		s.step(name, s.withoutStall(plain.withoutStall(do)))
	}

	s.step("install the operator of "+release, func(ctx context.Context) (string, error) { return s.InstallFrom(ctx, dir) })
	s.step("a quorum forms", func(ctx context.Context) (string, error) {
		return s.FormWith(ctx, `{"spec":{"rollout":{"minReadySeconds":1}}}`)
	})
	s.step("another runs without TLS, and stalls without a mode", plain.formWithoutMode)
	s.step("the first lists its users", s.withoutRestart(s.setUsers(defaults, reader, copiedEdge)))
	s.step("the other namespace gets a copy", s.requestCopy("edge", plain.Namespace))
	kept := s.userSecrets("app", "ops", "reader", "edge")

	s.step("upgrade step 1: write the mode", plain.withoutRestart(func(ctx context.Context) error {
		return plain.Patch(ctx, "spec: {security: {mode: Plain}}")
	}))
	step("upgrade the operator to "+version.Number, s.switchOperatorBeside(plain, s.Operator, version.Number))
	step("it notes the copy", func(ctx context.Context) (string, error) {
		return plain.Namespace, s.Kubectl(ctx, "wait", "secret", kept["edge"].Name, "-n", s.Namespace, "--timeout=1m",
			`--for=jsonpath={.metadata.annotations.kraft-operator\.io/copied-to}=`+plain.Namespace)
	})
	if !reflect.DeepEqual(s.userSecrets("app", "ops", "reader", "edge"), kept) {
		s.t.Fatal("the upgrade has changed a user's Secret")
	}

	// The members of the previous release enforce these too.
	distrusted := fmt.Sprintf("{name: reader, role: Read, unlimited: [groupPrefix], distrustBefore: '%s'}", time.Now().UTC().Format(time.RFC3339))
	step("remove the namespace, and distrust a password", s.withoutRestart(s.setUsers(defaults, distrusted, edge)))
	renewed := s.userSecrets("reader", "edge")
	checkPasswords := func() {
		s.t.Helper()
		step("the new passwords work", s.checkLogins(nil, renewed["reader"], renewed["edge"]))
		step("the revoked ones do not", s.checkLogins(kerr.SaslAuthenticationFailed, kept["reader"], kept["edge"]))
	}
	checkPasswords()
	step("upgrade the quorum", s.RollImage)
	checkPasswords()

	step("downgrade step 1: remove the new fields", s.withoutRestart(s.setUsers(defaults, wideReader, edge)))
	step("downgrade the quorum", func(ctx context.Context) (string, error) { return s.RollTo(ctx, "localhost/kraft-operator:"+release) })
	step("downgrade the operator", s.switchOperatorBeside(plain, dir, release))
	checkPasswords()
	step("that operator manages the users", s.withoutRestart(s.setUsers(defaults, wideReader)))
	step("the removed user does not log in", s.checkLogins(kerr.SaslAuthenticationFailed, renewed["edge"]))

	s.step("read the plaintext quorum back", plain.ReadBack)
	if !plain.Verdict.Good() {
		s.t.Errorf("the plaintext quorum: %s", plain.Verdict)
	}
	s.step("read everything back", s.ReadBack)
}

// requestCopy returns a step that asks for a user's Secret in another namespace, and waits for it.
func (s *suite) requestCopy(user, namespace string) func(context.Context) (string, error) {
	const request = `{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: %s, annotations: {kraft-operator.io/from: %s/%s}}}`
	return func(ctx context.Context) (string, error) {
		name := s.Name + "-user-" + user
		if err := s.apply(ctx, "---\n"+fmt.Sprintf(request, name, namespace, s.Namespace, s.Name)); err != nil {
			return "", err
		}
		return name, s.Kubectl(ctx, "wait", "secret", name, "-n", namespace, "--timeout=2m", "--for=jsonpath={.data.password}")
	}
}

// formWithoutMode creates a quorum that runs without TLS, and names no mode. The API server refuses
// the removal of that field, so the quorum is orphaned and applied again.
func (s *suite) formWithoutMode(ctx context.Context) (string, error) {
	const spec = `{"spec":{"voters":{"replicas":1},"observers":{"replicas":0},"security":%s}}`
	if err := errors.Join(s.deleteNamespace(ctx), s.CreateNamespace(ctx)); err != nil {
		return "", err
	}
	result, err := s.FormWith(ctx, fmt.Sprintf(spec, `{"mode":"Plain"}`))
	if err != nil {
		return "", err
	}

	if err := s.Kubectl(ctx, "delete", "mq", s.Name, "-n", s.Namespace, "--cascade=orphan"); err != nil {
		return "", err
	}
	if err := s.ApplySample(ctx, fmt.Sprintf(spec, "null")); err != nil {
		return "", err
	}
	return result, s.Kubectl(ctx, "wait", "mq", s.Name, "-n", s.Namespace, "--timeout=2m",
		`--for=jsonpath={.status.conditions[?(@.type=="Stalled")].reason}=`+v1alpha1.ReasonModeMissing)
}

// withoutRestart returns a step that makes a change, and waits until the quorum is ready with the same Pods.
func (s *suite) withoutRestart(change func(context.Context) error) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		before, err := s.Members(ctx)
		if err != nil {
			return "", err
		}
		if err := change(ctx); err != nil {
			return "", err
		}
		if _, err := s.Settled(ctx, 2*time.Minute); err != nil {
			return "", err
		}
		return s.checkNotRestarted(ctx, before)
	}
}

// switchOperatorBeside is switchOperator for a cluster with another quorum, which must not restart either.
func (s *suite) switchOperatorBeside(other *suite, kustomization, reports string) func(context.Context) (string, error) {
	return other.withoutRestart(func(ctx context.Context) error {
		if _, err := s.switchOperator(ctx, kustomization, reports); err != nil {
			return err
		}
		return other.Kubectl(ctx, "wait", "mq", other.Name, "-n", other.Namespace, "--timeout=2m",
			"--for=jsonpath={.status.operatorVersion}="+reports)
	})
}

func (s *suite) setUsers(entries ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.changeSecurity(ctx, "users: ["+strings.Join(entries, ", ")+"]")
	}
}

// changeSecurity sets a field of spec.security, and waits as the manual does.
func (s *suite) changeSecurity(ctx context.Context, field string) error {
	if err := s.Patch(ctx, "spec: {security: {"+field+"}}"); err != nil {
		return err
	}
	return s.Kubectl(ctx, "wait", "mq", s.Name, "-n", s.Namespace, "--for=condition=Secured", "--timeout=10m")
}

// userSecrets returns the users' Secrets, with only their names and data.
func (s *suite) userSecrets(users ...string) map[string]*corev1.Secret {
	s.t.Helper()
	secrets := map[string]*corev1.Secret{}
	for _, user := range users {
		secret, err := s.UserSecret(s.t.Context(), user)
		if err != nil {
			s.t.Fatal(err)
		}
		secrets[user] = &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: secret.Name}, Data: secret.Data}
	}
	return secrets
}

// checkLogins returns a step that logs in with each Secret, and expects this error or none.
func (s *suite) checkLogins(want error, secrets ...*corev1.Secret) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		for _, secret := range secrets {
			if err := s.ping(ctx, secret); !errors.Is(err, want) {
				return "", errors.Join(fmt.Errorf("the login with %s has the wrong result", secret.Name), err)
			}
		}
		return fmt.Sprintf("%d logins have the expected result", len(secrets)), nil
	}
}

func (s *suite) ping(ctx context.Context, secret *corev1.Secret) error {
	connection, err := s.LoginWith(ctx, secret)
	if err != nil {
		return err
	}
	client, err := scenario.KafkaClient(connection)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}
