package expr

import (
	"cmp"
	"slices"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

var boolean = value.Bool.Type()

var polymorphicNames = slices.Concat(unaryNames, strings.Fields(`coalesce nullif greatest least concat concat_ws format num_nulls num_nonnulls
	jsonb_build_object json_build_object jsonb_build_array json_build_array
	jsonb_extract_path json_extract_path jsonb_extract_path_text json_extract_path_text`))

// unaryNames has the polymorphic functions that take one argument.
var unaryNames = strings.Fields("to_jsonb to_json date quote_literal quote_nullable")

func checkArity(pos syntax.Pos, name string, n int) {
	valid := true
	switch {
	case slices.Contains(unaryNames, name):
		valid = n == 1
	case name == "nullif":
		valid = n == 2
	case name == "age" && n == 1:
		pos.Fail("age needs two times; give the later one first, as in age(date '2030-01-01', t)")
	case strings.Contains(name, "_build_"):
	case name == "array" || slices.Contains(polymorphicNames, name):
		valid = n > 0
	}
	if !valid {
		pos.Fail("%s does not take %d arguments", name, n)
	}
}

// polymorphic returns a call of an operation that accepts many types or handles NULL itself. For others, it returns nil.
func (c *Checker) polymorphic(pos syntax.Pos, name string, args []*Expr) *Expr {
	checkArity(pos, name, len(args))
	switch name {
	case "and", "or":
		role := "an operand of " + strings.ToUpper(name)
		return Logic(name, c.Coerce(args[0], value.Bool, role), c.Coerce(args[1], value.Bool, role)).At(pos)
	case "not":
		return New(pos, name, boolean, []*Expr{c.Coerce(args[0], value.Bool, "the operand of NOT")}, unary(func(a value.Value) value.Value { return integer(1 - a.N) }))
	case "is null":
		return New(pos, name, boolean, args, func(_ *Expr, args []Eval) Eval {
			return func(p unsafe.Pointer) value.Value { return value.OfBool(args[0](p).Null) }
		})
	case "=", "<>", "<", "<=", ">", ">=", "is not distinct from":
		return comparison(pos, name, c.Comparable(pos, "operator "+strings.ToUpper(name), args...))
	case "in":
		if len(args) > 2 && args[0].Type.Kind == value.Real { // unlike =, a list takes the type of the operand
			return membership(pos, c.Common(pos, "IN", args...))
		}
		return membership(pos, c.Comparable(pos, "IN", args...))
	case "case":
		return c.caseOf(pos, args)
	case "nullif":
		equal := c.Call(pos, "=", args)
		if a, b := args[0].Type.Kind, args[1].Type.Kind; a.IsInteger() && b.IsInteger() || a.IsFloat() {
			return c.caseOf(pos, []*Expr{equal, Const(args[0].Type, value.Null), args[0]})
		}
		first := c.Comparable(pos, name, args...)[0]
		return c.caseOf(pos, []*Expr{equal, Const(first.Type, value.Null), first})
	case "coalesce":
		args = c.Common(pos, name, args...)
		return New(pos, name, args[0].Type, args, func(_ *Expr, args []Eval) Eval {
			return func(p unsafe.Pointer) (v value.Value) {
				for _, a := range args {
					if v = a(p); !v.Null {
						break
					}
				}
				return v
			}
		})
	case "greatest", "least":
		args = c.Common(pos, name, args...)
		compare := value.Order{Type: Ordered(args[0]).Type, Desc: name == "greatest"}.Comparer()
		return New(pos, name, args[0].Type, args, func(_ *Expr, args []Eval) Eval {
			return func(p unsafe.Pointer) value.Value {
				best := value.Null
				for _, a := range args {
					if v := a(p); compare(v, best) < 0 {
						best = v
					}
				}
				return best
			}
		})
	case "round", "trunc":
		if len(args) == 2 && args[0].Type.Kind.IsFloat() { // PostgreSQL makes the user write this cast
			return c.Call(pos, name, []*Expr{c.Cast(args[0], value.Numeric.Type()), args[1]})
		}
	case "concat", "concat_ws", "||":
		return c.concat(pos, name, args)
	case "date":
		return c.Cast(args[0], value.Date.Type())
	case "row":
		pos.Fail("a row value is supported only in comparisons, IN and count(DISTINCT ...); use its columns one by one")
	}
	if e := c.arrayCall(pos, name, args); e != nil {
		return e
	}
	if e := c.polymorphicText(pos, name, args); e != nil {
		return e
	}
	return c.polymorphicJSON(pos, name, args)
}

// Ordered returns e, or fails if its type has no order.
func Ordered(e *Expr) *Expr {
	if e.Type.HasSubtype(value.Enum, value.Opaque) {
		e.Fail("the order of this type of the database is not known; cast the value to text to order it by its bytes, or map it to numbers with CASE")
	}
	if !e.Type.IsOrdered() {
		e.Fail("values of type %v have no order; select a field with ->>, and cast it", e.Type)
	}
	return e
}

// Logic returns the AND or the OR of boolean expressions. It does not evaluate operands after the deciding one.
func Logic(op string, args ...*Expr) *Expr {
	if len(args) == 1 {
		return args[0]
	}
	deciding := value.OfBool(op == "or")
	return New(syntax.Pos{}, op, boolean, args, func(_ *Expr, args []Eval) Eval {
		return func(p unsafe.Pointer) value.Value {
			result := integer(1 - deciding.N)
			for _, a := range args {
				if v := a(p); v.Null {
					result = value.Null
				} else if v.N == deciding.N {
					return deciding
				}
			}
			return result
		}
	})
}

// Comparable converts the operands of a comparison to one representation.
func (c *Checker) Comparable(pos syntax.Pos, role string, args ...*Expr) []*Expr {
	if !slices.ContainsFunc(args, func(a *Expr) bool { return !a.Type.Kind.IsInteger() }) {
		return args // all integers have the same representation
	}
	for _, a := range args {
		if a.Type.HasSubtype(value.Opaque) { // the inet 10.0.0.1 equals '10.0.0.1/32'
			a.Fail("the rules by which the database compares this type are not known; cast the value to text to compare it as the database prints it")
		}
	}
	converted := c.Common(pos, role, args...)
	if converted[0].Type.Kind == value.Real { // a real cannot represent the other operand
		for i, a := range args {
			if a.Type.Kind != value.Unknown {
				converted[i] = a
			}
			converted[i] = c.Cast(converted[i], value.Double.Type())
		}
	}
	return converted
}

func comparison(pos syntax.Pos, op string, args []*Expr) *Expr {
	t := args[0].Type
	if op == "is not distinct from" {
		compare := value.Order{Type: t}.Comparer()
		return New(pos, op, boolean, args, func(_ *Expr, args []Eval) Eval {
			return func(p unsafe.Pointer) value.Value { return value.OfBool(compare(args[0](p), args[1](p)) == 0) }
		})
	}
	if op != "=" && op != "<>" {
		Ordered(args[0])
	}
	less, equal, greater := value.OfBool(op[0] == '<').N, value.OfBool(op[len(op)-1] == '=').N, value.OfBool(strings.Contains(op, ">")).N
	compare := value.Comparer(t)
	if t.Kind.IsWord() && t.Kind.IsNormal() {
		compare = nil
	}
	if compare == nil && args[1].IsConst() && !args[1].Value.Null { // the most common condition takes one call
		results, n := [3]int64{less, equal, greater}, args[1].Value.N
		return New(pos, op, boolean, args, func(_ *Expr, args []Eval) Eval {
			x := args[0]
			return func(p unsafe.Pointer) value.Value {
				a := x(p)
				return value.Value{N: results[cmp.Compare(a.N, n)+1], Null: a.Null}
			}
		})
	}
	if t.Kind == value.Text && less == greater && args[1].IsConst() && !args[1].Value.Null {
		s := args[1].Value.S
		return New(pos, op, boolean, args, func(_ *Expr, args []Eval) Eval {
			x := args[0]
			return func(p unsafe.Pointer) value.Value {
				a := x(p)
				if a.Null {
					return value.Null
				} else if a.S == s {
					return integer(equal)
				}
				return integer(less)
			}
		})
	}
	if t.Kind == value.Text && less == greater { // texts of different lengths need no comparison of their bytes
		return New(pos, op, boolean, args, binary(func(a, b value.Value) value.Value {
			if a.S == b.S {
				return integer(equal)
			}
			return integer(less)
		}))
	}
	return New(pos, op, boolean, args, binary(func(a, b value.Value) value.Value {
		if compare != nil {
			a.N, b.N = int64(compare(a, b)), 0
		}
		if a.N < b.N {
			return integer(less)
		} else if a.N > b.N {
			return integer(greater)
		}
		return integer(equal)
	}))
}

// membership returns IN with a list. Constants are looked up in a set.
func membership(pos syntax.Pos, args []*Expr) *Expr {
	t := args[0].Type
	return New(pos, "in", boolean, args, func(e *Expr, args []Eval) Eval {
		set, otherwise := map[value.Value]bool{}, value.OfBool(false)
		var others []Eval
		for i, a := range e.Args[1:] {
			if !a.IsConst() {
				others = append(others, args[i+1])
			} else if a.Value.Null {
				otherwise = value.Null
			} else {
				set[value.Normalize(t, a.Value)] = true
			}
		}
		return func(p unsafe.Pointer) value.Value {
			v, result := args[0](p), otherwise
			if v.Null {
				return value.Null
			} else if v = value.Normalize(t, v); set[v] {
				return value.OfBool(true)
			}
			for _, other := range others {
				if o := other(p); o.Null {
					result = value.Null
				} else if value.Normalize(t, o) == v {
					return value.OfBool(true)
				}
			}
			return result
		}
	})
}

// caseOf takes conditions and results in turn, followed by the ELSE result.
func (c *Checker) caseOf(pos syntax.Pos, args []*Expr) *Expr {
	args = slices.Clone(args)
	last := len(args) - 1
	results := []*Expr{args[last]}
	for i := 0; i < last; i += 2 {
		args[i], results = c.Coerce(args[i], value.Bool, "the condition of WHEN"), append(results, args[i+1])
	}
	results = c.Common(pos, "CASE", results...)
	for i, r := range results[1:] {
		args[2*i+1] = r
	}
	args[last] = results[0]
	return New(pos, "case", args[last].Type, args, func(e *Expr, args []Eval) Eval {
		if last == 2 && e.Args[2].IsConst() {
			return choiceWithConstant(e, args)
		}
		return func(p unsafe.Pointer) value.Value {
			for i := 0; i < last; i += 2 {
				if args[i](p).IsTrue() {
					return args[i+1](p)
				}
			}
			return args[last](p)
		}
	})
}

// choiceWithConstant compiles a CASE with one condition and a constant ELSE, such as the FILTER of an aggregate.
func choiceWithConstant(e *Expr, args []Eval) Eval {
	condition, result := args[0], args[1]
	otherwise := e.Args[2].Value
	if e.Args[1].IsConst() {
		constant := e.Args[1].Value
		return func(p unsafe.Pointer) value.Value {
			if condition(p).IsTrue() {
				return constant
			}
			return otherwise
		}
	}
	return func(p unsafe.Pointer) value.Value {
		if condition(p).IsTrue() {
			return result(p)
		}
		return otherwise
	}
}

// concat returns a concatenation. For text, the functions skip NULL, and the operator does not.
func (c *Checker) concat(pos syntax.Pos, name string, args []*Expr) *Expr {
	if name == "||" {
		left := args[0].Type.Kind
		right := args[1].Type.Kind
		switch {
		case left == value.Array || right == value.Array:
			return c.concatArrays(pos, args)
		case args[0].Type.Subtype == value.Bytea || args[1].Type.Subtype == value.Bytea:
			pos.Fail("operator || does not apply to bytea; cast it to text to get its hexadecimal form")
		case (left.IsJSON() || right.IsJSON()) && left != value.Text && right != value.Text:
			return c.resolve(pos, name, args, builtins()["jsonb_concat"])
		}
	}

	texts := make([]*Expr, len(args))
	for i, a := range args {
		if name == "||" {
			texts[i] = c.Cast(a, value.Text.Type())
		} else {
			texts[i] = c.output(a)
		}
	}
	if name == "||" {
		return New(pos, name, value.Text.Type(), texts, binary(func(a, b value.Value) value.Value { return text(a.S + b.S) }))
	}
	return New(pos, name, value.Text.Type(), texts, func(_ *Expr, args []Eval) Eval {
		return func(p unsafe.Pointer) value.Value {
			separator, parts, rest := text(""), make([]string, 0, 8), args
			if name == "concat_ws" {
				if separator, rest = args[0](p), args[1:]; separator.Null {
					return value.Null
				}
			}
			for _, a := range rest {
				if v := a(p); !v.Null {
					parts = append(parts, v.S)
				}
			}
			return text(strings.Join(parts, separator.S))
		}
	})
}

// Single returns the value of a scalar subquery, given one of its values and the number of its rows.
func Single(pos syntax.Pos, v, count *Expr) *Expr {
	return New(pos, "single", v.Type, []*Expr{v, count}, func(_ *Expr, args []Eval) Eval {
		return func(p unsafe.Pointer) value.Value {
			if n := args[1](p); n.N > 1 {
				value.Fail("a subquery that is used as a value has %d rows; use an aggregate such as max, or LIMIT 1", n.N)
			}
			return args[0](p)
		}
	})
}
