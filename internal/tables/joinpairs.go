package tables

import "reflect"

// This file maintains the cells of a [JoinIndex].

func (x *JoinIndex) removePairs(r *joinRow) {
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

func (x *JoinIndex) addPairs(r *joinRow, key any, lists [2]any) {
	r.isNew = false
	x.touched = append(x.touched, r)
	if !x.tracksPairs() {
		return
	}
	side, other := r.side, 1-r.side
	var values [2]any
	values[side] = x.Sides[side].At(lists[side], int(r.position))
	for i, partner := range x.rows[other] {
		if partner == nil || partner.isNew {
			continue
		}
		values[other] = x.Sides[other].At(lists[other], i)
		verdict := PairMatches
		if x.Match != nil {
			verdict = x.Match(key, values)
		}
		if verdict == PairDiffers {
			continue
		}
		if !x.isMatched(partner) {
			x.touched = append(x.touched, partner)
		}
		if x.countsMatches() && verdict == PairMatches {
			r.matches++
			partner.matches++
			continue
		}
		c := x.newCell()
		x.link(c, r)
		x.link(c, partner)
		if verdict == PairFails {
			x.ComputeFailed(x.result(c), values)
		} else {
			x.Compute(x.result(c), key, values)
		}
		x.fresh = append(x.fresh, c)
	}
}

// isMatched reports whether r has a partner, in a join that tracksPairs. A semi join has cells only for pairs that fail.
func (x *JoinIndex) isMatched(r *joinRow) bool { return r.matches > 0 || r.first != 0 && !x.Matched }

// link appends cell c to the list of r.
func (x *JoinIndex) link(c int32, r *joinRow) {
	if r.last == 0 {
		r.first = c
	} else {
		x.cells[r.last].next[r.side] = c
	}
	cell := &x.cells[c]
	cell.rows[r.side], cell.prev[r.side], r.last = r, r.last, c
}

// updateAlone adds or retracts the result that r has without a partner.
func (x *JoinIndex) updateAlone(r *joinRow, key any, lists [2]any) {
	matched := x.isMatched(r) || !x.tracksPairs() && x.values[1-r.side].Len() > 0
	switch wanted := x.EmitsAlone(int(r.side), matched); {
	case wanted && r.alone == 0:
		var values [2]any
		values[r.side] = x.Sides[r.side].At(lists[r.side], int(r.position))
		r.alone = x.newCell()
		x.cells[r.alone].rows[r.side] = r
		x.Compute(x.result(r.alone), key, values)
		x.fresh = append(x.fresh, r.alone)
	case !wanted && r.alone != 0:
		x.stale = append(x.stale, r.alone)
		r.alone = 0
	}
}

func (x *JoinIndex) newCell() (c int32) {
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

func (x *JoinIndex) freeCell(c int32) { x.cells[c], x.freeCells = joinCell{}, append(x.freeCells, c) }
