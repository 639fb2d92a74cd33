package pagedjoin

import (
	"slices"

	"github.com/millrace/millrace/internal/state/joinpage"
)

// This file adds rows to a group.

// insert adds a row. The pages of its side must not be read until storePending has been called.
func (g *group) insert(side int, row joinpage.Row) {
	if side != g.pendingSide {
		g.storePending()
		g.pendingSide = side
	}
	g.pending = append(g.pending, row)
}

// hasRows reports whether a side has any row.
func (g *group) hasRows(side int) bool {
	return g.Sides[side].Rows > 0 || side == g.pendingSide && len(g.pending) > 0
}

// storePending adds the pending rows to their pages.
func (g *group) storePending() {
	if len(g.pending) == 0 {
		return
	}

	s := &g.Sides[g.pendingSide]
	s.Rows += len(g.pending)
	for i := range g.pending {
		s.Bytes += g.pending[i].Size()
	}

	if g.keepsList(g.pendingSide) {
		g.listPending()
		return
	}
	g.hashPending()
}

// hashPending adds the pending rows to the pages of their hashes. A list becomes a hash table.
func (g *group) hashPending() {
	s := &g.Sides[g.pendingSide]
	if s.IsList {
		g.dissolveList()
	}

	// Pages are split first, so that the new rows need not move.
	for isFull(s) && !g.store.hasFailed() {
		g.split(g.pendingSide)
		g.store.evictExcess()
	}

	// The first pass numbers the copies of a value, on which their pages depend.
	g.appendToPages(g.pending)
	g.appendToPages(slices.DeleteFunc(g.pending, func(row joinpage.Row) bool { return row.Copy == 0 }))
	g.pending = emptied(g.pending)
}

// appendToPages writes each page of the rows once. It omits a row that turns out to be a further copy, and sets its Copy.
func (g *group) appendToPages(rows []joinpage.Row) {
	side := g.pendingSide
	g.placed = g.placed[:0]
	for i := range rows {
		g.placed = append(g.placed, placedRow{page: g.pageOf(side, rows[i].Value, rows[i].Copy), position: i})
	}
	slices.SortFunc(g.placed, func(a, b placedRow) int { return a.page - b.page })

	for rest := g.placed; len(rest) > 0; {
		page := rest[0].page
		g.encoded = append(g.encoded[:0], g.readPage(side, page)...)
		for ; len(rest) > 0 && rest[0].page == page; rest = rest[1:] {
			row := &rows[rest[0].position]
			if row.Copy > 0 || !g.numberCopy(side, page, row) {
				g.encoded = joinpage.AppendPage(g.encoded, *row)
			}
		}
		g.writePage(side, page)
		g.store.evictExcess()
	}
}

// numberCopy reports whether the page in g.encoded has the first copy of a row's value. It then counts the row there.
func (g *group) numberCopy(side, page int, row *joinpage.Row) bool {
	if !joinpage.HasValue(g.encoded, row.Value) {
		return false
	}

	g.rows = g.decodePage(g.rows[:0], side, page, string(g.encoded))
	first := slices.IndexFunc(g.rows, func(r joinpage.Row) bool { return r.Copy == 0 && r.Value == row.Value })
	if first < 0 {
		return false
	}
	g.rows[first].FurtherCopies++
	row.Copy = g.rows[first].FurtherCopies
	g.encoded = joinpage.AppendPage(g.encoded[:0], g.rows...)
	return true
}
