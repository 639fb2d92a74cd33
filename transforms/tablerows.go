package transforms

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// tableWindowing is the windowing strategy of tables: each new row is emitted immediately and retracts the previous
// one.
var tableWindowing = model.WindowingStrategy{
	Windows:    windowing.Global{},
	Trigger:    triggers.Always{},
	Panes:      model.Retracting,
	Timestamps: model.Latest,
}

// rowTraits are the traits of a transform that stores the rows of a table.
var rowTraits = model.Traits{KeepsKeys: true, OneRow: true, Replays: true}

// isTable reports whether s is the windowing strategy of a table.
func isTable(s model.WindowingStrategy) bool {
	return reflect.DeepEqual(normalizeStrategy(s), normalizeStrategy(tableWindowing))
}

// tableInputError returns the error for a transform that does not accept a table. The remedy is optional, and is
// appended to the standard advice.
func tableInputError(table *model.Windowing, reason, remedy string) error {
	return fmt.Errorf("input is a table (created at %v), whose updates retract old rows, and %s; pass the table's input stream, or its changelog from transforms.Changes%s", table.Site, reason, remedy)
}

// A tableRow is the stored row of a key. The Said and Pane fields are the timestamp and pane index with which the row
// was emitted; its retraction must have the same values. If Pane is noRow, the key has no row: the At field is then the
// time of the deletion, and the Said field is the time of the retraction.
type tableRow[V any] struct {
	At, Said model.Timestamp
	Pane     int64
	Value    V
}

const noRow = -1

// newRowReplacer returns two functions. The first replaces the row of a key in one atomic update, and the second emits
// a stored row again. A row may be absent (its Pane is noRow).
//
//go:noinline
func newRowReplacer[K comparable, V any](op *engine.Op, next engine.Emit[model.KV[K, V]]) (replace func(key K, old, now tableRow[V]), emit func(key K, r tableRow[V], retraction bool)) {
	meta := model.Meta{Window: model.GlobalWindow}
	var out model.KV[K, V]
	emit = func(key K, r tableRow[V], retraction bool) {
		if r.Pane == noRow {
			return
		}
		meta.Timestamp, out.Key, out.Value = r.Said, key, r.Value
		meta.Pane = model.Pane{Index: r.Pane, NonSpeculativeIndex: -1, Timing: model.Early, First: r.Pane == 0, Retraction: retraction}
		next(&meta, &out)
	}
	return func(key K, old, now tableRow[V]) {
		op.BeginUpdate(now.Said)
		emit(key, old, true)
		emit(key, now, false)
		op.EndUpdate()
	}, emit
}
