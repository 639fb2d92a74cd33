package aggregate

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
)

// This file subtracts accumulators, so that a sliding window need not merge all its slices. The methods belong to every
// Combiner, because checkpoints record the type of a combiner.

// Unmerges reports whether subtraction leaves exactly the result of the remaining rows, for all calls.
func (c *Combiner) Unmerges() bool {
	return !slices.ContainsFunc(c.calls, func(call *boundCall) bool { return call.unmerge == nil || call.keepsForms })
}

// CanUnmerge reports whether an *Accumulator has the values of all its rows. After an edit of the query, a new aggregate lacks
// them.
func (c *Combiner) CanUnmerge(acc any) bool {
	a := acc.(*Accumulator)
	return a.Layout == c.initial.Layout && !slices.ContainsFunc(a.Slots, func(s Slot) bool { return s.Partial })
}

// ValueCounter returns a function that counts the different values that an *Accumulator keeps, as for count(DISTINCT). It
// returns nil if no call keeps values.
func (c *Combiner) ValueCounter() func(acc any) int {
	if !slices.ContainsFunc(c.calls, func(call *boundCall) bool { return call.counted }) {
		return nil
	}
	return func(acc any) (n int) {
		for _, s := range acc.(*Accumulator).Slots {
			if s.More != nil {
				n += len(s.More.Words) + len(s.More.Texts)
			}
		}
		return n
	}
}

// Unmerge implements [model.Unmerger].
func (c *Combiner) Unmerge(a, b Accumulator) Accumulator {
	for i, call := range c.calls {
		s, from := &a.Slots[i], &b.Slots[i]
		switch {
		case from.Count == 0:
		case call.counted:
			for _, o := range call.values(from) {
				call.count(s, o.Value, -o.times)
			}
		default:
			call.unmerge(s, from)
			s.Count -= from.Count
		}
	}
	return a
}

// unmergeByFolding is the unmerge function of a call whose running result is a sum in the form of its arguments.
func (c *Call) unmergeByFolding(s, from *Slot) { c.fold(s, from.Value, -1) }

// unmergeNumeric is the unmerge function of an exact sum.
func unmergeNumeric(s, from *Slot) { addNumeric(&s.Value, value.NegateNumeric(settled(from.Value)), 1) }

// hasFixedScale reports whether all numbers of a type have the same scale. Otherwise a sum keeps the largest scale of the
// values that were subtracted.
func hasFixedScale(t value.Type) bool {
	return t.Kind.IsInteger() || t.Kind == value.Numeric && t.Precision > 0
}
