package value

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// Numeric arithmetic is exact. It uses int64 while the digits fit, and math/big otherwise. An integer is also a valid
// numeric.

// The limits of a numeric.
const (
	MaxScale       = 1000
	maxNumericBits = 1 << 15 // about 9,800 digits
)

var powersOfTen = func() (p [19]int64) {
	for i, n := 0, int64(1); i < len(p); i, n = i+1, n*10 {
		p[i] = n
	}
	return p
}()

// AddInts returns a + b, and whether the sum fits.
func AddInts(a, b int64) (int64, bool) { return a + b, (a+b > a) == (b > 0) }

// MulInts returns a * b, and whether the product fits.
func MulInts(a, b int64) (int64, bool) {
	high, low := bits.Mul64(uint64(a), uint64(b))
	return int64(low), int64(high)-(a>>63&b)-(b>>63&a) == int64(low)>>63
}

func ofBig(n *big.Int, scale int32) Value {
	if n.IsInt64() {
		return Value{N: n.Int64(), Aux: scale}
	}
	if n.BitLen() > maxNumericBits {
		FailRange(Numeric)
	}
	return Value{S: n.String(), Aux: scale}
}

func bigPowerOfTen(n int32) *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil)
}

// smallAt returns the coefficient of v at a scale that is at least its own, and whether it fits.
func smallAt(v Value, scale int32) (int64, bool) {
	if v.S != "" || int(scale-v.Aux) >= len(powersOfTen) {
		return 0, false
	}
	return MulInts(v.N, powersOfTen[scale-v.Aux])
}

func bigAt(v Value, scale int32) *big.Int {
	n := coefficient(v)
	return n.Mul(n, bigPowerOfTen(scale-v.Aux))
}

// AddNumeric returns a + b.
func AddNumeric(a, b Value) Value {
	scale := max(a.Aux, b.Aux)
	x, okX := smallAt(a, scale)
	y, okY := smallAt(b, scale)
	if sum, ok := AddInts(x, y); ok && okX && okY {
		return Value{N: sum, Aux: scale}
	}
	return ofBig(new(big.Int).Add(bigAt(a, scale), bigAt(b, scale)), scale)
}

// NegateNumeric returns -a.
func NegateNumeric(a Value) Value { return MulNumeric(a, Value{N: -1}) }

// MulNumeric returns a * b.
func MulNumeric(a, b Value) (v Value) {
	if n, ok := MulInts(a.N, b.N); ok && a.S == "" && b.S == "" {
		v = Value{N: n, Aux: a.Aux + b.Aux}
	} else {
		v = ofBig(new(big.Int).Mul(coefficient(a), coefficient(b)), a.Aux+b.Aux)
	}
	if v.Aux > 4*MaxScale {
		Fail("a product has more than %d decimal places; round its factors", 4*MaxScale)
	}
	return v
}

// Sign returns -1, 0 or 1 for a negative, zero or positive numeric.
func Sign(a Value) int {
	if a.S == "" {
		return cmp.Compare(a.N, 0)
	} else if a.S[0] == '-' {
		return -1
	}
	return 1
}

func compareNumeric(a, b Value) int {
	scale := max(a.Aux, b.Aux)
	x, okX := smallAt(a, scale)
	if y, okY := smallAt(b, scale); okX && okY {
		return cmp.Compare(x, y)
	}
	return bigAt(a, scale).Cmp(bigAt(b, scale))
}

func digitsOf(a Value) string {
	if a.S == "" {
		a.S = strconv.FormatInt(a.N, 10)
	}
	return strings.TrimPrefix(a.S, "-")
}

// leadingGroup returns the position and the value of the first nonzero digit of a in base 10,000.
func leadingGroup(a Value) (weight int32, group int) {
	if Sign(a) == 0 {
		return 0, 0
	}
	if a.S == "" {
		return leadingGroupOfSmall(magnitude(a.N), a.Aux)
	}
	digits := digitsOf(a)
	exponent := int32(len(digits)) - a.Aux - 1
	group, _ = strconv.Atoi((digits + "000")[:exponent&3+1])
	return exponent >> 2, group
}

func leadingGroupOfSmall(n uint64, scale int32) (weight int32, group int) {
	last := int32(0) // the index of the last digit
	for int(last+1) < len(powersOfTen) && n >= uint64(powersOfTen[last+1]) {
		last++
	}
	exponent := last - scale
	if excess := last - exponent&3; excess >= 0 {
		n /= uint64(powersOfTen[excess])
	} else {
		n *= uint64(powersOfTen[-excess])
	}
	return exponent >> 2, int(n)
}

func magnitude(n int64) uint64 {
	if n < 0 {
		return -uint64(n)
	}
	return uint64(n)
}

// FailDivision fails because a divisor is zero.
func FailDivision() { Fail("division by zero; to get NULL instead, divide by nullif(divisor, 0)") }

// DivNumeric returns a / b. As in PostgreSQL, the result has at least 16 significant digits.
func DivNumeric(a, b Value) Value {
	if Sign(b) == 0 {
		FailDivision()
	}
	weightA, groupA := leadingGroup(a)
	weightB, groupB := leadingGroup(b)
	if groupA <= groupB {
		weightA--
	}
	scale := min(max(16-4*(weightA-weightB), a.Aux, b.Aux, 0), MaxScale)
	if quotient, ok := divideSmall(a, b, scale); ok {
		return quotient
	}
	return divideBig(a, b, scale)
}

func divideBig(a, b Value, scale int32) Value {
	common := max(a.Aux, b.Aux)
	return ofBig(divideRounding(bigAt(a, common+scale), bigAt(b, common), HalfUp), scale)
}

// divideSmall is like divideBig, if the operands fit in 64 bits, and the scaled dividend in 123 bits.
func divideSmall(a, b Value, scale int32) (quotient Value, ok bool) {
	const maxExponent = int32(len(powersOfTen) - 1)
	exponent := scale - a.Aux + b.Aux
	if a.S != "" || b.S != "" || exponent < 0 {
		return Value{}, false
	}

	var high uint64
	low := magnitude(a.N)
	for ; exponent > 0; exponent -= maxExponent {
		factor := uint64(powersOfTen[min(exponent, maxExponent)])
		overflow, upper := bits.Mul64(high, factor)
		high, low = bits.Mul64(low, factor)
		high += upper
		if overflow != 0 || upper>>59 != 0 || high>>59 != 0 {
			return Value{}, false
		}
	}

	divisor := magnitude(b.N)
	low, rest := bits.Div64(high%divisor, low, divisor)
	high /= divisor
	if rest >= divisor-rest {
		var carry uint64
		low, carry = bits.Add64(low, 1, 0)
		high += carry
	}
	return ofMagnitude(high, low, (a.N < 0) != (b.N < 0), scale), true
}

// ofMagnitude returns the numeric whose coefficient has the given absolute value, which must be at most 2^123.
func ofMagnitude(high, low uint64, negative bool, scale int32) Value {
	switch {
	case high == 0 && negative && low <= 1<<63:
		return Value{N: int64(-low), Aux: scale}
	case high == 0 && low < 1<<63:
		return Value{N: int64(low), Aux: scale}
	}

	var buffer [48]byte
	digits := buffer[:0]
	if negative {
		digits = append(digits, '-')
	}
	first, last := bits.Div64(high, low, 1e18)
	digits = strconv.AppendUint(digits, first, 10)

	// The added 1 keeps the leading zeros of the last digits, and is then removed.
	at := len(digits)
	digits = strconv.AppendUint(digits, 1e18+last, 10)
	return Value{S: string(append(digits[:at], digits[at+1:]...)), Aux: scale}
}

// ModNumeric returns the remainder of a / b, which has the sign of a.
func ModNumeric(a, b Value) Value {
	if Sign(b) == 0 {
		FailDivision()
	}
	scale := max(a.Aux, b.Aux)
	return ofBig(new(big.Int).Rem(bigAt(a, scale), bigAt(b, scale)), scale)
}

// SqrtNumeric returns the square root of a, which must not be negative, at the scale of a.
func SqrtNumeric(a Value) Value {
	root := new(big.Int).Sqrt(bigAt(a, 2*a.Aux+2))
	return ofBig(divideRounding(root, big.NewInt(10), HalfUp), a.Aux)
}

// A Rounding is a rounding mode.
type Rounding uint8

// The rounding modes.
const (
	HalfUp Rounding = iota // halves are rounded away from zero
	Truncate
	Floor
	Ceiling
)

// step returns the correction of a truncated quotient, given the sign of its remainder.
func (r Rounding) step(sign int, atLeastHalf bool) int64 {
	if r == HalfUp && atLeastHalf || r == Floor && sign < 0 || r == Ceiling && sign > 0 {
		return int64(sign)
	}
	return 0
}

func divideRounding(a, b *big.Int, r Rounding) *big.Int {
	q, rest := new(big.Int).QuoRem(a, b, new(big.Int))
	return q.Add(q, big.NewInt(r.step(rest.Sign()*b.Sign(), new(big.Int).Lsh(rest, 1).CmpAbs(b) >= 0)))
}

// Round returns a with the given number of decimal places, which may be negative.
func Round(a Value, places int64, r Rounding) Value {
	scale := int32(max(min(places, 4*MaxScale), -4*MaxScale))
	switch {
	case scale >= a.Aux:
		return AddNumeric(a, Value{Aux: scale})
	case a.S == "" && scale >= 0 && int(a.Aux-scale) < len(powersOfTen):
		unit := powersOfTen[a.Aux-scale]
		rest := a.N % unit
		return Value{N: a.N/unit + r.step(cmp.Compare(rest, 0), 2*max(rest, -rest) >= unit), Aux: scale}
	}
	q := divideRounding(coefficient(a), bigPowerOfTen(a.Aux-scale), r)
	return ofBig(q.Mul(q, bigPowerOfTen(max(-scale, 0))), max(scale, 0))
}

// FitNumeric rounds a to the scale of t, and fails if it exceeds the precision of t.
func FitNumeric(t Type, a Value) Value {
	if t.Precision == 0 {
		return a
	}
	a = Round(a, int64(t.Scale), HalfUp)
	if t.Precision < len(powersOfTen) && a.S == "" && -powersOfTen[t.Precision] < a.N && a.N < powersOfTen[t.Precision] || len(digitsOf(a)) <= t.Precision {
		return a
	}
	Fail("%s does not fit in %v; use a higher precision", appendNumeric(nil, a), t)
	return a
}

// trimNumeric removes trailing zeros after the decimal point.
func trimNumeric(a Value) Value {
	if a.S != "" {
		zeros := min(int32(len(a.S)-len(strings.TrimRight(a.S, "0"))), a.Aux)
		return Round(a, int64(a.Aux-zeros), Truncate)
	}
	for a.Aux > 0 && a.N%10 == 0 {
		a.N, a.Aux = a.N/10, a.Aux-1
	}
	return a
}

// NumericToFloat returns the float64 that is nearest to a.
func NumericToFloat(a Value) float64 {
	if a.S == "" && -1<<53 < a.N && a.N < 1<<53 && int(a.Aux) < len(powersOfTen) {
		return float64(a.N) / float64(powersOfTen[a.Aux]) // both are exact, so the quotient is correctly rounded
	}
	f, err := strconv.ParseFloat(string(appendNumeric(nil, a)), 64)
	if err != nil {
		FailRange(Double)
	}
	return f
}

// FloatToNumeric returns f rounded to the given number of significant digits.
func FloatToNumeric(f float64, digits int) Value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		Fail("cannot convert %v to numeric; keep the type double precision", f)
	}
	v, _ := parseNumeric(strconv.FormatFloat(f, 'e', digits-1, 64))
	return trimNumeric(v)
}

func parseNumeric(s string) (v Value, ok bool) {
	mantissa, exponent := s, 0
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		mantissa = s[1:]
	}
	digits, point := 0, false
scan:
	for i := range len(mantissa) {
		switch c := mantissa[i]; {
		case c-'0' <= 9:
			if v.N, digits = v.N*10+int64(c-'0'), digits+1; point {
				v.Aux++
			}
		case c == '.' && !point:
			point = true
		case c|0x20 == 'e':
			var err error
			if exponent, err = strconv.Atoi(mantissa[i+1:]); err != nil {
				return v, false
			}
			mantissa = mantissa[:i]
			break scan
		default:
			return v, false
		}
	}
	if digits == 0 || digits > 4*MaxScale || exponent < -MaxScale || exponent > MaxScale {
		return v, false
	}
	if digits >= len(powersOfTen) {
		n, _ := new(big.Int).SetString(strings.Replace(mantissa, ".", "", 1), 10)
		v = ofBig(n, v.Aux)
	}
	if negative {
		v = NegateNumeric(v)
	}
	if v.Aux -= int32(exponent); v.Aux < 0 {
		v = ofBig(bigAt(v, 0), 0)
	}
	return v, true
}

func appendNumeric(b []byte, a Value) []byte {
	start := len(b)
	if a.S == "" {
		b = strconv.AppendInt(b, a.N, 10)
	} else {
		b = append(b, a.S...)
	}
	if b[start] == '-' {
		start++
	}

	scale := int(a.Aux)
	if scale == 0 {
		return b
	}
	if zeros := scale + 1 - (len(b) - start); zeros > 0 {
		b = slices.Insert(b, start, bytes.Repeat([]byte{'0'}, zeros)...)
	}
	return slices.Insert(b, len(b)-scale, '.')
}
