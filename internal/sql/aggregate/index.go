package aggregate

import (
	"math"
	"math/big"
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
)

// A valueIndex makes a result cheap to compute again after each change to the counted values of a slot. It is derived
// from those values, and is not stored.
type valueIndex struct {
	built bool
	// blocks has the values in order, for percentiles, min and max.
	blocks []block
	// sum is the exact sum of the finite floating-point values, and nonFinite counts the others.
	sum       *big.Float
	nonFinite int64
	// candidates replaces the counted values in a sliding frame; see extremes.go.
	candidates []candidate
}

type block struct {
	values []occurrence
	total  int64
}

// maxBlockLen balances the cost of an insertion, which moves half a block, against that of finding a position, which passes
// half of the blocks.
func (x *valueIndex) maxBlockLen() int { return min(max(32, len(x.blocks)), 512) }

func (*valueIndex) AppendBinary(b []byte) ([]byte, error) { return b, nil }

func (x *valueIndex) UnmarshalBinary([]byte) error {
	*x = valueIndex{}
	return nil
}

// add changes the number of occurrences of a value, which may become 0.
func (x *valueIndex) add(o occurrence, compare func(a, b value.Value) int) {
	if x.blocks == nil {
		x.blocks = []block{{[]occurrence{o}, o.times}}
		return
	}
	i, _ := slices.BinarySearchFunc(x.blocks[:len(x.blocks)-1], o, func(b block, o occurrence) int { return compare(b.values[len(b.values)-1].Value, o.Value) })
	b := &x.blocks[i]
	j, found := slices.BinarySearchFunc(b.values, o, func(a, b occurrence) int { return compare(a.Value, b.Value) })
	if b.total += o.times; !found {
		b.values = slices.Insert(b.values, j, o)
	} else if b.values[j].times += o.times; b.values[j].times == 0 {
		b.values = slices.Delete(b.values, j, j+1)
	}
	if len(b.values) == 0 {
		if x.blocks = slices.Delete(x.blocks, i, i+1); len(x.blocks) == 0 {
			x.blocks = nil
		}
	} else if len(b.values) > x.maxBlockLen() {
		half := len(b.values) / 2
		upper := block{values: slices.Clone(b.values[half:])}
		for _, moved := range upper.values {
			upper.total += moved.times
		}
		b.values, b.total = b.values[:half], b.total-upper.total
		x.blocks = slices.Insert(x.blocks, i+1, upper)
	}
}

// nth returns the value at a position that counts from 0.
func (x *valueIndex) nth(position int64) value.Value {
	for _, b := range x.blocks {
		if position >= b.total {
			position -= b.total
			continue
		}
		for _, o := range b.values {
			if position -= o.times; position < 0 {
				return o.Value
			}
		}
	}
	return value.Null
}

// exactBits is enough precision for the sum of any float64 values.
const exactBits = 2200

func (x *valueIndex) addFloat(o occurrence) {
	if x.sum == nil {
		x.sum = new(big.Float).SetPrec(exactBits)
	}
	if f := o.Float(); math.IsNaN(f - f) {
		x.nonFinite += o.times
	} else {
		term := new(big.Float).SetPrec(128).SetInt64(o.times)
		x.sum.Add(x.sum, term.Mul(term, big.NewFloat(f)))
	}
}
