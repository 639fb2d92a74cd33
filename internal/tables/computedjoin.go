package tables

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/model"
)

// A ComputedJoin is the [GroupIndex] of a join whose results can be computed again, as in SQL. It emits the same changes as a
// [JoinIndex], with memory for each row instead of each pair.
//
// A retraction must have the timestamp and pane of its result. A pair is emitted when the later of its rows arrives, so each
// row records one pane, and a pair has the later of the two:
//
//	                  right 0, pane 1   right 1, pane 3
//	left 0, pane 0    pane 1            pane 3
//	left 1, pane 2    pane 2            pane 3
//
// If right 0 is replaced, the join visits the left rows. It retracts the pair with left 0 in pane 1 and that with left 1 in
// pane 2, and emits two pairs in pane 4, which the new row records.
//
// A row with a result of its own, in an outer, semi or anti join, has no emitted pairs. It records the pane of that result.
//
// Invariants: all changes between two panes belong to one side. A removed row stays in its list until the pane is complete.
type ComputedJoin struct {
	*Joiner
	account
	values [2]ValueIndex
	rows   [2][]computedRow // by position in the accumulator's lists
	latest model.Timestamp  // the highest timestamp of any pane

	// The change since the last pane: its side, and the positions of its rows.
	side           int
	added, removed []int32
	wasEmpty       bool
	// isUnjoined is set if the rows of the other side have no results yet.
	isUnjoined bool

	// The progress of the pane: the next row of the other side, and whether there has been a new result.
	nextPartner int
	hasFresh    bool
}

type computedRow struct {
	rowPane
	matches int32 // the number of partners, if the join needsMatchCounts
	isAlone bool  // the row has a result of its own
	isNew   bool
}

// A rowPane identifies a pane by its index plus one. The zero value is earlier than all panes.
type rowPane struct {
	number int64
	at     model.Timestamp
}

// A resultRows has the positions of the rows of a result. One of them may be None.
type resultRows [2]int32

func aloneOn(side int, position int32) resultRows {
	rows := resultRows{None, None}
	rows[side] = position
	return rows
}

// newComputed returns an index whose rows have no results.
func (j *Joiner) newComputed(g Group, latest model.Timestamp) *ComputedJoin {
	x := &ComputedJoin{Joiner: j, latest: latest}
	for side, list := range j.Lists(g.Acc) {
		x.values[side] = NewValueIndex(list)
		x.rows[side] = make([]computedRow, x.values[side].End())
	}
	return x
}

// unjoinedComputed returns an index whose first pane has all results. The given side is about to change.
func (j *Joiner) unjoinedComputed(g Group, side int, emitted []Pane) *ComputedJoin {
	x := j.newComputed(g, latestOf(emitted))
	x.side = side
	x.isUnjoined = true
	for i := range x.rows[side] {
		x.rows[side][i].isNew = true
		x.added = append(x.added, int32(i))
	}
	return x
}

// noteChange must be called before a side changes.
func (x *ComputedJoin) noteChange(side, length int) {
	if len(x.added)+len(x.removed) == 0 {
		x.side = side
		x.wasEmpty = length == 0
	}
}

// Add implements [GroupIndex].
func (x *ComputedJoin) Add(_ Group, side int) {
	x.noteChange(side, x.values[side].Len())
	x.values[side].Add()
	x.added = append(x.added, int32(len(x.rows[side])))
	x.rows[side] = append(x.rows[side], computedRow{isNew: true})
}

// Remove implements [GroupIndex].
func (x *ComputedJoin) Remove(g Group, side int, v any) bool {
	x.noteChange(side, x.values[side].Len())
	i := x.values[side].RemoveLast(&x.Sides[side], x.Lists(g.Acc)[side], v)
	if i != None && !x.rows[side][i].isNew {
		x.removed = append(x.removed, int32(i))
	}
	return i != None
}

// IsWorthKeeping implements [GroupIndex]. Even an empty key needs its index, to retract the results of the removed rows.
func (x *ComputedJoin) IsWorthKeeping() bool { return true }

// isSmall reports whether the results of the key take less memory than its index.
func (x *ComputedJoin) isSmall() bool { return x.values[0].Len() <= 1 && x.values[1].Len() <= 1 }

// Compact implements [GroupIndex].
func (x *ComputedJoin) Compact(g Group) {
	x.compactSide(g, 0)
	x.compactSide(g, 1)
}

func (x *ComputedJoin) compactSide(g Group, side int) {
	values := &x.values[side]
	if values.Len() == values.End() {
		return
	}
	kept := x.rows[side][:0]
	for i, r := range x.rows[side] {
		if !values.IsHole(i) {
			kept = append(kept, r)
		}
	}
	if isOversized(len(kept), cap(kept)) {
		kept = slices.Clone(kept)
	}
	x.rows[side] = kept
	values.Compact(x.Lists(g.Acc)[side])
}

// beginPane prepares the calls of nextPart.
func (x *ComputedJoin) beginPane(g Group) {
	changed := &x.values[x.side]
	x.added = slices.DeleteFunc(x.added, func(i int32) bool { return changed.IsHole(int(i)) })
	x.skipUnchanged(g)
	x.hasFresh = false

	other := 1 - x.side
	changesPairs := len(x.added)+len(x.removed) > 0 && x.tracksPairs()
	changesAlone := x.mayBeAlone(other) && x.wasEmpty != (changed.Len() == 0)
	x.nextPartner = len(x.rows[other])
	if changesPairs || changesAlone || x.isUnjoined {
		x.nextPartner = 0
	}
}

// skipUnchanged lets a row that replaces an equal one keep the results of that.
func (x *ComputedJoin) skipUnchanged(g Group) {
	if len(x.added) != len(x.removed) {
		return
	}
	values := &x.Sides[x.side]
	list := x.Lists(g.Acc)[x.side]
	rows := x.rows[x.side]
	n := 0
	for i, old := range x.removed {
		now := x.added[i]
		if values.Equal(values.At(list, int(old)), values.At(list, int(now))) {
			rows[now] = rows[old]
			continue
		}
		x.removed[n] = old
		x.added[n] = now
		n++
	}
	x.removed = x.removed[:n]
	x.added = x.added[:n]
}

// nextPart lists the results to retract and to emit for the next partners, until there are about limit. It returns their
// number.
func (x *ComputedJoin) nextPart(g Group, limit int) (size int, isLast bool) {
	x.staleRows = x.staleRows[:0]
	x.freshRows = x.freshRows[:0]
	lists := x.Lists(g.Acc)
	other := 1 - x.side
	for ; x.nextPartner < len(x.rows[other]); x.nextPartner++ {
		if size := len(x.staleRows) + len(x.freshRows); size >= limit {
			return size, false
		}
		if !x.values[other].IsHole(x.nextPartner) {
			x.visitPartner(g.Key, lists, int32(x.nextPartner))
		}
	}

	// Whether a new row has a match is known only now.
	for _, i := range x.removed {
		if x.rows[x.side][i].isAlone {
			x.staleRows = append(x.staleRows, aloneOn(x.side, i))
		}
	}
	for _, i := range x.added {
		x.updateAlone(x.side, i)
	}
	return len(x.staleRows) + len(x.freshRows), true
}

// visitPartner lists the changes for a row of the unchanged side.
func (x *ComputedJoin) visitPartner(key any, lists [2]any, position int32) {
	other := 1 - x.side
	partner := &x.rows[other][position]
	pair := aloneOn(other, position)
	for _, i := range x.removed {
		pair[x.side] = i
		if !x.isMatch(key, lists, pair) {
			continue
		}
		partner.matches--
		if x.Pairs {
			x.staleRows = append(x.staleRows, pair)
		}
	}
	for _, i := range x.added {
		pair[x.side] = i
		if !x.isMatch(key, lists, pair) {
			continue
		}
		partner.matches++
		x.rows[x.side][i].matches++
		if x.Pairs {
			x.freshRows = append(x.freshRows, pair)
		}
	}
	x.updateAlone(other, position)
}

func (x *ComputedJoin) isMatch(key any, lists [2]any, pair resultRows) bool {
	return x.Match == nil || x.Match(key, x.valuesOf(lists, pair)) == PairMatches
}

func (x *ComputedJoin) valuesOf(lists [2]any, rows resultRows) (values [2]any) {
	for side, i := range rows {
		if i != None {
			values[side] = x.Sides[side].At(lists[side], int(i))
		}
	}
	return values
}

// wantsAlone reports whether a row should have a result of its own.
func (x *ComputedJoin) wantsAlone(side int, r *computedRow) bool {
	if x.Match == nil {
		return x.EmitsAlone(side, x.values[1-side].Len() > 0)
	}
	return x.EmitsAlone(side, r.matches > 0)
}

// updateAlone lists the result that a row has without a partner, if it appears or disappears.
func (x *ComputedJoin) updateAlone(side int, position int32) {
	r := &x.rows[side][position]
	wanted := x.wantsAlone(side, r)
	switch {
	case wanted && !r.isAlone:
		x.freshRows = append(x.freshRows, aloneOn(side, position))
	case !wanted && r.isAlone:
		x.staleRows = append(x.staleRows, aloneOn(side, position))
	}
	r.isAlone = wanted
}

// retractStale emits the retractions of the current part. It sets *m to the metadata of each.
func (x *ComputedJoin) retractStale(g Group, m *model.Meta) {
	lists := x.Lists(g.Acc)
	for _, rows := range x.staleRows {
		x.setMeta(m, rows)
		m.Pane.Retraction = true
		x.Emit(m, x.compute(g.Key, x.valuesOf(lists, rows)))
	}
}

// emitFresh emits the new results of the current part.
func (x *ComputedJoin) emitFresh(g Group, m *model.Meta) {
	x.latest = m.Timestamp
	x.hasFresh = x.hasFresh || len(x.freshRows) > 0
	pane := rowPane{number: m.Pane.Index + 1, at: m.Timestamp}
	lists := x.Lists(g.Acc)
	for _, rows := range x.freshRows {
		side := x.side
		if rows[side] == None {
			side = 1 - side
		}
		x.rows[side][rows[side]].rowPane = pane
		x.Emit(m, x.compute(g.Key, x.valuesOf(lists, rows)))
	}
}

// setMeta sets *m to the metadata that a result was emitted with.
func (x *ComputedJoin) setMeta(m *model.Meta, rows resultRows) {
	var pane rowPane
	for side, i := range rows {
		if i != None && x.rows[side][i].number > pane.number {
			pane = x.rows[side][i].rowPane
		}
	}
	*m = model.Meta{Timestamp: pane.at, Window: model.GlobalWindow, Pane: earlyPane(pane.number - 1)}
}

// endPane completes the change, and reports whether it had new results.
func (x *ComputedJoin) endPane(g Group) (hadResults bool) {
	for _, i := range x.added {
		x.rows[x.side][i].isNew = false
	}
	x.added = emptiedPositions(x.added)
	x.removed = emptiedPositions(x.removed)
	x.isUnjoined = false
	if x.values[x.side].IsSparse() {
		x.compactSide(g, x.side)
	}

	rows := int64(cap(x.rows[0])+cap(x.rows[1])) * int64(unsafe.Sizeof(computedRow{}))
	x.setBytes(rows + x.values[0].index.bytes() + x.values[1].index.bytes())
	return x.hasFresh
}

func emptiedPositions(positions []int32) []int32 {
	if cap(positions) > maxReusedLen {
		return nil
	}
	return positions[:0]
}

// eachResult calls visit for each current result. The index must be compact.
func (x *ComputedJoin) eachResult(g Group, visit func(m *model.Meta, result any)) {
	lists := x.Lists(g.Acc)
	var meta model.Meta
	emit := func(rows resultRows) {
		x.setMeta(&meta, rows)
		visit(&meta, x.compute(g.Key, x.valuesOf(lists, rows)))
	}
	if x.Pairs {
		x.eachMatch(g, emit)
	}
	for side, rows := range x.rows {
		for i := range rows {
			if rows[i].isAlone {
				emit(aloneOn(side, int32(i)))
			}
		}
	}
}

// eachMatch calls visit for each pair of matching rows. The index must be compact.
func (x *ComputedJoin) eachMatch(g Group, visit func(resultRows)) {
	lists := x.Lists(g.Acc)
	for left := range x.rows[0] {
		for right := range x.rows[1] {
			if pair := (resultRows{int32(left), int32(right)}); x.isMatch(g.Key, lists, pair) {
				visit(pair)
			}
		}
	}
}

// compute returns a result, which is valid until the next call.
func (j *Joiner) compute(key any, values [2]any) any {
	if j.scratch == nil {
		j.scratch = reflect.New(j.ResultList.Elem()).Interface()
	}
	j.Compute(j.scratch, key, values)
	return j.scratch
}
