package copies

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/internal/testing/apiserver"
)

const namespacesPerUser = 8

// sharedQuorum creates the Secrets of a quorum whose users have this many empty copies in all.
func sharedQuorum(t testing.TB, c client.Client, name string, copies int) *v1alpha1.MetadataQuorum {
	t.Helper()
	create := func(obj client.Object) {
		t.Helper()
		if err := c.Create(t.Context(), obj); client.IgnoreAlreadyExists(err) != nil {
			t.Fatal(err)
		}
	}

	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	mq.Spec.Security = &v1alpha1.SecuritySpec{}
	mq.Status.Security = &v1alpha1.SecurityStatus{UpToDate: true}
	for i := range copies / namespacesPerUser {
		user := v1alpha1.UserSpec{Name: fmt.Sprint("team-", i), Role: v1alpha1.UserRead, Namespaces: &[]string{}}
		secret := access.UserSecret(name, user.Name)
		create(&corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: secret, Labels: resources.Labels(mq)},
			Data:       map[string][]byte{access.PasswordKey: []byte(user.Name), "files": bytes.Repeat([]byte("x"), 3<<10)},
		})
		for j := range namespacesPerUser {
			namespace := fmt.Sprint("namespace-", j)
			*user.Namespaces = append(*user.Namespaces, namespace)
			create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}})
			create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{
				Namespace: namespace, Name: secret, Annotations: map[string]string{v1alpha1.AnnotationFrom: access.CopyAnnotation(mq)},
			}})
		}
		mq.Spec.Security.Users = append(mq.Spec.Security.Users, user)
	}
	return mq
}

func copierFor(c client.Client) Copier {
	return Copier{Reader: c, Writer: c, Events: event.Recorder{To: &events.FakeRecorder{}}}
}

// Otherwise the editor of a quorum could export any Secret that has the name of a user's.
func TestOnlyTheQuorumsOwnSecretIsCopied(t *testing.T) {
	c := fake.NewClientBuilder().Build()
	mq := sharedQuorum(t, c, "q", 2*namespacesPerUser)
	foreign := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "q-user-team-1"},
		Data:       map[string][]byte{access.PasswordKey: []byte("foreign")},
	}
	if err := c.Update(t.Context(), foreign); err != nil {
		t.Fatal(err)
	}

	copierFor(c).Update(t.Context(), mq)
	for name, want := range map[string]string{"q-user-team-0": "team-0", "q-user-team-1": ""} {
		var got corev1.Secret
		err := c.Get(t.Context(), client.ObjectKey{Namespace: "namespace-7", Name: name}, &got)
		if password := string(got.Data[access.PasswordKey]); err != nil || password != want {
			t.Errorf("the copy of %s has the password %q (%v), want %q", name, password, err, want)
		}
	}
}

func TestACopyKeepsItsOtherKeys(t *testing.T) {
	c := fake.NewClientBuilder().Build()
	mq := sharedQuorum(t, c, "q", namespacesPerUser)
	request := get(t, c, "namespace-0")
	request.Data = map[string][]byte{"group": []byte("edge-1"), access.PasswordKey: []byte("old")}
	if err := c.Update(t.Context(), request); err != nil {
		t.Fatal(err)
	}

	copierFor(c).Update(t.Context(), mq)
	filled := get(t, c, "namespace-0")
	if got := string(filled.Data["group"]) + " " + string(filled.Data[access.PasswordKey]); got != "edge-1 team-0" {
		t.Errorf("the group and the password are %q, want edge-1 and team-0", got)
	}

	copierFor(c).Update(t.Context(), mq)
	if get(t, c, "namespace-0").ResourceVersion != filled.ResourceVersion {
		t.Error("the next check has written the copy again")
	}
}

func TestTheSourceListsOnlyTheNamespacesThatHaveACopy(t *testing.T) {
	c := fake.NewClientBuilder().Build()
	mq := sharedQuorum(t, c, "q", namespacesPerUser)
	mq.Spec.Security.Users[0].Namespaces = &[]string{"namespace-0", "misspelled", "namespace-1"}
	expectListed := func(want ...string) {
		t.Helper()
		copierFor(c).Update(t.Context(), mq)
		if got := slices.Sorted(slices.Values(resources.CopiedTo(get(t, c, mq.Namespace)))); !slices.Equal(got, want) {
			t.Errorf("the source lists %v, want %v", got, want)
		}
	}
	expectListed("namespace-0", "namespace-1")

	// 0.17.0 has filled its copies without that annotation.
	stored := get(t, c, mq.Namespace)
	stored.Annotations = nil
	if err := c.Update(t.Context(), stored); err != nil {
		t.Fatal(err)
	}
	mq.Spec.Paused = new(true)
	expectListed()
	mq.Spec.Paused = nil
	expectListed("namespace-0", "namespace-1")
}

func TestANamespaceGetsNoPasswordUnlessTheSourceListsIt(t *testing.T) {
	c := fake.NewClientBuilder().Build()
	mq := sharedQuorum(t, c, "q", namespacesPerUser)
	failing := interceptor.NewClient(c, interceptor.Funcs{
		Update: func(ctx context.Context, c client.WithWatch, obj client.Object, _ ...client.UpdateOption) error {
			if obj.GetNamespace() == mq.Namespace {
				return context.DeadlineExceeded
			}
			return c.Update(ctx, obj)
		},
	})

	copierFor(failing).Update(t.Context(), mq)
	if got := get(t, c, "namespace-0").Data; len(got) > 0 {
		t.Errorf("the copy has %d keys, want none", len(got))
	}
}

// get returns the Secret of the user team-0 in a namespace.
func get(t *testing.T, c client.Client, namespace string) *corev1.Secret {
	t.Helper()
	secret := &corev1.Secret{}
	if err := c.Get(t.Context(), client.ObjectKey{Namespace: namespace, Name: "q-user-team-0"}, secret); err != nil {
		t.Fatal(err)
	}
	return secret
}

func TestAFailedRequestWarnsNoTeam(t *testing.T) {
	c := fake.NewClientBuilder().Build()
	mq := sharedQuorum(t, c, "q", namespacesPerUser)
	failing := interceptor.NewClient(c, interceptor.Funcs{
		Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, obj client.Object, _ ...client.GetOption) error {
			if key.Namespace == mq.Namespace {
				return context.DeadlineExceeded
			}
			return c.Get(ctx, key, obj)
		},
	})

	recorder := events.NewFakeRecorder(2 * namespacesPerUser)
	Copier{Reader: failing, Writer: c, Events: event.Recorder{To: recorder}}.Update(t.Context(), mq)
	if len(recorder.Events) > 0 {
		t.Errorf("got the event %q", <-recorder.Events)
	}
}

type countingTransport struct {
	http.RoundTripper
	requests *atomic.Int64
}

func (t countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.requests.Add(1)
	return t.RoundTripper.RoundTrip(r)
}

// BenchmarkCheck measures one check of current copies, against a real API server.
func BenchmarkCheck(b *testing.B) {
	if os.Getenv("KUBEBUILDER_ASSETS") == "" {
		b.Skip("KUBEBUILDER_ASSETS is not set: make envtest-assets prints its value")
	}
	server := &envtest.Environment{}
	config, err := apiserver.Start(server)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = server.Stop() })

	var requests atomic.Int64
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return countingTransport{RoundTripper: next, requests: &requests}
	})
	c, err := client.New(config, client.Options{})
	if err != nil {
		b.Fatal(err)
	}

	for _, copies := range []int{24, 256} {
		mq := sharedQuorum(b, c, fmt.Sprint("q", copies), copies)
		copierFor(c).Update(b.Context(), mq)
		b.Run(fmt.Sprint(copies), func(b *testing.B) {
			requests.Store(0)
			for b.Loop() {
				copierFor(c).Update(b.Context(), mq)
			}
			b.ReportMetric(float64(requests.Load())/float64(b.N), "requests/op")
		})
	}
}
