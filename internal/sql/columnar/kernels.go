package columnar

import (
	"math"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// A kernel applies an operator to two vectors of words or texts, and ignores their NULLs. It reports false if a result does
// not fit in a word, or would be an error.
type kernel func(out *vector.Builder, a, b *vector.Vector) bool

// keepsRepresentation reports whether e is a cast that changes no [value.Value].
func keepsRepresentation(e *expr.Expr) bool {
	if !e.IsCast() {
		return false
	}
	from := e.Args[0].Type.Kind
	switch to := e.Type.Kind; {
	case to.IsInteger():
		return from.IsInteger() && from <= to
	case to == value.Numeric:
		return isExact(from) && e.Type.Precision == 0
	}
	return from.IsTime() && e.Type.Kind.IsTime() && e.Type.Kind != value.Date && !e.DependsOnZone()
}

func isExact(k value.Kind) bool { return k.IsInteger() || k == value.Numeric }

// kernelOf returns the kernel of an operation, or nil.
func kernelOf(e *expr.Expr) kernel {
	if len(e.Args) != 2 {
		return nil
	}
	left := e.Args[0].Type.Kind
	right := e.Args[1].Type.Kind
	switch e.Op {
	case "=", "<>", "<", "<=", ">", ">=":
		return comparisonKernel(e.Op, left)
	case "+", "-", "*":
		if isExact(left) && isExact(right) {
			return exactKernel(e.Op, e.Type.Kind)
		}
		if left == value.Double && right == value.Double {
			return floatKernel(e.Op)
		}
	case "/", "%":
		if left.IsInteger() && right.IsInteger() && e.Type.Kind.IsInteger() {
			return divisionKernel(e.Op)
		}
	}
	if unit := e.TruncationUnit(); unit > 0 {
		return truncationKernel(unit)
	}
	return nil
}

func truncationKernel(unit int64) kernel {
	return func(out *vector.Builder, _, times *vector.Vector) bool {
		words := out.StartWords(len(times.Words), 0)
		var start int64 // of the latest time, because neighboring rows often share it
		for i, t := range times.Words {
			if uint64(t-start) >= uint64(unit) {
				start = value.FloorTo(t, unit)
			}
			words[i] = start
		}
		return true
	}
}

func bit(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func comparisonKernel(op string, k value.Kind) kernel {
	// The result of the operator if the first operand is less than, equal to, or greater than the second.
	results := [3]int64{bit(op[0] == '<'), bit(strings.HasSuffix(op, "=")), bit(strings.Contains(op, ">"))}
	switch {
	case k == value.Text && results[0] == results[2]:
		return func(out *vector.Builder, a, b *vector.Vector) bool {
			words := out.StartWords(len(a.Texts), 0)
			for i := range words {
				words[i] = results[bit(a.Texts[i] == b.Texts[i])]
			}
			return true
		}
	case k == value.Numeric || k.IsWord() && !k.IsFloat():
		var scales aligner
		return func(out *vector.Builder, a, b *vector.Vector) bool {
			x, y, ok := scales.align(a, b)
			if !ok {
				return false
			}
			words := out.StartWords(len(x), 0)
			for i := range words {
				words[i] = results[bit(x[i] >= y[i])+bit(x[i] > y[i])]
			}
			return true
		}
	case k.IsFloat():
		return func(out *vector.Builder, a, b *vector.Vector) bool {
			words := out.StartWords(len(a.Words), 0)
			hasNaN := false
			for i := range words {
				x := asFloat(a.Words[i])
				y := asFloat(b.Words[i])
				words[i] = results[bit(x >= y)+bit(x > y)]
				hasNaN = hasNaN || math.IsNaN(x) || math.IsNaN(y)
			}
			return !hasNaN
		}
	}
	return nil
}

func asFloat(word int64) float64 { return math.Float64frombits(uint64(word)) }

// An aligner gives two vectors of words the same scale.
type aligner struct{ scaled []int64 }

// align returns the words of both at the larger scale, and whether they fit.
func (s *aligner) align(a, b *vector.Vector) (x, y []int64, ok bool) {
	switch {
	case a.Scale < b.Scale:
		ok = s.multiply(a.Words, b.Scale-a.Scale)
		return s.scaled, b.Words, ok
	case a.Scale > b.Scale:
		ok = s.multiply(b.Words, a.Scale-b.Scale)
		return a.Words, s.scaled, ok
	}
	return a.Words, b.Words, true
}

// maxWordDigits is the exponent of the largest power of ten that fits in a word.
const maxWordDigits = 18

func (s *aligner) multiply(words []int64, digits int32) bool {
	if digits > maxWordDigits {
		return false
	}
	factor := int64(math.Pow10(int(digits)))
	limit := math.MaxInt64 / factor
	s.scaled = vector.Resize(s.scaled, len(words))
	for i, w := range words {
		if w > limit || w < -limit {
			return false
		}
		s.scaled[i] = w * factor
	}
	return true
}

// exactKernel returns the kernel of an operator on integers or numerics, whose results have the given kind.
func exactKernel(op string, k value.Kind) kernel {
	var scales aligner
	return func(out *vector.Builder, a, b *vector.Vector) bool {
		if op == "*" {
			words := out.StartWords(len(a.Words), a.Scale+b.Scale)
			return out.Scale <= value.MaxScale && multiplyWords(words, a.Words, b.Words) && fitIn(k, words)
		}
		x, y, ok := scales.align(a, b)
		if !ok {
			return false
		}
		words := out.StartWords(len(x), max(a.Scale, b.Scale))
		if op == "+" {
			return addWords(words, x, y) && fitIn(k, words)
		}
		return subtractWords(words, x, y) && fitIn(k, words)
	}
}

func addWords(sums, x, y []int64) (fit bool) {
	var overflows int64 // negative if a sum has a different sign than both its operands
	for i := range sums {
		sum := x[i] + y[i]
		sums[i] = sum
		overflows |= (x[i] ^ sum) & (y[i] ^ sum)
	}
	return overflows >= 0
}

func subtractWords(differences, x, y []int64) (fit bool) {
	var overflows int64
	for i := range differences {
		difference := x[i] - y[i]
		differences[i] = difference
		overflows |= (x[i] ^ y[i]) & (x[i] ^ difference)
	}
	return overflows >= 0
}

func multiplyWords(products, x, y []int64) (fit bool) {
	for i := range products {
		product, ok := value.MulInts(x[i], y[i])
		if !ok {
			return false
		}
		products[i] = product
	}
	return true
}

// divisionKernel returns the kernel of / or % on integers. It takes only positive divisors, which cannot fail.
func divisionKernel(op string) kernel {
	isRemainder := op == "%"
	return func(out *vector.Builder, a, b *vector.Vector) bool {
		words := out.StartWords(len(a.Words), 0)
		x := a.Words[:len(words)]
		for i, divisor := range b.Words[:len(words)] {
			switch {
			case divisor <= 0:
				return false
			case isRemainder:
				words[i] = x[i] % divisor
			default:
				words[i] = x[i] / divisor
			}
		}
		return true
	}
}

// fitIn reports whether all words are in the range of kind k.
func fitIn(k value.Kind, words []int64) bool {
	var limit int64
	switch k {
	case value.SmallInt:
		limit = math.MaxInt16
	case value.Int:
		limit = math.MaxInt32
	default:
		return true
	}
	var magnitudes int64
	for _, w := range words {
		magnitudes |= w ^ w>>63
	}
	return magnitudes <= limit
}

func floatKernel(op string) kernel {
	operator := op[0]
	return func(out *vector.Builder, a, b *vector.Vector) bool {
		words := out.StartWords(len(a.Words), 0)
		for i := range words {
			result := asFloat(a.Words[i])
			switch operator {
			case '+':
				result += asFloat(b.Words[i])
			case '-':
				result -= asFloat(b.Words[i])
			default:
				result *= asFloat(b.Words[i])
			}
			if math.IsInf(result, 0) {
				return false
			}
			words[i] = int64(math.Float64bits(result))
		}
		return true
	}
}
