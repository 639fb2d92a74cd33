package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A LateRule identifies the setting that decides when an exchange drops a late element, so that diagnostics can name it.
type LateRule uint8

const (
	// DropsAfterLateness applies to windowed transforms: an element is dropped if the allowed lateness of its window has
	// passed.
	DropsAfterLateness LateRule = iota
	// DropsAfterHistory is the rule of a temporal join: the element is older than the history retention.
	DropsAfterHistory
	// DropsBehindWatermark is the rule of an interval join, which has no allowed lateness.
	DropsBehindWatermark
)

// LateRuleOf returns the rule by which n drops late elements.
func LateRuleOf(n *model.Node) LateRule { return ExchangeOf(n).Late }

// checkLosses fails the task if a transform has lost input that its results must have. It is called only at a snapshot and
// at the end. That precedes each commit, and lets a source read on to learn how far out of order its input is.
func (t *Task) checkLosses() {
	n := t.cfg.Stage.Head
	i := slices.IndexFunc(t.ops, func(op *Op) bool { return op.Node == n })
	if i < 0 || t.err != nil {
		return
	}
	head := t.ops[i]
	if err := cmp.Or(lateRowsError(head), droppedRetractionError(head), unmatchedRetractionError(head)); err != nil {
		t.err = &model.UserError{Transform: n.Name, Label: n.Label, Site: n.Site, Err: err}
	}
}

// lateRowsError returns an error if op has dropped elements although it must not; see [plan.ForbidsLateRows].
func lateRowsError(op *Op) error {
	dropped := op.Counts.Dropped
	if dropped == 0 {
		return nil
	}
	rule, isForbidden := plan.ForbidsLateRowsOf(op.Node)
	if !isForbidden {
		return nil
	}

	var sources []plan.BoundedSource
	for _, src := range SourcesOf(op.Node) {
		spec := src.Spec.(SourceSpec)
		if !spec.Bounded() {
			return nil
		}
		sources = append(sources, plan.BoundedSource{Node: src, NeededDelay: neededDelay(spec)})
	}
	return rule.Explain(dropped, sources)
}

// neededDelay returns [plan.BoundedSource.NeededDelay].
func neededDelay(spec SourceSpec) time.Duration {
	reporter, ok := source.As[timestats.OutOfOrdernessReporter](spec.Reads())
	if !ok {
		return 0
	}
	if bound, ok := reporter.DisorderBound(); ok && bound.Needed > bound.Allowed {
		return bound.Needed
	}
	return 0
}
