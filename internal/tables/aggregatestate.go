package tables

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file keeps the emitted panes of an [Aggregate], and converts the state of a key to and from its general form.

// A KeyState is the state of a key besides its accumulator.
type KeyState struct {
	// Values is the number of elements minus retractions.
	Values                   int64
	PaneCount, NonEarlyPanes int64
	// IsClosed is set if the final pane has been emitted.
	IsClosed bool
	Emitted  []Pane
}

// State returns the state of a key. The panes are valid until the table changes.
func (t *Aggregate) State(k backend.Entry, panes []Pane) KeyState {
	r := &t.rows[k]
	s := KeyState{Values: r.values, PaneCount: r.panes, Emitted: t.appendPanes(panes, k)}
	if r.isRare {
		s.NonEarlyPanes = t.rare[k].nonEarlyPanes
		s.IsClosed = t.rare[k].isClosed
	}
	return s
}

// Restore replaces the state of a key without an index.
func (t *Aggregate) Restore(k backend.Entry, s KeyState) {
	t.forgetPanes(k)
	delete(t.rare, k)
	t.rows[k] = row{values: s.Values, panes: s.PaneCount}
	if s.NonEarlyPanes > 0 || s.IsClosed {
		*t.rareStateOf(k) = rareState{nonEarlyPanes: s.NonEarlyPanes, isClosed: s.IsClosed}
	}
	t.ReplacePanes(k, s.Emitted)
}

func (t *Aggregate) rareStateOf(k backend.Entry) *rareState {
	if t.rows[k].isRare {
		return t.rare[k]
	}
	if t.rare == nil {
		t.rare = map[backend.Entry]*rareState{}
	}
	t.rows[k].isRare = true
	t.rare[k] = new(rareState)
	return t.rare[k]
}

// rareEmitted returns the panes of a key that are not in the array.
func (t *Aggregate) rareEmitted(k backend.Entry, r *row) []Pane {
	if !r.isRare {
		return nil
	}
	return t.rare[k].emitted
}

// Panes returns the results of a key that may have to be retracted. They are valid until the table changes.
func (t *Aggregate) Panes(k backend.Entry) []Pane { return t.appendPanes(nil, k) }

func (t *Aggregate) appendPanes(panes []Pane, k backend.Entry) []Pane {
	panes = t.appendOwnPanes(panes, k)
	x, isJoin := t.IndexOf(k).(*JoinIndex)
	switch {
	case !isJoin:
		return panes
	case t.Timestamps == model.Latest:
		return x.WithLatest(x.WithPanes(panes), t.rows[k].panes)
	}
	return x.WithPanes(panes)
}

// ownPanes is like Panes, without the results that an index holds.
func (t *Aggregate) ownPanes(k backend.Entry) []Pane { return t.appendOwnPanes(nil, k) }

func (t *Aggregate) appendOwnPanes(panes []Pane, k backend.Entry) []Pane {
	r := &t.rows[k]
	if !r.hasPane {
		return append(panes, t.rareEmitted(k, r)...)
	}
	meta := model.Meta{Timestamp: r.at, Window: model.GlobalWindow, Pane: earlyPane(r.panes - 1)}
	return append(panes, Pane{Meta: meta, Contents: t.panes.At(int(k))})
}

func (t *Aggregate) hasPanes(k backend.Entry) bool {
	_, hasOwn := t.lastTimestamp(k, &t.rows[k])
	if hasOwn || t.IndexOf(k) == nil {
		return hasOwn
	}
	return len(t.Panes(k)) > 0
}

// lastTimestamp returns that of the last pane that no index holds, if there is one.
func (t *Aggregate) lastTimestamp(k backend.Entry, r *row) (model.Timestamp, bool) {
	if emitted := t.rareEmitted(k, r); len(emitted) > 0 {
		return emitted[len(emitted)-1].Meta.Timestamp, true
	}
	return r.at, r.hasPane
}

// onlyPane returns the contents of the pane of a key if it has exactly one, or nil.
func (t *Aggregate) onlyPane(k backend.Entry, r *row) any {
	if r.hasPane {
		return t.panes.At(int(k))
	}
	if emitted := t.rareEmitted(k, r); len(emitted) == 1 {
		return emitted[0].Contents
	}
	return nil
}

// storePane keeps a copy of the pane that is being emitted. The key must have no other.
func (t *Aggregate) storePane(k backend.Entry, r *row, pane any) {
	if t.meta.Pane.Timing != model.Early {
		t.rareStateOf(k).emitted = []Pane{{t.meta, t.copyOf(pane)}}
		return
	}
	t.panes.Set(int(k), pane)
	r.at = t.meta.Timestamp
	r.hasPane = true
}

func (t *Aggregate) copyOf(pane any) any {
	c := reflect.New(t.PaneType)
	c.Elem().Set(reflect.ValueOf(pane).Elem())
	return c.Interface()
}

// ReplacePanes replaces the panes of a key. They may include its current ones.
func (t *Aggregate) ReplacePanes(k backend.Entry, panes []Pane) {
	r := &t.rows[k]
	if len(panes) == 1 && panes[0].Meta.Pane == earlyPane(r.panes-1) {
		t.forgetRarePanes(k)
		t.panes.Set(int(k), panes[0].Contents)
		r.at = panes[0].Meta.Timestamp
		r.hasPane = true
		return
	}

	panes = slices.Clone(panes)
	for i := range panes {
		if r.hasPane && panes[i].Contents == t.panes.At(int(k)) {
			panes[i].Contents = t.copyOf(panes[i].Contents)
		}
	}
	t.forgetPanes(k)
	if len(panes) > 0 {
		t.rareStateOf(k).emitted = panes
	}
}

func (t *Aggregate) forgetPanes(k backend.Entry) {
	t.rows[k].hasPane = false
	t.panes.Release(int(k))
	t.forgetRarePanes(k)
}

func (t *Aggregate) forgetRarePanes(k backend.Entry) {
	if !t.rows[k].isRare {
		return
	}
	rare := t.rare[k]
	rare.emitted = nil
	if rare.nonEarlyPanes == 0 && !rare.isClosed {
		delete(t.rare, k)
		t.rows[k].isRare = false
	}
}
