package physical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// This file decides when a stateful operator emits its results, and what bounds its state.

// A Timing is when a stateful operator emits its results.
type Timing uint8

const (
	// AtEnd emits final results at the end of a bounded input.
	AtEnd Timing = iota
	// OnEachChange emits each change of a result, and retracts the previous result.
	OnEachChange
	// InWindows emits the results of a window when the watermark passes its end.
	InWindows
	// InTimeOrder emits the result of each row when the watermark passes the row.
	InTimeOrder
)

// A Mode is how a stateful operator emits its results.
type Mode struct {
	Timing Timing
	// Strategy is the windowing strategy of the operator's input. It is unset for InTimeOrder.
	Strategy model.WindowingStrategy
	// Follows is the expiry of the input of an operator in windows, if that input is updating.
	Follows *Expiry
	state   stateBound
}

// DropsLateRows reports whether the operator is in windows, and may receive rows after they have expired.
func (m Mode) DropsLateRows() bool { return m.Timing == InWindows && m.Follows == nil }

// Retracts reports whether the results are updating.
func (m Mode) Retracts() bool { return m.Strategy.Panes == model.Retracting }

// The strategies of operators without windows.
var (
	// WhenInputEnds is the strategy of AtEnd, and of collections whose windows do not matter.
	WhenInputEnds = model.WindowingStrategy{Windows: windowing.Global{}}
	// AsTable is the strategy of OnEachChange, and of transforms.Table.
	AsTable = model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting, Timestamps: model.Latest}
)

// A stateBound is what limits the state of an operator.
type stateBound struct {
	kind    boundKind
	sources []source // for byWatermark and notBounded
}

type boundKind uint8

const (
	byInput boundKind = iota
	byWatermark
	perKey
	perTableRow
	notBounded
)

func (b stateBound) String() string {
	switch b.kind {
	case byInput:
		return "bounded by the input"
	case byWatermark:
		return "bounded by the watermark of " + joinSources(b.sources)
	case perKey:
		return "one entry per key"
	case perTableRow:
		return "one entry per row of a table"
	}
	return "UNBOUNDED, it grows with " + joinSources(b.sources)
}

// closedBy returns the bound of state that the watermarks of the inputs release.
func closedBy(inputs ...*Node) stateBound {
	return stateBound{kind: byWatermark, sources: combined(inputs...).sources}
}

// inWindows returns the mode of an operator whose windows the watermark closes; see canCloseWindows.
func (p *Planner) inWindows(windows model.WindowFn, inputs ...*Node) Mode {
	if combined(inputs...).Updating {
		return p.followingPanes(windows, inputs...)
	}
	return Mode{Timing: InWindows, Strategy: model.WindowingStrategy{Windows: windows}, state: closedBy(inputs...)}
}

// A storage describes the state of an operator that is not in windows.
type storage struct {
	syntax.Pos
	operator string
	isPerKey bool   // it stores a bounded amount for each key, not its input rows
	remedy   string // how to bound the state
}

// withoutWindows returns the mode of an operator without windows, and rejects unbounded state.
func (p *Planner) withoutWindows(s storage, inputs ...*Node) Mode {
	all := combined(inputs...)
	m := Mode{Timing: AtEnd, Strategy: WhenInputEnds}
	if all.Unbounded || all.Updating {
		m = Mode{Timing: OnEachChange, Strategy: AsTable}
	}

	switch {
	case !all.Unbounded:
		m.state.kind = byInput
	case s.isPerKey:
		m.state.kind = perKey
	case !all.Grows:
		m.state.kind = perTableRow
	default:
		growing, _ := lists.Partition(inputs, func(in *Node) bool { return in.Grows })
		m.state = stateBound{kind: notBounded, sources: combined(growing...).sources}
		p.rejectUnboundedState(s, m.state.sources)
	}
	return m
}

func (p *Planner) rejectUnboundedState(s storage, sources []source) {
	if p.AllowUnboundedState || p.Explains {
		return
	}
	if slices.ContainsFunc(sources, func(from source) bool { return from.eventTime == "" }) {
		s.remedy += " (" + p.EventTimeOption + ")"
	}
	s.Fail("the state of %s would grow forever with %s; %s, or accept that with %s", s.operator, joinSources(sources), s.remedy, p.UnboundedStateOption)
}

// CheckStorable rejects rows that a consumer would store forever. The consumer and the remedy are for the error.
func (p *Planner) CheckStorable(pos syntax.Pos, n *Node, consumer, remedy string) {
	p.withoutWindows(storage{Pos: pos, operator: consumer, remedy: remedy}, n)
}

// emitClauses are the clauses EMIT and ALLOW LATENESS of a query that is being planned. The methods accept nil.
type emitClauses struct {
	*logical.Emit
	syntax.Pos
	// windowed and throttled record which kinds of operators have applied the clauses.
	windowed, throttled bool
}

// withEmit plans the input of an Emit, and rejects clauses that have had no effect.
func (p *Planner) withEmit(n *logical.Node, op *logical.Emit, needed logical.ColumnSet) *Node {
	e := &emitClauses{Emit: op, Pos: n.Pos}
	outer := p.emit
	p.emit = e
	input := p.input(n, 0, needed)
	p.emit = outer

	switch {
	case e.OnClose && input.Updating:
		e.Fail("EMIT ON WINDOW CLOSE needs final results, but this query updates its rows; group by window_start of a window on an event-time column (%s)", p.EventTimeOption)
	case e.Lateness > 0 && !e.windowed:
		e.Fail("ALLOW LATENESS applies to GROUP BY window_start of a window on an event-time column, and the query has none (%s)", p.EventTimeOption)
	case e.Delay > 0 && !e.windowed && !e.throttled:
		e.Fail("EMIT AFTER DELAY applies to aggregations and window functions whose results can change, and the query has none; remove it")
	}
	return input
}

// addPanes adds early and late panes to the mode of an aggregation in windows.
func (e *emitClauses) addPanes(m *Mode) {
	if e == nil || !e.AddsPanes() {
		return
	}
	e.windowed = true
	m.Strategy.Lateness = Micros(e.Lateness)

	// An early or late result replaces the window's previous one.
	m.Strategy.Panes = model.Retracting
	if e.Delay > 0 {
		m.Strategy.Trigger = triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: Micros(e.Delay)}, Late: triggers.Always{}}
	}
}

// throttle limits the update rate of an operator that emits each change.
func (e *emitClauses) throttle(m *Mode) {
	if e == nil || e.Delay == 0 || m.Timing != OnEachChange {
		return
	}
	e.throttled = true
	m.Strategy.Trigger = triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: Micros(e.Delay)}}
}

// rejectLateness fails if an operator that drops late rows is part of a query that allows them.
func (e *emitClauses) rejectLateness(operator string) {
	if e != nil && e.Lateness > 0 {
		e.Fail("ALLOW LATENESS would have no effect, because %s drops late rows; remove the clause, and increase the delay of the watermark", operator)
	}
}
