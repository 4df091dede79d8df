package kube

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// objectsPerPage is small, because each of a team's objects can have 1.5 MiB.
const objectsPerPage = 10

// ListInPages lists objects from the API server, and holds only one page of them in full. keep returns what to keep
// of an object, or nil.
func ListInPages[T any, L interface {
	*T
	client.ObjectList
}](ctx context.Context, from client.Reader, keep func(client.Object) client.Object, options ...client.ListOption) (L, error) {
	list, err := inPages(keep, func(next string) (runtime.Object, error) {
		page := L(new(T))
		return page, from.List(ctx, page, append([]client.ListOption{client.Limit(objectsPerPage), client.Continue(next)}, options...)...)
	})
	if err != nil {
		return nil, err
	}
	return list.(L), nil
}

// inPages joins the pages of a list. page gets the token with which the list continues.
func inPages(keep func(client.Object) client.Object, page func(next string) (runtime.Object, error)) (runtime.Object, error) {
	var kept []runtime.Object
	for next := ""; ; {
		list, err := page(next)
		if err != nil {
			return nil, err
		}
		err = meta.EachListItemWithAlloc(list, func(item runtime.Object) error { // copies, so that the page can be freed
			if obj := keep(item.(client.Object)); obj != nil {
				kept = append(kept, obj)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		if next = list.(client.ObjectList).GetContinue(); next == "" {
			return list, meta.SetList(list, kept)
		}
	}
}
