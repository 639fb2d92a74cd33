package pagedjoin

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
)

// This file converts a wholeKey to pages. It emits nothing, so each result must keep the pane in which it was emitted.
//
// A key that has stored its results has no panes for its rows. Each row then gets the earliest pane of its results. That
// reproduces most panes, but not those of equal rows, for example. The head lists the others as deviations.

// A convertedKey has the rows of a key before they are divided into pages.
type convertedKey struct {
	key        string
	latest     joinpage.Pane
	rows       [2][]joinpage.Row
	deviations []joinpage.Deviation
}

// convert adds a key of the former state to the table.
func (j *operator) convert(e *backend.StoredEntry) error {
	c, err := j.readWholeKey(e)
	if err != nil {
		return err
	}

	key := (*value.Row)(&c.key)
	g := j.groups.open(key, j.groups.store.hashJoinKey(key))
	g.Latest = c.latest
	g.Deviations = c.deviations
	for side, rows := range c.rows {
		for _, row := range rows {
			g.insert(side, row)
		}
	}
	j.groups.close()
	return j.op.Store().Failure()
}

// replayWholeKey emits the results of a key that has not been converted yet.
func (j *operator) replayWholeKey(e *backend.StoredEntry) error {
	c, err := j.readWholeKey(e)
	if err != nil {
		return err
	}

	// A single page for each side suffices, because the group is never written.
	j.beginReplay(c.key, j.groups.store.hashJoinKey((*value.Row)(&c.key)), "")
	g := j.group
	g.Deviations = c.deviations
	for side, rows := range c.rows {
		g.Sides[side].Rows = len(rows)
		g.setRows(side, 0, rows)
	}
	j.replayGroup()
	return nil
}

func (j *operator) readWholeKey(e *backend.StoredEntry) (*convertedKey, error) {
	k, err := j.wholeKeys.read(j.op.Store().Former().Schemas, e)
	if err != nil {
		return nil, err
	}
	return j.convertKey(k, engine.WindowingOf(j.op.Node).Retractions)
}

// convertKey derives what pages store from what k has stored.
func (s *Spec) convertKey(k *wholeKey, hasRetractions bool) (*convertedKey, error) {
	c := &convertedKey{key: string(k.key), latest: k.latest()}
	for side, rows := range k.rows {
		for _, row := range rows {
			c.rows[side] = append(c.rows[side], joinpage.Row{Value: string(row), Pane: c.latest})
		}
	}
	s.countMatches(c)

	isNeverRetracted := !hasRetractions && !s.mayBeAlone(0) && !s.mayBeAlone(1)
	switch {
	case k.hasRowPanes():
		return c, k.readRowPanes(c.rows)
	case isNeverRetracted:
		return c, nil
	}

	results, err := k.results()
	if err != nil || len(results) == 0 {
		return c, err
	}
	s.assignEarliestPanes(c, results)
	return c, s.findDeviations(c, results)
}

func (s *Spec) countMatches(c *convertedKey) {
	if !s.countsMatches(0) && !s.countsMatches(1) {
		return
	}
	s.eachPair(c, func(_ Result, rows [2]*joinpage.Row) {
		for side, row := range rows {
			if s.countsMatches(side) {
				row.Matches++
			}
		}
	})
}

// eachPair visits the matching pairs of a key.
func (s *Spec) eachPair(c *convertedKey, visit func(pair Result, rows [2]*joinpage.Row)) {
	for l := range c.rows[0] {
		for r := range c.rows[1] {
			left, right := &c.rows[0][l], &c.rows[1][r]
			if pair, matches := s.pair(c.key, 0, left, right); matches {
				visit(pair, [2]*joinpage.Row{left, right})
			}
		}
	}
}

// assignEarliestPanes gives each row the earliest pane of a result with its value. No result can precede its row.
func (s *Spec) assignEarliestPanes(c *convertedKey, results map[Result][]joinpage.Pane) {
	earliest := [2]map[value.Row]joinpage.Pane{{}, {}}
	for result, panes := range results {
		values := []value.Row{result.Key, result.Value}
		if !s.emitsPairs() {
			values = values[1:]
		}
		pane := slices.MinFunc(panes, comparePanes)
		for side, v := range values {
			if known, ok := earliest[side][v]; !ok || comparePanes(pane, known) < 0 {
				earliest[side][v] = pane
			}
		}
	}

	for side, rows := range c.rows {
		for i := range rows {
			rows[i].Pane = cmp.Or(earliest[side][value.Row(rows[i].Value)], rows[i].Pane)
		}
	}
}

func comparePanes(a, b joinpage.Pane) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.At, b.At))
}

var errOtherResults = errors.New("the stored results of a join do not belong to its stored rows; restore an earlier checkpoint")

// findDeviations compares the panes that follow from the rows with the stored ones.
func (s *Spec) findDeviations(c *convertedKey, stored map[Result][]joinpage.Pane) error {
	derived := map[Result][]joinpage.Pane{}
	if s.emitsPairs() {
		s.eachPair(c, func(pair Result, rows [2]*joinpage.Row) {
			derived[pair] = append(derived[pair], paneOfPair(rows[0], rows[1]))
		})
	}
	for side, rows := range c.rows {
		for i := range rows {
			if s.isAlone(side, &rows[i], len(c.rows[1-side]) > 0) {
				result := s.alone(c.key, side, &rows[i])
				derived[result] = append(derived[result], rows[i].Pane)
			}
		}
	}
	if len(derived) != len(stored) {
		return errOtherResults
	}

	// Equal results are interchangeable, so any pairing of their panes is right.
	for result, panes := range derived {
		emitted := stored[result]
		if len(emitted) != len(panes) {
			return errOtherResults
		}
		slices.SortFunc(panes, comparePanes)
		slices.SortFunc(emitted, comparePanes)
		for i, pane := range panes {
			if pane != emitted[i] {
				c.deviations = append(c.deviations, joinpage.Deviation{Left: string(result.Key), Right: string(result.Value), Derived: pane, Emitted: emitted[i]})
			}
		}
	}
	slices.SortStableFunc(c.deviations, joinpage.CompareDeviations)
	return nil
}
