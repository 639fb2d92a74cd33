package tables

import "math"

// MaxUnindexedValues is the length of the longest list that is searched faster without an index.
const MaxUnindexedValues = 32

// Positions is the [Index] of a list without holes, whose values are replaced or exchanged. It finds the positions whose
// values may equal a given one, which is passed as a pointer:
//
//	for i := x.First(v); i < len(list); i = x.Next(i)
//
// Nil Positions return all positions, and ignore changes.
type Positions struct {
	hash  func(v any) uint64
	index Index
}

// NewPositions returns the positions of an empty list.
func NewPositions(hash func(v any) uint64) *Positions { return &Positions{hash: hash} }

// First returns the first candidate, or a number beyond the end of the list.
func (x *Positions) First(v any) int {
	if x == nil {
		return 0
	}
	return orBeyondEnd(x.index.First(x.hash(v)))
}

// Next returns the candidate after position i.
func (x *Positions) Next(i int) int {
	if x == nil {
		return i + 1
	}
	return orBeyondEnd(x.index.Next(i))
}

func orBeyondEnd(i int) int {
	if i == None {
		return math.MaxInt
	}
	return i
}

// Set records that *v was stored at position i, which may be just beyond the end of the list.
func (x *Positions) Set(i int, v any) {
	switch {
	case x == nil:
	case i == x.index.Len():
		x.index.Append(x.hash(v))
	default:
		x.index.Remove(i)
		x.index.Set(i, x.hash(v))
	}
}

// Swap records that two values were exchanged.
func (x *Positions) Swap(i, j int) {
	if i == j {
		return
	}
	spare := x.index.Len()
	x.index.links = append(x.index.links, link{next: None})
	x.index.Move(i, spare)
	x.index.Move(j, i)
	x.index.Move(spare, j)
	x.index.Truncate(spare)
}

// Remove records that the last value of the list was moved to position i, in place of the value there.
func (x *Positions) Remove(i int) {
	if x == nil {
		return
	}
	last := x.index.Len() - 1
	x.index.Remove(i)
	if i != last {
		x.index.Move(last, i)
	}
	x.index.Truncate(last)
}
