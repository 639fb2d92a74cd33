package tables

// A Tallier is a combiner whose accumulator cannot subtract a value, but which has a larger one that can. A [Tree] uses that
// tally in place of its nodes, because merging some accumulators, such as sketches, costs as much as adding their values.
// A tally is never stored or merged.
type Tallier interface {
	// NewTally returns a pointer to an empty accumulator that supports only Result, and a function that adds the value *v to
	// it, or removes the value if n is -1. Both are nil if the combiner has no tally.
	NewTally() (acc any, change func(v any, n int))
}

type tally struct {
	acc    any
	change func(v any, n int)
}

// tallyBytesPerValue is an estimate, for the state budget.
const tallyBytesPerValue = 64

// buildTally adds the values of a list to a new tally, if the combiner has one.
func (t *Tree) buildTally(list any) {
	if t.Tallier == nil {
		return
	}
	t.tally.acc, t.tally.change = t.Tallier.NewTally()
	if t.tally.acc == nil {
		return
	}
	for i := range t.values.End() {
		if !t.values.IsHole(i) {
			t.tally.change(t.At(list, i), 1)
		}
	}
	t.updateBytes()
}
