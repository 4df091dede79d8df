package controllers_test

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// openShiftKinds adds the kind by which OpenShift is known. A real definition would change the cluster of all other specs, too.
type openShiftKinds struct{ meta.RESTMapper }

func (m openShiftKinds) RESTMapping(kind schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	if kind.String() == "SecurityContextConstraints.security.openshift.io" {
		return &meta.RESTMapping{GroupVersionKind: kind.WithVersion("v1"), Scope: meta.RESTScopeRoot}, nil
	}
	return m.RESTMapper.RESTMapping(kind, versions...)
}

var _ = DescribeTable("The user and the groups of a Pod", func(ctx SpecContext, openShift bool) {
	ns := newNamespace(ctx)
	kinds, want := c.RESTMapper(), Not(BeNil())
	if openShift {
		kinds, want = openShiftKinds{kinds}, BeNil()
	}
	startOperator(ctx, ns, withKinds(kinds))
	mq := testQuorum(ns, "q").voters(1).create(ctx)
	var pods []corev1.Pod
	Eventually(func() []corev1.Pod { pods = podsOf(ctx, mq); return pods }).WithContext(ctx).ShouldNot(BeEmpty())
	ids := pods[0].Spec.SecurityContext
	Expect([]*int64{ids.RunAsUser, ids.RunAsGroup, ids.FSGroup}).To(HaveEach(want))
},
	Entry("are left to a cluster that has SecurityContextConstraints", true, SpecTimeout(time.Minute)),
	Entry("are set in any other cluster", false, SpecTimeout(time.Minute)),
)
