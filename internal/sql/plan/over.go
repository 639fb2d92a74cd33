package plan

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/timesort"
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func (b *builder) over(n *physical.Node, o *physical.Over) *relation {
	input := b.build(n.Inputs[0])
	e := aggregate.NewEvaluator(&b.Checker, o.Calls, o.Order, o.Stored)

	// A retraction evaluates the stored rows again, and must yield the results that an earlier release has emitted.
	e.SharesOrder = !o.Retracts()
	stored := make([]*expr.Column, len(e.Columns))
	copy(stored, logical.ColumnsOf(o.Stored))
	if o.Position != nil {
		e.FollowPosition(o.Position)
		stored = append(stored, o.Position.Column)
	}

	if b.runsOnBatches(o.Mode) {
		return b.overBatches(n, o, input, e, stored)
	}
	rows := b.rows(input, layout{exprs: o.Partition, isKey: true}, layout{exprs: e.Columns})
	if o.Timing == physical.InTimeOrder {
		rows = b.overInTimeOrder(o, rows, e)
	} else {
		rows = b.overPartitions(n, o, inWindows(b, rows, o.Strategy), e)
	}
	return relationOf(rows, stored, n.Logical.Defines)
}

// overPartitions computes the functions from all rows of each partition, or from its top rows.
func (b *builder) overPartitions(n *physical.Node, o *physical.Over, rows model.PCollection[Pair], e *aggregate.Evaluator) model.PCollection[Pair] {
	b.shuffles = true
	opts := b.names.Over(o, e.Columns, n.Inputs[0])
	if o.DropsLateRows() {
		opts = append(opts, b.lateRows(o.Partition, e.Columns)...)
	}
	var sorted model.PCollection[model.KV[value.Row, []value.Row]]
	if o.Top > 0 {
		first := transforms.Top(int(o.Top), func(a, b value.Row) int { return e.Compare(b, a) })
		sorted = transforms.CombinePerKey(rows, first, opts...)
	} else {
		sorted = sortGroups(b, transforms.GroupByKey(rows, opts...), e)
	}
	evaluated := transforms.Do(sorted, func(_ context.Context, group model.Element[model.KV[value.Row, []value.Row]], out transforms.Output[Pair]) error {
		e.Evaluate(group.Value.Value, func(row, results value.Row) { out.Emit(Pair{Key: row, Value: results}) })
		return nil
	}, b.names.Named("over"))
	return ignoringMeta(evaluated)
}

func sortGroups(b *builder, groups model.PCollection[model.KV[value.Row, iter.Seq[value.Row]]], e *aggregate.Evaluator) model.PCollection[model.KV[value.Row, []value.Row]] {
	return transforms.Map(groups, func(g model.KV[value.Row, iter.Seq[value.Row]]) model.KV[value.Row, []value.Row] {
		return model.KVOf(g.Key, slices.SortedFunc(g.Value, e.Compare))
	}, b.names.Named("sort"))
}

// overInTimeOrder computes the functions on a stream. Rows with equal timestamps can be in each other's frames, so they are
// collected first, in windows of one microsecond. Those windows also drop and count late rows. A sorter stands in for them,
// except for the rows that wait at a checkpoint.
func (b *builder) overInTimeOrder(o *physical.Over, rows model.PCollection[Pair], e *aggregate.Evaluator) model.PCollection[Pair] {
	peersName, orderName, framesName := b.names.OverInTimeOrder(o, e.Columns)
	instants := inWindows(b, rows, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Microsecond}})
	groups := checked(transforms.GroupByKey(instants, append(b.lateRows(o.Partition, e.Columns), peersName)...))
	timesort.InstallForInstants[value.Row, value.Row](groups.Collection().Producer)
	peers := sortGroups(b, groups, e)
	ordered := transforms.OrderByTime(unwindowed(b, peers), nil, orderName)
	f := newFrames(e)
	if o.Retention == 0 {
		return transforms.DoKeyed(ordered, f.Cells(), f.Process, framesName)
	}

	// The kind is part of the stored state, which may be from a release without the timer.
	sameKind := func(d *model.Definition) { d.Kind = "DoKeyed" }
	expiring := expiringFrames{frames: f, retention: model.Timestamp(o.Retention), idle: state.NewEventTimer("idle")}
	return transforms.ParDoKeyed(ordered, expiring, framesName, sameKind)
}
