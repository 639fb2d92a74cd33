package physical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// A JoinAlgorithm is how a join finds its pairs.
type JoinAlgorithm uint8

const (
	// RegularJoin stores both inputs by key, in the windows of its mode.
	RegularJoin JoinAlgorithm = iota
	// LookupJoin stores a bounded right input, and looks up each row of a stream in it.
	LookupJoin
	// IntervalJoin stores the rows of two streams while their event times can still match.
	IntervalJoin
	// TemporalJoin finds the version of a table's row at the event time of each row of a stream.
	TemporalJoin
	// ReloadingJoin looks up each row of a stream in the latest load of a database table.
	ReloadingJoin
	// KeyLookupJoin queries a database table for the keys of a stream.
	KeyLookupJoin
)

// A Join is a [logical.Join] with its algorithm.
type Join struct {
	*logical.Join
	Algorithm JoinAlgorithm
	// Left and Right are the sides for the algorithm. A lookup join may have them in the reverse order of its inputs.
	Left, Right JoinSide
	// Strict states for each key whether NULL matches nothing.
	Strict []bool
	// Residual has the conditions that the keys and the interval do not cover.
	Residual []*expr.Expr
	// Mode is set for a regular join.
	Mode
	// Least and Most bound the right timestamp minus the left one in an interval join, in microseconds.
	Least, Most int64
	// Lag is how much the time of a temporal join may precede the left timestamp, in microseconds.
	Lag int64
}

// A JoinSide is one input of a join.
type JoinSide struct {
	*Node
	Keys []*expr.Expr
	// Stored has the columns that are needed above the join or by its residual conditions.
	Stored []*expr.Expr
	// Implied has conditions without which a row has no match, and need not be stored. They are not part of names and digests.
	Implied []*expr.Expr
}

// A joinPlanner holds a join while its algorithm is chosen.
type joinPlanner struct {
	*Planner
	*Join
	logical *logical.Node
	needed  logical.ColumnSet
	inputs  []*Node
}

// join tries the algorithms in the order of the state that they need. Each method returns nil if it does not apply.
func (p *Planner) join(n *logical.Node, op *logical.Join, needed logical.ColumnSet) *Node {
	// A condition on the current time changes its value later, which only a filter can follow.
	if timed, others := lists.Partition(op.On, (*expr.Expr).ReadsClock); len(timed) > 0 && op.Kind == logical.InnerJoin {
		untimed := &logical.Join{Kind: op.Kind, On: others, AsOf: op.AsOf}
		return p.filter(p.join(n, untimed, needed.With(timed...)), n, timed)
	}

	j := &joinPlanner{Planner: p, Join: &Join{Join: op}, logical: n, needed: needed}
	j.findKeys()
	j.Left.Node = p.input(n, 0, needed)
	if op.AsOf != nil && op.AsOf.IsClock() {
		return j.atProcessingTime()
	}
	if op.AsOf != nil {
		return j.temporal()
	}
	j.Right.Node = p.input(n, 1, needed)
	j.inputs = []*Node{j.Left.Node, j.Right.Node}
	j.useImpliedConditions()

	if planned := j.onBounds(); planned != nil {
		return planned
	}

	// The other algorithms discard or do not store rows, so they cannot apply retractions.
	if !j.Left.Updating && !j.Right.Updating {
		for _, try := range []func() *Node{j.lookup, j.interval} {
			if planned := try(); planned != nil {
				return planned
			}
		}
	}
	return j.regular()
}

// useImpliedConditions makes a join of two append-only streams drop the rows that cannot match. An edit may loosen the filter
// that implies a condition. The join then lacks the earlier rows of the new keys on the filtered side anyway, and the
// upgrade reports it as partial.
//
// Other inputs keep their rows. An edit over a table or a bounded input must give the result of a run from scratch, and
// a retraction must reach a row that an earlier release has stored.
func (j *joinPlanner) useImpliedConditions() {
	isStream := func(side JoinSide) bool { return side.Unbounded && !side.Updating }
	if isStream(j.Left) && isStream(j.Right) {
		j.Left.Implied = j.Implied[0]
		j.Right.Implied = j.Implied[1]
	}
}

// findKeys divides the conditions into equalities of the two inputs, and others.
func (j *joinPlanner) findKeys() {
	for _, c := range j.On {
		l, r, ok := logical.Equality(c, j.logical.Inputs[0], j.logical.Inputs[1])
		if !ok {
			j.Residual = append(j.Residual, c)
			continue
		}
		j.Left.Keys = append(j.Left.Keys, l)
		j.Right.Keys = append(j.Right.Keys, r)
		j.Strict = append(j.Strict, c.Op == "=")
	}
}

// finish sets the stored columns, and returns the node of the join.
func (j *joinPlanner) finish(properties Properties) *Node {
	needed := j.logical.WithPositions(j.needed.With(j.Residual...), j.needed)
	j.Left.Stored = j.Left.Logical.Needed(needed)
	j.Right.Stored = j.Right.Logical.Needed(needed)
	return &Node{Logical: j.logical, Op: j.Join, Inputs: j.inputs, Needed: j.needed, Properties: properties}
}

// properties returns the properties of the result that do not depend on the algorithm.
func (j *joinPlanner) properties() Properties {
	p := combined(j.inputs...)
	switch {
	case j.Kind == logical.FullJoin:
		// The key columns of either side can be NULL in several rows.
	case !j.Kind.HasRightColumns(), j.Right.matchesOnce():
		p.keepKey(j.Left.Node)
	case j.Kind == logical.InnerJoin && j.Left.matchesOnce():
		p.keepKey(j.Right.Node)
	default:
		p.Key = slices.Concat(j.Left.Key, j.Right.Key)
		p.Keyed = j.Left.Keyed && j.Right.Keyed
	}
	return p
}

// matchesOnce reports whether at most one row of the side has any given join key.
func (s JoinSide) matchesOnce() bool {
	joinKey := logical.ColumnsOf(s.Keys)
	return s.Keyed && !slices.ContainsFunc(s.Key, func(c *expr.Column) bool { return !slices.Contains(joinKey, c) })
}

// regular stores both inputs for as long as the job runs.
func (j *joinPlanner) regular() *Node {
	remedy := "limit the difference of the event times with BETWEEN, join on window_start, or use FOR SYSTEM_TIME AS OF"
	if slices.ContainsFunc(j.inputs, func(in *Node) bool { return in.Updating && in.expiry != nil }) {
		remedy = "join early or late results only with other aggregates of the same windows, on window_start; or join before GROUP BY, or remove EMIT AFTER DELAY and ALLOW LATENESS"
	}
	j.Mode = j.withoutWindows(storage{Pos: j.logical.Pos, operator: "the " + string(j.Kind), remedy: remedy}, j.inputs...)
	p := j.properties()
	p.Updating = j.Retracts()
	return j.finish(p)
}

// onBounds applies if a key is the same window bound on both sides.
func (j *joinPlanner) onBounds() *Node {
	for i, k := range j.Left.Keys {
		bound, ok := j.Left.bounds[k.Column]
		if !ok || bound != j.Right.bounds[j.Right.Keys[i].Column] || !j.canCloseWindows(j.inputs...) {
			continue
		}
		j.Mode = j.inWindows(bound.windows(), j.inputs...)
		if j.DropsLateRows() {
			j.emit.rejectLateness("a join on window bounds")
		}
		p := j.properties()
		p.expiry = j.resultExpiry()

		// The bounds of an outer side can be NULL.
		if j.Kind != logical.FullJoin {
			p.keepBounds(j.Left.Node, bound.WindowSpec)
		}
		if j.Kind == logical.InnerJoin {
			p.keepBounds(j.Right.Node, bound.WindowSpec)
		}
		return j.finish(p)
	}
	return nil
}

// lookup applies to a stream and a bounded input, unless unmatched rows of the bounded input are part of the result.
func (j *joinPlanner) lookup() *Node {
	if j.Kind == logical.InnerJoin && !j.Left.Unbounded && j.Right.Unbounded {
		j.Left, j.Right = j.Right, j.Left
	}
	if j.Kind == logical.FullJoin || !j.Left.Unbounded || j.Right.Unbounded {
		return nil
	}
	j.Algorithm = LookupJoin
	p := j.properties()
	p.keepTimes(j.Left.Node)
	return j.finish(p)
}

func (j *Join) explain(*Node) string {
	text := string(j.Kind)
	if len(j.On) > 0 {
		text += " on " + logical.Conjunction(j.On)
	}
	text += logical.DescribeImplied(j.Left.Implied, j.Right.Implied)
	switch j.Algorithm {
	case LookupJoin:
		return "lookup " + text + "; state: bounded by the second input"
	case ReloadingJoin:
		return "lookup " + text + "; state: the latest load of the table"
	case KeyLookupJoin:
		return "lookup " + text + "; state: the rows that wait for a query"
	case IntervalJoin:
		return "interval " + text + "; state: " + closedBy(j.Left.Node, j.Right.Node).String()
	case TemporalJoin:
		return "temporal " + text + "; state: one entry per key, and rows " + closedBy(j.Left.Node, j.Right.Node).String()
	}
	return text + "; state: " + j.state.String()
}
