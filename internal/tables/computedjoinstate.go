package tables

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/model"
)

// This file converts a [ComputedJoin] from and to the panes of its key.

// RowPanes is the Contents of a pane that stands for all results of a key. It is a stored format: for each left row and then
// each right row, two varints give the differences of its [rowPane] from that of the previous row. If it is empty, all
// results belong to the pane itself. The metadata is that of the key's latest pane, but is marked as a retraction.
type RowPanes []byte

func savedRowPanes(latest model.Meta, rows RowPanes) Pane {
	latest.Pane.Retraction = true
	return Pane{latest, rows}
}

// omitsResults reports whether the panes of a key are RowPanes.
func omitsResults(emitted []Pane) bool { return len(emitted) == 1 && emitted[0].Meta.Pane.Retraction }

// saved returns the pane that restoreComputed takes.
func (x *ComputedJoin) saved(paneCount int64) Pane {
	var encoded RowPanes
	var previous rowPane
	for side, rows := range x.rows {
		for i := range rows {
			if x.values[side].IsHole(i) {
				continue
			}
			pane := rows[i].rowPane
			encoded = binary.AppendVarint(encoded, pane.number-previous.number)
			encoded = binary.AppendVarint(encoded, int64(pane.at-previous.at))
			previous = pane
		}
	}
	return savedRowPanes(model.Meta{Timestamp: x.latest, Window: model.GlobalWindow, Pane: earlyPane(max(0, paneCount-1))}, encoded)
}

var errRowPanes = errors.New("the stored rows of a join do not fit their panes; restore an earlier checkpoint")

// restoreComputed returns the index of a key whose only pane has RowPanes.
func (j *Joiner) restoreComputed(g Group, saved Pane) *ComputedJoin {
	x := j.newComputed(g, saved.Meta.Timestamp)
	encoded := saved.Contents.(RowPanes)
	next := func() int64 {
		difference, size := binary.Varint(encoded)
		if size <= 0 {
			panic(errRowPanes)
		}
		encoded = encoded[size:]
		return difference
	}

	var pane rowPane
	isUniform := len(encoded) == 0
	if isUniform {
		pane = rowPane{number: saved.Meta.Pane.Index + 1, at: saved.Meta.Timestamp}
	}
	for _, rows := range x.rows {
		for i := range rows {
			if !isUniform {
				pane.number += next()
				pane.at += model.Timestamp(next())
			}
			rows[i].rowPane = pane
		}
	}
	if len(encoded) > 0 {
		panic(errRowPanes)
	}
	x.findAloneRows(g)
	return x
}

// findAloneRows marks the rows that have a result of their own.
func (x *ComputedJoin) findAloneRows(g Group) {
	if x.needsMatchCounts() {
		x.eachMatch(g, func(pair resultRows) {
			x.rows[0][pair[0]].matches++
			x.rows[1][pair[1]].matches++
		})
	}
	for side, rows := range x.rows {
		for i := range rows {
			rows[i].isAlone = x.wantsAlone(side, &rows[i])
		}
	}
}

// withoutResults returns the equivalent of an index that has just adopted the stored results of a key. It returns nil if
// their panes do not follow from one pane for each row.
func (stored *JoinIndex) withoutResults(g Group) *ComputedJoin {
	x := stored.newComputed(g, stored.Latest)
	rowsOf := func(c *joinCell) resultRows {
		rows := resultRows{None, None}
		for side, r := range c.rows {
			if r != nil {
				rows[side] = r.position
			}
		}
		return rows
	}

	// No result of a row can be earlier than the row's pane.
	for _, c := range stored.fresh {
		cell := &stored.cells[c]
		pane := rowPane{number: cell.pane.Pane.Index + 1, at: cell.pane.Timestamp}
		for side, i := range rowsOf(cell) {
			if i == None {
				continue
			}
			if r := &x.rows[side][i]; r.number == 0 || pane.number < r.number {
				r.rowPane = pane
			}
		}
	}

	var meta model.Meta
	for _, c := range stored.fresh {
		cell := &stored.cells[c]
		x.setMeta(&meta, rowsOf(cell))
		if meta != *cell.pane {
			return nil
		}
	}
	x.findAloneRows(g)
	return x
}
