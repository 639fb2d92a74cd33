package pagedjoin

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/model"
)

// A pane is the progress of applying a change to its key.
//
// A row may have millions of partners, and the consumers hold an atomic update in memory. A large pane is therefore emitted
// as several updates. All changes for one partner are in the same update, so that a result is still replaced atomically.
type pane struct {
	joinpage.Pane
	isOpen, hasOutput, hasResults bool

	// The added rows are stored last, when their matches are known.
	added, removed []joinpage.Row
	// hadRows and hasRows describe the changed side, before and after the change.
	hadRows, hasRows bool

	// The next partner to visit is at a position of a page of the other side.
	page, position int
	partners       []joinpage.Row

	// The output of the current part.
	stale []staleResult
	fresh []Result
}

type staleResult struct {
	result Result
	pane   joinpage.Pane
}

func (p *pane) partSize() int { return len(p.stale) + len(p.fresh) }

// emitPane emits the next part of the pane of the current change, and returns its size.
func (j *operator) emitPane() (size int, isDone bool) {
	p := &j.pane
	if !p.isOpen && !j.openPane() {
		return 0, true
	}

	j.enter()
	isDone = j.visitPartners()
	if isDone {
		j.listAloneChanges()
	}
	if j.group.store.hasFailed() {
		return 0, true
	}

	size = p.partSize()
	if size > 0 {
		j.emitListed()
	}
	if isDone {
		j.closePane()
	}
	return size, isDone
}

// openPane removes the retracted rows. It reports false if nothing changes.
func (j *operator) openPane() bool {
	c := &j.changes[j.emitted]
	c.cancelEqualRows()
	if len(c.added)+len(c.removed) == 0 {
		return false
	}

	k := backend.Entry(j.emitted)
	j.group = j.groups.open(j.keys.At(k), j.keys.Hash(k))
	g, p := j.group, &j.pane
	p.Pane = joinpage.Pane{Number: g.Latest.Number + 1, At: c.at}
	if g.Latest.Number > 0 { // a changelog must not move backward in time
		p.At = max(p.At, g.Latest.At)
	}
	j.meta = model.Meta{Timestamp: p.At, Window: model.GlobalWindow}
	p.isOpen = true
	p.hasOutput = false
	p.hasResults = false

	p.hadRows = g.hasRows(j.side)
	for _, value := range c.removed {
		if row, found := g.remove(j.side, string(value)); found {
			p.removed = append(p.removed, row)
		} else if !g.store.hasFailed() {
			j.op.CountUnmatchedRetraction()
		}
	}
	for _, value := range c.added {
		p.added = append(p.added, joinpage.Row{Value: string(value)})
	}
	p.hasRows = g.hasRows(j.side) || len(p.added) > 0

	// Without pairs or a condition, a partner depends only on whether this side has any row.
	other := 1 - j.side
	p.page = 0
	p.position = 0
	if !j.comparesRows() && (p.hadRows == p.hasRows || !j.mayBeAlone(other)) {
		p.page = g.Sides[other].Pages
	}
	return true
}

func (j *operator) comparesRows() bool { return j.emitsPairs() || j.Match != nil }

// visitPartners lists the changes for the next rows of the other side, until the part is full.
func (j *operator) visitPartners() (isDone bool) {
	g, p := j.group, &j.pane
	other := 1 - j.side
	for ; p.page < g.Sides[other].Pages && !g.store.hasFailed(); p.page++ {
		p.partners = g.appendRows(p.partners[:0], other, p.page)
		isModified := false
		for ; p.position < len(p.partners) && p.partSize() < engine.MaxPartSize; p.position++ {
			isModified = j.visitPartner(&p.partners[p.position]) || isModified
		}
		if isModified {
			g.setRows(other, p.page, p.partners)
		}
		g.store.evictExcess()

		if p.position < len(p.partners) {
			return false
		}
		p.position = 0
	}
	return true
}

// visitPartner lists the changes for a row of the other side, and reports whether it has modified the row.
func (j *operator) visitPartner(partner *joinpage.Row) (isModified bool) {
	p := &j.pane
	other := 1 - j.side
	wasAlone := j.isAlone(other, partner, p.hadRows)
	if j.comparesRows() {
		gained := j.listPairs(partner)
		if gained != 0 && j.countsMatches(other) {
			partner.Matches += gained
			isModified = true
		}
	}

	switch isAlone := j.isAlone(other, partner, p.hasRows); {
	case wasAlone && !isAlone:
		p.stale = append(p.stale, staleResult{j.alone(j.group.key, other, partner), partner.Pane})
	case isAlone && !wasAlone:
		p.fresh = append(p.fresh, j.alone(j.group.key, other, partner))
		partner.Pane = p.Pane
		isModified = true
	}
	return isModified
}

// listPairs lists the pairs of a partner with the changed rows. It returns the change in the number of its matches.
func (j *operator) listPairs(partner *joinpage.Row) (gained int) {
	p := &j.pane
	for i := range p.removed {
		row := &p.removed[i]
		pair, matches := j.pair(j.group.key, j.side, row, partner)
		if !matches {
			continue
		}
		gained--
		if j.emitsPairs() {
			p.stale = append(p.stale, staleResult{pair, paneOfPair(row, partner)})
		}
	}
	for i := range p.added {
		row := &p.added[i]
		pair, matches := j.pair(j.group.key, j.side, row, partner)
		if !matches {
			continue
		}
		gained++
		if j.countsMatches(j.side) {
			row.Matches++
		}
		if j.emitsPairs() {
			p.fresh = append(p.fresh, pair)
		}
	}
	return gained
}

// listAloneChanges lists the results that the changed rows have without a partner.
func (j *operator) listAloneChanges() {
	g, p := j.group, &j.pane
	hasOtherSide := g.Sides[1-j.side].Rows > 0
	for i := range p.removed {
		if row := &p.removed[i]; j.isAlone(j.side, row, hasOtherSide) {
			p.stale = append(p.stale, staleResult{j.alone(g.key, j.side, row), row.Pane})
		}
	}
	for i := range p.added {
		if row := &p.added[i]; j.isAlone(j.side, row, hasOtherSide) {
			p.fresh = append(p.fresh, j.alone(g.key, j.side, row))
		}
	}
}

// emitListed emits the current part as one atomic update.
func (j *operator) emitListed() {
	p := &j.pane
	if !j.sharesUpdate {
		j.op.BeginUpdate(p.At)
	}
	for i := range p.stale {
		j.emit(p.stale[i].result, j.group.takeEmittedPane(p.stale[i].result, p.stale[i].pane), true)
	}
	for i := range p.fresh {
		j.emit(p.fresh[i], p.Pane, false)
	}
	if !j.sharesUpdate {
		j.op.EndUpdate() // not deferred: after a panic, the update is incomplete
	}

	p.hasOutput = true
	p.hasResults = p.hasResults || len(p.fresh) > 0
	clear(p.stale)
	clear(p.fresh)
	p.stale = p.stale[:0]
	p.fresh = p.fresh[:0]
}

// closePane adds the new rows to the group.
func (j *operator) closePane() {
	g, p := j.group, &j.pane
	for _, row := range p.added {
		if p.hasOutput {
			row.Pane = p.Pane
		}
		g.insert(j.side, row)
	}

	// As in any table, the first pane of a key counts even if it is empty.
	if p.hasOutput || g.Latest.Number == 0 {
		g.Latest = p.Pane
	}
	if p.hasResults {
		j.op.Counts.Panes++
	}

	p.isOpen = false
	p.added = emptied(p.added)
	p.removed = emptied(p.removed)
}
