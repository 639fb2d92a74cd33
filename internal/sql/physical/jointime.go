package physical

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file plans the joins that depend on event times.

// interval applies if the conditions bound the difference of the event times in both directions.
func (j *joinPlanner) interval() *Node {
	if !j.Left.Unbounded && !j.Right.Unbounded && !j.keepsTimes {
		return nil
	}
	least, most := int64(math.MinInt64), int64(math.MaxInt64)
	rest := slices.Clone(j.Residual)
	for _, c := range j.On {
		if low, high, ok := j.timeDifference(c); ok {
			least = max(least, low)
			most = min(most, high)
			rest = slices.DeleteFunc(rest, func(e *expr.Expr) bool { return e == c })
		}
	}
	if least == math.MinInt64 || most == math.MaxInt64 || least > most {
		return nil
	}

	// Other conditions are applied to the pairs afterwards, which cannot make a row unmatched.
	if j.Kind == logical.SemiJoin || j.Kind != logical.InnerJoin && len(rest) > 0 {
		return nil
	}
	j.emit.rejectLateness("an interval join")
	j.Algorithm = IntervalJoin
	j.Least = least
	j.Most = most
	j.Residual = rest

	// A pair has the later of its timestamps.
	p := j.properties()
	switch {
	case j.Kind == logical.InnerJoin && most <= 0:
		p.keepTimes(j.Left.Node)
	case j.Kind == logical.InnerJoin && least >= 0:
		p.keepTimes(j.Right.Node)
	}

	// An unmatched row has the end of its interval. The times of an outer side can be NULL.
	if j.Kind != logical.FullJoin {
		p.addLags(j.Left.Node, max(most, 0))
	}
	if j.Kind == logical.InnerJoin {
		p.addLags(j.Right.Node, max(-least, 0))
	}
	return filtered(j.finish(p), j.logical, rest)
}

// mirroredComparisons maps each comparison to the one that holds if its operands are exchanged.
var mirroredComparisons = map[string]string{"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

// timeDifference returns the range that a condition allows for the right timestamp minus the left one. The last result
// is false unless the condition compares the event times of the two sides.
func (j *joinPlanner) timeDifference(c *expr.Expr) (least, most int64, ok bool) {
	mirrored, isComparison := mirroredComparisons[c.Op]
	if !isComparison {
		return 0, 0, false
	}
	l, r, op := c.Args[0], c.Args[1], c.Op
	if !l.Uses(j.Left.Logical.Has) {
		l, r, op = r, l, mirrored
	}
	leftOffset, isLeftTime := j.Left.timeOffset(l)
	rightOffset, isRightTime := j.Right.timeOffset(r)
	if !isLeftTime || !isRightTime {
		return 0, 0, false
	}

	// The operands are equal at this difference.
	equal := leftOffset - rightOffset
	switch op {
	case "<":
		return equal + 1, math.MaxInt64, true
	case "<=":
		return equal, math.MaxInt64, true
	case ">":
		return math.MinInt64, equal - 1, true
	case ">=":
		return math.MinInt64, equal, true
	}
	return equal, equal, true
}

// Versions reads the changes of a table with a primary key, for a temporal join.
type Versions struct{ Table logical.Table }

func (v *Versions) explain(*Node) string { return "read the versions of " + v.Table.Schema().Name }

// temporal plans FOR SYSTEM_TIME AS OF, whose left input has been planned.
func (j *joinPlanner) temporal() *Node {
	right := j.logical.Inputs[1]
	scan, isTable := right.Op.(*logical.Scan)
	if !isTable || scan.Table.Schema().Key == nil {
		j.AsOf.Fail("FOR SYSTEM_TIME AS OF needs a table with a primary key, not a view or a stream; declare the key")
	}
	lag, isEventTime := j.Left.lagOf(j.AsOf)
	if !isEventTime && !j.Left.Unbounded {
		j.replanLeftWithTimes()
		lag, isEventTime = j.Left.lagOf(j.AsOf)
	}
	if !isEventTime || j.Left.Updating {
		j.AsOf.Fail("FOR SYSTEM_TIME AS OF needs the event-time column of an append-only stream (%s)", j.EventTimeOption)
	}
	schema := scan.Table.Schema()
	j.checkTimesAreComparable(schema)
	j.Algorithm = TemporalJoin
	j.Lag = lag
	j.lookUpByPrimaryKey(schema.Key)
	j.Right.Node = &Node{Logical: right, Op: &Versions{scan.Table}, Properties: tableProperties(right, schema, j.KindOf(right.Pos, scan.Table))}
	j.Right.Needed = j.needed.With(j.On...) // a migration of these columns must stop the job
	j.inputs = []*Node{j.Left.Node, j.Right.Node}

	// Each row of the stream gives at most one result.
	p := j.Left.clone()
	both := combined(j.inputs...)
	p.Unbounded = both.Unbounded
	p.sources = both.sources
	planned := j.finish(p)
	if lag > 0 { // the timestamp does not have the time
		j.Left.Stored = j.Left.Logical.Needed(logical.UsedBy(j.Left.Stored...).With(j.AsOf))
	}

	// All queries of a pipeline share the versions, which therefore have all columns. The implicit ones are optional.
	j.Right.Stored = logical.References(right.Defines[:right.Op.(*logical.Scan).Table.Schema().Explicit()])
	return planned
}

// replanLeftWithTimes plans the left input with interval joins. Bounded inputs otherwise get a regular join, which emits
// its rows at the end and so loses their event times.
func (j *joinPlanner) replanLeftWithTimes() {
	outer := j.keepsTimes
	j.keepsTimes = true
	j.Left.Node = j.input(j.logical, 0, j.needed)
	j.keepsTimes = outer
}

// checkTimesAreComparable rejects a temporal join of a local time with an instant. The join compares the timestamps of
// elements, and that of a timestamp column is its value in UTC. A conversion could not keep the order when clocks go back.
func (j *joinPlanner) checkTimesAreComparable(table logical.Schema) {
	if !value.DiffersFromUTC(j.Zone) {
		return
	}
	versionTime := "the times of the changes of " + table.Name
	versionKind := value.TimestampTZ
	for _, c := range table.Columns {
		if table.EventTime != "" && c.Name == table.EventTime {
			versionTime = table.Name + "." + c.Name
			versionKind = c.Type.Kind
		}
	}
	if j.AsOf.Type.Kind != versionKind {
		j.AsOf.Fail("FOR SYSTEM_TIME AS OF cannot compare %v, of type %v, with %s, of type %v, in the time zone %v; "+
			"declare the event time as timestamptz, or with a generated column such as at AS ts AT TIME ZONE '%[5]v'", j.AsOf, j.AsOf.Type, versionTime, versionKind, j.Zone)
	}
}

// lookUpByPrimaryKey makes the left keys those that equal the right table's primary key. Other equalities become residual.
func (j *joinPlanner) lookUpByPrimaryKey(key []int) {
	left, right := j.logical.Inputs[0], j.logical.Inputs[1]
	j.Left.Keys = nil
	j.Strict = slices.Repeat([]bool{true}, len(key))
	j.Residual = slices.Clone(j.On)
	for _, position := range key {
		column := right.Defines[position]
		i := slices.IndexFunc(j.Residual, func(c *expr.Expr) bool {
			_, r, ok := logical.Equality(c, left, right)
			return ok && c.Op == "=" && hasEncodingOf(r, column)
		})
		if i < 0 {
			j.AsOf.Fail("FOR SYSTEM_TIME AS OF needs an equality with column %s of the primary key, with a value of type %v", column.Name, column.Type)
		}
		l, _, _ := logical.Equality(j.Residual[i], left, right)
		j.Left.Keys = append(j.Left.Keys, l)
		j.Residual = slices.Delete(j.Residual, i, i+1)
	}
}

// hasEncodingOf reports whether e is a column, or a cast of it that only removes a limit such as that of varchar(3).
func hasEncodingOf(e *expr.Expr, c *expr.Column) bool {
	if e.IsCast() && e.Type.Kind == c.Type.Kind && e.Type.Precision == 0 {
		return e.Args[0].Column == c
	}
	return e.Column == c
}

// Loads reads all rows of a table periodically, for a lookup at processing time.
type Loads struct{ Table logical.Table }

func (l *Loads) explain(*Node) string { return "load " + l.Table.Schema().Name + " periodically" }

// atProcessingTime plans FOR SYSTEM_TIME AS OF now(), whose left input has been planned.
func (j *joinPlanner) atProcessingTime() *Node {
	right := j.logical.Inputs[1]
	scan, isTable := right.Op.(*logical.Scan)
	switch {
	case !isTable || !scan.Table.Schema().CanReload:
		j.AsOf.Fail("FOR SYSTEM_TIME AS OF now() needs a table of the connector 'database'; for another table, name the event time of the stream")
	case j.Left.Updating:
		j.AsOf.Fail("FOR SYSTEM_TIME AS OF now() needs an append-only stream, because a retraction could find another row than its insertion; use a plain JOIN")
	case !j.Left.Unbounded:
		j.AsOf.Fail("FOR SYSTEM_TIME AS OF now() would keep this query from ending; use a plain JOIN, which reads the table once")
	}
	j.Algorithm = ReloadingJoin
	j.Right.Node = &Node{Logical: right, Op: &Loads{scan.Table}, Properties: tableProperties(right, scan.Table.Schema(), InputKind{})}
	if scan.Table.Schema().QueryableColumns > 0 {
		j.Algorithm = KeyLookupJoin
		j.Right.Op = j.keyQueries(scan.Table)
	}
	j.Right.Needed = j.needed.With(j.On...)
	j.inputs = []*Node{j.Left.Node, j.Right.Node}
	p := j.properties()
	p.sources = j.Left.sources
	p.keepTimes(j.Left.Node)
	return j.finish(p)
}
