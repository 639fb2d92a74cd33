package pagedjoin

import (
	"slices"

	"github.com/millrace/millrace/internal/state/joinpage"
)

// This file keeps the rows of a side in the order of their arrival. New rows collect in the head, and each full page is
// written once. Only a retraction has to find a row, so the first one turns the list into a hash table.

// maxListBytes bounds the work of that conversion. It does not apply to a side without retractions.
const maxListBytes = 64 * pageBytes

// keepsList reports whether a side is to be a list. Its size must include the pending rows.
func (g *group) keepsList(side int) bool {
	s := &g.Sides[side]
	outgrowsHead := s.Pages == 1 && isFull(s)
	return (s.IsList || outgrowsHead) && (s.Bytes <= maxListBytes || g.store.isAppendOnly[side])
}

// listPending appends the pending rows to the list.
func (g *group) listPending() {
	s := &g.Sides[g.pendingSide]
	s.IsList = true
	g.encoded = append(g.encoded[:0], s.Inline...)
	for _, row := range g.pending {
		g.encoded = joinpage.AppendPage(g.encoded, row)
		if len(g.encoded) < pageBytes {
			continue
		}
		s.Pages++
		g.writePage(g.pendingSide, s.Pages-2)
		g.store.evictExcess()
		g.encoded = g.encoded[:0]
	}
	s.Inline = string(g.encoded)
	g.pending = emptied(g.pending)
}

// dissolveList makes the rows of the list pending again. The side keeps its size.
func (g *group) dissolveList() {
	side := g.pendingSide
	s := &g.Sides[side]
	var listed []joinpage.Row
	for page := range s.Pages {
		listed = g.appendRows(listed, side, page)
		if !s.IsInline(page) {
			g.store.remove(g.hash, joinpage.KeyOfPage(g.key, side, page))
		}
	}
	for i := range listed {
		listed[i].Copy = 0
		listed[i].FurtherCopies = 0
	}

	g.pending = slices.Concat(listed, g.pending)
	*s = joinpage.Side{Rows: s.Rows, Bytes: s.Bytes, Pages: 1}
}
