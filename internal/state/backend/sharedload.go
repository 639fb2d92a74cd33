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
type sharedHeader struct{ layoutHash, chunks, rows uint64 }

// A broadcastChunkLoader buffers the chunks of a window until all have been read, so that they can be added in position
// order.
type broadcastChunkLoader struct {
	sharedHeader
	state        *TaskCell
	loadedChunks []loadedBroadcastChunk
	values       []byte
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
	return t.wrapReadError(t.shared.chunkLoader.missingChunksError())
}

// chunkSkippingIterator is an iterator that skips the chunks of windows too large to load.
type chunkSkippingIterator struct {
	Entries
	state *broadcastState
}

func (s chunkSkippingIterator) Next() bool {
	if to := s.state.seekKey; to != nil {
		s.state.seekKey = nil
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

func (l *broadcastChunkLoader) missingChunksError() error {
	if l == nil {
		return nil
	}
	return fmt.Errorf("window %v has only %d of its %d chunks", l.state.window, len(l.loadedChunks), l.chunks)
}

// loadWholeValue loads a whole value that a task saved for itself. The next checkpoint saves it in chunks.
func (t *TaskCells) loadWholeValue(w model.Window, value []byte) error {
	c, isNew := t.Window(w)
	if !isNew {
		return nil
	}
	c.saved, c.tracker.hasStaleChunks = true, true
	return checkConsumed(t.state.codec.Decode(value, c, 0))
}

// loadBroadcastChunk loads the header or one chunk of a window's broadcast state.
func (t *TaskCells) loadBroadcastChunk(w model.Window, tag byte, value []byte) (err error) {
	s := t.shared
	switch l := s.chunkLoader; {
	case tag == headerTag && l != nil:
		return l.missingChunksError()
	case tag == headerTag:
		err = t.loadHeader(w, value)
	case l == nil || l.state.window != w:
		return fmt.Errorf("window %v has more chunks than its header declares", w)
	default:
		var position uint64
		value, err = decodeChunkHeader(value, &position)
		l.loadedChunks = append(l.loadedChunks, loadedBroadcastChunk{position, byteSpan{len(l.values), len(l.values) + len(value)}})
		l.values = append(l.values, value...)
	}
	switch l := s.chunkLoader; {
	case err != nil:
		return err
	case t.exceedsBudget(l):
		c := l.state.tracker
		c.hasSpilledKeys, c.spilledKeys, c.spilledRows, c.savedKeys = true, int(l.chunks), int(l.rows), int(l.chunks)
		c.cells.state.sharedBudget.hasEvicted = true
		s.chunkLoader, s.seekKey = nil, t.state.appendGroupPrefix(nil, w, keyGroupSentinel)
	case uint64(len(l.loadedChunks)) == l.chunks:
		s.chunkLoader = nil
		return t.assembleBroadcastChunks(l)
	}
	return nil
}

// exceedsBudget reports whether a window is spillable and, judging by the data read so far, exceeds the memory budget.
func (t *TaskCells) exceedsBudget(l *broadcastChunkLoader) bool {
	s := t.shared
	if !t.canSpill() || l.layoutHash != s.layoutHash || l.chunks == 0 || s.Single && l.rows > l.chunks || l.rows > l.chunks*maxSpilledRows {
		return false
	}
	rows := max(int64(l.rows)*int64(s.RowBytes), decodedSizeFactor*int64(len(l.values)))
	return t.state.sharedStateBytes()+s.bytesOf(int64(l.chunks), 0)+gcOverheadFactor*rows > t.state.spillConfig.Bytes
}

func (t *TaskCells) loadHeader(w model.Window, value []byte) error {
	l := new(broadcastChunkLoader)
	value, err := decodeChunkHeader(value, &l.layoutHash, &l.chunks, &l.rows)
	if err != nil {
		return err
	}
	l.state, _ = t.Window(w)
	l.state.saved, t.shared.chunkLoader = t.isSavedInChunks(), l
	return checkConsumed(t.state.codec.Decode(value, l.state, 0))
}

// assembleBroadcastChunks adds the loaded chunks to their value. If the key encoding has changed, the next checkpoint rewrites
// all chunks.
func (t *TaskCells) assembleBroadcastChunks(l *broadcastChunkLoader) error {
	slices.SortStableFunc(l.loadedChunks, func(a, b loadedBroadcastChunk) int { return cmp.Compare(a.position, b.position) })
	c := l.state.tracker
	kept := c != nil && l.layoutHash == t.shared.layoutHash
	if c != nil {
		c.hasStaleChunks, c.loading = !kept, kept
		defer func() { c.loading = false }()
	}
	for i, p := range l.loadedChunks {
		if err := checkConsumed(t.state.codec.Decode(l.values[p.value.start:p.value.end], l.state, 0)); err != nil {
			return err
		}
		if kept && i < len(c.entries) && p.position != uint64(i) {
			c.markDirty(&c.entries[i])
		}
		if kept && t.shared.keyCoder == nil {
			c.chunkEnds = append(c.chunkEnds, c.value.Len())
		}
		if kept && (i < len(c.entries) || t.shared.keyCoder == nil && len(l.loadedChunks) == 1) {
			c.poolChunk(i)
		}
	}
	if kept {
		c.savedKeys = len(c.entries)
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
