package engine

import "github.com/millrace/millrace/model"

// This file counts the retractions that equal no stored element. A retraction passes through the same functions as its
// element, so the two differ if one of these functions is not deterministic or has changed.

// CountUnmatchedRetraction records that the operator's state has no element that equals a retraction.
func (o *Op) CountUnmatchedRetraction() { o.Counts.UnmatchedRetractions++ }

// countUnmatchedValue is CountUnmatchedRetraction for an aggregation. With Discarding panes, a retraction is expected to
// find its value gone.
func (o *Op) countUnmatchedValue() {
	if o.Node.Inputs[0].Windowing.Strategy.Panes != model.Discarding {
		o.CountUnmatchedRetraction()
	}
}

// checkNetCount detects an unmatched retraction in an aggregation that subtracts values. Such an aggregation does not
// store its values, so it can see only that a window has had more retractions than elements.
func (a *aggregator) checkNetCount(op *Op, netCount int64) {
	if netCount < 0 && !a.retainsAllValues && a.trees == nil {
		op.countUnmatchedValue()
	}
}
