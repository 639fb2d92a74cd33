package sideinput

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file saves the elements that wait for side inputs, and the contents of side inputs.

// A sideProgress holds the watermark of each port. It is saved as state because a [engine.Snapshot] has only one input
// watermark.
type sideProgress struct {
	Main  model.Timestamp
	Sides []model.Timestamp
	// Released holds one timestamp per side input. The main input no longer needs the side input windows that end at or
	// before that timestamp. Older checkpoints do not have this field.
	Released []model.Timestamp
}

// Progress is the value of the cells of [OpenProgress]. It is an alias, because the name sideProgress is stored.
type Progress = sideProgress

// OpenProgress opens a state that holds the watermarks of op's ports.
func OpenProgress(op *engine.Op, name string) *backend.TaskCells {
	return engine.OpenTaskCells(op, name, backend.PlainCodec(reflect.TypeFor[sideProgress]()), backend.TaskKind{
		New: func() any { return new(sideProgress) }, Replicated: true, Merge: mergeSideInputWatermarks,
	})
}

// mergeSideInputWatermarks merges the saved watermarks of two tasks by taking the minimum of each field. Two tasks can
// have different watermarks at the same barrier if an idle channel with a lagging watermark has become active again.
func mergeSideInputWatermarks(a, b any) {
	into, from := a.(*sideProgress), b.(*sideProgress)
	into.Main = min(into.Main, from.Main)
	for i := range into.Sides {
		into.Sides[i] = min(into.Sides[i], from.Sides[i])
	}
	into.Released = into.Released[:min(len(into.Released), len(from.Released))]
	for i := range into.Released {
		into.Released[i] = min(into.Released[i], from.Released[i])
	}
}

// saveWatermarks writes the port watermarks to state.
func (s *Operator) saveWatermarks() {
	if s.op.Store() == nil {
		return
	}
	cell, _ := s.progress.Window(model.GlobalWindow)
	p := cell.V.(*sideProgress)
	p.Main, p.Sides, p.Released = s.watermark, p.Sides[:0], p.Released[:0]
	ended := p.Main == model.MaxTimestamp
	for _, t := range s.replicas {
		p.Sides = append(p.Sides, t.currentWatermark())
		p.Released = append(p.Released, max(t.releasedUntil, p.Main.Add(-t.lateness)))
		ended = ended && t.currentWatermark() == model.MaxTimestamp
	}
	if ended { // all inputs have ended; after a restore, the upstream tasks resend these final watermarks
		s.progress.Drop(model.GlobalWindow)
	}
}

// RebuildAfterRestore rebuilds the queues and the windows with buffered elements from the loaded state.
func (s *Operator) RebuildAfterRestore(_, _ model.Timestamp) {
	p := &sideProgress{Main: model.MinTimestamp}
	if cell := s.progress.Lookup(model.GlobalWindow); cell != nil {
		p = cell.V.(*sideProgress)
	}
	s.watermark = p.Main
	for i, t := range s.replicas {
		at := model.MinTimestamp
		if i < len(p.Sides) {
			at = p.Sides[i]
		}
		if t.rebuildAfterRestore(at, p.Main); i < len(p.Released) {
			t.releasedUntil = p.Released[i]
		}
	}
	s.bufferedElements.EachCheckpointed(func(c *backend.TaskCell) {
		g := s.blockedWindowOf(c.Window(), func(t *Replica, _ int) model.Window { return t.sideWindowFor(c.Window()) })
		g.recordArrival(c, s.bufferOps.len(c.V))
		s.hold = min(s.hold, *s.bufferOps.earliest(c.V))
		s.op.Counts.Waiting += int64(s.bufferOps.len(c.V))
	})
	for _, t := range s.replicas {
		t.dropObsoleteWindows(s.watermark)
	}
	s.publishReleasedWindows()
}

// merge appends the elements of one buffer to another. Both arguments point to a waitingCell.
func (k bufferedElementsOps) merge(into, from any) {
	elements := func(cell any) reflect.Value { return reflect.ValueOf(cell).Elem().FieldByName("Elements") }
	elements(into).Set(reflect.AppendSlice(elements(into), elements(from)))
	*k.earliest(into) = min(*k.earliest(into), *k.earliest(from))
}

func (t *Replica) codec() func() (backend.ValueCodec, error) {
	pack := func(v any) any {
		if c, ok := v.(*sideWindowState); ok {
			return c.Pack(0, c.Len())
		}
		return v
	}
	return backend.ConvertingCodec(t.sideInput.saved.typ, pack, func(packed, v any) {
		if c, ok := v.(*sideWindowState); ok {
			c.Unpack(packed)
		} else {
			*v.(*any) = packed
		}
	})
}

// currentWatermark returns the watermark of the side input.
func (t *Replica) currentWatermark() model.Timestamp { return t.watermark }

// rebuildAfterRestore sets the watermarks of the side input and of the main input to those of the
// checkpoint. It queues the windows that were loaded.
func (t *Replica) rebuildAfterRestore(watermark, main model.Timestamp) {
	t.watermark, t.mainWatermark = watermark, main
	t.windowStates.EachCheckpointed(func(c *backend.TaskCell) { t.expiryQueue.Add(c.Window().End.Add(t.lateness), c.Window()) })
}

func (l *SideList[E]) each(from, to int, visit func(v any, pane int64)) int {
	var values []E
	if from < to {
		values = l.Values()
	}
	for i := from; i < to; i++ {
		visit(&values[i], 0)
	}
	return l.list.len()
}

func (s *SideValue[E]) each(from, to int, visit func(v any, pane int64)) int {
	for i := from; i < to; i++ {
		if i == 0 {
			visit(&s.single.v, s.single.pane)
		} else {
			visit(&s.single.duplicates[i-1], s.single.pane)
		}
	}
	return s.single.n
}

func (m *SideMap[K, V]) each(from, to int, visit func(v any, pane int64)) int {
	for i := from; i < to; i++ {
		e := m.keyed.entries[i]
		visit(&model.KV[K, V]{Key: e.key, Value: e.c.v}, e.c.pane)
		for _, v := range e.c.duplicates {
			visit(&model.KV[K, V]{Key: e.key, Value: v}, e.c.pane)
		}
	}
	return len(m.keyed.entries)
}

func (m *SideMultimap[K, V]) each(from, to int, visit func(v any, pane int64)) int {
	var kv model.KV[K, V]
	for i := from; i < to; i++ {
		e := m.keyed.entries[i]
		kv.Key = e.key
		for _, kv.Value = range e.c.list.read(&m.sideMatcher) {
			visit(&kv, e.c.pane)
		}
	}
	return len(m.keyed.entries)
}

func (m *SideMap[K, V]) track(c *backend.BroadcastStateTracker)      { m.keyed.tracker = c }
func (m *SideMultimap[K, V]) track(c *backend.BroadcastStateTracker) { m.keyed.tracker = c }

func (m *SideMap[K, V]) pool(i int) {
	if e := m.keyed.entries[i]; e.pooled == nil && e.c.n == 1 {
		e.c.duplicates = nil
		poolKey(&m.keyed, i)
	}
}

// An indexed list is not pooled, because a read modifies it.
func (m *SideMultimap[K, V]) pool(i int) {
	if e := m.keyed.entries[i]; e.pooled == nil && e.c.list.index == nil {
		e.c.list.values = slices.Clip(e.c.list.values)
		poolKey(&m.keyed, i)
	}
}
