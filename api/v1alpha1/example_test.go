package v1alpha1_test

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// A program that creates quorums sets only the fields that differ from the defaults. Resolve fills in
// the rest.
func ExampleMetadataQuorum() {
	orders := &v1alpha1.MetadataQuorum{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"},
		Spec: v1alpha1.MetadataQuorumSpec{
			Observers: v1alpha1.ObserversSpec{Replicas: new(int32(2))},
		},
	}
	spec := v1alpha1.Resolve(&orders.Spec)
	fmt.Println("voters:", *spec.Voters.Replicas)
	fmt.Println("observers:", *spec.Observers.Replicas)
	fmt.Println("disk of each:", spec.Storage.Size)
	// Output:
	// voters: 3
	// observers: 2
	// disk of each: 1Gi
}
