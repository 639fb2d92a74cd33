// Package expr has the typed scalar expressions of SQL: their type rules, the built-in functions, and compilation to
// closures. It is independent of pipelines.
//
// Invariant: evaluation is deterministic, because a retraction must compute what the original row computed.
package expr

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// A Column is a value that each row of a relation has. Columns are identified by their address, so an expression stays
// valid when the planner moves it.
type Column struct {
	Name string
	Type value.Type
	// Origin is the canonical text of the column in terms of the input tables. It does not depend on aliases, and is part
	// of the names of stored state.
	Origin string
}

// An Eval computes a value from the element at p. It may call [value.Fail].
type Eval = func(p unsafe.Pointer) value.Value

// An Expr is an immutable, typed expression: a column, a constant, or an operation on Args.
type Expr struct {
	syntax.Pos
	Type   value.Type
	Column *Column
	Value  value.Value
	// Op identifies the operation. Equal operations with an equal Value on equal Args give equal results.
	Op   string
	Args []*Expr

	// unzoned is Op without the time zone, if the operation depends on one, and otherwise "".
	unzoned string
	// decimal is set for a double precision that stands for a numeric; see decimal.go.
	decimal bool
	compile func(e *Expr, args []Eval) Eval
	size    int // the number of operations, with shared operands counted repeatedly
}

// maxSize limits the size of an expression.
const maxSize = 200_000

// maxUnsharedSize is the size above which [Expr.Compile] looks for repeated operands. Constructs such as nullif and BETWEEN
// repeat an operand, so nesting them makes the size exponential.
const maxUnsharedSize = 100

// Of returns a reference to c.
func Of(c *Column) *Expr { return &Expr{Type: c.Type, Column: c} }

// Const returns a constant.
func Const(t value.Type, v value.Value) *Expr { return &Expr{Type: t, Value: v} }

// Int returns a bigint constant.
func Int(n int64) *Expr { return Const(value.BigInt.Type(), value.Value{N: n}) }

// New returns an operation. If all arguments are constants, it returns the result instead. A failure to compute that
// result is left to run time, because a CASE may never select it.
func New(pos syntax.Pos, op string, t value.Type, args []*Expr, compile func(e *Expr, args []Eval) Eval) *Expr {
	e := &Expr{Pos: pos, Op: op, Type: t, Args: args, compile: compile}
	constant := true
	for _, a := range args {
		e.size += a.size + 1
		constant = constant && a.IsConst()
	}
	if e.size > maxSize {
		pos.Fail("the expression has more than %d operations; compute its parts in a subquery", maxSize)
	}
	var v value.Value
	if constant && value.Try(func() { v = e.Compile(nil)(nil) }) == nil {
		return &Expr{Pos: pos, Type: t, Value: v}
	}
	return e
}

// IsConst reports whether e is a constant.
func (e *Expr) IsConst() bool { return e.Op == "" && e.Column == nil }

// IsCast reports whether e converts its only argument to its type, and fails if it cannot.
func (e *Expr) IsCast() bool { return strings.HasPrefix(e.Op, castPrefix) }

// castPrefix starts the Op of a cast, and is followed by the type.
const castPrefix = "::"

// DependsOnZone reports whether the operation of e uses a time zone other than UTC.
func (e *Expr) DependsOnZone() bool { return e.unzoned != "" }

// Operation returns Op without any time zone.
func (e *Expr) Operation() string { return cmp.Or(e.unzoned, e.Op) }

// Size returns the number of operations in e.
func (e *Expr) Size() int { return e.size }

// At returns e with another position.
func (e *Expr) At(pos syntax.Pos) *Expr {
	moved := *e
	moved.Pos = pos
	return &moved
}

// Compile returns the function that evaluates e. The argument provides the function for each reference to a column.
func (e *Expr) Compile(column func(ref *Expr) Eval) Eval {
	if e.Column != nil {
		return column(e)
	} else if v := e.Value; e.Op == "" {
		return func(unsafe.Pointer) value.Value { return v }
	} else if e.size > maxUnsharedSize {
		return e.compileShared(column)
	}
	args := make([]Eval, len(e.Args))
	for i, a := range e.Args {
		args[i] = a.Compile(column)
	}
	return e.compile(e, args)
}

// Constant returns the value of an expression that must not depend on a row. The role names it in an error.
func (e *Expr) Constant(role string) (v value.Value) {
	eval := e.Compile(func(ref *Expr) Eval { ref.Fail("%s must be a constant", role); return nil })
	e.Check(value.Try(func() { v = eval(nil) }))
	return v
}

// Replace returns e with subexpressions replaced, outermost first. The function returns nil to descend into one.
func (e *Expr) Replace(replacement func(*Expr) *Expr) *Expr {
	if r := replacement(e); r != nil {
		return r
	}
	args := make([]*Expr, len(e.Args))
	for i, a := range e.Args {
		args[i] = a.Replace(replacement)
	}
	if slices.Equal(args, e.Args) {
		return e
	}
	r := New(e.Pos, e.Op, e.Type, args, e.compile)
	r.decimal = e.decimal
	if !r.IsConst() {
		r.Value = e.Value
		r.unzoned = e.unzoned
	}
	return r
}

// Uses reports whether e refers to a column that satisfies the predicate.
func (e *Expr) Uses(match func(*Column) bool) bool {
	return e.Column != nil && match(e.Column) || slices.ContainsFunc(e.Args, func(a *Expr) bool { return a.Uses(match) })
}

// Equal reports whether e and o are the same expression.
func (e *Expr) Equal(o *Expr) bool {
	return e.Op == o.Op && e.Column == o.Column && e.Value == o.Value && e.Type.Equal(o.Type) && slices.EqualFunc(e.Args, o.Args, (*Expr).Equal)
}

// Conjuncts returns the operands of a chain of ANDs.
func (e *Expr) Conjuncts() []*Expr { return e.Operands("and") }

// Operands returns the operands of a chain of the given operator.
func (e *Expr) Operands(op string) (operands []*Expr) {
	if e.Op != op {
		return []*Expr{e}
	}
	for _, a := range e.Args {
		operands = append(operands, a.Operands(op)...)
	}
	return operands
}

// String returns e with the names of its columns, for display.
func (e *Expr) String() string { return e.text(func(c *Column) string { return c.Name }) }

// Canonical returns text that changes only if the meaning of e does. It is a stored format.
func (e *Expr) Canonical() string { return Shorten(e.text(func(c *Column) string { return c.Origin })) }

// Shorten replaces the end of a long canonical text with a hash.
func Shorten(s string) string {
	if len(s) <= 200 {
		return s
	}
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(s[:100], ""), sum[:8])
}

func (e *Expr) text(name func(*Column) string) string {
	if e.Column != nil {
		return name(e.Column)
	} else if e.Op == "" {
		return value.Literal(e.Type, e.Value)
	}
	args := make([]string, len(e.Args))
	for i, a := range e.Args {
		args[i] = a.text(name)
	}
	switch {
	case e.IsCast():
		return args[0] + e.Op
	case len(args) == 2 && (e.Op[0] < 'a' || e.Op[0] > 'z' || e.Op == "and" || e.Op == "or"):
		return "(" + args[0] + " " + e.Op + " " + args[1] + ")"
	}
	return e.Op + "(" + strings.Join(args, ", ") + ")"
}
