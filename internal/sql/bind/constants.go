package bind

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file binds the constants that are not in the text of a query: parameters and the current time. Later phases cannot
// tell them from literals, so stored state treats a new value like an edited literal.

func (b *binder) parameter(e *syntax.Expr) *expr.Expr {
	constant := b.Parameters[e.Text]
	if constant == nil && len(b.Parameters) == 0 {
		e.Fail("parameter $%s has no value; pass it with streamsql.Param, or write a literal", e.Text)
	}
	if constant == nil {
		e.Fail("parameter $%s has no value%s", e.Text, syntax.Suggest(e.Text, slices.Sorted(maps.Keys(b.Parameters))))
	}
	return constant.At(e.Pos)
}

// clockKeywords and clockFunctions have the type of each name for the current time. A keyword needs no parentheses.
var (
	clockKeywords  = map[string]value.Kind{"current_timestamp": value.TimestampTZ, "current_date": value.Date, "localtimestamp": value.Timestamp}
	clockFunctions = map[string]value.Kind{
		"now": value.TimestampTZ, "transaction_timestamp": value.TimestampTZ, "statement_timestamp": value.TimestampTZ,
		"current_timestamp": value.TimestampTZ, "current_date": value.Date,
	}
)

// A ClockUse is a use of now() or a similar function.
type ClockUse struct {
	syntax.Pos
	Name string
	// isConstant is set once the use is known to need the time of the script, and not processing time.
	isConstant bool
}

// ConstantClock returns the first use of the time of the script in a query that has been built, or nil.
func (q *Query) ConstantClock() *ClockUse { return firstConstant(q.clockUses) }

// ReadsClock reports whether the query uses the current time.
func (q *Query) ReadsClock() bool { return len(q.clockUses) > 0 }

func firstConstant(uses []*ClockUse) *ClockUse {
	for _, use := range uses {
		if use.isConstant {
			return use
		}
	}
	return nil
}

// movingClockClauses lists the clauses in which the current time can be processing time.
var movingClockClauses = []string{"WHERE", "ON", "HAVING", "FOR SYSTEM_TIME AS OF"}

// CheckClock rejects a use of the current time if the script has none. The use may be nil.
func (c *Catalog) CheckClock(use *ClockUse) {
	if use != nil && c.Now.IsZero() {
		use.Fail("%s has no value here, because a restart or another worker would see another time; "+
			"in Go, pass the time with streamsql.Now; in a command, write a literal, or run without -state-dir and -runner", use.Name)
	}
}

// clock returns the current time with the given kind. Whether the query may use it depends on its inputs, so the use is
// only recorded.
func (b *binder) clock(pos syntax.Pos, name string, kind value.Kind, c *clause) *expr.Expr {
	use := &ClockUse{Pos: pos, Name: name}
	b.clockUses = append(b.clockUses, use)
	var now value.Value
	if !b.Now.IsZero() {
		pos.Check(value.Try(func() { now = value.OfTime(b.Now.UnixMicro()) }))
	}
	if slices.Contains(movingClockClauses, c.name) {
		return b.Cast(expr.Clock(pos, now, func() { use.isConstant = true }), kind.Type())
	}
	use.isConstant = true
	return b.Cast(expr.Const(value.TimestampTZ.Type(), now).At(pos), kind.Type())
}

// specialCall binds the functions that depend on the query or the script, not only on their arguments. For others, it
// returns nil.
func (b *binder) specialCall(e *syntax.Expr, c *clause) *expr.Expr {
	_, own := b.Functions[e.Text]
	switch {
	case own || b.Aggregates[e.Text] != nil:
		return nil
	case e.Text == "grouping":
		return b.grouping(e, c)
	case clockFunctions[e.Text] == 0:
		return nil
	case e.Args != nil || e.Distinct || e.OrderBy != nil || e.Filter != nil || e.Over != nil:
		e.Fail("%s takes no arguments or clauses", e.Text)
	}
	return b.clock(e.Pos, e.Text, clockFunctions[e.Text], c)
}
