package backend

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
)

// This file loads shared state. Every task can read both representations: chunks and whole values.

// A sharedHeader is the decoded header of a stored window.
type sharedHeader struct{ layout, chunks, rows uint64 }

// A loadingReplica buffers the chunks of a window until all have been read, so that they can be added in position
// order.
type loadingReplica struct {
	sharedHeader
	state  *TaskCell
	read   []loadedBroadcastChunk
	values []byte
}

type loadedBroadcastChunk struct {
	position uint64
	value    byteSpan
}

// loadAll loads shared state from entries and closes the iterator.
func (t *TaskCells) loadAll(entries Entries, checkCanceled func() error) error {
	if err := t.state.Store.load(t, chunkSkippingIterator{entries, t.shared}, checkCanceled); err != nil {
		return err
	}
	return t.wrapReadError(t.shared.loading.missingChunksError())
}

// chunkSkippingIterator is an iterator that skips the chunks of windows too large to load.
type chunkSkippingIterator struct {
	Entries
	of *replicatedState
}

func (s chunkSkippingIterator) Next() bool {
	if to := s.of.seekKey; to != nil {
		s.of.seekKey = nil
		return s.Seek(to)
	}
	return s.Entries.Next()
}

func (t *TaskCells) wrapReadError(err error) error {
	if err != nil {
		return fmt.Errorf("reading %s: %w", t.state.name, err)
	}
	return nil
}

func (l *loadingReplica) missingChunksError() error {
	if l == nil {
		return nil
	}
	return fmt.Errorf("window %v has only %d of its %d chunks", l.state.window, len(l.read), l.chunks)
}

// loadWholeValue loads a whole value that a task without peers saved for itself. The next checkpoint saves it in chunks.
func (t *TaskCells) loadWholeValue(w model.Window, value []byte) error {
	c, fresh := t.Window(w)
	if !fresh {
		return nil
	}
	c.saved, c.tracker.hasStaleChunks = true, true
	return checkConsumed(t.state.codec.Decode(value, c, 0))
}

// loadBroadcastChunk loads the header or one chunk of a window's broadcast state.
func (t *TaskCells) loadBroadcastChunk(w model.Window, tag byte, value []byte) (err error) {
	s := t.shared
	switch l := s.loading; {
	case tag == headerTag && l != nil:
		return l.missingChunksError()
	case tag == headerTag:
		err = t.loadHeader(w, value)
	case l == nil || l.state.window != w:
		return fmt.Errorf("window %v has more chunks than its header declares", w)
	default:
		var place uint64
		value, err = decodeChunkHeader(value, &place)
		l.read = append(l.read, loadedBroadcastChunk{place, byteSpan{len(l.values), len(l.values) + len(value)}})
		l.values = append(l.values, value...)
	}
	switch l := s.loading; {
	case err != nil:
		return err
	case t.exceedsBudget(l):
		c := l.state.tracker
		c.stored, c.spilledKeys, c.spilledRows, c.savedKeys = true, int(l.chunks), int(l.rows), int(l.chunks)
		c.cells.state.sharedBudget.hasEvicted = true
		s.loading, s.seekKey = nil, t.state.appendGroupPrefix(nil, w, lastGroup)
	case uint64(len(l.read)) == l.chunks:
		s.loading = nil
		return t.assembleBroadcastChunks(l)
	}
	return nil
}

// exceedsBudget reports whether a window is spillable and, judging by the data read so far, exceeds the memory budget.
func (t *TaskCells) exceedsBudget(l *loadingReplica) bool {
	s := t.shared
	if !t.canSpill() || l.layout != s.layout || l.chunks == 0 || s.Single && l.rows > l.chunks || l.rows > l.chunks*maxSpilledRows {
		return false
	}
	rows := max(int64(l.rows)*int64(s.RowBytes), decodedSizeFactor*int64(len(l.values)))
	return t.state.sharedStateBytes()+s.bytesOf(int64(l.chunks), 0)+gcOverheadFactor*rows > t.state.spillConfig.Bytes
}

func (t *TaskCells) loadHeader(w model.Window, value []byte) error {
	l := new(loadingReplica)
	value, err := decodeChunkHeader(value, &l.layout, &l.chunks, &l.rows)
	if err != nil {
		return err
	}
	l.state, _ = t.Window(w)
	l.state.saved, t.shared.loading = t.isSavedByOneTask(), l
	return checkConsumed(t.state.codec.Decode(value, l.state, 0))
}

// assembleBroadcastChunks adds the loaded chunks to their value. If the key encoding has changed, the next checkpoint rewrites
// all chunks.
func (t *TaskCells) assembleBroadcastChunks(l *loadingReplica) error {
	slices.SortStableFunc(l.read, func(a, b loadedBroadcastChunk) int { return cmp.Compare(a.position, b.position) })
	c := l.state.tracker
	kept := c != nil && l.layout == t.shared.layout
	if c != nil {
		c.hasStaleChunks, c.loading = !kept, kept
		defer func() { c.loading = false }()
	}
	for i, p := range l.read {
		if err := checkConsumed(t.state.codec.Decode(l.values[p.value.start:p.value.end], l.state, 0)); err != nil {
			return err
		}
		if kept && i < len(c.entries) && p.position != uint64(i) {
			c.markDirty(&c.entries[i])
		}
	}
	if kept {
		c.savedKeys = len(c.entries)
	}
	if kept && t.shared.keys == nil {
		c.savedRows, c.savedChunks = c.value.Len(), len(l.read)
	}
	return nil
}

// decodeChunkHeader decodes the uvarint header of a chunk's value.
func decodeChunkHeader(value []byte, numbers ...*uint64) (rest []byte, err error) {
	if len(value) == 0 || value[0] != broadcastChunkMarker {
		return nil, errInvalidChunkHeader
	}
	value = value[1:]
	for _, to := range numbers {
		n, size := binary.Uvarint(value)
		if size <= 0 {
			return nil, errInvalidChunkHeader
		}
		*to, value = n, value[size:]
	}
	return value, nil
}

var errInvalidChunkHeader = errors.New("invalid chunk header")
