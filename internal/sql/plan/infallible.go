package plan

import (
	"slices"
	"strings"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/model"
)

// This file finds the transforms in which no expression can fail, so that runners do not warn about them. Unlike the result
// of mayFail, this one does not affect the stored plan.

// infallible is the annotation of such a transform, which package needs recognizes by its method. The embedded interface
// is nil, and only makes the type an annotation.
type infallible struct{ stages.Annotation }

func (infallible) HasNoFailingExpression() {}

// withholdFailures makes n withhold its failing rows. It does so even if no expression can fail, because a source may supply
// an invalid value.
func (b *builder) withholdFailures(n *model.Node, hasFallibleExpression bool) {
	stages.Annotate(n, stages.WithholdsFailures{})
	if !hasFallibleExpression || b.skipsFailingRows() {
		stages.Annotate(n, infallible{})
	}
}

// isSelectionFallible reports whether a condition of r, or a column of the layouts, may fail for some row.
func (r *relation) isSelectionFallible(key, row layout) bool {
	exprs := slices.Concat(r.where, r.implied, key.complete().exprs, row.complete().exprs)
	return r.hasFallibleJoinCondition || slices.ContainsFunc(exprs, r.isFallible)
}

// isFallible reports whether e, or a pending column that it uses, may fail for some row.
func (r *relation) isFallible(e *expr.Expr) bool {
	column := r.columns[e.Column]
	switch {
	case column.pending != nil:
		return r.isFallible(column.pending)
	case column.cost > 0: // the bound of a window is computed without an expression
		return true
	}
	isTotal := rewrite.IsTotal(e) || e.Op == "nullif" || strings.HasPrefix(e.Op, "try_cast ")
	return !isTotal || slices.ContainsFunc(e.Args, r.isFallible)
}
