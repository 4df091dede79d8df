package controllers

import (
	"errors"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// rejectRevision records an error that the user must fix in the spec. It returns any other error.
func (s *scope) rejectRevision(err error) error {
	if _, ok := errors.AsType[*resources.InvalidConfigError](err); ok {
		s.obs.Revision.Invalid, s.obs.Revision.InvalidReason = err.Error(), v1alpha1.ReasonInvalidConfig
		return nil
	}
	if _, ok := errors.AsType[*resources.InvalidTemplateError](err); ok {
		s.obs.Revision.Invalid = err.Error()
		return nil
	}
	return err
}

// checkConfigSupport rejects settings that the desired image does not support. It can tell only if a
// member already runs that image and reports its version. If the image is new, an unsupported setting
// stops the rollout at the first member instead.
func (s *scope) checkConfigSupport() error {
	if s.obs.Revision.Invalid != "" {
		return nil
	}
	for _, m := range s.answers {
		unsupported := resources.CheckSupport(s.mq, m)
		if unsupported != nil && slices.ContainsFunc(s.obs.Pods, func(p plan.Pod) bool {
			return p.NodeID == m.NodeID && s.imageOf(p) == s.image
		}) {
			return s.rejectRevision(unsupported)
		}
	}
	return nil
}

// imageOf returns the image of a Pod's revision, or "" if that is gone.
func (s *scope) imageOf(p plan.Pod) string {
	if stored := s.stored(p.Revision); stored != nil {
		return stored.Image
	}
	return ""
}
