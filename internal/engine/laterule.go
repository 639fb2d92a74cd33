package engine

import (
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

// checkLateRows fails the task if it has dropped elements although it must not; see [plan.ForbidsLateRows]. It is called only
// at a snapshot and at the end, because the source must read on to learn how far out of order its input is.
func (t *Task) checkLateRows() {
	n := t.cfg.Stage.Head
	rule, isForbidden := plan.ForbidsLateRowsOf(n)
	if !isForbidden || t.err != nil {
		return
	}
	head := t.ops[slices.IndexFunc(t.ops, func(op *Op) bool { return op.Node == n })]
	dropped := head.Counts.Dropped
	if dropped == 0 {
		return
	}

	var sources []plan.BoundedSource
	for _, src := range SourcesOf(n) {
		spec := src.Spec.(SourceSpec)
		if !spec.Bounded() {
			return
		}
		sources = append(sources, plan.BoundedSource{Node: src, NeededDelay: neededDelay(spec)})
	}
	if err := rule.Explain(dropped, sources); err != nil {
		t.err = &model.UserError{Transform: n.Name, Label: n.Label, Site: n.Site, Err: err}
	}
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
