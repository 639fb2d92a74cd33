package compat

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// A job must resume with the same inputs and outputs as its checkpoint, because a source's positions refer to one
// input and a sink's output is part of one result. The manifest stores a description of each, which this file
// compares.

// descriptionsDiffer reports whether the old and new descriptions of a source or sink differ. An empty description
// matches any other.
func descriptionsDiffer(previous, now string) bool {
	return previous != now && previous != "" && now != ""
}

// addExistingConnector adds a source or sink that exists in the checkpoint, checking whether its input or output has changed.
func (m *planComparison) addExistingConnector(kind string, n *model.Node, details ...string) {
	previous, now := m.savedTransforms[n.Name].Description, engine.Describe(n)
	if !descriptionsDiffer(previous, now) {
		if reason := m.ambiguityReason(n); reason != "" && (previous == "" || now == "") {
			m.addPlanChange(runners.Refused, kind, n, n.Name, reason)
			return
		}
		m.addPlanChange(runners.Kept, kind, n, n.Name, details...)
		return
	}
	detail := fmt.Sprintf("the checkpoint was taken with %s, but this job has %s", previous, now)
	resumable, reason := canResumeSource(n, previous)
	switch {
	case reason != nil:
		m.addPlanChange(runners.Refused, kind, n, n.Name, detail, reason.Error())
	case m.diff.Finished || kind == "source" && !resumable && engine.MovableSourceOf(n) == nil:
		m.addPlanChange(runners.Refused, kind, n, n.Name, detail)
	case m.options.AllowChangedIO:
		m.addPlanChange(runners.Migrated, kind, n, n.Name, append([]string{detail}, details...)...)
	default:
		m.addPlanChange(runners.Refused, kind, n, n.Name, detail, "if this is intended, for example because files were moved, allow it (-allow-changed-io, or millrace.Options.AllowChangedIO)")
	}
}

// canResumeSource asks a source whether its saved positions remain valid although the description of its input has
// changed. The previous argument is the description in the checkpoint. An error explains why the positions are
// invalid. The result is false for sources that do not support this check.
func canResumeSource(n *model.Node, previous string) (bool, error) {
	if spec, ok := n.Spec.(interface{ Reads() any }); ok {
		if c, ok := source.As[interface {
			Continues(previous string) (bool, error)
		}](spec.Reads()); ok {
			return c.Continues(previous)
		}
	}
	return false, nil
}

// PreviousDestination returns n's destination in the checkpoint if it has since changed, and "" otherwise.
func (f *RestorePlan) PreviousDestination(n *model.Node) string {
	if saved := f.transform(n.Name); saved != nil && descriptionsDiffer(saved.Description, engine.Describe(n)) {
		return saved.Description
	}
	return ""
}
