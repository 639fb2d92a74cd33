// Package exact sums the values of an input with retractions, for transforms.Sum and transforms.Mean. [Add] and its related
// functions sum floats, and [AddInt] sums 64-bit integers. An accumulator is a slice of the value type, which is nil at
// first, as aggregation.Retractor requires. Its layout is stored in checkpoints.
//
// Invariant: a retracted value leaves no rounding error, infinity or NaN. A result is rounded once.
package exact

import (
	"math"
	"math/big"
	"math/bits"
)

// A Number is any integer or float.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 |
		~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 |
		~float32 | ~float64
}

// The accumulator of a floating-point sum begins with four counts: of NaNs, positive infinities, negative infinities
// and all values. Each count is stored as a high and a low word. The rest of the accumulator is the sum of the finite
// values in base 4096: first the position of the least significant digit, then the digits, least significant first. A
// digit d at position p represents d*2^(12p-1074) and is between -4096 and 4096.
const (
	nanCountIndex = 2 * iota
	positiveInfCountIndex
	negativeInfCountIndex
	valueCountIndex
	lowestDigitPositionIndex
	firstDigitIndex = lowestDigitPositionIndex + 1

	bitsPerDigit      = 12
	minExponent       = -1074   // the exponent of the smallest float
	countLowWordLimit = 1 << 20 // limit of a count's low word; below 1<<24, up to which a float32 is exact
)

// Add adds the float *v to an accumulator.
func Add[N Number](into *[]N, v *N) { addSigned(into, *v, 1) }

// Retract subtracts the float *v from an accumulator.
func Retract[N Number](into *[]N, v *N) { addSigned(into, *v, -1) }

// addSigned adds v to an exact accumulator, or subtracts it if sign is -1.
func addSigned[N Number](acc *[]N, v N, sign int64) {
	if *acc == nil {
		*acc = make([]N, firstDigitIndex, firstDigitIndex+6)
	}
	f := float64(v)
	addToCount(*acc, valueCountIndex, N(1), sign)
	switch {
	case math.IsNaN(f):
		addToCount(*acc, nanCountIndex, N(1), sign)
	case math.IsInf(f, 1):
		addToCount(*acc, positiveInfCountIndex, N(1), sign)
	case math.IsInf(f, -1):
		addToCount(*acc, negativeInfCountIndex, N(1), sign)
	case f != 0:
		if f < 0 {
			f, sign = -f, -sign
		}
		fraction, exp := math.Frexp(f)
		mantissa := uint64(fraction * (1 << 53))
		zeros := bits.TrailingZeros64(mantissa)
		mantissa, exp = mantissa>>zeros, exp-53+zeros-minExponent
		position := exp / bitsPerDigit
		for m := mantissa << (exp % bitsPerDigit); m != 0; m >>= bitsPerDigit { // 53 bits, shifted by up to 11
			addToDigit(acc, position, float64(sign)*float64(m%(1<<bitsPerDigit)))
			position++
		}
		trimZeros(acc)
	}
}

// addToCount adds n to the count at index i, or subtracts it if sign is -1. The value n must be less than
// countLowWordLimit.
func addToCount[N Number](acc []N, i int, n N, sign int64) {
	if sign < 0 {
		acc[i+1] -= n
	} else {
		acc[i+1] += n
	}
	carry := countCarry(acc[i+1])
	acc[i] += carry
	acc[i+1] -= carry * carryUnit[N]()
}

// carryUnit returns countLowWordLimit converted to type N.
func carryUnit[N Number]() N {
	n := countLowWordLimit
	return N(n)
}

// countCarry returns the carry out of a count's low word n: 1, -1 or 0.
func countCarry[N Number](n N) N {
	switch u := carryUnit[N](); {
	case n >= u:
		return 1
	case n+u <= 0:
		return 0 - N(1)
	}
	return 0
}

// addToDigit adds d to the digit at the given position, and propagates the carry to higher digits.
func addToDigit[N Number](acc *[]N, position int, d float64) {
	for d != 0 {
		i := digitIndex(acc, position)
		sum := float64((*acc)[i]) + d
		d = 0
		switch {
		case sum >= 1<<bitsPerDigit:
			sum, d = sum-(1<<bitsPerDigit), 1
		case sum <= -(1 << bitsPerDigit):
			sum, d = sum+(1<<bitsPerDigit), -1
		}
		(*acc)[i] = N(sum)
		position++
	}
}

// digitIndex returns the index in acc of the digit at the given position, growing acc if needed.
func digitIndex[N Number](acc *[]N, position int) int {
	a := *acc
	if len(a) == firstDigitIndex {
		a[lowestDigitPositionIndex] = N(position)
	}
	first := int(a[lowestDigitPositionIndex])
	if extraDigits := first - position; extraDigits > 0 {
		oldLen := len(a)
		for range extraDigits {
			a = append(a, 0)
		}
		copy(a[firstDigitIndex+extraDigits:], a[firstDigitIndex:oldLen])
		clear(a[firstDigitIndex:][:extraDigits])
		first = position
		a[lowestDigitPositionIndex] = N(first)
	}
	i := firstDigitIndex + position - first
	for len(a) <= i {
		a = append(a, 0)
	}
	*acc = a
	return i
}

// trimZeros removes the accumulator's leading and trailing zero digits.
func trimZeros[N Number](acc *[]N) {
	a := *acc
	for len(a) > firstDigitIndex && a[len(a)-1] == 0 {
		a = a[:len(a)-1]
	}
	zeros := 0
	for firstDigitIndex+zeros < len(a) && a[firstDigitIndex+zeros] == 0 {
		zeros++
	}
	if zeros > 0 {
		a = append(a[:firstDigitIndex], a[firstDigitIndex+zeros:]...)
		a[lowestDigitPositionIndex] += N(zeros)
	}
	*acc = a
}

// Merge merges two exact accumulators by adding the second to the first.
func Merge[N Number](into, other *[]N) {
	from := *other
	if from == nil {
		return
	}
	if *into == nil {
		*into = append([]N(nil), from...)
		return
	}
	for _, i := range []int{nanCountIndex, positiveInfCountIndex, negativeInfCountIndex, valueCountIndex} {
		(*into)[i] += from[i]
		addToCount(*into, i, from[i+1], 1)
	}
	for i, d := range from[firstDigitIndex:] {
		addToDigit(into, int(from[lowestDigitPositionIndex])+i, float64(d))
	}
	trimZeros(into)
}

// countAt returns the count stored at index i of the accumulator.
func countAt[N Number](acc []N, i int) int64 {
	return int64(acc[i])*countLowWordLimit + int64(acc[i+1])
}

// nonFiniteSum returns the sum of all infinities and NaNs, and whether there are any.
func nonFiniteSum[N Number](acc []N) (sum float64, any bool) {
	nan, plus, minus := countAt(acc, nanCountIndex) > 0, countAt(acc, positiveInfCountIndex) > 0, countAt(acc, negativeInfCountIndex) > 0
	switch {
	case nan || plus && minus:
		return math.NaN(), true
	case plus:
		return math.Inf(1), true
	case minus:
		return math.Inf(-1), true
	}
	return 0, false
}

// finiteSum returns the sum of all finite values.
func finiteSum[N Number](acc []N) *big.Float {
	sum := new(big.Int)
	for i := len(acc) - 1; i >= firstDigitIndex; i-- {
		sum.Lsh(sum, bitsPerDigit).Add(sum, big.NewInt(int64(acc[i])))
	}
	total := new(big.Float).SetInt(sum)
	return total.SetMantExp(total, int(acc[lowestDigitPositionIndex])*bitsPerDigit+minExponent)
}

// Sum returns the sum in an exact accumulator, rounded only once.
func Sum[N Number](accPtr *[]N) N {
	acc := *accPtr
	if acc == nil {
		return 0
	}
	if f, nonFinite := nonFiniteSum(acc); nonFinite {
		return N(f)
	}
	total := finiteSum(acc)
	large := 1 << 24
	if N(large)+1 == N(large) { // a float32
		f, _ := total.Float32()
		return N(f)
	}
	f, _ := total.Float64()
	return N(f)
}

// Mean returns the mean of an exact accumulator, even if the sum would overflow a float.
func Mean[N Number](accPtr *[]N) float64 {
	acc := *accPtr
	if acc == nil || countAt(acc, valueCountIndex) == 0 {
		return math.NaN()
	}
	if f, nonFinite := nonFiniteSum(acc); nonFinite {
		return f
	}
	return divideToFloat64(finiteSum(acc), countAt(acc, valueCountIndex))
}

func divideToFloat64(total *big.Float, n int64) float64 {
	precision := total.Prec() + 128 // the extra bits prevent double rounding in the conversion to float64
	f, _ := new(big.Float).SetPrec(precision).Quo(total, new(big.Float).SetInt64(n)).Float64()
	return f
}

// AddInt adds *v to an accumulator of integers, which holds their count and the low and high halves of a 128-bit sum.
func AddInt[N Number](into *[]N, v *N) {
	if *into == nil {
		*into = make([]N, 3)
	}
	a := *into
	low, carry := bits.Add64(uint64(a[1]), uint64(*v), 0)
	high, _ := bits.Add64(uint64(a[2]), signExtension(*v), carry)
	a[0], a[1], a[2] = a[0]+1, N(low), N(high)
}

// RetractInt is the inverse of AddInt.
func RetractInt[N Number](into *[]N, v *N) {
	if *into == nil {
		*into = make([]N, 3)
	}
	a := *into
	low, borrow := bits.Sub64(uint64(a[1]), uint64(*v), 0)
	high, _ := bits.Sub64(uint64(a[2]), signExtension(*v), borrow)
	a[0], a[1], a[2] = a[0]-1, N(low), N(high)
}

// MergeInts adds the second accumulator of integers to the first.
func MergeInts[N Number](into, from *[]N) {
	a, b := *into, *from
	switch {
	case b == nil:
	case a == nil:
		*into = append([]N(nil), b...)
	default:
		low, carry := bits.Add64(uint64(a[1]), uint64(b[1]), 0)
		high, _ := bits.Add64(uint64(a[2]), uint64(b[2]), carry)
		a[0], a[1], a[2] = a[0]+b[0], N(low), N(high)
	}
}

// MeanOfInts returns the mean of an accumulator of integers.
func MeanOfInts[N Number](acc *[]N) float64 {
	a := *acc
	if a == nil || a[0] == 0 {
		return math.NaN()
	}
	sum := big.NewInt(int64(a[2]))
	sum.Lsh(sum, 64).Add(sum, new(big.Int).SetUint64(uint64(a[1])))
	return divideToFloat64(new(big.Float).SetInt(sum), int64(a[0]))
}

// signExtension returns the high half of v, extended to 128 bits.
func signExtension[N Number](v N) uint64 {
	if v < 0 {
		return math.MaxUint64
	}
	return 0
}
