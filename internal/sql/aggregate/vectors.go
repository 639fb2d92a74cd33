package aggregate

import (
	"slices"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// This file adds column batches to many groups at once. The slots of all groups are in one slice: those of group g start at
// g times the number of calls.

// A kernel names a loop that folds words without calling the function of an aggregate for each.
type kernel uint8

const (
	noKernel kernel = iota
	countKernel
	sumKernel
	floatSumKernel
	minKernel
	maxKernel
)

// A BatchCombiner computes the aggregates of an input without retractions.
type BatchCombiner struct {
	*Combiner
	// Inputs has the expression of each column of its input.
	Inputs []*expr.Expr
	// Distinct has the columns that must have each value only once per group. Rows with such a value must be NULL in all
	// other columns, and all other rows must be NULL in it.
	Distinct []int
}

// BatchCombiner returns the combiner of the groups for column batches. It leaves DISTINCT to the caller where it can,
// because one table of all groups and values is much smaller than a set for each group.
func (g Groups) BatchCombiner() *BatchCombiner {
	var substitutes, originals []*expr.Expr
	g.Calls = slices.Clone(g.Calls)
	for i, call := range g.Calls {
		if !call.distinct || call.fold == nil || call.followsOrder || call.isSketch || call.normalize != nil {
			continue
		}
		if call.arg.Type.Kind.IsFloat() && !call.IsCount() {
			continue
		}
		if !slices.ContainsFunc(originals, call.arg.Equal) {
			originals = append(originals, call.arg)
			substitutes = append(substitutes, expr.Of(&expr.Column{Type: call.arg.Type}))
		}
		plain := *call
		plain.distinct = false
		plain.arg = substitutes[slices.IndexFunc(originals, call.arg.Equal)]
		g.Calls[i] = &plain
	}

	// count(*) must not count the rows that only have a distinct value.
	for i, call := range g.Calls {
		if call.arg == nil && originals != nil {
			counting := *call
			counting.arg = expr.Int(1)
			g.Calls[i] = &counting
		}
	}

	combiner, args, optional := g.Combiner()
	c := &BatchCombiner{Combiner: combiner.(*Combiner), Inputs: slices.Concat(args, optional)}
	for i, substitute := range substitutes {
		column := slices.Index(c.Inputs, substitute)
		c.Inputs[column] = originals[i]
		c.Distinct = append(c.Distinct, column)
	}
	return c
}

// Width returns the number of slots of a group. They start as zero values.
func (c *BatchCombiner) Width() int { return len(c.calls) }

// KeepsValues reports whether the slots of a group can grow with its rows.
func (c *BatchCombiner) KeepsValues() bool {
	return slices.ContainsFunc(c.calls, func(call *boundCall) bool { return call.counted })
}

// NeedsRows reports whether the input must be passed to AddRow, because the tie-breaker of a row depends on all its columns.
func (c *BatchCombiner) NeedsRows() bool { return c.ordered != nil }

func (c *BatchCombiner) accumulator(slots []Slot) Accumulator {
	return Accumulator{Layout: c.initial.Layout, Slots: slots}
}

// AddRow adds a row to the slots of one group, which may retain it.
func (c *BatchCombiner) AddRow(slots []Slot, r value.Row) { c.Add(c.accumulator(slots), r) }

// MergeSlots adds the slots of one group to those of another.
func (c *BatchCombiner) MergeSlots(to, from []Slot) { c.Merge(c.accumulator(to), c.accumulator(from)) }

// AppendResult is like [Combiner.Result], for the slots of one group.
func (c *Combiner) AppendResult(b []byte, slots []Slot) []byte {
	start := len(b)
	b = value.StartRow(b, len(c.calls))
	for i, call := range c.calls {
		b = value.Set(b, start, i, call.Type.Kind, call.resultOf(&slots[i]))
	}
	return b
}

// AddVectors adds each row of the columns to its group.
func (c *BatchCombiner) AddVectors(slots []Slot, groups []int32, columns []vector.Vector) {
	for i, call := range c.calls {
		f := folder{call: call, slots: slots[i:], width: len(c.calls), groups: groups}
		if call.column < 0 {
			f.countRows()
		} else {
			f.fold(&columns[call.column])
		}
	}
}

// A folder adds a vector to one aggregate of each group.
type folder struct {
	call   *boundCall
	slots  []Slot
	width  int
	groups []int32
}

func (f *folder) slot(row int) *Slot { return &f.slots[int(f.groups[row])*f.width] }

func (f *folder) countRows() {
	if len(f.slots) <= f.width { // there is only one group
		f.slots[0].Count += int64(len(f.groups))
		return
	}
	for row := range f.groups {
		f.slot(row).Count++
	}
}

func (f *folder) fold(v *vector.Vector) {
	switch kernel := f.call.kernel; {
	case f.call.counted:
		f.foldValues(v)
	case kernel == countKernel && !v.MayHaveNulls():
		f.countRows()
	case v.Words == nil:
		f.foldValues(v)
	case kernel == sumKernel:
		f.sumWords(v)
	case kernel == floatSumKernel:
		f.sumFloats(v)
	case (kernel == minKernel || kernel == maxKernel) && !f.call.Type.Kind.IsFloat():
		f.pickWords(v, kernel == maxKernel)
	default:
		f.foldValues(v)
	}
}

func (f *folder) foldValues(values *vector.Vector) {
	for row := range f.groups {
		v := values.At(row)
		if v.Null {
			continue
		}

		// A text that a slot keeps would otherwise retain the whole page or batch that it is part of.
		s := f.slot(row)
		if f.call.counted {
			v.S = strings.Clone(v.S)
		}
		f.call.applyValue(s, v, 1)
		if v.S != "" && unsafe.StringData(s.Value.S) == unsafe.StringData(v.S) {
			s.Value.S = strings.Clone(s.Value.S)
		}
	}
}

func (f *folder) sumWords(v *vector.Vector) {
	for row, n := range v.Words {
		if v.Nulls != nil && v.Nulls[row] {
			continue
		}
		s := f.slot(row)
		sum, fits := value.AddInts(s.Value.N, n)
		if fits && s.Value.Aux == v.Scale && s.Value.S == "" {
			s.Value.N = sum
		} else {
			f.call.fold(s, value.Value{N: n, Aux: v.Scale}, 1)
		}
		s.Count++
	}
}

func (f *folder) sumFloats(v *vector.Vector) {
	for row, n := range v.Words {
		if v.Nulls != nil && v.Nulls[row] {
			continue
		}
		s := f.slot(row)
		term := value.Value{N: n}
		if sum := s.Value.Float() + term.Float(); isNotFinite(sum) {
			f.call.fold(s, term, 1) // it reports an overflow
		} else {
			s.Value.N = value.OfFloat(sum).N
		}
		s.Count++
	}
}

func (f *folder) pickWords(v *vector.Vector, picksLargest bool) {
	for row, n := range v.Words {
		if v.Nulls != nil && v.Nulls[row] {
			continue
		}
		s := f.slot(row)
		switch {
		case s.Count == 0 || s.Value.Aux != v.Scale || s.Value.S != "":
			f.call.fold(s, value.Value{N: n, Aux: v.Scale}, 1)
		case picksLargest:
			s.Value.N = max(s.Value.N, n)
		default:
			s.Value.N = min(s.Value.N, n)
		}
		s.Count++
	}
}
