package physical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
)

// A TimeFilter applies conditions on the current time to an input that never ends. As time passes, each condition changes
// its value for a row at most once, so all of them hold during one interval. Shifts are the exception.
type TimeFilter struct {
	// Now is the column that replaces now() in the comparisons.
	Now         *expr.Column
	Comparisons []TimeComparison
	// Conditions has the comparisons as the query has written them.
	Conditions []*expr.Expr
	Shifts     []CalendarShift
}

// A CalendarShift is an operation whose Result may step back while its Time rises. A month before March 29 and a month before
// March 30 are both February 28, so that day's hours repeat. A local time repeats when daylight saving time ends. The
// difference between Result and Time is constant between two such steps.
type CalendarShift struct{ Result, Time *expr.Expr }

// addShifts finds the calendar shifts of the current time in e.
func (f *TimeFilter) addShifts(e *expr.Expr) {
	for _, arg := range e.Args {
		if !arg.ReadsClock() {
			continue
		}
		f.addShifts(arg)
		if hasTimeOfDay(e) && hasTimeOfDay(arg) && shiftsByCalendar(e) {
			f.Shifts = append(f.Shifts, CalendarShift{Result: f.withNow(e), Time: f.withNow(arg)})
		}
	}
}

func hasTimeOfDay(e *expr.Expr) bool {
	return e.Type.Kind == value.Timestamp || e.Type.Kind == value.TimestampTZ
}

func shiftsByCalendar(e *expr.Expr) bool {
	op := e.Operation()
	if op != "+" && op != "-" {
		return e.IsCast() || op == "timezone"
	}
	return slices.ContainsFunc(e.Args, func(arg *expr.Expr) bool {
		if arg.Type.Kind != value.Interval || arg.ReadsClock() {
			return false
		}
		// Days vary in length only in a time zone.
		return !arg.IsConst() || arg.Value.Months() != 0 || arg.Value.Aux != 0 && e.DependsOnZone()
	})
}

// withNow replaces the current time in e with the column Now.
func (f *TimeFilter) withNow(e *expr.Expr) *expr.Expr {
	return e.Replace(func(e *expr.Expr) *expr.Expr {
		if e.IsClock() {
			return expr.Of(f.Now)
		}
		return nil
	})
}

// A TimeComparison states that Rising minus Falling reaches zero as time passes, or exceeds zero if Strict is set. That
// moment begins a row's interval if Begins is set, and otherwise ends it.
type TimeComparison struct {
	Rising, Falling *expr.Expr
	Strict, Begins  bool
}

// filter returns the rows of input that satisfy the conditions of the logical node n.
func (p *Planner) filter(input *Node, n *logical.Node, conditions []*expr.Expr) *Node {
	timed, others := lists.Partition(conditions, (*expr.Expr).ReadsClock)
	if !input.Unbounded || len(timed) == 0 {
		return filtered(input, n, conditions)
	}

	f := &TimeFilter{Now: &expr.Column{Name: "now()", Origin: "now()", Type: value.TimestampTZ.Type()}}
	for _, c := range timed {
		f.add(c)
	}
	ends := slices.ContainsFunc(f.Comparisons, func(c TimeComparison) bool { return !c.Begins })
	if !ends {
		p.withoutWindows(storage{Pos: timed[0].Pos, operator: "the condition on the current time", remedy: "add a condition that ends, such as ts > now() - INTERVAL '7' DAY"}, input)
	}

	properties := combined(input)
	properties.keepKey(input)
	properties.Updating = true
	properties.Grows = input.Grows && !ends
	return &Node{Logical: n, Op: f, Inputs: []*Node{filtered(input, n, others)}, Needed: input.Needed, Properties: properties}
}

// add adds the comparisons of one condition.
func (f *TimeFilter) add(condition *expr.Expr) {
	op := condition.Op
	direction := unpredictable
	if _, isComparison := mirroredComparisons[op]; isComparison {
		direction = directionOf(condition.Args[0]).plus(directionOf(condition.Args[1]).reversed())
	}
	if direction != rising && direction != falling {
		condition.Fail("on input that never ends, the current time must be compared with <, <=, =, >= or >, as in ts > now() - INTERVAL '7' DAY; " +
			"combine such comparisons only with AND, and apply only +, -, date_trunc, casts and AT TIME ZONE to the time")
	}

	f.addShifts(condition)
	condition = f.withNow(condition)
	f.Conditions = append(f.Conditions, condition)
	up := condition.Args[0]
	down := condition.Args[1]
	if direction == falling {
		up, down = down, up
		op = mirroredComparisons[op]
	}
	if op != "<" && op != "<=" {
		f.Comparisons = append(f.Comparisons, TimeComparison{Rising: up, Falling: down, Strict: op == ">", Begins: true})
	}
	if op != ">" && op != ">=" {
		f.Comparisons = append(f.Comparisons, TimeComparison{Rising: up, Falling: down, Strict: op != "<"})
	}
}

// A direction is how the value of an expression changes for one row as time passes.
type direction uint8

const (
	steady direction = iota
	rising
	falling
	unpredictable
)

func (d direction) reversed() direction {
	switch d {
	case rising:
		return falling
	case falling:
		return rising
	}
	return d
}

// plus returns the direction of a sum.
func (d direction) plus(other direction) direction {
	switch {
	case d == steady || d == other:
		return other
	case other == steady:
		return d
	}
	return unpredictable
}

func directionOf(e *expr.Expr) direction {
	op := e.Operation()
	switch {
	case e.IsClock():
		return rising
	case !e.ReadsClock():
		return steady
	case !e.Type.Kind.IsTime() && !e.Type.Kind.IsNumber() && e.Type.Kind != value.Interval:
		return unpredictable
	case e.IsCast() || len(e.Args) == 1 && slices.Contains([]string{"date", "floor", "ceil", "round"}, op):
		return directionOf(e.Args[0])
	case op == "+" && len(e.Args) == 2:
		return directionOf(e.Args[0]).plus(directionOf(e.Args[1]))
	case op == "-" && len(e.Args) == 2:
		return directionOf(e.Args[0]).plus(directionOf(e.Args[1]).reversed())
	case (op == "*" || op == "/") && isPositiveConstant(e.Args[1]):
		return directionOf(e.Args[0])
	case op == "date_trunc" || op == "date_bin" || op == "timezone", (op == "extract" || op == "date_part") && constantText(e.Args[0]) == "epoch":
		others := slices.Delete(slices.Clone(e.Args), 1, 2)
		if !slices.ContainsFunc(others, (*expr.Expr).ReadsClock) {
			return directionOf(e.Args[1])
		}
	}
	return unpredictable
}

// isPositiveConstant relies on the sign of every kind of number being that of its word.
func isPositiveConstant(e *expr.Expr) bool {
	return e.IsConst() && e.Type.Kind.IsNumber() && !e.Value.Null && e.Value.S == "" && e.Value.N > 0
}

func (f *TimeFilter) explain(n *Node) string {
	state := stateBound{kind: notBounded, sources: n.sources}.String()
	if !n.Grows {
		state = "the rows that pass now or later"
	}
	return "time filter " + logical.Conjunction(f.Conditions) + "; state: " + state
}
