package backend

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/model"
)

// TaskCells is non-keyed operator state: one value per window and key group.
//
// After rescaling, each task loads the values of its key groups. If the state is replicated (TaskKind.Replicated), a
// task saves only under the first key group that it owns, but loads the values of all key groups and merges the values
// of each window. The task's next checkpoint saves the merged values under its first key group, and deletes the values
// under the other key groups that it owns. State opened with [OpenBroadcastState] may be saved by one task on behalf of
// all tasks.
type TaskCells struct {
	kind      TaskKind
	state     *declaredState // nil if the state is not checkpointed
	cellsByID map[taskCellID]*TaskCell
	// Checkpointed values are linked in the order they were opened. nextToSave is the next one to save.
	oldest, newest, nextToSave *TaskCell
	shared                     *broadcastState // nil unless the state is shared and checkpointed
}

// A TaskKind describes the values of TaskCells.
type TaskKind struct {
	// New allocates a value and returns a pointer to it.
	New func() any
	// Replicated is set if all tasks hold the same values. Merge combines the values that several earlier tasks or key
	// groups saved for one window.
	Replicated bool
	Merge      func(into, from any)
	// First is the first key group that the task owns.
	First int
}

type taskCellID struct {
	window model.Window
	group  int
}

// A TaskCell holds the non-keyed operator state of one window and key group.
type TaskCell struct {
	V any // pointer to the value

	taskCellID
	modifiedEpoch checkpointEpoch
	saved         bool
	tracker       *BroadcastStateTracker // nil unless the value is saved in chunks

	older, newer *TaskCell
}

// New implements [Values]. A TaskCell has only one entry.
func (*TaskCell) New(Entry) {}

// Free implements [Values].
func (*TaskCell) Free(Entry) {}

// Clear implements [Values].
func (*TaskCell) Clear(bool) {}

// Value returns c.V, as [PlainCodec] requires.
func (c *TaskCell) Value(Entry) any { return c.V }

// OpenTaskCells opens non-keyed operator state.
func OpenTaskCells(d *Store, decl Declaration, kind TaskKind) *TaskCells {
	t := &TaskCells{kind: kind, cellsByID: map[taskCellID]*TaskCell{}}
	if d == nil {
		return t
	}
	if d.lo >= d.hi {
		d.recordSaveError(fmt.Errorf("the state %q cannot be saved by more than %d tasks, the number of key groups; lower the parallelism", decl.Name, d.keyGroupCount))
	}
	if t.state = d.registerState(decl, reflect.TypeFor[struct{}]()); t.state != nil {
		t.state.windowed = true
		d.states = append(d.states, t)
	}
	return t
}

// Window returns the value of w in the task's first key group for modification, creating it if necessary.
func (t *TaskCells) Window(w model.Window) (c *TaskCell, isNew bool) {
	return t.WindowInGroup(w, t.kind.First)
}

// WindowInGroup is like Window, but for the given key group. If the task does not own that key group, its first key
// group is used instead.
func (t *TaskCells) WindowInGroup(w model.Window, group int) (c *TaskCell, isNew bool) {
	if t.state != nil && (group < t.state.lo || group >= t.state.hi) {
		group = t.kind.First
	}
	id := taskCellID{w, group}
	if c, ok := t.cellsByID[id]; ok {
		t.markDirty(c)
		return c, false
	}
	return t.newCell(id), true
}

func (t *TaskCells) newCell(id taskCellID) *TaskCell {
	c := &TaskCell{V: t.kind.New(), taskCellID: id}
	t.cellsByID[id] = c
	if t.state != nil {
		c.modifiedEpoch = t.state.epoch &^ epochSavedBit
		t.link(c)
	}
	if t.isSavedInChunks() {
		c.tracker = &BroadcastStateTracker{cells: t, window: id.window, value: c.V.(ChunkableValue)}
		c.tracker.value.Track(c.tracker)
	}
	return c
}

func (t *TaskCells) link(c *TaskCell) {
	c.older = t.newest
	if c.older == nil {
		t.oldest = c
	} else {
		c.older.newer = c
	}
	t.newest = c
}

func (t *TaskCells) unlink(c *TaskCell) {
	if t.nextToSave == c {
		t.nextToSave = c.newer
	}
	if c.older == nil {
		t.oldest = c.newer
	} else {
		c.older.newer = c.newer
	}
	if c.newer == nil {
		t.newest = c.older
	} else {
		c.newer.older = c.older
	}
	c.older, c.newer = nil, nil
}

// Lookup returns the value of w in the task's first key group for reading, or nil.
func (t *TaskCells) Lookup(w model.Window) *TaskCell { return t.cellsByID[taskCellID{w, t.kind.First}] }

// Window is the window of the cell.
func (c *TaskCell) Window() model.Window { return c.window }

// Group is the key group of the cell.
func (c *TaskCell) Group() int { return c.group }

func (t *TaskCells) markDirty(c *TaskCell) {
	if t.state != nil && c.modifiedEpoch|epochSavedBit != t.state.epoch {
		t.saveCell(c)
		c.modifiedEpoch = t.state.epoch &^ epochSavedBit
	}
}

// Len is the number of open cells.
func (t *TaskCells) Len() int { return len(t.cellsByID) }

// EachCheckpointed visits the checkpointed values in the order they were opened.
func (t *TaskCells) EachCheckpointed(visit func(c *TaskCell)) {
	for c := t.oldest; c != nil; c = c.newer {
		visit(c)
	}
}

// Drop removes the cell of w in the task's first group.
func (t *TaskCells) Drop(w model.Window) {
	if c := t.Lookup(w); c != nil {
		t.Remove(c)
	}
}

// Remove removes a cell.
func (t *TaskCells) Remove(c *TaskCell) {
	delete(t.cellsByID, c.taskCellID)
	if t.state == nil {
		return
	}
	t.saveCell(c)
	t.unlink(c)
	if c.tracker != nil {
		c.tracker.untrack()
	}
	switch {
	case !c.saved:
	case c.tracker == nil:
		t.deleteStoredCell(c.window, c.group)
	case t.state.savesSharedState():
		c.tracker.deleteStoredWindow(&t.state.pendingChanges)
	}
}

// Clear removes all cells.
func (t *TaskCells) Clear() {
	for t.oldest != nil {
		t.Remove(t.oldest)
	}
	clear(t.cellsByID) // values that are not checkpointed
}

func (t *TaskCells) deleteStoredCell(w model.Window, group int) {
	next := &t.state.pendingChanges
	start := next.beginKey()
	next.bytes = t.state.appendGroupPrefix(next.bytes, w, group)
	next.deletes = append(next.deletes, byteSpan{start, len(next.bytes)})
}

func (t *TaskCells) saveCell(c *TaskCell) {
	d := t.state.Store
	if c.modifiedEpoch == 0 || d.frozenEpoch == 0 || c.modifiedEpoch > d.frozenEpoch {
		return
	}
	if c.modifiedEpoch, c.saved = 0, true; c.tracker != nil {
		c.tracker.save()
		return
	}
	to := &d.frozenChanges
	start := to.beginKey()
	to.bytes = t.state.appendGroupPrefix(to.bytes, c.window, c.group)
	key := byteSpan{start, len(to.bytes)} // the key is empty
	err := to.put(key, func(dst []byte) ([]byte, error) { return t.state.codec.Append(dst, c, 0) })
	if err != nil {
		d.recordSaveError(fmt.Errorf("saving %s: %w", t.state.name, err))
	}
}

func (t *TaskCells) freeze() { t.nextToSave = t.oldest }

func (t *TaskCells) markAllEntriesDirty() {
	for c := t.oldest; c != nil; c = c.newer {
		t.markDirty(c)
		if c.tracker != nil {
			c.tracker.savesAll = true
		}
	}
}

func (t *TaskCells) save(budget int) (spent int) {
	for ; t.nextToSave != nil && spent < budget; t.nextToSave = t.nextToSave.newer {
		t.saveCell(t.nextToSave)
		spent++
	}
	return spent
}

func (t *TaskCells) keyLayout() (windowed, everyGroup bool) { return true, t.kind.Replicated }

func (t *TaskCells) load(key, value []byte) error {
	if len(key) < windowBytes+keyGroupBytes {
		return fmt.Errorf("reading a key of %s: truncated key of %d bytes", t.state.name, len(key))
	}
	w, group := decodeWindowPrefix(key), int(binary.BigEndian.Uint16(key[windowBytes:]))
	switch tag := key[windowBytes+keyGroupBytes:]; {
	case t.shared != nil && len(tag) > 0:
		return t.wrapReadError(t.loadBroadcastChunk(w, tag[0]&^ownCopyTagBit, value))
	case t.isSavedInChunks():
		return t.wrapReadError(t.loadWholeValue(w, value))
	}
	owned := group >= t.state.lo && group < t.state.hi
	if !owned && !t.kind.Replicated {
		return nil
	}
	read := &TaskCell{V: t.kind.New()}
	if err := checkConsumed(t.state.codec.Decode(value, read, 0)); err != nil {
		return fmt.Errorf("reading %s: %w", t.state.name, err)
	}
	if !t.kind.Replicated {
		if c, isNew := t.WindowInGroup(w, group); isNew {
			c.V, c.saved = read.V, true
		} else { // a key group conversion mapped several old key groups to this one
			t.kind.Merge(c.V, read.V)
		}
		return nil
	}
	c, isNew := t.Window(w)
	c.saved = c.saved || owned && group == t.kind.First
	if isNew {
		c.V = read.V
	} else {
		t.kind.Merge(c.V, read.V)
	}
	if owned && group != t.kind.First {
		t.deleteStoredCell(w, group)
	}
	return nil
}
