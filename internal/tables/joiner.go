package tables

import (
	"reflect"

	"github.com/millrace/millrace/model"
)

// A JoinKind specifies which results a join emits.
type JoinKind struct {
	// Pairs is set if each pair of matching values has a result.
	Pairs bool
	// Matched is set if each left value that has a match has one result, as in a semi join.
	Matched bool
	// Unmatched specifies, for each side, whether a value without a match has a result. Such results are delayed until
	// the end of the window.
	Unmatched [2]bool
}

// EmitsAlone reports whether a value of the given side has a result without a partner.
func (k JoinKind) EmitsAlone(side int, matched bool) bool {
	if matched {
		return k.Matched && side == 0
	}
	return k.Unmatched[side]
}

// NeedsWholeKeys reports whether the join would give wrong results if the values of a key were divided among tasks.
func (k JoinKind) NeedsWholeKeys(hasPredicate bool) bool {
	return k.Matched || hasPredicate && k.Unmatched != [2]bool{}
}

// A Verdict is the outcome of a join's predicate for two values.
type Verdict uint8

const (
	// PairDiffers means that the values do not match.
	PairDiffers Verdict = iota
	// PairMatches means that they match.
	PairMatches
	// PairFails means that the predicate failed. Such a pair has a result of its own. Neither value is unmatched, but a semi
	// join needs another match.
	PairFails
)

// A Joiner has the functions of a join. Values, keys and results are pointers, and a nil value is an absent side.
type Joiner struct {
	JoinKind
	Sides   [2]ListType
	Results ListType
	// ResultList is the type of a pane, which is a slice of results.
	ResultList reflect.Type
	// Lists returns the two lists of an accumulator.
	Lists func(acc any) [2]any
	// Match is nil if all pairs match.
	Match   func(key any, values [2]any) Verdict
	Compute func(result, key any, values [2]any)
	Emit    func(m *model.Meta, result any)
	// ComputeFailed computes the result for PairFails. It is nil if an error of Match fails the task.
	ComputeFailed func(result any, values [2]any)

	// The scratch space of JoinIndex: the cells to retract and to emit, and those of the current part.
	stale, fresh         []int32
	stalePart, freshPart span
}

// A span is the range [from, to) of a list.
type span struct{ from, to int }

// wantsIndex reports false while a whole pane costs no more than its changes.
func (j *Joiner) wantsIndex(g Group, a Arrival) bool {
	if !a.HasFired && !a.IsRetraction {
		return false
	}
	return j.hasSeveral(g) || !a.IsRetraction && j.Sides[a.Port].isLongerThan(j.Lists(g.Acc)[a.Port], 0)
}

// hasSeveral reports whether a side of a group has more than one row.
func (j *Joiner) hasSeveral(g Group) bool {
	lists := j.Lists(g.Acc)
	return j.Sides[0].isLongerThan(lists[0], 1) || j.Sides[1].isLongerThan(lists[1], 1)
}

// HasResults reports whether the panes hold the results of a group's rows, in any order.
func (j *Joiner) HasResults(g Group, panes []Pane) bool { return j.adopt(g, panes) != nil }

// HasUnmatched reports whether a group has a value of an outer side without a match.
func (j *Joiner) HasUnmatched(g Group) bool {
	lists := j.Lists(g.Acc)
	for side, isOuter := range j.Unmatched {
		for i := 0; isOuter && j.Sides[side].isLongerThan(lists[side], i); i++ {
			if !j.hasMatch(g.Key, lists, side, i) {
				return true
			}
			if j.Match == nil { // one value stands for all
				break
			}
		}
	}
	return false
}

func (j *Joiner) hasMatch(key any, lists [2]any, side, i int) bool {
	var pair [2]any
	pair[side] = j.Sides[side].At(lists[side], i)
	other := 1 - side
	for n := 0; ; n++ {
		pair[other] = j.Sides[other].At(lists[other], n)
		if pair[other] == nil {
			return false
		}
		if j.Match == nil || j.Match(key, pair) != PairDiffers {
			return true
		}
	}
}

// tracksPairs reports whether a change must visit the rows of the other side. Otherwise a row is matched if the other side
// has any row.
func (j *Joiner) tracksPairs() bool { return j.Pairs || j.Match != nil }

// countsMatches reports whether left rows count their partners, instead of having a cell for each.
func (j *Joiner) countsMatches() bool { return !j.Pairs && j.Match != nil }
