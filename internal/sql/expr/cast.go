package expr

import (
	"math"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

var typeNames = func() map[string]value.Kind {
	m := map[string]value.Kind{}
	for kind, names := range map[value.Kind]string{
		value.Bool: "boolean bool", value.SmallInt: "smallint int2", value.Int: "integer int int4", value.BigInt: "bigint int8", value.Numeric: "numeric decimal",
		value.Real: "real float4", value.Double: "double float float8", value.Date: "date", value.Timestamp: "timestamp", value.TimestampTZ: "timestamptz",
		value.Interval: "interval", value.Text: "text varchar string", value.JSON: "jsonb json", value.Array: "array", value.Struct: "struct",
	} {
		for name := range strings.FieldsSeq(names) {
			m[name] = kind
		}
	}
	return m
}()

// subtypeNames maps the names of the types that are represented as text.
var subtypeNames = map[string]value.Subtype{
	"char": value.Char, "character": value.Char, "bpchar": value.Char, "uuid": value.UUID, "bytea": value.Bytea, "time": value.TimeOfDay,
}

func subtypeOf(name *syntax.Type, s value.Subtype) value.Type {
	t := s.Type()
	switch m := name.Modifiers; {
	case m == nil && s == value.Char && name.Name != "bpchar":
		t.Precision = 1
	case m == nil, s == value.TimeOfDay && slices.Equal(m, []int{6}):
	case s == value.Char && len(m) == 1 && m[0] > 0:
		t.Precision = m[0]
	default:
		name.Fail("type %s does not support the modifiers %v; remove them", name.Name, m)
	}
	return t
}

// TypeOf resolves the name of a type.
func TypeOf(name *syntax.Type) value.Type {
	if s, ok := subtypeNames[name.Name]; ok {
		return subtypeOf(name, s)
	}
	kind, ok := typeNames[name.Name]
	if !ok {
		name.Fail("type %s is not supported%s", name.Name, syntax.Suggest(name.Name, strings.Fields("boolean smallint integer bigint numeric real double date timestamp timestamptz interval text jsonb")))
	}
	t := kind.Type()
	for _, f := range name.Fields {
		t.Fields = append(t.Fields, value.Field{Name: f.Name.Text, Type: TypeOf(f.Type)})
	}
	switch m := name.Modifiers; {
	case m == nil, kind.IsTime() && slices.Equal(m, []int{6}):
	case kind == value.Text && len(m) == 1 && m[0] > 0, kind == value.Numeric && len(m) == 1 && m[0] > 0 && m[0] <= value.MaxScale:
		t.Precision = m[0]
	case kind == value.Numeric && len(m) == 2 && m[0] > 0 && m[0] <= value.MaxScale && m[1] >= 0 && m[1] <= m[0]:
		t.Precision, t.Scale = m[0], m[1]
	default:
		name.Fail("type %s does not support the modifiers %v; remove them", name.Name, m)
	}
	return t
}

// widens reports whether values of one kind convert to another without a cast.
func widens(from, to value.Kind) bool {
	return from == to || from == value.Unknown || from < to && (from.IsNumber() && to.IsNumber() || from.IsTime() && to.IsTime()) || from.IsJSON() && to == value.JSON
}

// Common converts expressions to their common type, as for the results of CASE. The role names them in an error.
func (c *Checker) Common(pos syntax.Pos, role string, exprs ...*Expr) []*Expr {
	t := exprs[0].Type
	for _, e := range exprs[1:] {
		wider, ok := commonType(t, e.Type)
		if !ok {
			pos.Fail("%s cannot combine the types %v and %v; cast one to the other, as in x::%v", role, t, e.Type, e.Type)
		}
		t = wider
	}
	if t.Kind == value.Unknown {
		t = value.Text.Type()
	}
	converted := make([]*Expr, len(exprs))
	for i, e := range exprs {
		converted[i] = c.Cast(e, t)
	}
	return converted
}

func commonType(a, b value.Type) (value.Type, bool) {
	switch {
	case a.Equal(b):
		return a, true
	case a.Kind == value.Array && b.Kind == value.Array:
		elem, ok := commonType(a.Elem(), b.Elem())
		return value.ArrayOf(elem), ok
	case a.Kind == value.Struct && b.Kind == value.Struct:
		return value.JSON.Type(), true
	case a.Kind == value.Text && b.Kind == value.Text && a.Subtype != b.Subtype:
		return value.Text.Type(), a.Subtype.ActsAsText() && b.Subtype.ActsAsText()
	case widens(a.Kind, b.Kind):
		return unlimited(b), true
	}
	return unlimited(a), widens(b.Kind, a.Kind)
}

// unlimited returns t without a length or a scale, which would cut or round the value that it is combined with.
func unlimited(t value.Type) value.Type {
	if t.Kind == value.Array {
		return value.ArrayOf(unlimited(t.Elem()))
	}
	return value.Type{Kind: t.Kind, Subtype: t.Subtype, Fields: t.Fields}
}

// Typed gives a literal without a type the type text.
func (c *Checker) Typed(e *Expr) *Expr {
	if e.Type.Kind == value.Unknown {
		return c.Cast(e, value.Text.Type())
	}
	return e
}

// Coerce converts e to kind k if that needs no cast, and fails otherwise.
func (c *Checker) Coerce(e *Expr, k value.Kind, role string) *Expr {
	if e.Type.Kind == k && e.Type.Subtype.ActsAsText() {
		return e
	} else if !widens(e.Type.Kind, k) || e.Type.Kind == k {
		e.Fail("%s must have type %v, not %v", role, k, e.Type)
	}
	return c.Cast(e, k.Type())
}

// Assign converts e for a column of type t, as INSERT does.
func (c *Checker) Assign(e *Expr, t value.Type, column string) *Expr {
	from, to := e.Type.Kind, t.Kind
	if !widens(from, to) && !widens(to, from) && to != value.Text {
		e.Fail("column %s has type %v, but the value has type %v; add a cast", column, t, e.Type)
	}
	if from == value.Array && to == value.Array && t.Elem().Kind == value.Text && t.Elem().Precision > 0 {
		e = c.Cast(c.Cast(e, unlimited(t)), value.JSON.Type()) // a cast from jsonb rejects long elements instead of cutting them
	}
	if to != value.Text || t.Precision == 0 {
		return c.Cast(e, t)
	}
	return New(e.Pos, fitPrefix+t.String(), t, []*Expr{c.Cast(e, value.Text.Type())}, unary(func(v value.Value) value.Value {
		return orFail(value.ParseInput(t, v.S, time.UTC))
	}))
}

// fitPrefix starts the Op of an assignment to a text type with a length, and is followed by that type.
const fitPrefix = "fit "

// IsFit reports whether e assigns a text to a type with a length.
func (e *Expr) IsFit() bool { return strings.HasPrefix(e.Op, fitPrefix) }

// Cast converts e to type t.
func (c *Checker) Cast(e *Expr, t value.Type) *Expr { return c.castWith(value.Parse, e, t) }

// A textParser is [value.Parse] or a stricter variant.
type textParser func(value.Type, string, *time.Location) (value.Value, error)

func (c *Checker) castWith(parse textParser, e *Expr, t value.Type) *Expr {
	switch {
	case e.Type.Equal(t):
		return e
	case e.Type.Kind == value.Unknown && e.Value.Null:
		return Const(t, value.Null).At(e.Pos)
	case e.Type.Kind == value.Unknown:
		v, err := parse(t, e.Value.S, c.Zone)
		e.Check(err)
		return Const(t, value.Project(t, v)).At(e.Pos)
	case e.decimal && t.Kind.IsInteger():
		return decimalToInteger(e.Pos, e, t)
	}
	convert, ok := c.converter(parse, e.Type, t)
	if !ok {
		e.Fail("cannot cast type %v to %v", e.Type, t)
	}
	if convert == nil {
		return New(e.Pos, castPrefix+t.String(), t, []*Expr{e}, func(_ *Expr, args []Eval) Eval { return args[0] })
	}
	return c.newZoned(e.Pos, castPrefix+t.String(), t, []*Expr{e}, unary(convert))
}

// TryCast is like [Checker.Cast], but gives NULL for a value that cannot be converted, or for an ambiguous date. A
// cast of dates that have the day first fails on the 13th, but try_cast would hide that error.
func (c *Checker) TryCast(e *Expr, t value.Type) *Expr {
	e = c.Typed(e)
	cast := c.castWith(value.ParseUnambiguous, Of(&Column{Type: e.Type}).At(e.Pos), t).Compile(func(*Expr) Eval {
		return func(p unsafe.Pointer) value.Value { return *(*value.Value)(p) }
	})
	return c.newZoned(e.Pos, "try_cast "+t.String(), t, []*Expr{e}, unary(func(v value.Value) (out value.Value) {
		if value.Try(func() { out = cast(unsafe.Pointer(&v)) }) != nil {
			return value.Null
		}
		return out
	}))
}

func orFail(v value.Value, err error) value.Value {
	if err != nil {
		value.Fail("%v", err)
	}
	return v
}

type conversion = func(value.Value) value.Value

// converter returns the function that converts values that are not NULL. It is nil if they need no change.
func (c *Checker) converter(parse textParser, from, to value.Type) (convert conversion, ok bool) {
	zone := c.Zone
	switch f, t := from.Kind, to.Kind; {
	case to.Subtype == value.TimeOfDay && (f == value.Timestamp || f == value.TimestampTZ):
		if f == value.Timestamp {
			zone = time.UTC
		}
		return func(v value.Value) value.Value {
			local := value.ToLocal(v.N, zone)
			return value.OfTimeOfDay(local - value.FloorTo(local, value.Day))
		}, true
	case to.Subtype != value.PlainText:
		ok = to.Subtype == value.Char || f == value.Text && from.Subtype.ActsAsText() || from.Subtype == to.Subtype
		return func(v value.Value) value.Value { return orFail(value.Parse(to, value.Format(from, v, zone), zone)) }, ok
	case f == t && to.Precision == 0 && to.Fields == nil, f == value.Date && t == value.Timestamp:
		return nil, true
	case f.IsNumber() && t.IsNumber():
		return numberConverter(f, to), true
	case t == value.Text:
		return func(v value.Value) value.Value { return value.FitText(to, value.Format(from, v, zone)) }, true
	case f == value.Text:
		return func(v value.Value) value.Value {
			v, err := parse(to, v.S, zone)
			if err != nil {
				value.Fail("%v; to get NULL instead, use try_cast", err)
			}
			return value.Project(to, v)
		}, true
	case f == value.Bool && t.IsInteger():
		return nil, true
	case f.IsInteger() && t == value.Bool:
		return func(v value.Value) value.Value { return value.OfBool(v.N != 0) }, true
	case f.IsTime() && t.IsTime() && t != value.Date && zone == time.UTC:
		return nil, true
	case f.IsTime() && t == value.TimestampTZ:
		return func(v value.Value) value.Value { return value.Value{N: value.FromLocal(v.N, zone)} }, true
	case f.IsTime() && t.IsTime():
		unit := int64(1)
		if t == value.Date {
			unit = value.Day
		}
		if f != value.TimestampTZ {
			zone = time.UTC
		}
		return func(v value.Value) value.Value { return value.Value{N: value.FloorTo(value.ToLocal(v.N, zone), unit)} }, true
	case f == value.Array && t == value.Array:
		element, ok := c.converter(parse, from.Elem(), to.Elem())
		return func(v value.Value) value.Value {
			elements := value.Elements(from, v)
			for i, e := range elements {
				if !e.Null && element != nil {
					elements[i] = element(e)
				}
			}
			return value.OfArray(to.Elem(), elements)
		}, ok
	case f.IsJSON() && t == value.JSON:
		return nil, true
	case f == value.JSON && t.IsInteger():
		round := numberConverter(value.Numeric, to)
		return func(v value.Value) value.Value {
			if v = orFail(value.FromJSON(value.Numeric.Type(), v.S, zone)); v.Null {
				return v
			}
			return round(v)
		}, true
	case f.IsJSON():
		return func(v value.Value) value.Value { return value.Project(to, orFail(value.FromJSON(to, v.S, zone))) }, f == value.JSON || f == t
	}
	return nil, false
}

func numberConverter(from value.Kind, to value.Type) conversion {
	switch t := to.Kind; {
	case from < t && (t.IsInteger() || t == value.Numeric && to.Precision == 0 || from == value.Real):
		return nil
	case from.IsFloat() && t.IsInteger():
		return func(v value.Value) value.Value {
			f := math.RoundToEven(v.Float())
			if !(f >= -1<<63 && f < 1<<63) {
				value.FailRange(t)
			}
			return value.CheckInt(t, int64(f))
		}
	case from.IsFloat() && t == value.Numeric:
		digits := map[value.Kind]int{value.Real: 6, value.Double: 15}[from]
		return func(v value.Value) value.Value { return value.FitNumeric(to, value.FloatToNumeric(v.Float(), digits)) }
	case from.IsFloat():
		return func(v value.Value) value.Value { return checkFloat(t, v.Float(), v.Float(), 0) }
	case t.IsInteger():
		return func(v value.Value) value.Value {
			if v = value.Round(v, 0, value.HalfUp); v.S != "" {
				value.FailRange(t)
			}
			return value.CheckInt(t, v.N)
		}
	case t == value.Numeric:
		return func(v value.Value) value.Value { return value.FitNumeric(to, v) }
	}
	return func(v value.Value) value.Value { return checkFloat(to.Kind, value.NumericToFloat(v), 0, 0) }
}

// checkFloat returns a result of kind k. It fails if the result overflowed although the operands are finite.
func checkFloat(k value.Kind, result, a, b float64) value.Value {
	if k == value.Real {
		result = float64(float32(result))
	}
	if math.IsInf(result, 0) && !math.IsInf(a, 0) && !math.IsInf(b, 0) {
		value.FailRange(k)
	}
	return value.OfFloat(result)
}

// Exact is like [Checker.Assign], but the conversion to an integer fails instead of rounding.
func (c *Checker) Exact(e *Expr, t value.Type, column string) *Expr {
	if k := e.Type.Kind; t.Kind.IsInteger() && k.IsNumber() && !k.IsInteger() {
		from, compare := e.Type, value.Comparer(e.Type)
		e = New(e.Pos, "whole", from, []*Expr{e, c.Cast(c.Call(e.Pos, "trunc", []*Expr{e}), from)}, binary(func(v, whole value.Value) value.Value {
			if compare(v, whole) != 0 {
				value.Fail("the result %s has a fraction, which %s cannot hold; use round, or another type", value.Format(from, v, nil), column)
			}
			return v
		}))
	}
	return c.Assign(e, t, column)
}
