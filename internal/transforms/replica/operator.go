package replica

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// An operator has the rows of one task, and implements [dofn.PackedRows]. A row needs no time of its own, so its field At
// has the generation of the edit that has written it.
type operator[R ~string] struct {
	op     *engine.Op
	format Format[R]
	cell   state.Value[tablerows.Row[R]]
	scope  state.Scope
	rows   pagedRows[R]

	replace func(key R, old, now tablerows.Row[R])
	emit    func(key R, r tablerows.Row[R], retraction bool)
}

func (o *operator[R]) process(m *model.Meta, e *engine.KeyedElement[R, Edit[R]]) error {
	k, watermark := dofn.PackedKey(o.op)
	edit := &e.Value
	old := *o.rows.at(k)
	isStored := old.Pane != tablerows.NoRow
	if edit.contradicts(isStored, int64(old.At)) {
		return o.format.Mismatch(e.Key, isStored)
	}

	now := tablerows.Row[R]{At: model.Timestamp(edit.Generation), Said: max(m.Timestamp, watermark), Pane: old.Pane + 1, Value: edit.Row}
	switch {
	case edit.Kind == Delete || edit.Kind == DeleteIfPresent:
		now.Pane = tablerows.NoRow
	case len(edit.Omitted) > 0 && !isStored: // the reread will supply the row
		return nil
	case len(edit.Omitted) > 0:
		now.Value = o.format.Complete(edit.Row, old.Value, edit.Omitted)
	}

	if isStored && now.Pane != tablerows.NoRow && now.Value == old.Value {
		o.rows.at(k).At = now.At
		return nil
	}
	*o.rows.at(k) = now
	o.replace(e.Key, old, now)
	return nil
}

func (e *Edit[R]) contradicts(isStored bool, storedGeneration int64) bool {
	switch e.Kind {
	case Insert:
		return isStored || len(e.Omitted) > 0
	case Update, Delete:
		return !isStored
	case Confirm:
		return isStored && storedGeneration == e.Generation
	}
	return false
}

func (o *operator[R]) sweep(e *engine.KeyedElement[R, Edit[R]]) *dofn.Sweep {
	if !e.Value.appliesToAllRows() {
		return nil
	}
	edit := e.Value // the sweep may outlast the batch
	_, watermark := dofn.PackedKey(o.op)
	deleted := tablerows.Row[R]{Said: max(e.Meta.Timestamp, watermark), Pane: tablerows.NoRow}
	return &dofn.Sweep{
		Matches:  func(k backend.Entry) bool { return edit.Kind == Truncate || int64(o.rows.at(k).At) != edit.Generation },
		OnRemove: func(k backend.Entry, key any) { o.replace(*key.(*R), *o.rows.at(k), deleted) },
	}
}

func (o *operator[R]) replay(_ *model.Meta, f *dofn.KeyedFiring) (outdated bool) {
	if row, ok := o.cell.Lookup(o.scope); ok {
		o.emit(dofn.FiringKey[R](f), row, false)
	}
	return false
}

func (o *operator[R]) New(k backend.Entry) {
	o.rows.grow(k)
	*o.rows.at(k) = tablerows.Row[R]{Pane: tablerows.NoRow}
}

func (o *operator[R]) Clear() { o.rows = nil }

// Expiry removes a deleted key at once. Edits arrive in order, so it needs no tombstone.
func (o *operator[R]) Expiry(k backend.Entry) model.Timestamp {
	if o.rows.at(k).Pane == tablerows.NoRow {
		return model.MinTimestamp
	}
	return model.MaxTimestamp
}

func (o *operator[R]) Pack(k backend.Entry) {
	if row, ok := o.cell.Lookup(o.scope); ok {
		*o.rows.at(k) = row
	}
}

func (o *operator[R]) Unpack(k backend.Entry) (latest model.Timestamp) {
	o.cell.Set(o.scope, *o.rows.at(k))
	return o.rows.at(k).Said
}

func (o *operator[R]) Prefetch(keys []backend.Entry) (checksum int) {
	for _, k := range keys {
		checksum += int(o.rows.at(k).Pane)
	}
	return checksum
}
