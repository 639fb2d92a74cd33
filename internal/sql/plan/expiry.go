package plan

import (
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This file chooses the windows in which updating rows leave a query; see physical/expiry.go.

// asResult moves the results of operators that follow early and late results to the global window. A view or a Go program
// then receives the same table in each plan version.
func (r *Result) asResult(rows model.PCollection[Pair]) model.PCollection[Pair] {
	if !r.root.FollowsPanes() {
		return rows
	}
	rows = inWindows(r.builder, rows, physical.AsTable)
	r.builder.record()
	return rows
}

// ExpiringRows is like [Result.Rows], for a sink that stores each updating row until its window expires.
func (r *Result) ExpiringRows(key []int) model.PCollection[Pair] {
	rows := r.Rows(key)
	if isWindowed(rows) {
		return rows
	}
	strategy, ok := r.planner.SinkWindows(r.root)
	if !ok {
		return rows
	}

	// Windows are assigned only for a function that can read them.
	b := r.builder
	unchanged := func(e model.Element[Pair]) Pair { return e.Value }
	rows = checked(transforms.MapElement(inWindows(b, rows, strategy), unchanged, b.names.Named("expiry")))
	b.Version.record(b.pipeline, rows.Collection().Producer)
	return rows
}

// ExplainSink returns the line of EXPLAIN for a sink that stores the given rows of the result by key, or "".
func (r *Result) ExplainSink(rows model.PCollection[Pair]) string {
	return r.root.ExplainSink(isWindowed(rows))
}

func isWindowed(rows model.PCollection[Pair]) bool {
	windows := rows.Collection().Windowing.Strategy.Windows
	_, isGlobal := windows.(windowing.Global)
	return windows != nil && !isGlobal
}
