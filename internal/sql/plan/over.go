package plan

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/internal/engine/timesort"
	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/partition"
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
	switch {
	case o.Top > 0:
		first := transforms.Top(int(o.Top), func(a, b value.Row) int { return e.Compare(b, a) })
		sorted = transforms.CombinePerKey(rows, first, opts...)
	case o.Retracts():
		// The state has the whole partition in memory at each change, so an external sort would save nothing.
		sorted = sortGroups(b, transforms.GroupByKey(rows, opts...), e)
	default:
		return b.overFinalGroups(transforms.GroupByKey(rows, opts...), e)
	}
	evaluated := transforms.Do(sorted, func(_ context.Context, group model.Element[model.KV[value.Row, []value.Row]], out transforms.Output[Pair]) error {
		e.Evaluate(group.Value.Value, emitterTo(out))
		return nil
	}, b.names.Named("over"))
	return ignoringMeta(evaluated)
}

// A finalGroup has the sorted rows of a small partition, or the unsorted rows of a large one.
type finalGroup struct {
	sorted   []value.Row
	unsorted iter.Seq[value.Row]
}

// overFinalGroups computes the functions from partitions that are emitted once, and need not fit in memory.
func (b *builder) overFinalGroups(groups model.PCollection[model.KV[value.Row, iter.Seq[value.Row]]], e *aggregate.Evaluator) model.PCollection[Pair] {
	budget := partition.BudgetWithin(b.memory())
	aggregation.InstallSpooling[value.Row](checked(groups).Collection().Producer, aggregation.Spooling[value.Row]{
		MaxBytes: budget.MaxBytes(),
		Size:     partition.Size,
		NewSpool: func() aggregation.Spool[value.Row] { return partition.NewSpool() },
	})

	// The names and kinds of these transforms are part of the stored graph.
	sorted := transforms.Map(groups, func(g model.KV[value.Row, iter.Seq[value.Row]]) finalGroup {
		rows, fits := budget.Collect(g.Value)
		if !fits {
			return finalGroup{unsorted: g.Value}
		}
		slices.SortFunc(rows, e.Compare)
		return finalGroup{sorted: rows}
	}, b.names.Named("sort"))
	evaluated := transforms.Do(sorted, func(_ context.Context, group model.Element[finalGroup], out transforms.Output[Pair]) error {
		if group.Value.unsorted != nil {
			partition.SortAndEvaluate(e, budget, group.Value.unsorted, emitterTo(out))
		} else {
			e.Evaluate(group.Value.sorted, emitterTo(out))
		}
		return nil
	}, b.names.Named("over"))
	return ignoringMeta(evaluated)
}

// emitterTo returns the function that emits a row with its results.
func emitterTo(out transforms.Output[Pair]) func(row, results value.Row) {
	return func(row, results value.Row) { out.Emit(Pair{Key: row, Value: results}) }
}

func sortGroups(b *builder, groups model.PCollection[model.KV[value.Row, iter.Seq[value.Row]]], e *aggregate.Evaluator) model.PCollection[model.KV[value.Row, []value.Row]] {
	return transforms.Map(groups, func(g model.KV[value.Row, iter.Seq[value.Row]]) model.KV[value.Row, []value.Row] {
		return model.KVOf(g.Key, slices.SortedFunc(g.Value, e.Compare))
	}, b.names.Named("sort"))
}

// overInTimeOrder computes the functions on a stream. It drops the late rows, and sorts the others. Rows with equal timestamps
// can be in each other's frames, so the sorter merges them into one element.
func (b *builder) overInTimeOrder(o *physical.Over, rows model.PCollection[Pair], e *aggregate.Evaluator) model.PCollection[Pair] {
	peersName, orderName, framesName := b.names.OverInTimeOrder(o, e.Columns)

	// The names and kinds of these transforms are part of the stored graph.
	instants := inWindows(b, rows, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Microsecond}})
	groups := checked(transforms.GroupByKey(instants, append(b.lateRows(o.Partition, e.Columns), peersName)...))
	timeOf := func(row value.Row) model.Timestamp {
		return model.Timestamp(row.Get(e.Order[0].Column).N - o.TimeOffset)
	}
	timesort.InstallIntake[value.Row](groups.Collection().Producer, timeOf)
	onTime := transforms.Map(groups, func(g model.KV[value.Row, iter.Seq[value.Row]]) model.KV[value.Row, []value.Row] {
		return model.KVOf(g.Key, slices.Collect(g.Value))
	}, b.names.Named("sort"))

	mergePeers := func(d *model.Definition) {
		d.Functions = append(d.Functions, stages.MergesTies{Merge: func(a, b []value.Row) []value.Row { return append(a, b...) }})
	}
	ordered := transforms.OrderByTime(unwindowed(b, onTime), nil, orderName, mergePeers)
	f := newFrames(e)
	if o.Retention == 0 {
		return transforms.DoKeyed(ordered, f.Cells(), f.Process, framesName)
	}

	// The kind is part of the stored state, which may be from a release without the timer.
	sameKind := func(d *model.Definition) { d.Kind = "DoKeyed" }
	expiring := expiringFrames{frames: f, retention: model.Timestamp(o.Retention), idle: state.NewEventTimer("idle")}
	return transforms.ParDoKeyed(ordered, expiring, framesName, sameKind)
}
