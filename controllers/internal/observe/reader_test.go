package observe

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/yaml"
)

// readerOf can list Nodes by name, as an API server can. It allows only what the operator's
// ClusterRole does, because this package tolerates many refusals, which would then go unnoticed.
func readerOf(objects ...client.Object) client.Reader {
	name := func(o client.Object) []string { return []string{o.GetName()} }
	authorized := interceptor.Funcs{
		Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
			if err := authorize(c, "get", o); err != nil {
				return err
			}
			return c.Get(ctx, key, o, options...)
		},
		List: func(ctx context.Context, c client.WithWatch, list client.ObjectList, options ...client.ListOption) error {
			if err := authorize(c, "list", list); err != nil {
				return err
			}
			return c.List(ctx, list, options...)
		},
	}

	return fake.NewClientBuilder().WithIndex(&corev1.Node{}, metav1.ObjectNameField, name).
		WithObjects(objects...).WithInterceptorFuncs(authorized).Build()
}

func authorize(c client.Client, verb string, object runtime.Object) error {
	role, err := operatorRole()
	if err != nil {
		return err
	}
	kind, err := c.GroupVersionKindFor(object)
	if err != nil {
		return err
	}

	kind.Kind = strings.TrimSuffix(kind.Kind, "List")
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	allows := func(rule rbacv1.PolicyRule) bool {
		return slices.Contains(rule.APIGroups, resource.Group) && slices.Contains(rule.Resources, resource.Resource) &&
			slices.Contains(rule.Verbs, verb)
	}
	if !slices.ContainsFunc(role.Rules, allows) {
		return apierrors.NewForbidden(resource.GroupResource(), "", nil)
	}
	return nil
}

// operatorRole returns the first object of the generated file.
var operatorRole = sync.OnceValues(func() (rbacv1.ClusterRole, error) {
	var role rbacv1.ClusterRole
	text, err := os.ReadFile("../../../config/rbac/role.yaml")
	if err != nil {
		return role, err
	}

	err = yaml.Unmarshal(text, &role)
	return role, err
})
