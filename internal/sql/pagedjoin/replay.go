package pagedjoin

import (
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
)

// replayEntry emits the current results of a key, if the entry is its head. They are computed, so none is outdated.
func (j *operator) replayEntry(i backend.Entry) (isOutdated bool) {
	s := j.groups.store
	key := *s.keys.At(i)
	if key.Entry != 0 {
		return false
	}
	if s.replayed == nil {
		s.replayed = backend.NewSlab[string](nil)
	}
	j.beginReplay(key.JoinKey, s.keys.Hash(i), *s.values.At(i))
	j.replayGroup()
	return false
}

// beginReplay makes a key the current group, which is never written.
func (j *operator) beginReplay(key string, hash uint64, head string) {
	if j.group == nil {
		j.group = j.groups.newGroup()
	}
	j.group.decode(key, hash, head)
}

// replayGroup emits the results of the current group.
func (j *operator) replayGroup() {
	g := j.group
	j.keys.FindOrInsert(g.hash, (*value.Row)(&g.key)) // for the origin of the output
	j.enter()

	j.replaySide(0)
	if j.mayBeAlone(1) {
		j.replaySide(1)
	}
	j.keys.Clear()
}

// replaySide emits the results of the rows without a partner. The left side also emits the pairs.
func (j *operator) replaySide(side int) {
	g := j.group
	hasOtherSide := g.Sides[1-side].Rows > 0
	for page := 0; page < g.Sides[side].Pages && !j.op.Failed(); page++ {
		g.rows = g.appendRows(g.rows[:0], side, page)
		for i := range g.rows {
			if row := &g.rows[i]; j.isAlone(side, row, hasOtherSide) {
				j.replay(j.alone(g.key, side, row), row.Pane)
			}
		}
		if side == 0 && j.emitsPairs() {
			j.replayPairs(g.rows)
		}
	}
}

func (j *operator) replayPairs(left []joinpage.Row) {
	g, p := j.group, &j.pane
	for page := 0; page < g.Sides[1].Pages && !j.op.Failed(); page++ {
		p.partners = g.appendRows(p.partners[:0], 1, page)
		for l := range left {
			for r := range p.partners {
				if pair, matches := j.pair(g.key, 0, &left[l], &p.partners[r]); matches {
					j.replay(pair, paneOfPair(&left[l], &p.partners[r]))
				}
			}
		}
	}
}

func (j *operator) replay(result Result, p joinpage.Pane) {
	if j.op.Failed() {
		return
	}
	j.emit(result, j.group.takeEmittedPane(result, p), false)
	j.op.FlushReplayIfFull()
}
