package expr

import (
	"math"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// Number returns a numeric literal. It has the narrowest of the types integer, bigint and numeric.
func Number(pos syntax.Pos, literal string) *Expr {
	var err error
	for _, k := range []value.Kind{value.Int, value.BigInt, value.Numeric} {
		var v value.Value
		if v, err = value.Parse(k.Type(), literal, nil); err == nil {
			return Const(k.Type(), v).At(pos)
		}
	}
	pos.Check(err)
	return nil
}

func (l library) addNumbers() {
	for _, name := range strings.Fields("smallint integer bigint") {
		l.addIntegers(name)
	}
	for _, name := range strings.Fields("real double") {
		k, same := typeNames[name], strings.NewReplacer("T", name).Replace
		for op, f := range floatOperators {
			l.add(op+same("(T T) T"), binary(func(a, b value.Value) value.Value {
				return checkFloat(k, f(a.Float(), b.Float()), a.Float(), b.Float())
			}))
		}
		l.add(same("+(T) T"), unary(func(a value.Value) value.Value { return a }))
		l.add(same("-(T) T"), unary(func(a value.Value) value.Value { return value.OfFloat(-a.Float()) }))
		l.add(same("abs(T) T"), unary(func(a value.Value) value.Value { return value.OfFloat(math.Abs(a.Float())) }))
	}
	l.addNumerics()
	l.addMath()
}

func (l library) addIntegers(name string) {
	k, same := typeNames[name], strings.NewReplacer("T", name).Replace
	checked := rangeOf(k).checked
	l.add(same("+(T T) T"), integerSum(k))
	l.add(same("-(T T) T"), integerDifference(k))
	l.add(same("*(T T) T"), integerProduct(k))
	l.add(same("/(T T) T"), integerQuotient(k))
	l.add(same("% mod(T T) T"), integerRemainder)
	l.add(same("+(T) T"), unary(func(a value.Value) value.Value { return a }))
	l.add(same("-(T) T"), unary(func(a value.Value) value.Value { return checked(value.MulInts(a.N, -1)) }))
	l.add(same("abs(T) T"), unary(func(a value.Value) value.Value { return checked(max(a.N, -a.N), a.N != math.MinInt64) }))
	l.add(same("&(T T) T"), binary(func(a, b value.Value) value.Value { return integer(a.N & b.N) }))
	l.add(same("|(T T) T"), binary(func(a, b value.Value) value.Value { return integer(a.N | b.N) }))
	l.add(same("#(T T) T"), binary(func(a, b value.Value) value.Value { return integer(a.N ^ b.N) }))
	l.add(same("~(T) T"), unary(func(a value.Value) value.Value { return integer(^a.N) }))
	bits := int64(16) << (k - value.SmallInt)
	mask := max(bits, 32) - 1
	l.add(same("<<(T bigint) T"), binary(func(a, b value.Value) value.Value { return integer(a.N << (b.N & mask) << (64 - bits) >> (64 - bits)) }))
	l.add(same(">>(T bigint) T"), binary(func(a, b value.Value) value.Value { return integer(a.N >> (b.N & mask)) }))
}

func (l library) addNumerics() {
	l.add("+(numeric numeric) numeric", binary(value.AddNumeric))
	l.add("-(numeric numeric) numeric", binary(subtract))
	l.add("*(numeric numeric) numeric", binary(value.MulNumeric))
	l.add("/(numeric numeric) numeric", binary(value.DivNumeric))
	l.add("% mod(numeric numeric) numeric", binary(value.ModNumeric))
	l.add("+(numeric) numeric", unary(func(a value.Value) value.Value { return a }))
	l.add("-(numeric) numeric", unary(value.NegateNumeric))
	l.add("abs(numeric) numeric", unary(absolute))
	l.add("sign(numeric) numeric", unary(func(a value.Value) value.Value { return integer(value.Sign(a)) }))
	l.add("scale(numeric) integer", unary(func(a value.Value) value.Value { return integer(int(a.Aux)) }))
	for name, mode := range map[string]value.Rounding{"round": value.HalfUp, "trunc": value.Truncate, "floor": value.Floor, "ceil ceiling": value.Ceiling} {
		l.add(name+"(numeric) numeric", unary(func(a value.Value) value.Value { return value.Round(a, 0, mode) }))
		if mode <= value.Truncate {
			l.add(name+"(numeric bigint) numeric", binary(func(a, places value.Value) value.Value { return value.Round(a, places.N, mode) }))
		}
	}
}
