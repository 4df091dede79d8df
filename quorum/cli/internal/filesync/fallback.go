package filesync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

var (
	errFallback = errors.New("it uses the files of --fallback")
	errHadKeys  = errors.New("the directory has had files from the quorum, which may be newer: " +
		"to use the fallback anyway, start with an empty directory")
)

// checkFallback reports an unusable fallback at the start, and not only once an outage needs it.
func (s *syncer) checkFallback() {
	if s.Dir.Origin().Fallback && s.readiness(nil) == nil {
		s.logFallback()
	}
	if s.Fallback != "" {
		_, err := s.readFallback()
		s.Warn("Cannot use the fallback", err)
	}
}

// fallBackIfDue follows a load that began at a time and has failed. It writes the fallback if the
// program has no files, and loads have failed for Timeout because of an outage.
func (s *syncer) fallBackIfDue(ctx context.Context, began time.Time, loadErr error) {
	hasFiles := s.readiness(nil) == nil
	if s.Fallback == "" || hasFiles {
		return
	}

	refusal := loadErr
	if isOutage := !cannotLoad(loadErr) && !client.IsRefusal(loadErr); isOutage {
		s.outageBegan = cmp.Or(s.outageBegan, began)
		if time.Since(s.outageBegan) < s.Timeout {
			return
		}
		refusal = nil
	}

	s.outageBegan = time.Time{}
	s.Warn("Not using the fallback, because this is no outage", refusal)
	if refusal == nil && ctx.Err() == nil {
		s.Warn("Cannot use the fallback", s.writeFallback())
	}
}

func (s *syncer) writeFallback() error {
	if s.Dir.HasHadKeys() {
		return errHadKeys
	}
	files, err := s.readFallback()
	if err != nil {
		return err
	}

	// The origin names no cluster, so any member's copy replaces it, and apply --wait never counts it.
	changed, err := s.Dir.Write(files, keyfiles.Origin{Prefix: s.Prefix, Fallback: true})
	s.logTakeover()
	if err != nil && !changed {
		return err
	}

	result := Result{Origin: s.Dir.Origin(), Files: s.Dir.Len()}
	notReady := s.readiness(nil)
	s.health.update(func(now *state) {
		now.Result = result
		now.notReady = notReady
		now.countChange()
	})
	s.logFallback()
	s.signalChange()
	return err
}

// readFallback returns the files that apply would write, and those of tools that are required.
func (s *syncer) readFallback() ([]keyfiles.File, error) {
	isRequired := func(name string) bool {
		return slices.ContainsFunc(s.Require, func(path string) bool { return strings.HasPrefix(path+"/", name+"/") })
	}
	tree, err := keyfiles.Read(s.Fallback, keyfiles.Selection{Required: isRequired})
	if err != nil {
		return nil, fmt.Errorf("--fallback %s: %w", s.Fallback, err)
	}

	if len(tree.Files) == 0 {
		return nil, fmt.Errorf("--fallback %s: it has no files", s.Fallback)
	}
	for _, name := range s.Require {
		if !slices.ContainsFunc(tree.Files, func(f keyfiles.File) bool { return f.Path == name }) {
			return nil, fmt.Errorf("--fallback %s: the required file %q is missing", s.Fallback, name)
		}
	}
	return tree.Files, nil
}

func (s *syncer) logFallback() {
	s.Log.Warn("Using the fallback until the keys are loaded", "dir", s.Fallback, "files", s.Dir.Len())
}
