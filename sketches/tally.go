package sketches

import (
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
)

// A registerTally is a HyperLogLog sketch from which hashes can be removed. A change and an estimate take constant time.
//
// The first bits of a hash select a register, and its rank is the position of the first set bit after those. The value of a
// register is its highest rank. The tally counts the hashes of each rank, so it finds the next highest after a removal.
//
// Its estimates equal those of [Registers], because an upgrade compares them. A sketch counts its sparse codes until their
// list needs more bytes than the registers, at about 7,650 values, so the tally also tracks the size of that list.
type registerTally struct {
	hashes  map[uint32]int32     // by sparse code
	codes   map[uint32]int32     // by register and rank
	ranks   map[uint32]uint64    // by register: a bit for each rank that occurs
	byValue [1 << rankBits]int32 // the number of registers with each value
	// sparse has the keys of hashes. It is nil until their number alone does not determine the estimator.
	sparse *sparseList
}

const (
	registerBits = 14
	registers    = 1 << registerBits
	sparseBits   = 25
	rankBits     = 6
)

func newRegisterTally() *registerTally {
	t := &registerTally{hashes: map[uint32]int32{}, codes: map[uint32]int32{}, ranks: map[uint32]uint64{}}
	t.byValue[0] = registers
	return t
}

// change adds a hash, or removes it if n is -1.
func (t *registerTally) change(hash uint64, n int) {
	register := uint32(hash >> (64 - registerBits))
	rank := uint32(min(bits.LeadingZeros64(hash<<registerBits), 64-registerBits) + 1)
	code := sparseCode(hash, rank)
	if !changeCount(t.hashes, code, n) {
		return
	}
	if len(t.hashes) > 2*registers { // far enough from the limit that the list is rarely built again
		t.sparse = nil
	}
	if t.sparse != nil {
		t.sparse.toggle(code)
	}
	if !changeCount(t.codes, register<<rankBits|rank, n) {
		return
	}

	before := t.ranks[register]
	after := before ^ 1<<(rank-1)
	t.ranks[register] = after
	t.byValue[bits.Len64(before)]--
	t.byValue[bits.Len64(after)]++
}

// changeCount adds n to a count, and reports whether the key has appeared or disappeared.
func changeCount(counts map[uint32]int32, key uint32, n int) bool {
	before := counts[key]
	after := before + int32(n)
	if after == 0 {
		delete(counts, key)
		return true
	}
	counts[key] = after
	return before == 0
}

// isSparse reports whether a sketch of the same hashes would still have its list of codes.
func (t *registerTally) isSparse() bool {
	switch n := len(t.hashes); {
	case n*binary.MaxVarintLen32 <= registers:
		return true
	case n > registers:
		return false
	case t.sparse == nil:
		t.sparse = newSparseList(slices.Sorted(maps.Keys(t.hashes)))
	}
	return t.sparse.bytes <= registers
}

func (t *registerTally) estimate() int64 {
	if t.isSparse() { // linear counting
		const slots = 1 << sparseBits
		return int64(slots * math.Log(slots/float64(slots-len(t.hashes))))
	}

	sum := 0.0
	for value, n := range t.byValue {
		sum += float64(n) / float64(uint64(1)<<value)
	}
	const alpha = 0.7213 / (1 + 1.079/registers)
	empty := float64(t.byValue[0])
	return int64(math.Round(alpha * registers * (registers - empty) / (sum + biasCorrection(empty))))
}

// biasCorrection is the function β of the LogLog-Beta estimator, for a number of empty registers. The coefficients must be
// those that package hyperloglog uses for registerBits.
func biasCorrection(empty float64) float64 {
	x := math.Log(empty + 1)
	polynomial := 0.0
	for _, c := range [...]float64{0.000449704299509437, -0.00599583540511831, 0.0431106699492820, -0.116710521803686, 0.203015527328432, 0.185796293324165, 0.00978811941207509} {
		polynomial = (polynomial + c) * x
	}
	return polynomial - 0.371009760230692*empty
}
