package plan

import (
	"slices"
	"time"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func (b *builder) timeFilter(n *physical.Node, f *physical.TimeFilter) *relation {
	input := n.Inputs[0]
	stored := n.Logical.Needed(n.Needed)

	// With the input's key, an update stays in one task. Otherwise the whole row is the key, so that few rows share one.
	key, row := stored, []*expr.Expr(nil)
	if input.Keyed && !slices.ContainsFunc(input.Key, func(c *expr.Column) bool { return !slices.Contains(logical.ColumnsOf(stored), c) }) {
		key, row = logical.References(input.Key), stored
	}
	rows := inWindows(b, b.rows(b.build(input), layout{exprs: key}, layout{exprs: row}), physical.AsTable)

	timed := newRelation(Input{})
	timed.bind(logical.ColumnsOf(key), logical.ColumnsOf(row))
	timed.columns[f.Now] = compiledColumn{eval: func(p unsafe.Pointer) value.Value { return value.Value{N: int64((*timedPair)(p).now)} }}

	b.shuffles = true
	filtered := checked(transforms.FilterByTime(rows, timed.intervalOf(f), b.names.TimeFilter(f, key, row, input)...))

	// The digests below show every edit, so an upgrade need not compute the intervals.
	annotation := stages.TimeFilterOf(filtered.Collection().Producer)
	annotation.Interval = nil
	if f.Shifts != nil {
		annotation.IntervalAfter = timed.calendarFilter(f).intervalAfter
	}

	o := b.operatorOf(filtered.Collection().Producer)
	conditions := naming.Digest(naming.Signature(f.Conditions)...)
	o.Filters = naming.Digest(o.Filters, conditions)
	o.Rows = naming.Digest(o.Rows, conditions)
	return relationOf(filtered, logical.ColumnsOf(key), logical.ColumnsOf(row))
}

// A timedPair starts with its Pair, so that the columns of the Pair can be read from it.
type timedPair struct {
	Pair
	now model.Timestamp
}

// The range of processing times. It leaves room for the intervals that a condition adds.
var (
	earliestTime = model.TimestampOf(time.Date(1900, 1, 1, 0, 0, 0, 0, time.UTC))
	latestTime   = model.TimestampOf(time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC))
)

// intervalOf returns the function that computes when a row of r passes a time filter.
//
// It finds the moment at which each comparison changes by binary search. That needs no inverse of the functions that are
// applied to the time. The result is exact unless the filter has calendar shifts; see calendarFilter.
func (r *relation) intervalOf(f *physical.TimeFilter) func(Pair) (from, until model.Timestamp) {
	tests := lists.Map(f.Comparisons, r.timeTest)
	return func(kv Pair) (from, until model.Timestamp) {
		from = model.MinTimestamp
		until = model.MaxTimestamp
		row := &timedPair{Pair: kv}
		for i, isReached := range tests {
			moment, isNull := firstMoment(row, isReached)
			switch {
			case isNull:
				return from, model.MinTimestamp
			case f.Comparisons[i].Begins:
				from = max(from, moment)
			default:
				until = min(until, moment)
			}
		}
		return from, until
	}
}

// A timeTest reports whether the moment of a comparison has come for a row, or whether an operand is NULL.
type timeTest func(*timedPair) (isReached, isNull bool)

func (r *relation) timeTest(c physical.TimeComparison) timeTest {
	rising := r.eval(c.Rising)
	falling := r.eval(c.Falling)
	compare := value.Comparer(c.Rising.Type)
	return func(row *timedPair) (isReached, isNull bool) {
		a := rising(unsafe.Pointer(row))
		b := falling(unsafe.Pointer(row))
		if a.Null || b.Null {
			return false, true
		}
		order := compare(a, b)
		return order > 0 || order == 0 && !c.Strict, false
	}
}

// firstMoment returns the first time at which the test holds for a row.
func firstMoment(row *timedPair, test timeTest) (moment model.Timestamp, isNull bool) {
	row.now = earliestTime
	if isReached, isNull := test(row); isReached || isNull {
		return model.MinTimestamp, isNull
	}
	moment = searchTime(row, earliestTime, latestTime, test.holds)
	if moment == latestTime {
		return model.MaxTimestamp, false
	}
	return moment, false
}

func (test timeTest) holds(row *timedPair) bool {
	isReached, _ := test(row)
	return isReached
}

// searchTime returns the first time in (before, after) at which a condition has become true for a row, or else after.
func searchTime(row *timedPair, before, after model.Timestamp, condition func(*timedPair) bool) model.Timestamp {
	for after-before > 1 {
		row.now = before + (after-before)/2
		if condition(row) {
			after = row.now
		} else {
			before = row.now
		}
	}
	return after
}
