package resources

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
)

// customMetadata holds the labels and annotations that the spec asks for on an object.
type customMetadata struct{ labels, annotations map[string]string }

// customKeys is the value of AnnotationCustomMetadata.
type customKeys struct {
	Labels      []string `json:"labels,omitempty"`
	Annotations []string `json:"annotations,omitempty"`
}

func metadataOf(m *v1alpha1.ObjectMetadata) customMetadata {
	if m == nil {
		return customMetadata{}
	}
	return customMetadata{stringMap(&m.Labels), stringMap(&m.Annotations)}
}

func claimMetadata(mq *v1alpha1.MetadataQuorum) customMetadata {
	if mq.Spec.Storage == nil {
		return customMetadata{}
	}
	return customMetadata{stringMap(mq.Spec.Storage.Labels), stringMap(mq.Spec.Storage.Annotations)}
}

func secretMetadata(mq *v1alpha1.MetadataQuorum, secret string) customMetadata {
	if mq.Spec.Security == nil || !strings.HasPrefix(secret, access.UserSecret(mq.Name, "")) {
		return customMetadata{}
	}
	if access.IsDefaultAdmin(mq.Name, mq.Spec.Security, secret) { // an annotation may copy it to other namespaces
		return customMetadata{}
	}
	return metadataOf(mq.Spec.Security.UserSecrets)
}

// SetClaimMetadata makes a PVC's custom labels and annotations match spec.storage.
func SetClaimMetadata(mq *v1alpha1.MetadataQuorum, claim metav1.Object) {
	setCustomMetadata(claim, claimMetadata(mq))
}

// HasClaimMetadata reports whether a PVC's custom labels and annotations match spec.storage.
func HasClaimMetadata(mq *v1alpha1.MetadataQuorum, claim metav1.Object) bool {
	return hasCustomMetadata(claim, claimMetadata(mq))
}

// addServiceMetadata adds spec.services to a rendered Service. external.annotations take precedence.
func addServiceMetadata(mq *v1alpha1.MetadataQuorum, s *corev1.Service) *corev1.Service {
	external := maps.Clone(s.Annotations)
	setCustomMetadata(s, metadataOf(mq.Spec.Services))
	maps.Copy(s.Annotations, external)
	return s
}

// setCustomMetadata replaces the labels and annotations that came from the spec. Others are kept.
func setCustomMetadata(o metav1.Object, m customMetadata) {
	removeCustomMetadata(o, &metav1.ObjectMeta{})
	if len(m.labels)+len(m.annotations) == 0 {
		return
	}
	annotations := with(o.GetAnnotations(), m.annotations)
	annotations[v1alpha1.AnnotationCustomMetadata] = encode(customKeys{
		Labels: slices.Sorted(maps.Keys(m.labels)), Annotations: slices.Sorted(maps.Keys(m.annotations)),
	})
	o.SetAnnotations(annotations)
	o.SetLabels(with(o.GetLabels(), m.labels))
}

// removeCustomMetadata removes from object o the labels and annotations that came from the spec. It
// leaves those whose keys are also set on the object "keep".
func removeCustomMetadata(o, keep metav1.Object) {
	var keys customKeys
	// Without the annotation, the object has no custom keys.
	_ = json.Unmarshal([]byte(o.GetAnnotations()[v1alpha1.AnnotationCustomMetadata]), &keys)
	without := func(from, keep map[string]string, keys []string) map[string]string {
		from = maps.Clone(from)
		for _, key := range keys {
			if _, kept := keep[key]; !kept {
				delete(from, key)
			}
		}
		return from
	}
	o.SetLabels(without(o.GetLabels(), keep.GetLabels(), keys.Labels))
	o.SetAnnotations(without(o.GetAnnotations(), keep.GetAnnotations(), append(keys.Annotations, v1alpha1.AnnotationCustomMetadata)))
}

func hasCustomMetadata(o metav1.Object, m customMetadata) bool {
	want := &metav1.ObjectMeta{Labels: o.GetLabels(), Annotations: o.GetAnnotations()}
	setCustomMetadata(want, m)
	return maps.Equal(want.Labels, o.GetLabels()) && maps.Equal(want.Annotations, o.GetAnnotations())
}

// stringMap converts one of the API's named map types to a plain map of strings.
func stringMap[M ~map[string]V, V ~string](m *M) map[string]string {
	if m == nil {
		return nil
	}
	out := make(map[string]string, len(*m))
	for key, value := range *m {
		out[key] = string(value)
	}
	return out
}
