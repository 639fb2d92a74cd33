package plan

import (
	"context"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/transforms/reloads"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// This file builds the joins whose right side is a side input. The rows of the stream are not stored.

// lookup joins a stream with a bounded input.
func (j *joinBuilder) lookup() model.PCollection[Pair] {
	left := j.leftRows(physical.WhenInputEnds)
	right := j.rightRows(physical.WhenInputEnds)
	emit := j.matchEmitter()
	return transforms.DoWith(left, transforms.AsMultimap(right), func(_ context.Context, e model.Element[Pair], rows transforms.MultimapView[value.Row, value.Row], out transforms.Output[Pair]) error {
		emit(e.Value.Value, rows.Get(e.Value.Key), out)
		return nil
	}, j.options()...)
}

// rowsByKey has the stored columns of one load of a table, by the key of a join.
type rowsByKey = map[value.Row][]value.Row

// eachLoad makes each load replace the previous one in a side input.
var eachLoad = model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Discarding}

// reloading joins a stream with the latest load of a table.
func (j *joinBuilder) reloading() model.PCollection[Pair] {
	left := j.leftRows(physical.WhenInputEnds)
	table := j.Right.Op.(*physical.Loads).Table.(*Table)
	table.recordUse(j.Right.Node, nil)
	first := len(j.pipeline.Nodes())
	loads, columns := table.Reload(j.pipeline, j.names.Name("loads of "+table.Name))
	j.describeNew(first, "table "+table.Name)

	index := j.indexer(table, columns)
	indexes := transforms.Map(checked(loads), index, j.names.Named("index"))

	emit := j.matchEmitter()
	latest := transforms.AsSingleton(reloads.Mark(inWindows(j.builder, indexes, eachLoad)))
	return transforms.DoWith(left, latest, func(_ context.Context, e model.Element[Pair], rows rowsByKey, out transforms.Output[Pair]) error {
		emit(e.Value.Value, rows[e.Value.Key], out)
		return nil
	}, j.options()...)
}

// indexer returns the function that groups rows of the right table by the key of the join.
func (j *joinBuilder) indexer(table *Table, columns []expr.Eval) func([]value.Row) rowsByKey {
	right := tableRelation(table, j.Right.Node, Input{Columns: columns})
	selector := right.selector(layout{exprs: j.Right.Keys, isKey: true, strict: j.Strict}, layout{exprs: j.Right.Stored}, j.Interrupt)
	return func(rows []value.Row) rowsByKey {
		index := make(rowsByKey, len(rows))
		for i := range rows {
			var kv Pair
			if selector.apply(unsafe.Pointer(&rows[i]), &kv) {
				index[kv.Key] = append(index[kv.Key], kv.Value)
			}
		}
		return index
	}
}

// lookupResult returns the relation for the output of matchEmitter.
func (j *joinBuilder) lookupResult(pairs model.PCollection[Pair]) *relation {
	if j.skipsFailingPairs() {
		pairs = j.withoutFailedPairs(checked(pairs))
	}
	return j.result(pairs)
}

// matchEmitter returns the function that emits the results of a left row, given the right rows with its key.
func (j *joinBuilder) matchEmitter() func(left value.Row, candidates []value.Row, out transforms.Output[Pair]) {
	match := j.matcher()
	emitsPairs := j.Kind.HasRightColumns()
	emitsIfMatched := j.Kind == logical.SemiJoin
	emitsIfUnmatched := j.Kind == logical.LeftJoin || j.Kind == logical.AntiJoin
	skipsFailures := j.skipsFailingPairs()

	return func(left value.Row, candidates []value.Row, out transforms.Output[Pair]) {
		found := false
		hasFailed := false
		for _, row := range candidates {
			matches := true
			var err error
			if skipsFailures {
				err = value.Try(func() { matches = match("", left, row) })
			} else if match != nil {
				matches = match("", left, row)
			}
			if err != nil {
				hasFailed = true
				out.Emit(packFailedPair(left, row))
			}
			if err != nil || !matches {
				continue
			}
			found = true
			if !emitsPairs {
				break
			}
			out.Emit(Pair{Key: left, Value: row})
		}
		if found && emitsIfMatched || !found && !hasFailed && emitsIfUnmatched {
			out.Emit(Pair{Key: left, Value: j.absentRight})
		}
	}
}
