package tablerows

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A tableRow is the stored row of a key. The Said and Pane fields are the timestamp and pane index with which the row
// was emitted; its retraction must have the same values. If Pane is NoRow, the key has no row: the At field is then the
// time of the deletion, and the Said field is the time of the retraction.
type tableRow[V any] struct {
	At, Said model.Timestamp
	Pane     int64
	Value    V
}

// Row is the exported name of a stored type.
type Row[V any] = tableRow[V]

// NoRow is the Pane of a key without a row.
const NoRow = -1

// NewRowReplacer returns two functions. The first replaces the row of a key in one atomic update, and the second emits
// a stored row again. A row may be absent (its Pane is NoRow).
//
//go:noinline
func NewRowReplacer[K comparable, V any](op *engine.Op, next engine.Emit[model.KV[K, V]]) (replace func(key K, old, now tableRow[V]), emit func(key K, r tableRow[V], retraction bool)) {
	meta := model.Meta{Window: model.GlobalWindow}
	var out model.KV[K, V]
	emit = func(key K, r tableRow[V], retraction bool) {
		if r.Pane == NoRow {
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
