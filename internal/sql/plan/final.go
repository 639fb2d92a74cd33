package plan

import (
	"context"
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// The prefixes that mark the rows of a changelog.
const insertedMark, deletedMark = "+", "-"

// FinalRows returns the rows of a bounded result without retractions. If order is not nil, one task emits them in that
// order. Unless the result is append-only and unordered, all its rows are held until the input ends.
func (r *Result) FinalRows(order []value.Order) model.PCollection[Pair] {
	if order != nil && r.SortsInProcess() {
		return r.sortedPairs(order)
	}
	b := r.builder
	rows := r.Rows(nil)
	if order == nil && !r.Updating {
		return rows
	}
	if r.Updating {
		rows = markedChanges(b, rows)
	}

	all := transforms.GroupByKey(unwindowed(b, rows), b.names.Named("collect"))
	compare := value.TotalOrder(order)
	isUpdating := r.Updating
	return transforms.Do(all, func(_ context.Context, e model.Element[model.KV[value.Row, iter.Seq[value.Row]]], out transforms.Output[Pair]) error {
		final := e.Value.Value
		if isUpdating {
			final = remainingRows(final)
		}
		for _, row := range slices.SortedFunc(final, compare) {
			out.Emit(Pair{Value: row})
		}
		return nil
	}, b.names.Named("order"))
}

// markedChanges returns each insertion and deletion of a row, with its mark.
func markedChanges(b *builder, rows model.PCollection[Pair]) model.PCollection[Pair] {
	changes := transforms.Changes(rows, b.names.Named("changes"))
	return transforms.Do(changes, func(_ context.Context, e model.Element[transforms.Change[Pair]], out transforms.Output[Pair]) error {
		if e.Value.Kind != transforms.Insert {
			out.Emit(Pair{Value: deletedMark + e.Value.Old.Value})
		}
		if e.Value.Kind != transforms.Delete {
			out.Emit(Pair{Value: insertedMark + e.Value.New.Value})
		}
		return nil
	}, b.names.Named("mark"))
}

// remainingRows returns the rows that the marked changes insert and do not delete.
func remainingRows(changes iter.Seq[value.Row]) iter.Seq[value.Row] {
	counts := map[value.Row]int{}
	for change := range changes {
		if change[:1] == insertedMark {
			counts[change[1:]]++
		} else {
			counts[change[1:]]--
		}
	}
	return func(yield func(value.Row) bool) {
		for row, n := range counts {
			for range n {
				if !yield(row) {
					return
				}
			}
		}
	}
}

// SortedColumns returns the columns of q followed by the keys of its ORDER BY, and the order of such rows, or nil. Ties
// keep the order of the input. The pipeline receives the construction errors of the tables.
func (q *Query) SortedColumns(p *model.Pipeline) (exprs []*expr.Expr, order []value.Order) {
	return q.sortedColumns(p, len(q.Order) > 0)
}

// PrintedColumns is like [Query.SortedColumns], but also keeps the branches of a bounded UNION ALL in their written order.
func (q *Query) PrintedColumns(p *model.Pipeline) (exprs []*expr.Expr, order []value.Order) {
	return q.sortedColumns(p, len(q.Order) > 0 || q.IsOrderedByBranch())
}

// IsOrderedByBranch reports whether q is a UNION ALL without ORDER BY.
func (q *Query) IsOrderedByBranch() bool { return len(q.Order) == 0 && physical.EndsInUnion(q.Node) }

func (q *Query) sortedColumns(p *model.Pipeline, isSorted bool) (exprs []*expr.Expr, order []value.Order) {
	exprs = slices.Clip(q.Exprs)
	for _, k := range q.Order {
		order = append(order, k.Order(len(exprs)))
		exprs = append(exprs, k.Expr)
	}
	planner := &physical.Planner{KindOf: func(pos syntax.Pos, t logical.Table) physical.InputKind {
		if t.(*Table).ReadsRejected { // its kind depends on the statements, and its rows have no order
			return physical.InputKind{Unbounded: true}
		}
		return t.(*Table).inputKind(pos, p)
	}}
	position := planner.ResultPosition(q.Node, isSorted)
	if position != nil {
		order = append(order, value.Order{Column: len(exprs), Type: position.Type})
		exprs = append(exprs, expr.Of(position))
	}
	return exprs, order
}

// CopyStatement returns the statement that copies a result to a file.
func CopyStatement(path string) Statement {
	return Statement{name: path, scope: "copy to " + path, title: "COPY TO " + path, inScript: true}
}
