package tables

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/model"
)

// A JoinIndex is the [GroupIndex] of a join with retractions. It links each emitted result to the rows that it came from, so
// that a pane holds only the results of the rows that have changed. The other results stay valid, with the timestamps and
// panes that they were emitted with.
//
// Each result has a cell, which is in a list of its left row and in a list of its right row:
//
//	           right 0   right 1
//	left 0     cell 1 -- cell 3
//	             |         |
//	left 1     cell 2 -- cell 4
//
// If right 1 is replaced, Join lists the cells 3 and 4 as stale, and computes two fresh cells for the new row. RetractStale
// and EmitFresh then emit those, and the cells 1 and 2 are not visited. A row without a match in an outer join, or with one
// in a semi join, has a cell of its own that is in no list.
//
// The results are kept although they could be computed again, because a join's function need not be deterministic, and an
// upgrade must retract what the old function emitted. They are saved as ordinary panes, and are matched with their rows
// again after a load.
type JoinIndex struct {
	*Joiner
	account
	values [2]ValueIndex
	rows   [2][]*joinRow // by position in the accumulator's lists; nil for a hole

	// The changes since the last pane, and whether each side was empty then.
	added, removed []*joinRow
	touched        []*joinRow // rows that may have gained their first match or lost their last
	wasEmpty       [2]bool
	changedSide    int // that of the last change

	cells     []joinCell // cell 0 is unused
	output    any        // points to the slice of results, indexed by cell
	freeCells []int32
	// Latest is the highest timestamp of any pane.
	Latest model.Timestamp
}

type joinRow struct {
	position    int32 // None after its removal
	first, last int32 // the list of the cells of its pairs
	matches     int32 // the number of partners of a left row, if the join countsMatches
	alone       int32 // the cell of its result without a partner, or 0
	side        uint8
	isNew       bool // not yet joined with the other side
}

// A joinCell is a pair of matching rows, or one row alone. Only a pair is in the lists of its rows.
type joinCell struct {
	rows       [2]*joinRow
	prev, next [2]int32
	pane       *model.Meta // the result's metadata, or nil if the cell has no emitted result
}

// maxReusedLen is the length of the longest list of changes or free cells whose memory is worth keeping.
const maxReusedLen = 1024

// unjoinedIndex returns an index in which all rows of a group are new.
func (j *Joiner) unjoinedIndex(g Group, emitted []Pane) *JoinIndex {
	x := &JoinIndex{Joiner: j, cells: make([]joinCell, 1), output: reflect.New(j.ResultList).Interface(), Latest: latestOf(emitted)}
	for side, list := range j.Lists(g.Acc) {
		x.values[side] = NewValueIndex(list)
		for range x.values[side].End() {
			x.appendRow(side)
		}
	}
	return x
}

// adopt returns an index that holds the emitted results of a group. It returns nil if they differ from the results of its
// rows, because the join's functions have changed or are not deterministic.
func (j *Joiner) adopt(g Group, emitted []Pane) *JoinIndex {
	all := reflect.New(j.ResultList)
	var metas []*model.Meta
	for _, p := range emitted {
		results := reflect.ValueOf(p.Contents).Elem()
		all.Elem().Set(reflect.AppendSlice(all.Elem(), results))
		meta := p.Meta
		for range results.Len() {
			metas = append(metas, &meta)
		}
	}

	x := j.unjoinedIndex(g, emitted)
	x.updateCells(g)
	if len(j.fresh) != len(metas) {
		return nil
	}
	list := all.Interface()
	unclaimed := NewValueIndex(list)
	for _, c := range slices.Backward(j.fresh) {
		i := unclaimed.RemoveLast(&j.Results, list, x.result(c))
		if i == None {
			return nil
		}
		x.cells[c].pane = metas[i]
	}
	return x
}

func (x *JoinIndex) result(c int32) any { return x.Results.At(x.output, int(c)) }

func (x *JoinIndex) appendRow(side int) {
	r := &joinRow{position: int32(len(x.rows[side])), side: uint8(side), isNew: true}
	x.rows[side] = append(x.rows[side], r)
	x.added = append(x.added, r)
}

// Add implements [GroupIndex].
func (x *JoinIndex) Add(_ Group, side int) {
	x.changedSide = side
	x.values[side].Add()
	x.appendRow(side)
}

// Remove implements [GroupIndex].
func (x *JoinIndex) Remove(g Group, side int, v any) bool {
	i := x.values[side].RemoveLast(&x.Sides[side], x.Lists(g.Acc)[side], v)
	if i == None {
		return false
	}
	x.changedSide = side
	r := x.rows[side][i]
	r.position = None
	x.rows[side][i] = nil
	if !r.isNew {
		x.removed = append(x.removed, r)
	}
	if !r.isNew && side == 1 && x.countsMatches() {
		x.uncountMatches(g, v)
	}
	if x.values[side].IsSparse() {
		x.compactSide(g, side)
	}
	return true
}

// IsWorthKeeping implements [GroupIndex].
func (x *JoinIndex) IsWorthKeeping() bool { return x.values[0].Len()+x.values[1].Len() > 0 }

// IsOversized reports whether the index should be dropped after a pane, to release its memory.
func (x *JoinIndex) IsOversized() bool {
	return x.values[0].Len() <= 1 && x.values[1].Len() <= 1 || len(x.freeCells) > 3*len(x.cells)/4+maxReusedLen
}

// uncountMatches updates the counts of the left rows for the removal of the right value *v. It cannot wait for the next
// pane, when the value may be gone.
func (x *JoinIndex) uncountMatches(g Group, v any) {
	left := x.Lists(g.Acc)[0]
	for i, r := range x.rows[0] {
		if r == nil || r.isNew || x.Match(g.Key, [2]any{x.Sides[0].At(left, i), v}) != PairMatches {
			continue
		}
		r.matches--
		if r.matches == 0 {
			x.touched = append(x.touched, r)
		}
	}
}

// Compact implements [GroupIndex].
func (x *JoinIndex) Compact(g Group) {
	x.compactSide(g, 0)
	x.compactSide(g, 1)
}

func (x *JoinIndex) compactSide(g Group, side int) {
	if !x.values[side].Compact(x.Lists(g.Acc)[side]) {
		return
	}
	x.rows[side] = slices.DeleteFunc(x.rows[side], func(r *joinRow) bool { return r == nil })
	for i, r := range x.rows[side] {
		r.position = int32(i)
	}
	if len(x.added) > 2*(len(x.rows[0])+len(x.rows[1])) { // a trigger that rarely fires must not retain removed rows
		x.added = slices.DeleteFunc(x.added, func(r *joinRow) bool { return r.position == None })
	}
}

// WithPanes returns the given panes of a group together with the results that the index holds, in the order of their panes.
func (x *JoinIndex) WithPanes(others []Pane) []Pane {
	panes := slices.Clone(others)
	results := reflect.ValueOf(x.output).Elem()
	byMeta := map[*model.Meta]reflect.Value{}
	for c, cell := range x.cells {
		if cell.pane == nil {
			continue
		}
		list, known := byMeta[cell.pane]
		if !known {
			list = reflect.New(x.ResultList).Elem()
			byMeta[cell.pane] = list
			panes = append(panes, Pane{*cell.pane, list.Addr().Interface()})
		}
		n := list.Len()
		list.Grow(1)
		list.SetLen(n + 1)
		list.Index(n).Set(results.Index(c))
	}
	sortPanes(panes)
	return panes
}

// WithLatest adds an empty pane to the result of WithPanes if the latest one only had retractions. In the global window, the
// next pane must not be older than that.
func (x *JoinIndex) WithLatest(panes []Pane, paneCount int64) []Pane {
	if n := len(panes); n > 0 && panes[n-1].Meta.Timestamp >= x.Latest {
		return panes
	}
	meta := model.Meta{Timestamp: x.Latest, Window: model.GlobalWindow, Pane: model.Pane{Index: max(0, paneCount-1)}}
	return append(panes, Pane{meta, reflect.New(x.ResultList).Interface()})
}

// Join computes the changes of the results since the last pane, and reports whether there are any. It omits a result that is
// unchanged, unless hasChanged reports that for its earlier timestamp.
func (x *JoinIndex) Join(g Group, hasChanged func(model.Timestamp) bool) bool {
	x.updateCells(g)
	x.skipUnchanged(hasChanged)
	x.stalePart = span{}
	x.freshPart = span{}

	const rowBytes = int64(unsafe.Sizeof(joinRow{}) + unsafe.Sizeof(&joinRow{}))
	cells := int64(cap(x.cells)) * int64(unsafe.Sizeof(joinCell{}))
	x.setBytes(cells + rowBytes*int64(len(x.rows[0])+len(x.rows[1])) + x.values[0].index.bytes() + x.values[1].index.bytes())
	return len(x.stale)+len(x.fresh) > 0
}

// NextPart selects the next changes that Join has found, and returns their number. If there are more than limit, it selects
// about as many, with all changes for the same partners.
func (x *JoinIndex) NextPart(limit int) (size int, isLast bool) {
	stale := span{x.stalePart.to, len(x.stale)}
	fresh := span{x.freshPart.to, len(x.fresh)}
	if stale.to-stale.from+fresh.to-fresh.from > limit {
		stale.to, fresh.to = x.endOfPart(stale.from, fresh.from, limit)
	}
	x.stalePart = stale
	x.freshPart = fresh
	return stale.to - stale.from + fresh.to - fresh.from, stale.to == len(x.stale) && fresh.to == len(x.fresh)
}

// endOfPart returns the ends of the part that starts at the given indexes of stale and fresh.
func (x *JoinIndex) endOfPart(stale, fresh, limit int) (staleEnd, freshEnd int) {
	if stale+fresh == 0 {
		byPartner := func(a, b int32) int { return cmp.Compare(x.partnerOf(a), x.partnerOf(b)) }
		slices.SortStableFunc(x.stale, byPartner)
		slices.SortStableFunc(x.fresh, byPartner)
	}
	partnerAt := func(cells []int32, i int) int {
		if i == len(cells) {
			return math.MaxInt
		}
		return x.partnerOf(cells[i])
	}

	// More than limit cells remain, so the loop ends before both lists do.
	for end := stale + fresh + limit; stale+fresh < end; {
		partner := min(partnerAt(x.stale, stale), partnerAt(x.fresh, fresh))
		for partnerAt(x.stale, stale) == partner {
			stale++
		}
		for partnerAt(x.fresh, fresh) == partner {
			fresh++
		}
	}
	return stale, fresh
}

// partnerOf returns the position of a cell's row on the unchanged side, or None.
func (x *JoinIndex) partnerOf(c int32) int {
	if r := x.cells[c].rows[1-x.changedSide]; r != nil {
		return int(r.position)
	}
	return None
}

// RetractStale emits the retractions of the current part. It sets *m to the metadata of each.
func (x *JoinIndex) RetractStale(m *model.Meta) {
	for _, c := range x.stale[x.stalePart.from:x.stalePart.to] {
		*m = *x.cells[c].pane
		m.Pane.Retraction = true
		x.Emit(m, x.result(c))
		x.freeCell(c)
	}
}

// EmitFresh emits the new results of the current part, and reports whether there were any.
func (x *JoinIndex) EmitFresh(m *model.Meta) bool {
	x.Latest = m.Timestamp
	fresh := x.fresh[x.freshPart.from:x.freshPart.to]
	if len(fresh) == 0 {
		return false
	}
	meta := new(*m)
	for _, c := range fresh {
		x.cells[c].pane = meta
		x.Emit(m, x.result(c))
	}
	return true
}

// skipUnchanged removes the results that an update of a row has not changed from the stale and fresh cells. The old and
// the new row have their pairs in the same order.
func (x *JoinIndex) skipUnchanged(hasChanged func(model.Timestamp) bool) {
	if len(x.stale) != len(x.fresh) {
		return
	}
	n := 0
	for i, old := range x.stale {
		now := x.fresh[i]
		pane := x.cells[old].pane
		equal := false
		if hasChanged == nil || !hasChanged(pane.Timestamp) {
			equal, _ = x.Results.Coder.Equal(x.result(old), x.result(now))
		}
		if equal {
			x.cells[now].pane = pane
			x.freeCell(old)
			continue
		}
		x.stale[n] = old
		x.fresh[n] = now
		n++
	}
	x.stale = x.stale[:n]
	x.fresh = x.fresh[:n]
}

// updateCells updates the cells for the rows that have changed. It lists the cells whose results must be retracted in
// stale, and computes the new results, which it lists in fresh.
func (x *JoinIndex) updateCells(g Group) {
	x.stale = x.stale[:0]
	x.fresh = x.fresh[:0]
	lists := x.Lists(g.Acc)
	for _, r := range x.removed {
		x.removePairs(r)
	}
	for _, r := range x.added {
		if r.position != None {
			x.addPairs(r, g.Key, lists)
		}
	}
	for side := range x.rows {
		isEmpty := x.values[side].Len() == 0
		if isEmpty != x.wasEmpty[side] && !x.tracksPairs() {
			x.touched = append(x.touched, x.rows[1-side]...)
			x.wasEmpty[side] = isEmpty
		}
	}
	for _, r := range x.touched {
		if r != nil && r.position != None {
			x.updateAlone(r, g.Key, lists)
		}
	}
	x.added = emptied(x.added)
	x.removed = emptied(x.removed)
	x.touched = emptied(x.touched)
}

func emptied(rows []*joinRow) []*joinRow {
	if cap(rows) > maxReusedLen {
		return nil
	}
	clear(rows)
	return rows[:0]
}
