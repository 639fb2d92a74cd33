package plan

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/columnar"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file builds the stateful operators of package columnar; see [builder.runsOnBatches].

func (b *builder) aggregateBatches(n *physical.Node, a *physical.Aggregate) *relation {
	b.shuffles = true
	always := emptySetKeys(a.Group)
	if a.Group.Always {
		always = append(always, "")
	}
	combiner := a.Combined.BatchCombiner()
	groups := columnar.NewAggregation(b.memory(), columnar.TypesOf(a.Keys), combiner, always)
	distincts := groups.Distincts()

	input := b.vectors(b.build(n.Inputs[0]), slices.Concat(a.Keys, combiner.Inputs))
	received := b.consume(input, "aggregate", func() columnar.Sink { return groups.NewSplitSink(distincts) })
	completions := []completion{received}
	for _, d := range distincts {
		completions = append(completions, b.consume(flowFrom(d.Values(), received), "distinct", groups.NewSink))
	}

	r := newRelation(Input{})
	r.bind(a.KeyColumns, a.CallColumns)
	r.restoreKeys(a)
	b.results(r, flowFrom(groups.Results(), completions...))
	return r
}

func (j *joinBuilder) hashJoin() *relation {
	j.shuffles = true
	sides := j.HashJoin()
	inputs := map[*physical.JoinSide]*relation{&j.Left: j.left, &j.Right: j.right}
	columns := logical.ColumnsOf(slices.Concat(sides.Probe.Stored, sides.Build.Stored))
	r := relationOfVectors(nil, columns)
	for _, c := range j.Residual {
		r.eval(c) // reports mistakes
	}

	spec := columnar.JoinSpec{
		Probe:          j.batchSide(sides.Probe),
		Build:          j.batchSide(sides.Build),
		Strict:         j.Strict,
		Columns:        r.batchColumns(),
		Describe:       r.failureDescriber(),
		Range:          compileRange(sides),
		EmitsPairs:     j.Kind.HasRightColumns(),
		CheckInterrupt: j.Interrupt.checkStep,
	}
	if j.Kind != logical.InnerJoin {
		spec.Residual = j.Residual
	}
	join := columnar.NewJoin(j.memory(), spec)

	build := j.vectors(inputs[sides.Build], slices.Concat(sides.Build.Keys, sides.Build.Stored))
	received := j.consume(build, "build", join.NewBuildSink)
	loaded := j.consume(flowFrom(join.Load(), received), "load", func() columnar.Sink { return nil })

	probe := j.vectors(inputs[sides.Probe], slices.Concat(sides.Probe.Keys, sides.Probe.Stored))
	r.input.flow = probe.delayed(loaded, join.IsReady).then(join.Lookup).finally(join.Remainder(), loaded)
	if j.skipsFailingRows() { // see [builder.results]
		r = relationOf(j.rowsOfFlow(r, layout{}, layout{exprs: logical.References(columns)}), nil, columns)
	}
	if j.Kind == logical.InnerJoin { // a selection also describes a failing row
		r.where = j.Residual
	}
	return r
}

func (j *joinBuilder) batchSide(side *physical.JoinSide) columnar.JoinSide {
	s := columnar.JoinSide{Keys: columnar.TypesOf(side.Keys), Stored: columnar.TypesOf(side.Stored)}
	switch {
	case j.Kind == logical.FullJoin:
		s.Alone = columnar.UnmatchedRows
	case j.Kind == logical.InnerJoin, side == &j.Right:
	case j.Kind == logical.SemiJoin:
		s.Alone = columnar.MatchedRows
	default:
		s.Alone = columnar.UnmatchedRows
	}
	return s
}

func compileRange(sides physical.HashJoin) *columnar.Range {
	if sides.Range == nil {
		return nil
	}
	build := newRelation(Input{})
	for i, e := range sides.Build.Stored {
		build.columns[e.Column] = compiledColumn{eval: RowColumn(0, i, e.Type.Kind)}
	}
	probe := newRelation(Input{})
	for i, e := range sides.Probe.Stored {
		probe.columns[e.Column] = compiledColumn{eval: vector.Column(len(sides.Probe.Keys) + i)}
	}
	bound := func(e *expr.Expr) expr.Eval {
		if e == nil {
			return nil
		}
		return probe.eval(e)
	}
	of := sides.Range.Of
	return &columnar.Range{Of: build.eval(of), Least: bound(sides.Range.Least), Most: bound(sides.Range.Most), Compare: value.Comparer(of.Type)}
}

// overBatches computes window functions. The evaluator's rows have the given columns, the last of which may be the position.
func (b *builder) overBatches(n *physical.Node, o *physical.Over, input *relation, e *aggregate.Evaluator, stored []*expr.Column) *relation {
	b.shuffles = true
	spec := columnar.SortSpec{Row: columnar.TypesOf(e.Columns), Order: e.Order, Limit: int(o.Top)}
	if o.Position != nil {
		last := len(e.Columns) - 1
		spec.Position = &value.Order{Column: last, Type: o.Position.Type, NullsFirst: true}
		if !n.Needed[o.Position.Column] { // the sort key has it
			spec.Row = spec.Row[:last]
		}
	}
	for i, key := range o.Partition {
		spec.Group = append(spec.Group, value.Order{Column: len(e.Columns) + i, Type: key.Type})
	}

	sort := columnar.NewSort(b.memory(), spec)
	received := b.consume(b.vectors(input, slices.Concat(e.Columns, o.Partition)), "sort", sort.NewSink)
	r := newRelation(Input{})
	r.bind(stored, n.Logical.Defines)
	b.results(r, flowFrom(sort.Over(e), received))
	return r
}

// SortsInProcess reports whether [Result.SortedRows] may be used.
func (r *Result) SortsInProcess() bool {
	return !r.Updating && !r.Unbounded && r.builder.runsOnBatches(physical.Mode{Timing: physical.AtEnd})
}

// SortedRows returns the rows of the result in the order of [value.TotalOrder]. They may be read once, after the job has
// succeeded, and fail like an expression. Only the columns of the query are sure to be there, not the further sort keys.
func (r *Result) SortedRows(order []value.Order) iter.Seq[value.Row] {
	sort, received := r.sort(order)
	transforms.ForEach(received, func(Pair) {}, r.builder.names.Named("sorted"))
	return func(yield func(value.Row) bool) {
		for row := range sort.Rows() {
			r.builder.Interrupt.check()
			if !yield(row) {
				return
			}
		}
	}
}

func (r *Result) sort(order []value.Order) (*columnar.Sort, completion) {
	b := r.builder
	spec := columnar.SortSpec{Row: columnar.TypesOf(r.exprs), Order: order}
	_, position := logical.CutPosition(r.exprs)
	if position != nil { // it leaves few ties for the bytes of a row to break
		spec.Row = spec.Row[:min(len(r.query.Exprs), len(spec.Row))]
	}
	sort := columnar.NewSort(b.memory(), spec)
	received := b.consume(b.vectors(r.relation, r.exprs), "sort", sort.NewSink)
	r.recordStatement(received.Collection().Producer)
	return sort, received
}

// sortedPairs is [Result.FinalRows] for a result that SortsInProcess.
func (r *Result) sortedPairs(order []value.Order) model.PCollection[Pair] {
	sort, received := r.sort(order)
	return r.builder.pairsOf(flowFrom(sort.Results(), received), "order")
}
