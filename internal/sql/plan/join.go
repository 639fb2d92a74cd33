package plan

import (
	"slices"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/pagedjoin"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A joinBuilder builds one join. Each result is a Pair of the stored columns of the left and the right side.
type joinBuilder struct {
	*builder
	*physical.Join
	left, right *relation // right is nil for a temporal join
	// absentLeft and absentRight have the stored columns of a side as NULL.
	absentLeft, absentRight value.Row
}

func (b *builder) join(n *physical.Node, op *physical.Join) *relation {
	j := &joinBuilder{builder: b, Join: op, absentLeft: nullRow(len(op.Left.Stored)), absentRight: nullRow(len(op.Right.Stored))}
	if op.Algorithm == physical.TemporalJoin {
		j.left = b.build(op.Left.Node)
		return j.temporal()
	}

	if op.Algorithm == physical.ReloadingJoin {
		j.left = b.build(op.Left.Node)
		return j.lookupResult(j.reloading())
	}

	if op.Algorithm == physical.KeyLookupJoin {
		j.left = b.build(op.Left.Node)
		return j.lookupResult(j.byKey())
	}

	// The inputs are built in their own order, even if the algorithm has exchanged the sides.
	built := map[*physical.Node]*relation{}
	for _, input := range n.Inputs {
		built[input] = b.build(input)
	}
	j.left = built[op.Left.Node]
	j.right = built[op.Right.Node]
	j.left.implied = op.Left.Implied
	j.right.implied = op.Right.Implied

	switch op.Algorithm {
	case physical.LookupJoin:
		return j.lookupResult(j.lookup())
	case physical.IntervalJoin:
		return j.result(j.interval())
	}

	// A hash join cannot skip a failing pair, but it leaves the conditions of an inner join to a selection, which can.
	if b.runsOnBatches(op.Mode) && (!j.skipsFailingPairs() || op.Kind == logical.InnerJoin) {
		return j.hashJoin()
	}
	if j.skipsFailingPairs() || n.Updating && slices.ContainsFunc(op.Residual, mayFail) {
		return j.withWithheldFailures()
	}
	return j.regularResult(j.regular(j.matcher()))
}

func (j *joinBuilder) regularResult(pairs model.PCollection[Pair]) *relation {
	r := j.result(pairs)
	if !j.Kind.HasRightColumns() { // the results are the keyed rows of the left side
		r.bind(nil, logical.ColumnsOf(j.Left.Stored))
	}
	return r
}

func nullRow(columns int) value.Row { return value.Row(value.StartRow(nil, columns)) }

func (j *joinBuilder) result(pairs model.PCollection[Pair]) *relation {
	return relationOf(pairs, logical.ColumnsOf(j.Left.Stored), logical.ColumnsOf(j.Right.Stored))
}

// leftRows returns the stored columns of the left side by key.
func (j *joinBuilder) leftRows(s model.WindowingStrategy) model.PCollection[Pair] {
	key := layout{exprs: j.Left.Keys, isKey: true, strict: j.Strict}
	if j.Kind != logical.InnerJoin && j.Kind != logical.SemiJoin {
		key.unmatched = "L"
	}
	return inWindows(j.builder, j.rows(j.left, key, layout{exprs: j.Left.Stored}), s)
}

// rightRows returns the stored columns of the right side by key.
func (j *joinBuilder) rightRows(s model.WindowingStrategy) model.PCollection[Pair] {
	key := layout{exprs: j.Right.Keys, isKey: true, strict: j.Strict}
	if j.Kind == logical.FullJoin {
		key.unmatched = "R"
	}
	return inWindows(j.builder, j.rows(j.right, key, layout{exprs: j.Right.Stored}), s)
}

// options returns the options of the transform that stores the rows.
func (j *joinBuilder) options() []model.Option {
	j.shuffles = true
	columns := showing(j.Left.Stored, j.Right.Stored)
	if j.Algorithm == physical.RegularJoin && !j.Kind.HasRightColumns() {
		columns = showing(j.Left.Keys, j.Left.Stored)
	}
	opts := append(j.names.Join(j.Join, j.labeling()), columns)
	switch {
	case j.Algorithm == physical.TemporalJoin:
		return append(opts, j.lateRows(j.Left.Keys, j.Left.Stored)...)
	case j.Algorithm == physical.IntervalJoin || j.DropsLateRows():
		return append(opts, j.lateRows(j.Left.Keys, j.Left.Stored, j.Right.Stored)...)
	}
	return opts
}

// matcher returns the function that tests the residual conditions on stored rows, or nil if there are none.
func (j *joinBuilder) matcher() func(_, left, right value.Row) bool {
	if len(j.Residual) == 0 {
		return nil
	}
	pairs := newRelation(Input{})
	pairs.bind(logical.ColumnsOf(j.Left.Stored), logical.ColumnsOf(j.Right.Stored))
	j.bindVersions(pairs)
	j.rejectInvalidVersions(pairs)
	condition := pairs.eval(expr.Logic("and", j.Residual...))
	return func(_, left, right value.Row) bool {
		j.Interrupt.check()
		return condition(unsafe.Pointer(&Pair{Key: left, Value: right})).IsTrue()
	}
}

func innerPair(_, left, right value.Row) Pair { return Pair{Key: left, Value: right} }

func (j *joinBuilder) leftPair(key, left, right value.Row, found bool) Pair {
	return j.fullPair(key, left, right, true, found)
}

func (j *joinBuilder) fullPair(_, left, right value.Row, hasLeft, hasRight bool) Pair {
	if !hasLeft {
		left = j.absentLeft
	}
	if !hasRight {
		right = j.absentRight
	}
	return Pair{Key: left, Value: right}
}

// regular builds a join that stores both inputs. The function for the residual conditions may be nil.
func (j *joinBuilder) regular(match func(key, left, right value.Row) bool) model.PCollection[Pair] {
	left := j.leftRows(j.Strategy)
	right := j.rightRows(j.Strategy)
	opts := j.options()
	if match != nil {
		opts = append(opts, transforms.On(match))
	}
	var pairs model.PCollection[Pair]
	switch j.Kind {
	case logical.InnerJoin:
		pairs = transforms.Join(left, right, innerPair, opts...)
	case logical.LeftJoin:
		pairs = transforms.LeftJoin(left, right, j.leftPair, opts...)
	case logical.FullJoin:
		pairs = transforms.FullJoin(left, right, j.fullPair, opts...)
	case logical.SemiJoin:
		pairs = transforms.SemiJoin(left, right, opts...)
	default:
		pairs = transforms.AntiJoin(left, right, opts...)
	}

	if j.isPaged() {
		n := checked(pairs).Collection().Producer
		pagedjoin.Install(n, pagedjoin.Spec{Kind: j.Kind, Match: match, Absent: [2]value.Row{j.absentLeft, j.absentRight}})
		if j.Kind == logical.InnerJoin || j.Kind == logical.SemiJoin {
			stages.Annotate(n, stages.Monotone{})
		}
		j.Version.record(j.pipeline, n) // a view may have no statement that records it
	}
	return pairs
}

// isPaged reports whether the join stores only its rows. It must be able to compute the retractions of its results.
func (j *joinBuilder) isPaged() bool {
	return j.Algorithm == physical.RegularJoin && j.Timing == physical.OnEachChange && !slices.ContainsFunc(j.Residual, mayFailOrChange)
}

func (j *joinBuilder) labeling() naming.JoinLabeling {
	if !j.isPaged() {
		return naming.JoinLabeling{}
	}
	return j.Version.joinLabeling()
}

// interval leaves the residual conditions to a filter above the join.
func (j *joinBuilder) interval() model.PCollection[Pair] {
	left := j.leftRows(physical.WhenInputEnds)
	right := j.rightRows(physical.WhenInputEnds)
	within := transforms.Within{Before: physical.Micros(-j.Least), After: physical.Micros(j.Most)}
	opts := j.options()
	switch j.Kind {
	case logical.InnerJoin:
		return transforms.JoinWithin(left, right, within, innerPair, opts...)
	case logical.LeftJoin:
		return transforms.LeftJoinWithin(left, right, within, j.leftPair, opts...)
	case logical.FullJoin:
		return transforms.FullJoinWithin(left, right, within, j.fullPair, opts...)
	}

	// An anti join keeps the unmatched rows of a left join.
	marked := transforms.LeftJoinWithin(left, right, within, func(_, row, _ value.Row, found bool) Pair {
		return Pair{Key: row, Value: value.RowOf([]value.Kind{value.Bool}, value.OfBool(found))}
	}, opts...)
	return transforms.FilterMap(marked, func(in, out *Pair) bool {
		*out = Pair{Key: in.Key, Value: j.absentRight}
		return !in.Value.Word(0).IsTrue()
	}, j.names.Named("unmatched"))
}

func (j *joinBuilder) temporal() *relation {
	table := j.Right.Op.(*physical.Versions).Table.(*Table)
	table.recordTemporalUse(j.Right.Node)
	input := j.open(table, j.Right.Node, true).input
	if input.HasNoWatermark {
		j.AsOf.Fail("the rows of %s have no times, so FOR SYSTEM_TIME AS OF would wait for them forever; "+
			"declare WATERMARK FOR the column with the time of each change, and set follow_clock so that time passes between changes", table.Name)
	}
	versions := unwindowed(j.builder, j.versions(table, j.Right.Node))
	left := j.leftRows(physical.WhenInputEnds)
	columns := j.Right.Logical.Defines
	j.absentRight = nullRow(len(columns))
	opts := j.options()
	if input.stored != nil {
		j.absentRight = nullRow(len(input.stored.Columns))
		opts = append(opts, func(d *model.Definition) { d.ValueColumns = input.collection.Producer.ValueColumns })
	}

	if j.Lag > 0 {
		opts = append(opts, j.earlierTime())
	}

	// The past value of a column that was added later is unknown, and its current value may be newer than the event.
	width := input.stored.requiredWidth(table, j.Right.Node)
	match := j.matcher()
	pairs := transforms.JoinAsOf(left, versions, func(key, row value.Row, version *value.Row, found bool) Pair {
		isKnown := found && version != nil && (width == 0 || version.Len() >= width)
		if !isKnown || match != nil && !match(key, row, *version) {
			return Pair{Key: row, Value: j.absentRight}
		}
		return Pair{Key: row, Value: *version}
	}, opts...)
	if input.KeysInOrder {
		stages.Annotate(checked(pairs).Collection().Producer, stages.KeysInOrder{})
	}

	r := j.result(pairs)
	j.bindVersions(r)
	j.rejectInvalidVersions(r)

	// A primary key is never NULL, so it shows whether a row has found a version.
	if j.Kind == logical.InnerJoin {
		key := r.columns[columns[table.Key[0]]].eval
		r.require(func(p unsafe.Pointer) value.Value { return value.OfBool(!key(p).Null) })
	}
	return r
}

// earlierTime returns the option of a temporal join whose time may precede the timestamps of its rows. The rows keep those
// timestamps, because the watermark may have passed the earlier time.
func (j *joinBuilder) earlierTime() model.Option {
	rows := newRelation(Input{})
	rows.bind(logical.ColumnsOf(j.Left.Stored), nil)
	asOf := rows.eval(j.AsOf)
	timeOf := func(row value.Row) model.Timestamp { return model.Timestamp(asOf(unsafe.Pointer(&Pair{Key: row})).N) }
	return model.Requesting(stages.EarlierTime{Of: timeOf, Lag: physical.Micros(j.Lag)})
}

// bindVersions completes the columns of the right side in r, if they are the stored rows of a table.
func (j *joinBuilder) bindVersions(r *relation) {
	versions, ok := j.Right.Op.(*physical.Versions)
	if !ok {
		return
	}
	table := versions.Table.(*Table)
	if input := j.open(table, j.Right.Node, true).input; input.stored != nil {
		for i, c := range j.Right.Logical.Defines {
			r.columns[c] = input.column(i)
		}
	}
	r.bindImplicit(table, j.Right.Logical.Defines)
	r.checkAmbiguities(table, j.Right.Logical.Defines, true)
}

// rejectInvalidVersions makes the right columns of a temporal join fail for a value that their source could not convert.
func (j *joinBuilder) rejectInvalidVersions(r *relation) {
	versions, isTemporal := j.Right.Op.(*physical.Versions)
	if !isTemporal {
		return
	}
	table := versions.Table.(*Table)
	if !j.open(table, j.Right.Node, true).input.MayHaveInvalid {
		return
	}
	for i, c := range j.Right.Logical.Defines {
		column := r.columns[c]
		column.eval = RejectingInvalid([]expr.Eval{column.eval}, table.Columns[i:])[0]
		r.columns[c] = column
	}
}
