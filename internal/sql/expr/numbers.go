package expr

import (
	"cmp"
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
		operator := func(op string, f func(a, b float64) float64) {
			l.add(op+same("(T T) T"), binary(func(a, b value.Value) value.Value {
				return checkFloat(k, f(a.Float(), b.Float()), a.Float(), b.Float())
			}))
		}
		operator("+", func(a, b float64) float64 { return a + b })
		operator("-", func(a, b float64) float64 { return a - b })
		operator("*", func(a, b float64) float64 { return a * b })
		operator("/", func(a, b float64) float64 {
			if b == 0 && !math.IsNaN(a) {
				value.FailDivision()
			}
			return a / b
		})
		l.add(same("+(T) T"), unary(func(a value.Value) value.Value { return a }))
		l.add(same("-(T) T"), unary(func(a value.Value) value.Value { return value.OfFloat(-a.Float()) }))
		l.add(same("abs(T) T"), unary(func(a value.Value) value.Value { return value.OfFloat(math.Abs(a.Float())) }))
	}
	l.addNumerics()
	l.addMath()
}

func (l library) addIntegers(name string) {
	k, same := typeNames[name], strings.NewReplacer("T", name).Replace
	checked := func(n int64, ok bool) value.Value {
		if !ok {
			value.FailRange(k)
		}
		return value.CheckInt(k, n)
	}
	l.add(same("+(T T) T"), binary(func(a, b value.Value) value.Value { return checked(value.AddInts(a.N, b.N)) }))
	l.add(same("-(T T) T"), binary(func(a, b value.Value) value.Value { return checked(a.N-b.N, (a.N-b.N < a.N) == (b.N > 0)) }))
	l.add(same("*(T T) T"), binary(func(a, b value.Value) value.Value { return checked(value.MulInts(a.N, b.N)) }))
	l.add(same("/(T T) T"), binary(func(a, b value.Value) value.Value {
		if b.N == 0 {
			value.FailDivision()
		} else if (a.N|b.N)>>32 == 0 { // many processors divide 32 bits several times faster
			return integer(int64(uint32(a.N) / uint32(b.N)))
		}
		return checked(a.N/b.N, a.N != math.MinInt64 || b.N != -1)
	}))
	l.add(same("% mod(T T) T"), binary(func(a, b value.Value) value.Value {
		if b.N == 0 {
			value.FailDivision()
		} else if (a.N|b.N)>>32 == 0 {
			return integer(int64(uint32(a.N) % uint32(b.N)))
		}
		return integer(a.N % b.N)
	}))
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
	l.add("-(numeric numeric) numeric", binary(func(a, b value.Value) value.Value { return value.AddNumeric(a, value.NegateNumeric(b)) }))
	l.add("*(numeric numeric) numeric", binary(value.MulNumeric))
	l.add("/(numeric numeric) numeric", binary(value.DivNumeric))
	l.add("% mod(numeric numeric) numeric", binary(value.ModNumeric))
	l.add("+(numeric) numeric", unary(func(a value.Value) value.Value { return a }))
	l.add("-(numeric) numeric", unary(value.NegateNumeric))
	l.add("abs(numeric) numeric", unary(func(a value.Value) value.Value { return value.MulNumeric(a, integer(value.Sign(a))) }))
	l.add("sign(numeric) numeric", unary(func(a value.Value) value.Value { return integer(value.Sign(a)) }))
	l.add("scale(numeric) integer", unary(func(a value.Value) value.Value { return integer(int(a.Aux)) }))
	for name, mode := range map[string]value.Rounding{"round": value.HalfUp, "trunc": value.Truncate, "floor": value.Floor, "ceil ceiling": value.Ceiling} {
		l.add(name+"(numeric) numeric", unary(func(a value.Value) value.Value { return value.Round(a, 0, mode) }))
		if mode <= value.Truncate {
			l.add(name+"(numeric bigint) numeric", binary(func(a, places value.Value) value.Value { return value.Round(a, places.N, mode) }))
		}
	}
}

func (l library) addMath() {
	positive := func(f func(float64) float64) func(float64) float64 {
		return func(x float64) float64 {
			if x <= 0 {
				value.Fail("cannot take the logarithm of %v; use CASE to exclude such values", x)
			}
			return f(x)
		}
	}
	log10 := positive(func(x float64) float64 {
		if n := math.Round(math.Log10(x)); math.Pow10(int(n)) == x { // math.Log10 is inexact for some powers of ten
			return n
		}
		return math.Log10(x)
	})
	for name, f := range map[string]func(float64) float64{
		"round": math.RoundToEven, "trunc": math.Trunc, "floor": math.Floor, "ceil ceiling": math.Ceil, "sqrt": math.Sqrt, "cbrt": math.Cbrt, "exp": math.Exp,
		"ln": positive(math.Log), "log log10": log10, "sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
		"degrees": func(x float64) float64 { return x / (math.Pi / 180) }, "radians": func(x float64) float64 { return x * (math.Pi / 180) },
		"sign": func(x float64) float64 { return float64(cmp.Compare(x, 0)) * float64(value.OfBool(!math.IsNaN(x)).N) },
	} {
		l.add(name+"(double) double", unary(func(a value.Value) value.Value { return checkDomain(name, f(a.Float()), a.Float(), 0) }))
	}
	for name, f := range map[string]func(a, b float64) float64{
		"power pow ^": math.Pow, "atan2": math.Atan2, "log": func(base, x float64) float64 { return log10(x) / log10(base) },
	} {
		l.add(name+"(double double) double", binary(func(a, b value.Value) value.Value {
			return checkDomain(name, f(a.Float(), b.Float()), a.Float(), b.Float())
		}))
	}
	l.add("pi() double", nary(func(operands) value.Value { return value.OfFloat(math.Pi) }))
}

func checkDomain(names string, result, a, b float64) value.Value {
	if math.IsNaN(result) && !math.IsNaN(a) && !math.IsNaN(b) {
		value.Fail("%s is not defined for %v; use CASE to exclude such values", strings.Fields(names)[0], a)
	}
	return checkFloat(value.Double, result, a, b)
}
