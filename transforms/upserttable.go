package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/rowcheck"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// UpsertTable is a [Table] that supports deletions: PCollection[KV[K, *V]] -> PCollection[KV[K, V]].
//
//	customers := transforms.UpsertTable(changes, time.Hour)
//
// A value inserts or updates the row of its key. A nil value is a tombstone, as in a compacted topic, and deletes
// the row. The deletion is a retraction without a replacement, which removes the row from downstream aggregations
// and joins; [Changes] reports it as a Delete. See docs/guide/tables.md for reading a topic or a database's changes.
//
// The value or tombstone with the latest timestamp wins, whatever the arrival order. To ensure this, a tombstone is
// retained until the watermark reaches its timestamp plus the lateness argument. If a key has no row, a value that is
// late by more than that duration may be older than a discarded tombstone, so the value is dropped and counted, or sent
// to a [model.LateData]. A value for a key that has a row is never too late. Raising the lateness in an upgrade does
// not recover discarded tombstones.
//
// The windows of c are ignored; the table is in the global window. The input must not have retractions.
//
// State: one value per row. A tombstone takes a few hundred bytes until the watermark reaches its timestamp plus the
// lateness or, if the input has no watermarks, until the end of the input. Downstream aggregations and joins also
// release deleted rows.
func UpsertTable[K comparable, V any](c model.PCollection[model.KV[K, *V]], lateness time.Duration, opts ...model.Option) (out model.PCollection[model.KV[K, V]]) {
	encode, err := coderForType(reflect.TypeFor[V](), "value")
	if lateness < 0 {
		err = errors.Join(err, fmt.Errorf("lateness is %v; it must not be negative", lateness))
	}
	if err = errors.Join(err, requireAppendOnly(c)); err != nil {
		return model.Add1[model.KV[K, V]](c.Pipeline(), model.Definition{Kind: "UpsertTable", Inputs: inputList(c), Err: err, Options: opts})
	}
	late, opts := model.PartLate(opts)
	inCompositeScope(c, "UpsertTable", opts, func() {
		rows := Window(c, tableWindowing)
		out = addKeyed(rows, upsertTable[K, V]{lateness, newEncodingComparer(encode), state.NewValue[tableRow[*V]]("row"), state.NewEventTimer("forgets"), rowCheckFor[V](c), false},
			model.Definition{Kind: "Rows", Windowing: windowingAfterGrouping(rows), Traits: rowTraits, Options: late})
	})
	return out
}

// upsertTable is the keyedTransform of UpsertTable.
//
// Invariant: a key's row is never older than a discarded tombstone of that key. This holds because a tombstone is
// discarded only when any older value would be dropped as late.
type upsertTable[K comparable, V any] struct {
	lateness              time.Duration
	valueComparer         *encodingComparer
	row                   state.Value[tableRow[*V]] // a tombstone if Pane is noRow
	tombstoneCleanupTimer state.EventTimer          // set only for a tombstone
	check                 rowcheck.Func             // nil if every row may be stored
	exposesRows           bool                      // user code may point into a stored row, so its memory must not be reused
}

// rowCheckFor returns the check that a table with the input c applies before it stores a row, or nil.
func rowCheckFor[V any](c model.Input) rowcheck.Func {
	return rowcheck.For(c.Collection(), reflect.TypeFor[V]())
}

func (t upsertTable[K, V]) Cells() []state.Cell { return []state.Cell{t.row, t.tombstoneCleanupTimer} }

func (t upsertTable[K, V]) callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, V]], drop func(model.Timestamp, model.KV[K, *V])) engine.KeyedCalls[K, *V] {
	replace, emit := newRowReplacer(op, next)
	return engine.KeyedCalls[K, *V]{
		Process: func(m *model.Meta, e *engine.KeyedElement[K, *V]) error {
			now := tableRow[*V]{At: m.Timestamp, Said: binding.CurrentEventTime(s), Pane: noRow}
			expiresAt := now.At.Add(t.lateness)
			old, known := t.row.Lookup(s)
			switch {
			case !known && e.Value != nil && expiresAt < now.Said:
				drop(now.At, model.KV[K, *V]{Key: e.Key, Value: e.Value})
				return nil
			case !known:
				old.Pane = noRow
			case now.At < old.At:
				return nil
			case e.Value != nil && old.Value != nil && t.valueComparer.equal(old.Value, e.Value):
				old.At = now.At // same value: only update the timestamp
				t.row.Set(s, old)
				return nil
			}
			retracted := dereferenceRow(old)
			if e.Value == nil {
				setOrClearTimer(t.tombstoneCleanupTimer, s, expiresAt) // fires at once if the deletion is beyond the allowed lateness
			} else {
				if t.check != nil {
					if err := t.check(e.Value); err != nil {
						return err
					}
				}
				if now.Pane, now.Value = old.Pane+1, old.Value; now.Value == nil || t.exposesRows {
					now.Value = new(V)
				}
				*now.Value = *e.Value // copy, because the pointee may change
				if known && old.Pane == noRow {
					t.tombstoneCleanupTimer.Clear(s)
				}
			}
			t.row.Set(s, now)
			replace(e.Key, retracted, dereferenceRow(now))
			return nil
		},
		OnTimer: func(*model.Meta, *engine.KeyedFiring) error {
			t.row.Clear(s)
			return nil
		},
		Replay: func(_ *model.Meta, f *engine.KeyedFiring) bool {
			if row, ok := t.row.Lookup(s); ok {
				emit(engine.FiringKey[K](f), dereferenceRow(row), false)
			}
			return false
		},
	}
}

// dereferenceRow converts a row of *V to a row of V. A deletion has the zero value, which is never encoded.
func dereferenceRow[V any](r tableRow[*V]) tableRow[V] {
	row := tableRow[V]{At: r.At, Said: r.Said, Pane: r.Pane}
	if r.Value != nil {
		row.Value = *r.Value
	}
	return row
}
