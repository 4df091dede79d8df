package quorumtest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrlclient "sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/conversion"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
	webhookconversion "sigs.k8s.io/controller-runtime/pkg/webhook/conversion"
)

// The second version of a Shop has renamed its field.
type (
	shopV1 struct {
		metav1.TypeMeta   `json:",inline"`
		metav1.ObjectMeta `json:"metadata"`
		Town              string `json:"town"`
	}
	shopV2 struct {
		metav1.TypeMeta   `json:",inline"`
		metav1.ObjectMeta `json:"metadata"`
		City              string `json:"city"`
	}
)

func (s *shopV1) DeepCopyObject() runtime.Object {
	return &shopV1{TypeMeta: s.TypeMeta, ObjectMeta: *s.DeepCopy(), Town: s.Town}
}

func (s *shopV2) DeepCopyObject() runtime.Object {
	return &shopV2{TypeMeta: s.TypeMeta, ObjectMeta: *s.DeepCopy(), City: s.City}
}

func (*shopV2) Hub() {}

func (s *shopV1) ConvertTo(hub conversion.Hub) error {
	to := hub.(*shopV2)
	to.ObjectMeta, to.City = s.ObjectMeta, s.Town
	return nil
}

func (s *shopV1) ConvertFrom(hub conversion.Hub) error {
	from := hub.(*shopV2)
	s.ObjectMeta, s.Town = from.ObjectMeta, from.City
	return nil
}

func addAllVersions(scheme *runtime.Scheme) error {
	for name, shop := range map[string]runtime.Object{"v1": &shopV1{}, "v2": &shopV2{}} {
		version := schema.GroupVersion{Group: "example.com", Version: name}
		scheme.AddKnownTypeWithName(version.WithKind("Shop"), shop)
		metav1.AddToGroupVersion(scheme, version)
	}
	return nil
}

func TestTheAPIServerCallsTheTestsWebhooks(t *testing.T) {
	t.Parallel()
	cluster := sharedCluster(t)
	// doc.go shows these two lines.
	hooks := cluster.WebhookInstallOptions
	server := webhook.NewServer(webhook.Options{Host: hooks.LocalServingHost, Port: hooks.LocalServingPort, CertDir: hooks.LocalServingCertDir})

	server.Register("/convert", webhookconversion.NewWebhookHandler(cluster.Client.Scheme(), webhookconversion.NewRegistry()))
	server.Register("/validate", &admission.Webhook{Handler: admission.HandlerFunc(func(context.Context, admission.Request) admission.Response {
		return admission.Denied("the shop has orders")
	})})
	stopped := make(chan error)
	go func() { stopped <- server.Start(t.Context()) }()
	t.Cleanup(func() { must(t, <-stopped) })
	eventually(t, "the webhook server runs", func() bool { return server.StartedChecker()(nil) == nil })

	written, read := &shopV1{ObjectMeta: metav1.ObjectMeta{GenerateName: "books-"}, Town: "Bern"}, &shopV2{}
	must(t, cluster.Client.Create(t.Context(), written))
	must(t, cluster.Client.Get(t.Context(), ctrlclient.ObjectKeyFromObject(written), read))
	if read.City != "Bern" {
		t.Errorf("the converted field is %q, want Bern", read.City)
	}
	if err := cluster.Client.Delete(t.Context(), read); !strings.Contains(fmt.Sprint(err), "the shop has orders") {
		t.Errorf("delete: %v; want the webhook's denial", err)
	}
}

func TestADeclaredConversionWebhookIsOnWithoutItsTypes(t *testing.T) {
	t.Parallel()
	cluster := sharedCluster(t)
	createDepot := func(version string) error {
		return cluster.Client.Create(t.Context(), &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "example.com/" + version, "kind": "Depot", "metadata": map[string]any{"generateName": "depot-"},
		}})
	}
	if err := createDepot("v1"); !strings.Contains(fmt.Sprint(err), "conversion webhook") {
		t.Errorf("create: %v; want a failure of the webhook", err)
	}
	must(t, createDepot("v2")) // the stored version needs no conversion
}
