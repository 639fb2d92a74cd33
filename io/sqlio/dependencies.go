package sqlio

import (
	"fmt"
	"slices"
)

// This file guesses from their values which changes wait for each other.

// A cellValue is a value of one column.
type cellValue struct {
	field int
	text  string
}

// movedValues returns the values that a change releases and takes. NULL never conflicts.
func movedValues(b *upsertBatch, old, now any) (released, taken []cellValue) {
	textOf := func(row any, field int) string {
		if row == nil || b.comparableValue(row, field) == nil {
			return ""
		}
		return fmt.Sprintf("%#v", b.comparableValue(row, field))
	}
	for i := range b.fields {
		before := textOf(old, i)
		after := textOf(now, i)
		if before != after && before != "" {
			released = append(released, cellValue{i, before})
		}
		if before != after && after != "" {
			taken = append(taken, cellValue{i, after})
		}
	}
	return released, taken
}

// releasesFirst moves each change behind those that release the values that it takes. Without it, renumbering a list would
// need a pass for each row. The columns of the constraint are unknown, so the order is only a guess.
func (w *tableWriter) releasesFirst(changes []*postponedChange) (ordered []*postponedChange) {
	releasers := map[cellValue][]*postponedChange{}
	unvisited := map[*postponedChange][]cellValue{}
	for _, c := range changes {
		released, taken := w.dependenciesOf(c)
		unvisited[c] = taken
		for _, v := range released {
			releasers[v] = append(releasers[v], c)
		}
	}

	var visit func(list []*postponedChange)
	visit = func(list []*postponedChange) {
		for _, c := range list {
			taken, isNew := unvisited[c]
			if !isNew {
				continue
			}
			delete(unvisited, c)
			for _, v := range taken {
				first := releasers[v]
				delete(releasers, v)
				visit(first)
			}
			ordered = append(ordered, c)
		}
	}
	visit(changes)
	return ordered
}

// dependenciesOf returns the values that a change releases for others, and those that it waits for.
func (w *tableWriter) dependenciesOf(c *postponedChange) (released, awaited []cellValue) {
	released, awaited = movedValues(w.keys, c.old, c.newRow())
	if c.conflict.cause != duplicateValue {
		awaited = nil
	}

	// Within a table, a new row waits for its parent, and a deletion for those of its children.
	for i, r := range w.referrers {
		if r.child != w.tableCommit || len(r.path) > 1 {
			continue
		}
		pseudoField := -1 - i
		own := cellValue{pseudoField, w.keys.textOfColumns(c.row, r.last().parentColumns)}
		parent := cellValue{pseudoField, w.keys.textOfColumns(c.row, r.last().columns)}
		if c.deletes() {
			own, parent = parent, own
		}
		released = append(released, own)
		awaited = append(awaited, parent)
	}
	return released, awaited
}

// textOfColumns returns the values of a row in those of the columns that the sink writes.
func (b *upsertBatch) textOfColumns(row any, columns []string) (text string) {
	for _, column := range columns {
		if i := indexOfColumn(b.fields, column); i >= 0 {
			text += fmt.Sprintf("%#v,", b.comparableValue(row, i))
		}
	}
	return text
}

// findCycles returns the updates that take the values of each other in a unique index.
func (w *tableWriter) findCycles(updates []*postponedChange, index uniqueIndex) (cycles []*postponedChange) {
	holders := map[string]*postponedChange{}
	for _, c := range updates {
		holders[index.valueOf(w.keys, c.old)] = c
	}
	next := func(c *postponedChange) *postponedChange { return holders[index.valueOf(w.keys, c.row)] }

	// Each walk follows the holders until it reaches a visited update. It has found a cycle if that update is its own.
	isVisited := map[*postponedChange]bool{}
	for _, start := range updates {
		var walk []*postponedChange
		c := start
		for ; c != nil && !isVisited[c]; c = next(c) {
			isVisited[c] = true
			walk = append(walk, c)
		}
		if i := slices.Index(walk, c); i >= 0 && i < len(walk)-1 {
			cycles = append(cycles, walk[i:]...)
		}
	}
	return cycles
}
