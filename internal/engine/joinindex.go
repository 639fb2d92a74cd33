package engine

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A joinIndex is the windowIndex of a join with Retracting panes. It links each emitted result to the rows that it came
// from, so that a pane holds only the results of the rows that have changed. The other results stay valid, with the
// timestamps and panes that they were emitted with.
//
// The index takes the window's emitted results out of panesToRetract. They are saved as ordinary panes, and are matched
// with their rows again after a load.
type joinIndex struct {
	*joiner
	key    backend.Entry
	window *openWindow
	values [2]valueIndex
	rows   [2][]*joinRow // by position in the accumulator's lists; nil for a hole

	// The changes since the last pane, and whether each side was empty then.
	added, removed []*joinRow
	touched        []*joinRow // rows that may have gained their first match or lost their last
	wasEmpty       [2]bool

	cells     []joinCell // cell 0 is unused
	output    any        // points to the slice of results, indexed by cell
	freeCells []int32
	latest    model.Timestamp // of any pane
}

type joinRow struct {
	position    int32 // -1 after its removal
	first, last int32 // the list of the cells of its pairs
	matches     int32 // the number of partners of a left row, if the join countsMatches
	alone       int32 // the cell of its result without a partner, or 0
	side        uint8
	isNew       bool // not yet joined with the other side
}

// A joinCell is a pair of matching rows, or one row alone. It is in the list of each row of a pair.
type joinCell struct {
	rows       [2]*joinRow
	prev, next [2]int32
	pane       *model.Meta // the result's metadata, or nil if the cell has no emitted result
}

// newIndex returns an index for window o, which is about to receive n elements. It returns nil if a whole pane costs no
// more than its changes.
func (j *joiner) newIndex(k backend.Entry, o *openWindow, n int64) windowIndex {
	g := j.g
	lists := j.lists(g.accs.Value(o.acc))
	has := func(side, i int) bool { return j.sides[side].at(lists[side], i) != nil }
	if !has(0, 1) && !has(1, 1) && (n < 0 || !has(g.port, 0)) || o.paneCount == 0 && n > 0 || j.mayDeferUnmatched(o) {
		return nil
	}
	if o.newElements == max(n, -n) { // the emitted results belong to the current rows
		if x := j.adopt(k, o); x != nil {
			clear(o.panesToRetract)
			o.panesToRetract = nil
			return x
		}
	}
	return j.unjoinedIndex(k, o) // its first pane retracts all of panesToRetract
}

// unjoinedIndex returns an index in which all rows of o are new.
func (j *joiner) unjoinedIndex(k backend.Entry, o *openWindow) *joinIndex {
	x := &joinIndex{joiner: j, key: k, window: o, cells: make([]joinCell, 1), output: reflect.New(j.g.acc.paneCodec.typ).Interface(), latest: model.MinTimestamp}
	for side, list := range x.rowLists() {
		x.values[side] = newValueIndex(list)
		for range x.values[side].next {
			x.appendRow(side)
		}
	}
	for _, p := range o.panesToRetract {
		x.latest = max(x.latest, p.meta.Timestamp)
	}
	return x
}

// adopt returns an index that holds the emitted results of o. It returns nil if they differ from the results of o's
// rows, because the join's functions have changed or are not deterministic.
func (j *joiner) adopt(k backend.Entry, o *openWindow) *joinIndex {
	emitted := reflect.New(j.g.acc.paneCodec.typ)
	var panes []*model.Meta
	for _, p := range o.panesToRetract {
		results, meta := reflect.ValueOf(p.contents).Elem(), p.meta
		emitted.Elem().Set(reflect.AppendSlice(emitted.Elem(), results))
		for range results.Len() {
			panes = append(panes, &meta)
		}
	}
	x, list := j.unjoinedIndex(k, o), emitted.Interface()
	if x.join(x.latest); len(j.fresh) != len(panes) {
		return nil
	}
	unclaimed := newValueIndex(list)
	for _, c := range slices.Backward(j.fresh) {
		i := unclaimed.remove(&j.results, list, x.result(c))
		if i < 0 {
			return nil
		}
		x.cells[c].pane = panes[i]
	}
	return x
}

func (x *joinIndex) rowLists() [2]any   { return x.lists(x.g.accs.Value(x.window.acc)) }
func (x *joinIndex) result(c int32) any { return x.results.at(x.output, int(c)) }

func (x *joinIndex) appendRow(side int) {
	r := &joinRow{position: int32(len(x.rows[side])), side: uint8(side), isNew: true}
	x.rows[side], x.added = append(x.rows[side], r), append(x.added, r)
}

func (x *joinIndex) add(side int, v any) {
	x.values[side].add(&x.sides[side], v)
	x.appendRow(side)
}

func (x *joinIndex) remove(side int, v any) {
	i := x.values[side].remove(&x.sides[side], x.rowLists()[side], v)
	if i < 0 {
		x.g.op.countUnmatchedValue()
		return
	}
	r := x.rows[side][i]
	if r.position, x.rows[side][i] = -1, nil; !r.isNew {
		x.removed = append(x.removed, r)
		if side == 1 && x.countsMatches() {
			x.uncountMatches(v)
		}
	}
	switch {
	case x.values[0].len()+x.values[1].len() == 0:
		x.window.dropIndex()
	case x.values[side].isSparse():
		x.compactSide(side)
	}
}

// uncountMatches updates the counts of the left rows for the removal of the right value *v. It cannot wait for the next
// pane, when the value may be gone.
func (x *joinIndex) uncountMatches(v any) {
	key, left := x.g.keys.Keys.Key(x.key), x.rowLists()[0]
	for i, r := range x.rows[0] {
		if r != nil && !r.isNew && x.match(key, [2]any{x.sides[0].at(left, i), v}) == pairMatches {
			if r.matches--; r.matches == 0 {
				x.touched = append(x.touched, r)
			}
		}
	}
}

func (x *joinIndex) compact() {
	x.compactSide(0)
	x.compactSide(1)
}

func (x *joinIndex) compactSide(side int) {
	if x.values[side].holes == 0 {
		return
	}
	x.values[side].compact(x.rowLists()[side])
	x.rows[side] = slices.DeleteFunc(x.rows[side], func(r *joinRow) bool { return r == nil })
	for i, r := range x.rows[side] {
		r.position = int32(i)
	}
	if len(x.added) > 2*(len(x.rows[0])+len(x.rows[1])) { // a trigger that rarely fires must not retain removed rows
		x.added = slices.DeleteFunc(x.added, func(r *joinRow) bool { return r.position < 0 })
	}
}

func (x *joinIndex) release() {
	x.compact()
	x.window.panesToRetract = x.window.emittedPanes()
}

// emittedPanes returns the results that o may have to retract.
func (o *openWindow) emittedPanes() []emittedPane {
	x, ok := o.index.(*joinIndex)
	if !ok {
		return o.panesToRetract
	}
	panes, results := slices.Clone(o.panesToRetract), reflect.ValueOf(x.output).Elem()
	byMeta := map[*model.Meta]reflect.Value{}
	for c, cell := range x.cells {
		if cell.pane == nil {
			continue
		}
		list, known := byMeta[cell.pane]
		if !known {
			list = reflect.New(results.Type()).Elem()
			byMeta[cell.pane], panes = list, append(panes, emittedPane{*cell.pane, list.Addr().Interface()})
		}
		n := list.Len()
		list.Grow(1)
		list.SetLen(n + 1)
		list.Index(n).Set(results.Index(c))
	}
	slices.SortStableFunc(panes, func(a, b emittedPane) int { return cmp.Compare(a.meta.Pane.Index, b.meta.Pane.Index) })
	if n := len(panes); x.g.hasAscendingPanes(o) && (n == 0 || panes[n-1].meta.Timestamp < x.latest) { // the next pane must not be older than a deletion
		meta := model.Meta{Timestamp: x.latest, Window: o.window, Pane: model.Pane{Index: max(0, o.paneCount-1)}}
		panes = append(panes, emittedPane{meta, reflect.New(results.Type()).Interface()})
	}
	return panes
}

// emitChanges emits the next pane of the window as its difference from the earlier panes.
func (x *joinIndex) emitChanges() {
	g, o := x.g, x.window
	at := g.paneTimestamp(o)
	if g.hasAscendingPanes(o) {
		at = max(at, x.latest)
	}
	x.join(at)
	x.skipUnchanged(at)
	if len(x.stale)+len(x.fresh)+len(o.panesToRetract) == 0 {
		o.newElements, o.hasOnTimeElement, o.paneTime = 0, false, never
	} else {
		x.emitPane(at)
	}
	if x.values[0].len() <= 1 && x.values[1].len() <= 1 || len(x.freeCells) > 3*len(x.cells)/4+maxFreeListLen {
		o.dropIndex() // to release its memory
	}
}

func (x *joinIndex) emitPane(at model.Timestamp) {
	g, o := x.g, x.window
	pane := g.nextPane(o, false)
	if !g.windowsShareAtomicUpdate {
		g.op.task.beginUpdate(at)
	}
	g.retractPanes(o)
	for _, c := range x.stale {
		g.meta = *x.cells[c].pane
		g.meta.Pane.Retraction = true
		g.op.Enter(&g.meta, &g.currentFiringKey)
		x.emit(&g.meta, x.result(c))
		x.freeCell(c)
	}
	g.beginPane(o, pane)
	if g.meta.Timestamp, x.latest = at, at; len(x.fresh) > 0 {
		g.op.Counts.Panes++
		meta := g.meta
		for _, c := range x.fresh {
			x.cells[c].pane = &meta
			x.emit(&g.meta, x.result(c))
		}
	}
	if !g.windowsShareAtomicUpdate {
		g.op.task.endUpdate()
	}
}

// skipUnchanged removes the results that an update of a row has not changed from the stale and fresh cells. The old and
// the new row have their pairs in the same order.
func (x *joinIndex) skipUnchanged(at model.Timestamp) {
	if len(x.stale) != len(x.fresh) {
		return
	}
	n, ignoresTime := 0, x.g.isUpdatingTableWindow(x.window)
	for i, old := range x.stale {
		now, pane := x.fresh[i], x.cells[old].pane
		if ignoresTime || pane.Timestamp == at {
			if equal, _ := x.results.coder.Equal(x.result(old), x.result(now)); equal {
				x.cells[now].pane = pane
				x.freeCell(old)
				continue
			}
		}
		x.stale[n], x.fresh[n] = old, now
		n++
	}
	x.stale, x.fresh = x.stale[:n], x.fresh[:n]
}

// join updates the cells for the rows that have changed. It lists the cells whose results must be retracted in x.stale,
// and computes the new results, which it lists in x.fresh.
func (x *joinIndex) join(at model.Timestamp) {
	g := x.g
	cursor := g.op.task.cursor
	g.currentFiringKey, g.meta = firingKey{g.keys.Keys, x.key}, model.Meta{Timestamp: at, Window: x.window.window}
	g.op.Enter(&g.meta, &g.currentFiringKey)
	x.stale, x.fresh = x.stale[:0], x.fresh[:0]
	key, lists := g.keys.Keys.Key(x.key), x.rowLists()
	for _, r := range x.removed {
		x.removePairs(r)
	}
	for _, r := range x.added {
		if r.position >= 0 {
			x.addPairs(r, key, lists)
		}
	}
	for side := range x.rows {
		if isEmpty := x.values[side].len() == 0; isEmpty != x.wasEmpty[side] && !x.tracksPairs() {
			x.touched, x.wasEmpty[side] = append(x.touched, x.rows[1-side]...), isEmpty
		}
	}
	for _, r := range x.touched {
		if r != nil && r.position >= 0 {
			x.updateAlone(r, key, lists)
		}
	}
	x.added, x.removed, x.touched = emptied(x.added), emptied(x.removed), emptied(x.touched)
	g.op.task.cursor = cursor
}

func emptied(rows []*joinRow) []*joinRow {
	if clear(rows); cap(rows) > maxFreeListLen {
		return nil
	}
	return rows[:0]
}

// tracksPairs reports whether a change must visit the rows of the other side. Otherwise a row is matched if the other side
// has any row.
func (j *joiner) tracksPairs() bool { return j.Pairs || j.match != nil }

// countsMatches reports whether left rows count their partners, instead of having a cell for each.
func (j *joiner) countsMatches() bool { return !j.Pairs && j.match != nil }

func (x *joinIndex) removePairs(r *joinRow) {
	side, other := r.side, 1-r.side
	for c := r.first; c != 0; {
		cell := x.cells[c]
		partner, prev, next := cell.rows[other], cell.prev[other], cell.next[other]
		if prev == 0 {
			partner.first = next
		} else {
			x.cells[prev].next[other] = next
		}
		if next == 0 {
			partner.last = prev
		} else {
			x.cells[next].prev[other] = prev
		}
		if partner.first == 0 {
			x.touched = append(x.touched, partner)
		}
		x.stale = append(x.stale, c)
		c = cell.next[side]
	}
	if r.alone != 0 {
		x.stale = append(x.stale, r.alone)
	}
}

func (x *joinIndex) addPairs(r *joinRow, key any, lists [2]any) {
	if r.isNew, x.touched = false, append(x.touched, r); !x.tracksPairs() {
		return
	}
	side, other := r.side, 1-r.side
	var values [2]any
	values[side] = x.sides[side].at(lists[side], int(r.position))
	for i, partner := range x.rows[other] {
		if partner == nil || partner.isNew {
			continue
		}
		values[other] = x.sides[other].at(lists[other], i)
		verdict := pairMatches
		if x.match != nil {
			verdict = x.match(key, values)
		}
		if verdict == pairDiffers {
			continue
		}
		if !x.isMatched(partner) {
			x.touched = append(x.touched, partner)
		}
		if x.countsMatches() && verdict == pairMatches {
			r.matches++
			partner.matches++
			continue
		}
		c := x.newCell()
		x.link(c, r)
		x.link(c, partner)
		if verdict == pairFails {
			x.computeFailed(x.result(c), values)
		} else {
			x.compute(x.result(c), key, values)
		}
		x.fresh = append(x.fresh, c)
	}
}

// isMatched reports whether r has a partner, in a join that tracksPairs. A semi join has cells only for pairs that fail.
func (x *joinIndex) isMatched(r *joinRow) bool { return r.matches > 0 || r.first != 0 && !x.Matched }

// link appends cell c to the list of r.
func (x *joinIndex) link(c int32, r *joinRow) {
	if r.last == 0 {
		r.first = c
	} else {
		x.cells[r.last].next[r.side] = c
	}
	cell := &x.cells[c]
	cell.rows[r.side], cell.prev[r.side], r.last = r, r.last, c
}

// updateAlone adds or retracts the result that r has without a partner.
func (x *joinIndex) updateAlone(r *joinRow, key any, lists [2]any) {
	matched := x.isMatched(r) || !x.tracksPairs() && x.values[1-r.side].len() > 0
	switch wanted := x.emitsAlone(int(r.side), matched); {
	case wanted && r.alone == 0:
		var values [2]any
		values[r.side], r.alone = x.sides[r.side].at(lists[r.side], int(r.position)), x.newCell()
		x.compute(x.result(r.alone), key, values)
		x.fresh = append(x.fresh, r.alone)
	case !wanted && r.alone != 0:
		x.stale = append(x.stale, r.alone)
		r.alone = 0
	}
}

func (x *joinIndex) newCell() (c int32) {
	if last := len(x.freeCells) - 1; last >= 0 {
		c, x.freeCells = x.freeCells[last], x.freeCells[:last]
		return c
	}
	c, x.cells = int32(len(x.cells)), append(x.cells, joinCell{})
	if x.result(c) == nil {
		results := reflect.ValueOf(x.output).Elem()
		results.Grow(cap(x.cells) - results.Len())
		results.SetLen(cap(x.cells))
	}
	return c
}

func (x *joinIndex) freeCell(c int32) { x.cells[c], x.freeCells = joinCell{}, append(x.freeCells, c) }
