package v1alpha1

// ObjectMetadata holds labels and annotations that the operator adds to objects. When an entry is
// removed from the spec, the operator removes it from the objects.
type ObjectMetadata struct {
	// Labels are added to the objects.
	// +optional
	Labels Labels `json:"labels,omitempty"`
	// Annotations are added to the objects.
	// +optional
	Annotations Annotations `json:"annotations,omitempty"`
}

// Labels are Kubernetes labels. The keys that the operator sets itself are not allowed.
//
// +kubebuilder:validation:MaxProperties=32
// +kubebuilder:validation:XValidation:rule="self.all(k, k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && k.indexOf('/') <= 253)",message="keys must be valid Kubernetes names with an optional prefix, such as example.com/team"
// +kubebuilder:validation:XValidation:rule="self.all(k, !k.matches('^(kraft-operator[.]io/|app[.]kubernetes[.]io/(name|instance|component|part-of|managed-by)$)'))",message="the operator sets kraft-operator.io/* and app.kubernetes.io/name, instance, component, part-of and managed-by: use other keys"
type Labels map[string]LabelValue

// LabelValue is the value of a Kubernetes label.
//
// +kubebuilder:validation:MaxLength=63
// +kubebuilder:validation:Pattern=`^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$`
type LabelValue string

// Annotations are Kubernetes annotations. The keys that the operator sets itself are not allowed.
//
// +kubebuilder:validation:MaxProperties=32
// +kubebuilder:validation:XValidation:rule="self.all(k, k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$') && k.indexOf('/') <= 253)",message="keys must be valid Kubernetes names with an optional prefix, such as example.com/team"
// +kubebuilder:validation:XValidation:rule="self.all(k, !k.startsWith('kraft-operator.io/') && k != 'argocd.argoproj.io/sync-options')",message="the operator sets kraft-operator.io/* and argocd.argoproj.io/sync-options: use other keys"
type Annotations map[string]AnnotationValue

// AnnotationValue is the value of a Kubernetes annotation.
//
// +kubebuilder:validation:MaxLength=4096
type AnnotationValue string
