package expr

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// A Checker builds typed expressions. It reports mistakes with [syntax.Pos.Fail].
type Checker struct {
	// Zone is the time zone in which a timestamptz has its date and time of day.
	Zone *time.Location
	// Functions has the program's own functions, which hide built-in ones.
	Functions map[string]Function
	// Warnings collects the expressions that are valid, but likely to be mistakes.
	Warnings []string
}

// A Function is a function that the program provides.
type Function struct {
	Params  []value.Type
	Result  value.Type
	Compile func(args []Eval) Eval
}

// An overload is one signature of a built-in function or operator.
type overload struct {
	params []value.Type
	result value.Type
	build  builder
}

// A builder compiles a call. It may call [value.Fail] for an invalid constant argument.
type builder = func(c *Checker, e *Expr, args []Eval) Eval

type compiler = func(e *Expr, args []Eval) Eval

type library map[string][]overload

var builtins = sync.OnceValue(func() library {
	l := library{}
	l.addNumbers()
	l.addText()
	l.addTimes()
	l.addJSON()
	l.addNumberFormats()
	return l
})

// add declares a function. Its signature has the form "name alias(type type) type".
func (l library) add(signature string, compile compiler) {
	l.addZoned(signature, func(_ *Checker, e *Expr, args []Eval) Eval { return compile(e, args) })
}

// addZoned is add for a function that needs the time zone.
func (l library) addZoned(signature string, build builder) {
	names, rest, _ := strings.Cut(signature, "(")
	params, result, _ := strings.Cut(rest, ") ")
	o := overload{result: signatureType(result), build: build}
	for p := range strings.FieldsSeq(params) {
		o.params = append(o.params, signatureType(p))
	}
	for name := range strings.FieldsSeq(names) {
		l[name] = append(l[name], o)
	}
}

func signatureType(name string) value.Type {
	if elem, ok := strings.CutSuffix(name, "[]"); ok {
		return value.ArrayOf(signatureType(elem))
	}
	return typeNames[name].Type()
}

// cost rates the conversions that a call needs, by the rules of PostgreSQL: the most exact matches win, and then the
// preferred types. It is negative if the overload does not apply.
func (o overload) cost(args []*Expr) (total int) {
	if len(args) != len(o.params) {
		return -1
	}
	for i, param := range o.params {
		to := param.Kind
		switch from := args[i].Type.Kind; {
		case from == to && param.Fields != nil && args[i].Type.Elem().Kind != param.Elem().Kind:
			return -1
		case from == to && !args[i].Type.Subtype.ActsAsText():
			return -1
		case from == to:
		case from == value.Unknown && to == value.Array && param.Fields == nil, !widens(from, to), to == value.Real && from != value.Unknown:
			return -1
		case from == value.Unknown && slices.ContainsFunc(args, func(a *Expr) bool { return a.Type.Kind == to }):
		case from == value.Unknown && to == value.Text:
			total++
		case to == value.Double || to == value.TimestampTZ:
			total += 100
		default:
			total += 101 + int(to)
		}
	}
	return total
}

// nondeterministic lists well-known functions whose results would differ between a row and its retraction.
var nondeterministic = strings.Fields("random gen_random_uuid uuid clock_timestamp proctime current_time")

// RejectNondeterministic fails if name is a function such as random.
func RejectNondeterministic(pos syntax.Pos, name string) {
	if slices.Contains(nondeterministic, name) {
		pos.Fail("%s is not supported, because a result must be the same when it is computed again; use a column or a constant", name)
	}
}

// Defines reports whether name is a scalar function.
func (c *Checker) Defines(name string) bool {
	_, own := c.Functions[name]
	_, forArrays := arrayFunctions[name]
	return own || forArrays || builtins()[name] != nil || slices.Contains(polymorphicNames, name)
}

// FailUnknown reports a function that does not exist. It suggests a scalar function, or one of the others.
func (c *Checker) FailUnknown(pos syntax.Pos, name string, others []string) {
	RejectNondeterministic(pos, name)
	if example := equivalentOf(name); example != "" {
		pos.Fail("function %s is not supported; use an expression such as %s", name, example)
	}
	known := slices.Concat(others, polymorphicNames, slices.Sorted(maps.Keys(c.Functions)), slices.Sorted(maps.Keys(builtins())), slices.Sorted(maps.Keys(arrayFunctions)))
	pos.Fail("function %s is not supported%s", name, syntax.Suggest(name, known))
}

// Call returns a call of a function or operator.
func (c *Checker) Call(pos syntax.Pos, name string, args []*Expr) *Expr {
	if f, ok := c.Functions[name]; ok {
		return New(pos, name, f.Result, c.Arguments(pos, name, f.Params, args), func(_ *Expr, args []Eval) Eval { return f.Compile(args) })
	}
	if e := c.polymorphic(pos, name, args); e != nil {
		return e
	}
	return c.resolve(pos, name, args, builtins()[name])
}

// resolve returns a call of the overload that fits the arguments best.
func (c *Checker) resolve(pos syntax.Pos, name string, args []*Expr, overloads []overload) *Expr {
	var best overload
	least := -1
	for _, o := range overloads {
		if cost := o.cost(args); cost >= 0 && (least < 0 || cost < least) {
			best, least = o, cost
		}
	}
	if least < 0 {
		failOverloads(pos, name, args, overloads)
	}
	converted := make([]*Expr, len(args))
	for i, param := range best.params {
		if param.Fields != nil {
			converted[i] = c.Cast(args[i], param)
		} else {
			converted[i] = c.Coerce(args[i], param.Kind, "")
		}
	}
	settings := *c // a later SET must not affect this expression
	compile := func(e *Expr, args []Eval) Eval { return best.build(&settings, e, args) }
	pos.Check(value.Try(func() { compile(&Expr{Type: best.result, Args: converted}, make([]Eval, len(args))) }))

	if best.result.Kind == value.Double {
		if decimal := decimalCall(name, args, compile); decimal != nil {
			return asDecimal(New(pos, name, best.result, converted, decimal))
		}
	}
	return c.newZoned(pos, name, best.result, converted, compile)
}

func failOverloads(pos syntax.Pos, name string, args []*Expr, overloads []overload) {
	var have, want []string
	for _, a := range args {
		have = append(have, a.Type.String())
	}
	if name[0] < 'a' || name[0] > 'z' {
		pos.Fail("operator %s does not apply to %s; add a cast, as in x::numeric", name, strings.Join(have, " and "))
	}
	for _, o := range overloads {
		var params []string
		for _, p := range o.params {
			if p.Fields == nil {
				params = append(params, p.Kind.String())
			} else {
				params = append(params, p.String())
			}
		}
		want = append(want, "("+strings.Join(params, ", ")+")")
	}
	pos.Fail("function %s does not take (%s); it takes %s", name, strings.Join(have, ", "), strings.Join(want, " or "))
}

// Arguments converts the arguments of a function that the program provides.
func (c *Checker) Arguments(pos syntax.Pos, name string, params []value.Type, args []*Expr) []*Expr {
	if len(args) != len(params) {
		pos.Fail("function %s takes %d arguments, not %d", name, len(params), len(args))
	}
	converted := make([]*Expr, len(args))
	for i, t := range params {
		if from := args[i].Type; !widens(from.Kind, t.Kind) && !(from.Kind.IsInteger() && t.Kind.IsInteger()) {
			args[i].Fail("argument %d of %s must have type %v, not %v; add a cast", i+1, name, t, from)
		}
		converted[i] = c.Cast(args[i], t)
	}
	return converted
}

// newZoned is like [New], for an operation that may depend on the time zone. The zone is then part of its Op.
func (c *Checker) newZoned(pos syntax.Pos, op string, result value.Type, args []*Expr, compile func(e *Expr, args []Eval) Eval) *Expr {
	hasInstant := func(a *Expr) bool { return a.Type.Contains(value.TimestampTZ) }
	if c.Zone == time.UTC || !result.Contains(value.TimestampTZ) && !slices.ContainsFunc(args, hasInstant) {
		return New(pos, op, result, args, compile)
	}
	e := New(pos, op+" in "+c.Zone.String(), result, args, compile)
	if !e.IsConst() {
		e.unzoned = op
	}
	return e
}

// The compilers unary, binary and nary are for strict functions, whose result is NULL if any argument is.

func unary(f func(a value.Value) value.Value) compiler {
	return func(_ *Expr, args []Eval) Eval {
		x := args[0]
		return func(p unsafe.Pointer) value.Value {
			if a := x(p); !a.Null {
				return f(a)
			}
			return value.Null
		}
	}
}

func binary(f func(a, b value.Value) value.Value) compiler {
	return func(e *Expr, args []Eval) Eval {
		x, y := args[0], args[1]
		if b := e.Args[1].Value; e.Args[1].IsConst() && !b.Null {
			return func(p unsafe.Pointer) value.Value {
				if a := x(p); !a.Null {
					return f(a, b)
				}
				return value.Null
			}
		}
		return func(p unsafe.Pointer) value.Value {
			if a, b := x(p), y(p); !a.Null && !b.Null {
				return f(a, b)
			}
			return value.Null
		}
	}
}

func ternary(f func(a, b, c value.Value) value.Value) compiler {
	return func(_ *Expr, args []Eval) Eval {
		x, y, z := args[0], args[1], args[2]
		return func(p unsafe.Pointer) value.Value {
			a := x(p)
			if a.Null {
				return value.Null
			}
			b := y(p)
			if b.Null {
				return value.Null
			}
			c := z(p)
			if c.Null {
				return value.Null
			}
			return f(a, b, c)
		}
	}
}

// operands holds the arguments of a call by value, so that they are not allocated. Omitted arguments are NULL.
type operands [6]value.Value

func nary(f func(a operands) value.Value) compiler {
	return func(_ *Expr, args []Eval) Eval {
		return func(p unsafe.Pointer) value.Value {
			var a operands
			for i := len(args); i < len(a); i++ {
				a[i].Null = true
			}
			for i, arg := range args {
				v := arg(p)
				if v.Null {
					return value.Null
				}
				a[i] = v
			}
			return f(a)
		}
	}
}

// variadic compiles a function that takes any number of arguments, including NULL.
func variadic(f func(args []value.Value) value.Value) compiler {
	return func(_ *Expr, args []Eval) Eval {
		return func(p unsafe.Pointer) value.Value {
			values := make([]value.Value, len(args))
			for i, a := range args {
				values[i] = a(p)
			}
			return f(values)
		}
	}
}

// prepared returns a function that converts the text of two arguments, such as a pattern and its flags, and remembers
// its last result. The second index is beyond the arguments if that argument is omitted. Constant arguments are
// converted at once, so that an invalid one is a construction error.
func prepared[T any](e *Expr, i, j int, prepare func(a, b value.Value) T) func(a, b value.Value) T {
	type entry struct {
		a, b   value.Value
		result T
	}
	var last atomic.Pointer[entry]
	get := func(a, b value.Value) T {
		l := last.Load()
		if l == nil || l.a != a || l.b != b {
			l = &entry{a, b, prepare(a, b)}
			last.Store(l)
		}
		return l.result
	}
	if a := e.Args[i]; a.IsConst() && !a.Value.Null && (j >= len(e.Args) || e.Args[j].IsConst()) {
		b := value.Null
		if j < len(e.Args) {
			b = e.Args[j].Value
		}
		result := get(a.Value, b)
		return func(_, _ value.Value) T { return result }
	}
	return get
}

func text(s string) value.Value { return value.Value{S: s} }

func integer[N int | int64](n N) value.Value { return value.Value{N: int64(n)} }
