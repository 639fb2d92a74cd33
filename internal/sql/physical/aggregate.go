package physical

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
)

// An Aggregate computes the needed calls of a [logical.Group].
type Aggregate struct {
	Group *logical.Group
	// Keys omits the bounds of Windows.
	Keys                    []*expr.Expr
	Calls                   []*aggregate.Call
	KeyColumns, CallColumns []*expr.Column
	// Windows is the node of the windows that the aggregation assigns itself, or nil.
	Windows *logical.Node
	Mode
	// Emit is set if its clauses have added early or late panes to the windows.
	Emit *logical.Emit
	// Combined has Calls, followed by the scale of each numeric key whose type has none, and what else the combiner needs.
	Combined aggregate.Groups
}

func (p *Planner) group(n *logical.Node, g *logical.Group, needed logical.ColumnSet) *Node {
	keyColumns := n.Defines[:len(g.Keys)]
	a := &Aggregate{Group: g, Keys: g.Keys, KeyColumns: keyColumns}
	a.Calls, a.CallColumns = n.NeededCalls(needed)
	input := p.aggregateInput(n, a, needed)

	properties := combined(input)
	properties.Key = keyColumns
	properties.Keyed = true

	bound, hasBound := input.boundIn(a.Keys)
	switch {
	case a.Windows != nil:
		w := a.Windows.Op.(*logical.Window).WindowSpec
		a.Mode = p.inWindows(windowFn(w), input)
		properties.setBounds(a.Windows, w)
	case hasBound && p.canCloseWindows(input):
		a.Mode = p.inWindows(bound.windows(), input)
		properties.keepBounds(input, bound.WindowSpec)
	default:
		timeKey := growingKey(a.Keys, input)
		a.Mode = p.withoutWindows(a.storage(n, input, timeKey), input)
		properties.Grows = timeKey != nil
		p.warnOfGrowingKeys("GROUP BY", a.Keys, input)
	}

	p.emit.throttle(&a.Mode)
	properties.expiry = a.resultExpiry()
	if a.DropsLateRows() {
		p.emit.addPanes(&a.Mode)
		if a.Retracts() {
			a.Emit = p.emit.Emit
			properties.expiry = p.emit.expiry()
		}
	}
	properties.Updating = a.Retracts()
	a.Combined = p.combine(n, a, input, needed)
	return &Node{Logical: n, Op: a, Inputs: []*Node{input}, Needed: needed, Properties: properties}
}

// combine describes the combiner of an aggregation.
func (p *Planner) combine(n *logical.Node, a *Aggregate, input *Node, needed logical.ColumnSet) aggregate.Groups {
	g := aggregate.Groups{Calls: slices.Clone(a.Calls), Retractions: input.Updating, Often: a.Retracts()}
	for _, key := range a.Keys {
		if NeedsScale(key.Type) {
			g.Calls = append(g.Calls, aggregate.Scale(key))
		}
	}

	for i, key := range a.Keys {
		switch {
		case !needed[a.KeyColumns[i]] || !hasSpellings(key.Type):
		case !g.StoresRows() || slices.ContainsFunc(logical.Arguments(g.Calls), key.Equal):
			g.Spelled = append(g.Spelled, key)
		case !key.Type.Kind.IsFloat(): // -0 is shown as 0
			p.warn("the key %v is shown in a normalized form, in which a year is 360 days and 1.10 is 1.1, "+
				"because the groups store their rows to retract them; to get one of its values, select any_value(%[1]v) instead", key)
		}
	}

	position := n.Inputs[0].Position
	if position != nil && n.ReadsPositions(needed) && !g.StoresRows() {
		g.Position = expr.Of(position)
	}
	return g
}

// NeedsScale reports whether the values of a type are numbers with different scales.
func NeedsScale(t value.Type) bool { return t.Kind == value.Numeric && t.Precision == 0 }

// hasSpellings reports whether a query can tell equal values of a type apart.
func hasSpellings(t value.Type) bool {
	if t.Kind == value.Numeric {
		return NeedsScale(t)
	}
	return slices.ContainsFunc([]value.Kind{value.Numeric, value.Real, value.Double, value.Interval, value.JSON}, t.Contains)
}

// aggregateInput plans the input of an aggregation. If that input is a window operator whose bounds are keys, it is cheaper
// to let the aggregation assign the windows, and for sessions it is necessary.
func (p *Planner) aggregateInput(group *logical.Node, a *Aggregate, needed logical.ColumnSet) *Node {
	n := group.Inputs[0]
	w, isWindow := n.Op.(*logical.Window)
	if !isWindow {
		return p.input(group, 0, needed)
	}
	needed = group.NeededFromInput(0, needed)
	input := p.input(n, 0, needed)

	isBound := func(c *expr.Column) bool { return slices.Contains(n.Defines, c) }
	bounds, otherKeys := lists.Partition(a.Keys, func(e *expr.Expr) bool { return isBound(e.Column) })
	groupsByWindow := len(bounds) > 0 && !slices.ContainsFunc(otherKeys, n.Computes)
	aggregatesBounds := slices.ContainsFunc(logical.Arguments(a.Calls), n.Computes)

	var withBounds *Node
	switch {
	case groupsByWindow && !aggregatesBounds && followsTimestamps(w, input) && p.canCloseWindows(input):
		a.Windows = n
		a.Keys = otherKeys
		_, a.KeyColumns = lists.Partition(a.KeyColumns, isBound)
		return input
	case groupsByWindow && w.IsSession():
		withBounds = p.over(n, sessionsOf(w, otherKeys), input, needed, group.Pos)
	default:
		withBounds = planWindow(n, w, input, needed)
	}
	withBounds.Auxiliary = true
	return withBounds
}

// sessionsOf returns the window functions that compute the bounds of sessions from all rows of each partition.
func sessionsOf(w *logical.Window, partition []*expr.Expr) *Over {
	calls := []*aggregate.WindowCall{aggregate.SessionBound(w.Time, w.Gap, false), aggregate.SessionBound(w.Time, w.Gap, true)}
	return &Over{Over: &logical.Over{Partition: partition, Order: []aggregate.SortKey{{Expr: w.Time}}, Calls: calls}, computesSessions: true}
}

// storage describes the state of an aggregation without windows.
func (a *Aggregate) storage(n *logical.Node, input *Node, timeKey *expr.Expr) storage {
	s := storage{Pos: n.Pos, operator: "GROUP BY", isPerKey: true, remedy: "group by window_start of a TUMBLE on the event-time column"}
	for _, call := range a.Calls {
		if call.KeepsValues() || input.Updating && call.NeedsValuesToRetract() {
			s.operator = call.String()
			s.isPerKey = false
		}
	}
	if timeKey != nil {
		s.operator = "GROUP BY " + timeKey.String()
		s.isPerKey = false
	}
	if a.Group.OfLateral {
		s.operator = "the LATERAL subquery"
		s.remedy = "write a join that limits the difference of the event times with BETWEEN, and select its rows with QUALIFY"
	}
	return s
}

func (a *Aggregate) explain(*Node) string {
	text := fmt.Sprintf("aggregate (%s) by (%s)", lists.Join(a.Calls), lists.Join(a.Group.Keys))
	if a.Windows != nil {
		text += fmt.Sprint(" in ", a.Strategy.Windows)
	}
	return text + "; state: " + a.state.String()
}
