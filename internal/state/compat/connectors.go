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
func descriptionsDiffer(was, now string) bool { return was != now && was != "" && now != "" }

// addExistingConnector adds a source or sink that exists in the checkpoint, checking whether its input or output has changed.
func (m *planComparison) addExistingConnector(what string, n *model.Node, details ...string) {
	was, now := m.savedTransforms[n.Name].Description, engine.Describe(n)
	if !descriptionsDiffer(was, now) {
		if why := m.ambiguityReason(n); why != "" && (was == "" || now == "") {
			m.addPlanChange(runners.Refused, what, n, n.Name, why)
			return
		}
		m.addPlanChange(runners.Kept, what, n, n.Name, details...)
		return
	}
	detail := fmt.Sprintf("the checkpoint was taken with %s, but this job has %s", was, now)
	resumable, why := canResumeSource(n, was)
	switch {
	case why != nil:
		m.addPlanChange(runners.Refused, what, n, n.Name, detail, why.Error())
	case m.diff.Finished || what == "source" && !resumable && engine.MovableSourceOf(n) == nil:
		m.addPlanChange(runners.Refused, what, n, n.Name, detail)
	case m.options.AllowChangedIO:
		m.addPlanChange(runners.Migrated, what, n, n.Name, append([]string{detail}, details...)...)
	default:
		m.addPlanChange(runners.Refused, what, n, n.Name, detail, "if this is intended, for example because files were moved, allow it (-allow-changed-io, or millrace.Options.AllowChangedIO)")
	}
}

// canResumeSource asks a source whether its saved positions remain valid although the description of its input has
// changed. The second argument is the description in the checkpoint. An error explains why the positions are invalid.
// The result is false for sources that do not support this check.
func canResumeSource(n *model.Node, was string) (bool, error) {
	if spec, ok := n.Spec.(interface{ Reads() any }); ok {
		if c, ok := source.As[interface {
			Continues(was string) (bool, error)
		}](spec.Reads()); ok {
			return c.Continues(was)
		}
	}
	return false, nil
}

// PreviousDestination returns n's destination in the checkpoint if it has since changed, and "" otherwise.
func (f *RestorePlan) PreviousDestination(n *model.Node) string {
	if was := f.transform(n.Name); was != nil && descriptionsDiffer(was.Description, engine.Describe(n)) {
		return was.Description
	}
	return ""
}
