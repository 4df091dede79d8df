package main

import (
	"context"
	"fmt"
	"io"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// revisionReader returns the content of one of a quorum's revisions.
type revisionReader func(name string) (*resources.Stored, error)

func (c *cluster) revisions(ctx context.Context, mq *v1alpha1.MetadataQuorum) revisionReader {
	return func(name string) (*resources.Stored, error) {
		var revision appsv1.ControllerRevision
		if err := c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: name}, &revision); err != nil {
			return nil, err
		}
		return resources.ReadRevision(&revision)
	}
}

// showRevisions names the current revision and the one before it, and says how they differ. It recommends neither, because
// the operator cannot know which one works for the application.
func showRevisions(w io.Writer, s *v1alpha1.MetadataQuorumStatus, read revisionReader) {
	r := s.Rollout
	if r == nil {
		return
	}
	updating := r.StartedAt != nil && r.CompletedAt == nil
	var earlier string
	switch {
	case updating && r.StableRevision != "" && r.StableRevision != s.Revision:
		earlier = r.StableRevision
		fmt.Fprintf(w, "The members are being updated from revision %s to %s.", earlier, s.Revision)
	case r.PreviousRevision != "" && r.PreviousRevision != s.Revision:
		earlier = r.PreviousRevision
		fmt.Fprintf(w, "The revision is %s, and the previous revision is %s.", s.Revision, earlier)
	default:
		return
	}
	fmt.Fprintln(w, describeChanges(read, earlier, s.Revision))
}

// describeChanges continues the line about two revisions. A failed read is no error, because the status
// is also of use to a user who may not read revisions.
func describeChanges(read revisionReader, earlier, current string) string {
	var contents []*resources.Stored
	for _, name := range []string{earlier, current} {
		stored, err := read(name)
		if err != nil {
			return fmt.Sprintf(" Their differences are unknown: %v", err)
		}
		contents = append(contents, stored)
	}
	changes := resources.Changes(contents[0], contents[1])
	if changes == "" {
		return ""
	}
	return fmt.Sprintf("\nRevision %s changes %s.", current, changes)
}
