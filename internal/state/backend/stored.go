package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/millrace/millrace/model"
)

// This file reads stored state without its Go types, for tools. It assembles each key's entry, chunks and segment
// values, and leaves their decoding to the caller.

// A Layout is the structure of a state's stored keys.
type Layout uint8

// The layouts of a [Table], of [Windows] and of [TaskCells].
const (
	ByKey Layout = iota
	ByWindow
	ByTask
)

// A StoredState reads one state of a checkpoint.
type StoredState struct {
	ID     uint32
	Layout Layout
	// Open returns an iterator over the stored entries with keys in [start, end). The iterator's Seek method must also be
	// able to move backward.
	Open func(start, end []byte) Entries
}

// A StoredEntry is the stored state of one key, or of one key and window.
type StoredEntry struct {
	Window model.Window // zero if the layout is ByKey
	Group  int
	// Key is the encoded key. It is empty if the layout is ByTask.
	Key []byte
	// Bytes is the size of the keys and values that hold the entry, before compression.
	Bytes int64
	// Values holds the encoded partial values that are merged to form the entry's value, oldest first. Each starts with
	// its schema version. It may be followed by further encodings that were appended to it (inlinechunks.go).
	Values [][]byte
	// Journal holds the records of each journal chunk, if the entry is a journal. Values is then empty.
	Journal        [][]byte
	JournalVersion int
	// Position gives the order of the chunks of a broadcast state. It is -1 for other entries.
	Position int64
}

// Scan visits the entries of the key groups in [lo, hi), ordered by window, key group and encoded key. If the from
// argument is not nil, the scan resumes after that entry, which must have a key. If sizesOnly is set, Scan leaves
// Values and Journal empty, and its memory use does not depend on the size of an entry. Each entry is valid only during
// the call to visit.
func (s StoredState) Scan(lo, hi int, from *StoredEntry, sizesOnly bool, visit func(*StoredEntry) error) (err error) {
	r := s.newReader(sizesOnly)
	defer func() { err = r.close(err) }()
	return r.eachWindow(from, func(prefix []byte, from *StoredEntry) error {
		if from == nil {
			return r.scanWindow(prefix, lo, hi, nil, visit)
		}
		return r.scanWindow(prefix, from.Group, hi, from.Key, func(e *StoredEntry) error {
			if e.Group == from.Group && bytes.Compare(e.Key, from.Key) <= 0 {
				return nil
			}
			return visit(e)
		})
	})
}

// Lookup visits the entries of one key. It needs a few seeks for each window, and a binary search for each segment.
func (s StoredState) Lookup(group int, key []byte, visit func(*StoredEntry) error) (err error) {
	r := s.newReader(false)
	defer func() { err = r.close(err) }()
	return r.eachWindow(nil, func(prefix []byte, _ *StoredEntry) error {
		segments, _, err := r.openSegments(prefix, group, group+1, key)
		if err != nil {
			return err
		}
		e := r.beginEntry(prefix, group, key)
		if err := r.consumeSegmentValues(e, segments); err != nil {
			return err
		}
		storedKey := append(appendKeyGroup(prefix, group), key...)
		if r.hasEntry = r.entries.Seek(storedKey); r.hasEntry && bytes.Equal(r.entries.Key(), storedKey) {
			err = r.consumeEntry(e)
		}
		if err != nil || e.Bytes == 0 {
			return err
		}
		return visit(e)
	})
}

// Encode calls put with the stored keys and values of e, for the state with the given ID. It is the inverse of Scan for
// keyed layouts.
func (s StoredState) Encode(id uint32, e *StoredEntry, put func(key, value []byte)) {
	key := binary.BigEndian.AppendUint32(nil, id)
	if s.Layout == ByWindow {
		key = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(key, sortableTime(e.Window.End)), sortableTime(e.Window.Start))
	}
	key = slices.Clip(append(appendKeyGroup(key, e.Group), e.Key...))
	chunks, marker, payload := e.Journal, []byte{journalChunkMarker}, []byte{byte(e.JournalVersion)}
	if last := len(e.Values) - 1; last >= 0 {
		chunks, marker, payload = e.Values[:last], nil, e.Values[last]
	}
	put(key, append(appendChunkCount(nil, uint32(len(chunks))), payload...))
	for n, chunk := range chunks {
		put(binary.BigEndian.AppendUint32(key, uint32(n)), slices.Concat(marker, chunk))
	}
}

type storedReader struct {
	StoredState
	sizesOnly     bool
	entries       Entries
	hasEntry      bool    // the entries iterator is positioned at an entry
	blockIterator Entries // a second iterator, which reads the blocks of segments
	entry         StoredEntry
	key           []byte // stored key of the entry being read
}

func (s StoredState) newReader(sizesOnly bool) *storedReader {
	start, end := binary.BigEndian.AppendUint32(nil, s.ID), binary.BigEndian.AppendUint32(nil, s.ID+1)
	return &storedReader{StoredState: s, sizesOnly: sizesOnly, entries: s.Open(start, end), blockIterator: s.Open(start, end)}
}

// close closes both iterators. It returns their errors in preference to err, because a failed read looks like missing data.
func (r *storedReader) close(err error) error {
	if failed := errors.Join(r.entries.Close(), r.blockIterator.Close()); failed != nil {
		return failed
	}
	return err
}

func appendKeyGroup(prefix []byte, group int) []byte {
	return binary.BigEndian.AppendUint16(slices.Clip(prefix), uint16(group))
}

// eachWindow calls visit with the key prefix of each window. If the from argument is not nil, eachWindow starts at that
// entry's window, and passes the entry to visit for that window only.
func (r *storedReader) eachWindow(from *StoredEntry, visit func(prefix []byte, from *StoredEntry) error) error {
	next := binary.BigEndian.AppendUint32(nil, r.ID)
	if r.Layout == ByKey {
		return visit(next, from)
	}
	if from != nil {
		next = binary.BigEndian.AppendUint64(next, sortableTime(from.Window.End))
		next = binary.BigEndian.AppendUint64(next, sortableTime(from.Window.Start))
	}
	for r.entries.Seek(next) {
		key := r.entries.Key()
		if len(key) < stateIDBytes+windowBytes+keyGroupBytes {
			return fmt.Errorf("truncated key of %d bytes", len(key))
		}
		prefix := bytes.Clone(key[:stateIDBytes+windowBytes])
		if !bytes.Equal(prefix, next) {
			from = nil
		}
		if err := visit(prefix, from); err != nil {
			return err
		}
		next = appendKeyGroup(prefix, 1<<16-1) // above all key groups and segments
	}
	return nil
}

// scanWindow visits the entries of a window. In key group lo, it may skip the keys that sort before the given first
// key.
func (r *storedReader) scanWindow(prefix []byte, lo, hi int, first []byte, visit func(*StoredEntry) error) error {
	segments, segmented, err := r.openSegments(prefix, lo, hi, first)
	r.hasEntry = r.entries.Seek(append(appendKeyGroup(prefix, lo), first...))
	for err == nil {
		// The next entry has the lowest key group and key among the window's own entries and its segments.
		group, key := hi, []byte(nil)
		if r.hasEntry && bytes.HasPrefix(r.entries.Key(), prefix) {
			stored := r.entries.Key()
			if group = keyGroupAt(stored, len(prefix)); group < 0 {
				return fmt.Errorf("truncated key of %d bytes", len(stored))
			}
			key = stored[len(prefix)+keyGroupBytes:]
		}
		hasEntry := group < hi
		if segments = slices.DeleteFunc(segments, func(c *storedSegment) bool { return c.done }); len(segments) == 0 && segmented < hi {
			segments, segmented, err = r.openSegments(prefix, segmented+1, hi, nil)
			continue
		}
		for _, c := range segments {
			if segmented < group || segmented == group && bytes.Compare(c.key, key) < 0 {
				group, key, hasEntry = segmented, c.key, false
			}
		}
		if group >= hi {
			return nil
		}
		e := r.beginEntry(prefix, group, key)
		if group == segmented {
			err = r.consumeSegmentValues(e, segments)
		}
		if err == nil && hasEntry {
			err = r.consumeEntry(e)
		}
		if err == nil && e.Bytes > 0 {
			err = visit(e)
		}
	}
	return err
}

func (r *storedReader) beginEntry(prefix []byte, group int, key []byte) *StoredEntry {
	e := &r.entry
	*e = StoredEntry{Group: group, Key: append(e.Key[:0], key...), Position: -1}
	if r.Layout != ByKey {
		e.Window = decodeWindowPrefix(prefix[stateIDBytes:])
	}
	return e
}

func (r *storedReader) collectValue(list *[][]byte, value []byte) {
	if !r.sizesOnly && len(value) > 0 {
		*list = append(*list, bytes.Clone(value))
	}
}

// consumeEntry adds the entry at the iterator's position and its chunks to e, and moves past them.
func (r *storedReader) consumeEntry(e *StoredEntry) (err error) {
	r.key = append(r.key[:0], r.entries.Key()...)
	e.Bytes += int64(len(r.key) + len(r.entries.Value()))
	if r.Layout == ByTask {
		return r.consumeTaskCell(e)
	}
	payload, parts := cutChunkCount(r.entries.Value())
	journal := parts > 0 && r.Layout == ByKey
	if journal {
		if len(payload) != 1 {
			return errors.New("invalid journal header")
		}
		e.JournalVersion, payload = int(payload[0]), nil
	}
	var last [][]byte
	r.collectValue(&last, payload)
	for n := range parts {
		if !r.entries.Next() || !isChunkKey(r.entries.Key(), r.key, n) || journal != isJournalChunk(r.entries.Value()) {
			return fmt.Errorf("chunk %d of %d is missing", n+1, parts)
		}
		value := r.entries.Value()
		if e.Bytes += int64(len(r.key) + chunkNumberBytes + len(value)); journal {
			r.collectValue(&e.Journal, value[1:])
		} else {
			r.collectValue(&e.Values, value)
		}
	}
	e.Values, r.hasEntry = append(e.Values, last...), r.entries.Next()
	return nil
}

// consumeTaskCell reads a whole value or a chunk. It skips the header of a shared state, which has no rows.
func (r *storedReader) consumeTaskCell(e *StoredEntry) (err error) {
	value := r.entries.Value()
	switch {
	case len(e.Key) == 0:
	case e.Key[0] == headerTag:
		e.Bytes = 0
	default:
		var position uint64
		value, err = decodeChunkHeader(value, &position)
		e.Position = int64(position)
	}
	r.collectValue(&e.Values, value)
	e.Key, r.hasEntry = e.Key[:0], r.entries.Next()
	return err
}

// A storedSegment reads a segment one block at a time.
type storedSegment struct {
	segment
	segmentListKey          []byte // stored key of the segment list
	nextBlock               uint64 // number of the next block
	key, value, unreadBytes []byte
	done                    bool
}

// openSegments finds the first key group in [lo, hi) that has segments, and returns a cursor for each segment along
// with that group. If no group has segments, the returned group is hi. In key group lo, the cursors skip the keys that
// sort before the given first key.
func (r *storedReader) openSegments(prefix []byte, lo, hi int, first []byte) (cursors []*storedSegment, group int, err error) {
	if r.Layout != ByWindow || !r.blockIterator.Seek(appendKeyGroup(prefix, segmentKeyFlag+lo)) || !bytes.HasPrefix(r.blockIterator.Key(), prefix) {
		return nil, hi, nil
	}
	if group = keyGroupAt(r.blockIterator.Key(), len(prefix)) - segmentKeyFlag; group >= hi {
		return nil, hi, nil
	}
	if len(r.blockIterator.Key()) != len(prefix)+keyGroupBytes {
		return nil, 0, errCorruptSegment
	}
	list, err := parseSegments(nil, r.blockIterator.Value())
	for i := 0; i < len(list) && err == nil; i++ {
		c := &storedSegment{segment: list[i], segmentListKey: appendKeyGroup(prefix, segmentKeyFlag+group)}
		if cursors = append(cursors, c); group == lo && len(first) > 0 {
			err = r.seekSegment(c, first)
		} else {
			err = r.advanceSegment(c)
		}
	}
	return cursors, group, err
}

func (r *storedReader) seekSegment(c *storedSegment, key []byte) (err error) {
	after := sort.Search(int(c.blocks), func(block int) bool {
		c.nextBlock, c.unreadBytes = uint64(block), nil
		err = errors.Join(err, r.advanceSegment(c))
		return bytes.Compare(c.key, key) >= 0 // the key's values may begin in the previous block
	})
	c.nextBlock, c.unreadBytes = uint64(max(after-1, 0)), nil
	for err == nil {
		if err = r.advanceSegment(c); c.done || bytes.Compare(c.key, key) >= 0 {
			break
		}
	}
	return err
}

func (r *storedReader) advanceSegment(c *storedSegment) (err error) {
	if len(c.unreadBytes) == 0 {
		if c.done = c.nextBlock == c.blocks; c.done {
			return nil
		}
		key := appendBlockNumbers(slices.Clip(c.segmentListKey), c.number, c.nextBlock)
		if !r.blockIterator.Seek(key) || !bytes.Equal(r.blockIterator.Key(), key) {
			return errCorruptSegment
		}
		c.unreadBytes = bytes.Clone(r.blockIterator.Value())
		c.nextBlock++
	}
	c.key, c.value, c.unreadBytes, err = cutEntry(c.unreadBytes)
	return err
}

// consumeSegmentValues adds the values of the cursors that are at e's key, and advances those cursors.
func (r *storedReader) consumeSegmentValues(e *StoredEntry, cursors []*storedSegment) error {
	for _, c := range cursors {
		for !c.done && bytes.Equal(c.key, e.Key) { // a segment may hold several values of a key
			e.Bytes += int64(len(c.key) + len(c.value))
			r.collectValue(&e.Values, c.value)
			if err := r.advanceSegment(c); err != nil {
				return err
			}
		}
	}
	return nil
}
