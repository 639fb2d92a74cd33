package tables

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/model"
)

// An aggregation that cannot subtract a value keeps its values in lists, which are also their stored form. The indexes of
// this file let a change avoid visiting the other values.

// A Group is a key of a table, or a window of a key. Its fields point to the key and to its accumulator.
type Group struct{ Key, Acc any }

// A Pane is an emitted result that may have to be retracted. Contents points to it.
type Pane struct {
	Meta     model.Meta
	Contents any
}

func sortPanes(panes []Pane) {
	slices.SortStableFunc(panes, func(a, b Pane) int { return cmp.Compare(a.Meta.Pane.Index, b.Meta.Pane.Index) })
}

// latestOf returns the highest timestamp of the panes.
func latestOf(panes []Pane) model.Timestamp {
	latest := model.MinTimestamp
	for _, p := range panes {
		latest = max(latest, p.Meta.Timestamp)
	}
	return latest
}

// A GroupIndex speeds up the changes of one group. It is a *[Tree], a *[JoinIndex] or a *[ListIndex]. The port is
// the input that a value belongs to.
type GroupIndex interface {
	// Add records that a value was appended to the accumulator's list.
	Add(g Group, port int)
	// Remove retracts the last value that equals *v, and reports whether there was one. The value may stay in the
	// accumulator until Compact is called.
	Remove(g Group, port int, v any) bool
	// Compact makes the accumulator hold exactly the values that have not been retracted.
	Compact(g Group)
	// IsWorthKeeping reports whether the group is still large enough for an index.
	IsWorthKeeping() bool
	// Discard must be called when the index is no longer used.
	Discard()
}

// An Indexer decides which groups of an operator get an index. At most one of its first three fields is set.
type Indexer struct {
	// Trees is set for a combine that cannot subtract, Join for a join, and Lists for a GroupByKey.
	Trees *TreeCombiner
	Join  *Joiner
	Lists *ListType
	// Bytes is the memory of all indexes, which counts toward the budget for state. It may be nil.
	Bytes *int64
}

// An Arrival describes an element that a group is about to receive.
type Arrival struct {
	Port         int
	IsRetraction bool
	// Earlier is the number of elements that the group has received since its last pane. HasFired is set if it had a pane.
	Earlier  int64
	HasFired bool
}

// minChangesForListIndex is the number of changes between two panes above which hashing all values is cheaper than searching.
const minChangesForListIndex = 16

// Wants reports whether a group without an index should get one before an element arrives.
func (x *Indexer) Wants(g Group, a Arrival) bool {
	switch {
	case x.Trees != nil:
		return x.Trees.isLongerThan(g.Acc, 2*minTreeValues)
	case x.Join != nil:
		return x.Join.wantsIndex(g, a)
	}
	return a.IsRetraction && a.Earlier >= minChangesForListIndex && x.Lists.isLongerThan(g.Acc, MaxUnindexedValues)
}

// New returns the index of a group that has emitted the given panes. If it takes those over, it returns no remaining ones.
// It may call the functions of a join.
func (x *Indexer) New(g Group, a Arrival, emitted []Pane) (index GroupIndex, remaining []Pane) {
	memory := account{total: x.Bytes}
	switch {
	case x.Trees != nil:
		return x.Trees.newTree(g.Acc, defaultLeafShift, memory), emitted
	case x.Lists != nil:
		return &ListIndex{lists: x.Lists, values: NewValueIndex(g.Acc), account: memory}, emitted
	}

	var join *JoinIndex
	if a.Earlier == 0 { // the emitted results belong to the current rows
		join = x.Join.adopt(g, emitted)
	}
	if join == nil {
		join = x.Join.unjoinedIndex(g, emitted)
		remaining = emitted
	}
	join.account = memory
	return join, remaining
}

// An account is the share of one index in a total of bytes. The total is nil for an index that is used only briefly.
type account struct {
	total *int64
	own   int64
}

func (a *account) setBytes(n int64) {
	if a.total != nil {
		*a.total += n - a.own
	}
	a.own = n
}

// Discard implements [GroupIndex].
func (a *account) Discard() { a.setBytes(0) }

// A ListIndex is the [GroupIndex] of a GroupByKey. It lasts until the next pane, which visits all values anyway.
type ListIndex struct {
	account
	lists  *ListType
	values ValueIndex
}

// Add implements [GroupIndex].
func (x *ListIndex) Add(Group, int) { x.values.Add() }

// IsWorthKeeping implements [GroupIndex].
func (x *ListIndex) IsWorthKeeping() bool { return true }

// Remove implements [GroupIndex].
func (x *ListIndex) Remove(g Group, _ int, v any) bool {
	found := x.values.RemoveLast(x.lists, g.Acc, v) != None
	if x.values.IsSparse() {
		x.Compact(g)
	}
	x.setBytes(x.values.index.bytes())
	return found
}

// Compact implements [GroupIndex].
func (x *ListIndex) Compact(g Group) {
	if x.values.holes > 0 {
		reallocate(g.Acc, x.values.End()) // emitted panes alias the list
		x.values.Compact(g.Acc)
	}
}
