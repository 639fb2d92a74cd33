package expr

import (
	"math"
	"math/bits"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/value"
)

// This file has the arithmetic of integers. It does not use [binary], whose further call costs more than the operation.

// An integerRange is the range of an integer kind.
type integerRange struct {
	kind value.Kind
	// unusedBits is the number of bits of an int64 that the kind lacks.
	unusedBits uint8
}

func rangeOf(k value.Kind) integerRange { return integerRange{k, 64 - 16<<(k-value.SmallInt)} }

// checked returns n, or fails if it has overflowed or is outside the range.
func (r integerRange) checked(n int64, fits bool) value.Value {
	if !fits || n<<r.unusedBits>>r.unusedBits != n {
		value.FailRange(r.kind)
	}
	return value.Value{N: n}
}

// constantWord returns the value of e, if e is a constant other than NULL.
func constantWord(e *Expr) (int64, bool) { return e.Value.N, e.IsConst() && !e.Value.Null }

func integerSum(k value.Kind) compiler {
	r := rangeOf(k)
	return func(e *Expr, args []Eval) Eval {
		x, y := args[0], args[1]
		if n, ok := constantWord(e.Args[1]); ok {
			return func(p unsafe.Pointer) value.Value {
				if a := x(p); !a.Null {
					return r.checked(value.AddInts(a.N, n))
				}
				return value.Null
			}
		}
		return func(p unsafe.Pointer) value.Value {
			a, b := x(p), y(p)
			if a.Null || b.Null {
				return value.Null
			}
			return r.checked(value.AddInts(a.N, b.N))
		}
	}
}

func integerDifference(k value.Kind) compiler {
	r := rangeOf(k)
	return func(_ *Expr, args []Eval) Eval {
		x, y := args[0], args[1]
		return func(p unsafe.Pointer) value.Value {
			a, b := x(p), y(p)
			if a.Null || b.Null {
				return value.Null
			}
			return r.checked(a.N-b.N, (a.N-b.N < a.N) == (b.N > 0))
		}
	}
}

func integerProduct(k value.Kind) compiler {
	r := rangeOf(k)
	return func(e *Expr, args []Eval) Eval {
		x, y := args[0], args[1]
		if n, ok := constantWord(e.Args[1]); ok {
			return func(p unsafe.Pointer) value.Value {
				if a := x(p); !a.Null {
					return r.checked(value.MulInts(a.N, n))
				}
				return value.Null
			}
		}
		return func(p unsafe.Pointer) value.Value {
			a, b := x(p), y(p)
			if a.Null || b.Null {
				return value.Null
			}
			return r.checked(value.MulInts(a.N, b.N))
		}
	}
}

func integerQuotient(k value.Kind) compiler {
	r := rangeOf(k)
	general := binary(func(a, b value.Value) value.Value {
		if b.N == 0 {
			value.FailDivision()
		} else if (a.N|b.N)>>32 == 0 { // many processors divide 32 bits several times faster
			return integer(int64(uint32(a.N) / uint32(b.N)))
		} else if b.N == -1 { // no other quotient can overflow
			return r.checked(-a.N, a.N != math.MinInt64)
		}
		return integer(a.N / b.N)
	})
	return func(e *Expr, args []Eval) Eval {
		d, isConstant := constantDivisor(e.Args[1])
		if !isConstant {
			return general(e, args)
		}
		x := args[0]
		return func(p unsafe.Pointer) value.Value {
			if a := x(p); !a.Null {
				return value.Value{N: d.divide(a.N)}
			}
			return value.Null
		}
	}
}

func integerRemainder(e *Expr, args []Eval) Eval {
	d, isConstant := constantDivisor(e.Args[1])
	if !isConstant {
		return binary(remainder)(e, args)
	}
	x := args[0]
	return func(p unsafe.Pointer) value.Value {
		if a := x(p); !a.Null {
			return value.Value{N: a.N - d.divide(a.N)*d.n}
		}
		return value.Null
	}
}

func remainder(a, b value.Value) value.Value {
	if b.N == 0 {
		value.FailDivision()
	} else if (a.N|b.N)>>32 == 0 {
		return integer(int64(uint32(a.N) % uint32(b.N)))
	}
	return integer(a.N % b.N)
}

// A divisor divides by multiplying with a rounded reciprocal. See theorem 4.2 in Granlund and Montgomery, "Division by
// invariant integers using multiplication".
type divisor struct {
	n          int64
	reciprocal uint64
	shift      uint8
}

// constantDivisor returns the divisor of e, if e is a constant greater than 1.
func constantDivisor(e *Expr) (divisor, bool) {
	n, ok := constantWord(e)
	if !ok || n < 2 {
		return divisor{}, false
	}
	shift := bits.Len64(uint64(n-1)) - 1
	reciprocal, _ := bits.Div64(1<<shift, 0, uint64(n))
	return divisor{n, reciprocal + 1, uint8(shift)}, true
}

func (d divisor) divide(n int64) int64 {
	if n < 0 {
		return n / d.n
	}
	high, _ := bits.Mul64(d.reciprocal, uint64(n))
	return int64(high >> (d.shift % 64))
}
