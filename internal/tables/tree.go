package tables

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
)

// A Tree is the [GroupIndex] of a combiner that cannot subtract a value. It is a tree of partial accumulators over the
// group's list of values. A retraction leaves a hole and marks one path as stale, and the next pane recomputes that path.
// The tree preserves the order of the values, by which some combiners break ties.
//
// With two values per leaf and two children per node, retracting the 9 from a maximum recomputes the nodes with a star:
//
//	root:          9* -> 7
//	leaves:    5           9* -> 7
//	values:  5   2       9   7
//
// Invariant: a node that is not stale has the accumulator of the values below it, and the parent of a stale node is stale.
type Tree struct {
	*TreeCombiner
	account
	values    ValueIndex
	leafShift int         // a leaf covers 1<<leafShift positions
	levels    []treeLevel // from the leaves to the root; empty until the first pane
	tally     tally       // replaces the levels for a Tallier
}

type treeLevel struct {
	accs  backend.AccumulatorSlab
	stale []bool
}

// A TreeCombiner holds what the trees of an operator share.
type TreeCombiner struct {
	ListType
	// Partials is an empty slab of the combiner's accumulators.
	Partials backend.AccumulatorSlab
	// AddRange adds the values in [from, to) of a list to the accumulator *acc, except its holes.
	AddRange func(acc, list any, values *ValueIndex, from, to int)
	// Tallier is the combiner, if it implements that interface.
	Tallier Tallier
	// Firing is set while the result of a group with a tree is computed.
	Firing *Tree
}

const (
	defaultLeafShift = 4 // large leaves save memory, and adding a value is cheaper than merging
	fanoutShift      = 2
	// A group gets a tree when it has more than 2*minTreeValues values, and keeps it while it has minTreeValues.
	minTreeValues = 32
)

func (c *TreeCombiner) newTree(list any, leafShift int, memory account) *Tree {
	return &Tree{TreeCombiner: c, account: memory, values: NewValueIndex(list), leafShift: leafShift}
}

// FiringAccumulator returns a pointer to the accumulator of all values of the group that is firing, or nil if that group
// has no tree.
//
//go:noinline
func (c *TreeCombiner) FiringAccumulator(list any) any {
	t := c.Firing
	if t == nil {
		return nil
	}
	if len(t.levels) == 0 && t.tally.acc == nil {
		t.buildTally(list)
	}
	if t.tally.acc != nil {
		return t.tally.acc
	}
	if len(t.levels) == 0 {
		t.grow()
	}
	root := len(t.levels) - 1
	t.refresh(list, root, 0)
	return t.levels[root].accs.Value(0)
}

// ExplainsDifference reports whether a tree could have computed the emitted pane of a list, although adding its values in
// order gives the recomputed pane. Floating-point sums, for example, depend on how values are grouped.
func (c *TreeCombiner) ExplainsDifference(list, emitted, recomputed any, buildPane func() any) bool {
	if !c.isLongerThan(list, minTreeValues-1) {
		return false
	}
	panes := []any{recomputed}
	for shift := range defaultLeafShift + 1 {
		c.Firing = c.newTree(list, shift, account{})
		panes = append(panes, buildPane())
	}
	c.Firing = nil
	return differsByRounding(emitted, panes)
}

// nodeAt returns the node of a level that covers position i.
func (t *Tree) nodeAt(level, i int) int { return i >> (t.leafShift + level*fanoutShift) }

// grow adds stale nodes until the tree covers all positions.
func (t *Tree) grow() {
	last := t.values.End() - 1
	for level := 0; level == 0 || t.nodeAt(level-1, last) > 0; level++ {
		if level == len(t.levels) {
			t.levels = append(t.levels, treeLevel{accs: t.Partials.Like()})
		}
		l := &t.levels[level]
		for len(l.stale) <= t.nodeAt(level, last) {
			l.accs.New(backend.Entry(len(l.stale)))
			l.stale = append(l.stale, true)
		}
	}
}

// Add implements [GroupIndex].
func (t *Tree) Add(g Group, _ int) {
	i := t.values.End()
	t.values.Add()
	if t.tally.acc != nil {
		t.tally.change(t.At(g.Acc, i), 1)
		t.updateBytes()
	}
	if len(t.levels) == 0 {
		return
	}
	if t.nodeAt(0, i) == len(t.levels[0].stale) {
		t.grow()
		t.updateBytes()
	}
	for level, l := range t.levels {
		if node := t.nodeAt(level, i); !l.stale[node] {
			t.AddRange(l.accs.Value(backend.Entry(node)), g.Acc, &t.values, i, i+1)
		}
	}
}

// Remove implements [GroupIndex].
func (t *Tree) Remove(g Group, _ int, v any) bool {
	i := t.values.RemoveLast(&t.ListType, g.Acc, v)
	if i != None && t.tally.acc != nil {
		t.tally.change(t.At(g.Acc, i), -1)
	}
	t.updateBytes()
	if i == None {
		return false
	}

	// Up to half of the list is holes, which must not keep the memory that their values refer to.
	reflect.ValueOf(t.At(g.Acc, i)).Elem().SetZero()
	if t.values.IsSparse() {
		t.Compact(g)
		return true
	}
	for level, l := range t.levels {
		l.stale[t.nodeAt(level, i)] = true
	}
	return true
}

// updateBytes assumes that a partial accumulator is about as large as a short list.
func (t *Tree) updateBytes() {
	const leafBytes = 128
	partials := int64(t.values.End()>>t.leafShift) * leafBytes
	if t.tally.acc != nil {
		partials = int64(t.values.Len()) * tallyBytesPerValue
	}
	t.setBytes(t.values.index.bytes() + partials)
}

// IsWorthKeeping implements [GroupIndex].
func (t *Tree) IsWorthKeeping() bool { return t.values.Len() >= minTreeValues }

// refresh recomputes a node if it is stale.
func (t *Tree) refresh(list any, level, node int) {
	l := &t.levels[level]
	if !l.stale[node] {
		return
	}
	l.stale[node] = false
	n := backend.Entry(node)
	l.accs.Start(n)
	if level == 0 {
		t.AddRange(l.accs.Value(n), list, &t.values, node<<t.leafShift, min((node+1)<<t.leafShift, t.values.End()))
		return
	}

	below := &t.levels[level-1]
	end := min((node+1)<<fanoutShift, len(below.stale))
	for child := node << fanoutShift; child < end; child++ {
		t.refresh(list, level-1, child)
		l.accs.Merge(n, below.accs, backend.Entry(child))
	}
}

// Compact implements [GroupIndex].
func (t *Tree) Compact(g Group) {
	if t.values.Compact(g.Acc) {
		t.levels = nil
	}
}
