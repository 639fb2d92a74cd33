package sqlio

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *typedSink[T]) ScriptedOutput() (scripted.Output, error) { return s.database.scriptedOutput() }

//go:noinline
func (d *database) scriptedOutput() (scripted.Output, error) {
	out := scripted.Output{Name: d.name}
	out.Encode = func(_ *model.Meta, element any) (*scripted.Record, error) { return nil, d.checkScripted(element) }
	u := d.upserter
	if u == nil { // only the user's function knows what becomes of an element
		return out, nil
	}
	out.Type = u.row.Type
	out.FieldTag = "db"
	out.Rows = func(element any) (removed, added any) {
		if d.isChangelog {
			removed = d.rowOf(element, oldSide).row
		}
		return removed, d.rowOf(element, newSide).row
	}

	keys, err := u.keyReader()
	if err != nil || len(u.keyColumns) == 0 {
		return out, err
	}
	out.Key, out.KeyColumns = keys.keyOf, u.keyColumns
	return out, nil
}

// ScriptedTable implements [scripted.TableMapper].
func (s *typedSink[T]) ScriptedTable() scripted.MappedTable {
	u := s.database.upserter
	if u == nil {
		return scripted.MappedTable{}
	}
	return mappedTable(u.table, u.row)
}

// ScriptedTable implements [scripted.TableMapper].
func (in sourceInput) ScriptedTable() scripted.MappedTable { return mappedTable(in.table, in.row) }

func mappedTable(name string, row rowLayout) scripted.MappedTable {
	if row.columns != nil { // a SQL table takes the listed columns itself
		return scripted.MappedTable{}
	}
	return scripted.MappedTable{Name: name, CheckColumns: func(names []string) error {
		_, err := new(relation).matchFields(row, names)
		return err
	}}
}

// ScriptedInputs implements [scripted.InputSource]. A test adds single rows, or all rows as one map.
func (s *lookupSource[K, T]) ScriptedInputs() []scripted.Input {
	return []scripted.Input{{
		Name:         s.table,
		Type:         reflect.TypeFor[T](),
		AllRowsType:  reflect.TypeFor[map[K]T](),
		Lookup:       s,
		Load:         s.applyChanges,
		IsTable:      true,
		FollowsClock: true,
	}}
}

// applyChanges implements [scripted.Input.Load].
func (s *lookupSource[K, T]) applyChanges(_ context.Context, changes []scripted.Record) (any, error) {
	rows := map[K]T{}
	addedTogether := map[K]bool{}
	for i, c := range changes {
		if !c.JoinsPrevious {
			clear(addedTogether)
		}
		all, hasAllRows := c.Element.(*map[K]T)
		row, _ := c.Element.(*T)
		switch {
		case hasAllRows && c.Deletes:
			for key := range *all {
				delete(rows, key)
			}
		case hasAllRows:
			clear(rows)
			maps.Copy(rows, *all)
		case c.Deletes:
			delete(rows, s.key(i, *row))
		default:
			key := s.key(i, *row)
			if addedTogether[key] {
				return nil, fmt.Errorf("sqlio: %v: %w; to update a row in a test, add it in a call of its own", s.sourceInput, duplicateKeyError(key))
			}
			addedTogether[key] = true
			rows[key] = *row
		}
	}
	return &rows, nil
}

// loadScripted is like loadRows, for a table that a test has replaced.
func (s *lookupSource[K, T]) loadScripted(ctx context.Context, fetch scripted.Fetch) (map[K]T, error) {
	// The results would be right, so no assertion could show the load on the database.
	if every := s.opts.Every; 0 < every && every < time.Millisecond {
		return nil, fmt.Errorf("sqlio: %v: the lookup would query its table continuously, every %v; give the interval a unit, as in 5 * time.Minute", s.sourceInput, every)
	}

	fetched, err := fetch(ctx)
	if err != nil {
		return nil, err
	}
	rows := *fetched.(*map[K]T)
	if err := s.checkRowCount(len(rows)); err != nil {
		return nil, fmt.Errorf("sqlio: %v: %w", s.sourceInput, err)
	}
	return rows, nil
}
