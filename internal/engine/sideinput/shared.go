package sideinput

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets one task checkpoint a side input on behalf of all tasks. That task retains each window until no task
// needs it, because other tasks may lag behind or have buffered elements. Map and multimap side inputs that are
// checkpointed can spill to disk, so they may be larger than memory.

// openState opens the state of the side input at the given port.
func (t *Replica) openState(port int) {
	op, in := t.op, t.sideInput
	kind := backend.SharedKind{Freezes: t.publishReleasedWindows, Single: in.Single, RowBytes: int(in.element.Size())}
	switch {
	case in.hasLoads():
		kind.Key = in.element.Key()
		kind.StaysInMemory = true
	case in.Keyed && !in.Whole: // an element that holds a whole pane replaces all keys, so saving by key would not help
		kind.Key = in.element.Field(0).Type
	}
	t.savedPerKey = kind.Key != nil
	t.windowStates = backend.OpenBroadcastState(op.Store(), op.DeclareState(engine.SideInputState(port), t.codec()), backend.TaskKind{
		New:        func() any { return &sideWindowState{contents: t.newContents(), table: t} },
		Replicated: true,
		// A window has the same contents in every task that has not dropped it.
		Merge: func(_, _ any) {},
		First: op.FirstKeyGroup(),
	}, kind)
}

// EvictExcess evicts side input keys that exceed the memory budget, and reports the remaining memory use to the store.
func (s *Operator) EvictExcess() {
	if d := s.op.Store(); d != nil && !s.op.Failed() {
		d.EvictExcessShared()
		s.op.CheckStoreFailure()
	}
}

func (s *Operator) publishReleasedWindows() {
	for _, t := range s.replicas {
		t.publishReleasedWindows()
	}
}

// publishReleasedWindows notifies the other tasks of the side input windows that this task no longer needs. It then
// drops the windows that it kept only for other tasks, if those tasks no longer need them either.
func (t *Replica) publishReleasedWindows() {
	end := model.MaxTimestamp
	if t.mainWatermark < end {
		end = max(t.releasedUntil, t.mainWatermark.Add(-t.lateness))
	}
	if t.earliestAwaitedEnd < model.MaxTimestamp {
		end = min(end, t.earliestAwaitedEnd-1)
	}
	t.releasedByPeersUntil = t.windowStates.AdvanceExpiredUntil(end)
	for w, ok := t.retainedForPeers.PopDue(t.releasedByPeersUntil); ok; w, ok = t.retainedForPeers.PopDue(t.releasedByPeersUntil) {
		t.windowStates.Drop(w)
	}
}

// dropWindow drops a side input window that this task no longer needs. If other tasks may still need the window, it is
// queued and dropped later.
func (t *Replica) dropWindow(w model.Window) {
	if w.End <= t.releasedByPeersUntil {
		t.windowStates.Drop(w)
	} else {
		t.retainedForPeers.Add(w.End, w)
	}
}

// Track implements [backend.ChunkableValue]. It makes the window report its changes to the given tracker.
func (c *sideWindowState) Track(to *backend.BroadcastStateTracker) {
	if c.tracker = to; c.table.savedPerKey {
		c.contents.(keyedSideContents).track(to)
	}
}

// Pool implements [backend.ChunkableValue]. The contents of a whole pane are one chunk, and are replaced instead of modified.
func (c *sideWindowState) Pool(first int) {
	switch {
	case c.table.savedPerKey:
		c.contents.(keyedSideContents).pool(first)
	case c.table.sideInput.Whole:
		c.pooled = c.tracker.Intern(0, c.Len(), &backend.Pooled{Value: c.contents})
		c.contents = c.pooled.Value.(SideContents)
	}
}

func (c *sideWindowState) Forget(i int) { c.contents.remove(evictedKeyIndex(i)) }

func (c *sideWindowState) Len() int { return c.contents.each(0, 0, nil) }

func (c *sideWindowState) Pack(from, to int) any { return c.table.sideInput.saved.save(c, from, to) }

func (c *sideWindowState) Unpack(packed any) { c.table.sideInput.saved.load(packed, c) }

func (*sideWindowState) Rows(packed any) int { return reflect.ValueOf(packed).Elem().Field(0).Len() }

// Key returns a pointer to the key of the first element in its argument, which must be a *savedSide. For a KV, it is the
// reflective equivalent of &packed.Rows[0].Value.Key.
func (c *sideWindowState) Key(packed any) any {
	if in := c.table.sideInput; in.hasLoads() {
		return in.keyOfLoad(packed)
	}
	return reflect.ValueOf(packed).Elem().Field(0).Index(0).Field(1).Field(0).Addr().Interface()
}
