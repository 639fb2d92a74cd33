package tablerows

import (
	"cmp"
	"container/heap"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/internal/util/flat"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// A rowHeap is the dofn.CellIndex of a LatestRowSelector's key with many rows. It holds the rows in place of the state
// cell, with the latest at the root.
type rowHeap struct {
	selector    LatestRowSelector
	scope       state.Scope
	rows        []writtenRow
	arrivals    []int // orders rows with equal timestamps
	added       int
	byValue     *tables.Positions
	firstExpiry model.Timestamp // no row's window expires earlier
}

func newRowHeap(p LatestRowSelector, s state.Scope, rows []writtenRow) *rowHeap {
	h := &rowHeap{selector: p, scope: s, firstExpiry: model.EndOfGlobalWindow, byValue: tables.NewPositions(func(v any) uint64 {
		r := v.(*writtenRow)
		return flat.Hash(peek.String(r.Row)) + uint64(r.At) + 31*uint64(r.Window.End)
	})}
	for i := range rows {
		heap.Push(h, &rows[i])
	}
	for i := range len(rows) - 1 { // the latest row outlives its window while it hides others
		h.noteExpiry(&rows[i])
	}
	return h
}

func (h *rowHeap) noteExpiry(r *writtenRow) {
	if r.Window != model.GlobalWindow {
		h.firstExpiry = min(h.firstExpiry, h.selector.strategy.Expiry(r.Window))
	}
}

// apply is applyRowChange for a heap, which must not be empty. It returns the latest row before and after the change.
func (h *rowHeap) apply(op *engine.Op, c *rowChange) (before, now writtenRow) {
	before = h.rows[0]
	for n := range c.Old {
		i := h.find(&c.Old[n])
		countIfUnmatched(op, h.rows, i, &c.Old[n])
		if i >= 0 {
			heap.Remove(h, i)
		}
	}
	for n := range c.New {
		if len(h.rows) > 0 && c.New[n].At >= h.rows[0].At {
			h.noteExpiry(&h.rows[0])
		} else {
			h.noteExpiry(&c.New[n])
		}
		heap.Push(h, &c.New[n])
	}
	if len(h.rows) > 0 {
		c.markIfRevealed(&h.rows[0], &before)
		now = h.rows[0]
	}
	return before, now
}

func (h *rowHeap) find(old *writtenRow) int {
	for i := h.byValue.First(old); i < len(h.rows); i = h.byValue.Next(i) {
		if sameRow(&h.rows[i], old) {
			return i
		}
	}
	return findChangedRow(h.rows, old)
}

// Flush writes the rows to the state cell, from the earliest to the latest. It implements dofn.CellIndex.
func (h *rowHeap) Flush() {
	order := make([]int, len(h.rows))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, h.compare)
	rows := make([]writtenRow, len(order))
	for i, from := range order {
		rows[i] = h.rows[from]
	}
	h.selector.rows.Set(h.scope, rows)
}

func (h *rowHeap) compare(i, j int) int {
	return cmp.Or(cmp.Compare(h.rows[i].At, h.rows[j].At), cmp.Compare(h.arrivals[i], h.arrivals[j]))
}

func (h *rowHeap) Len() int           { return len(h.rows) }
func (h *rowHeap) Less(i, j int) bool { return h.compare(i, j) > 0 }

func (h *rowHeap) Swap(i, j int) {
	h.rows[i], h.rows[j] = h.rows[j], h.rows[i]
	h.arrivals[i], h.arrivals[j] = h.arrivals[j], h.arrivals[i]
	h.byValue.Swap(i, j)
}

func (h *rowHeap) Push(row any) {
	h.byValue.Set(len(h.rows), row)
	h.rows, h.arrivals = append(h.rows, *row.(*writtenRow)), append(h.arrivals, h.added)
	h.added++
}

func (h *rowHeap) Pop() any {
	last := len(h.rows) - 1
	h.byValue.Remove(last)
	h.rows, h.arrivals = slices.Delete(h.rows, last, last+1), h.arrivals[:last]
	return nil
}
