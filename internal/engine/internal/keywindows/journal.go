package keywindows

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file implements incremental checkpoints for large keys of triggerOp, tableOp and keyedOp. It tracks changes to keys that
// are saved as journals ([backend.JournalCodec]) and writes them as journal records.
//
// A window consists of a header and zero or more collections. A collection is state that can be saved in chunks, such
// as a Bag or the values of a GroupByKey; the header is everything else. A modified small window is rewritten in
// full. A big window is chunked: only its header and the modified chunks of its collections are written.
//
// Invariant: before the operator modifies or removes a window, it marks the key dirty and then calls MarkWindowModified.

// Journal record types. Each record starts with one of these bytes.
const (
	RecordRemoved       = iota // followed by the bounds of a removed window
	recordDetached             // followed by the bounds of a window that is detached until a recordMoved gives it new bounds
	RecordInlineWindow         // followed by a window and its collections, which replace any window with the same bounds
	RecordChunkedWindow        // followed by a window header; any window with the same bounds keeps its collections
	recordMoved                // followed by a window header; the window takes the collections of the oldest detached window
	RecordClear                // followed by the index of a collection to clear, in the window of the last header
	RecordChunk                // followed by a collection index, a four-byte value count, and the chunk as a []byte
)

// A ChunkedStateOwner is an operator whose windows have collections that can be saved in chunks. Windows are identified by number.
type ChunkedStateOwner interface {
	// BoundsOf returns the bounds of window n.
	BoundsOf(n backend.Entry) model.Window
	// AppendOpenWindow appends the encoding of window n. If the columns argument is false, the window's collections (such
	// as Bag contents) are encoded as empty.
	AppendOpenWindow(dst []byte, n backend.Entry, columns bool) ([]byte, error)
	// AppendCollectionChunk appends the chunk that p requests from one collection of window n, or only reports the
	// collection's size if p asks for that. It leaves p unchanged if the collection is empty.
	AppendCollectionChunk(dst []byte, n backend.Entry, column int, p *binding.ChunkRequest) ([]byte, error)
	ClearCollection(n backend.Entry, column int)
}

// A ListOwner is a ChunkedStateOwner whose keys have lists of windows.
type ListOwner interface {
	ChunkedStateOwner
	// MoveCollections moves all collections from one window to another, whose collections must be empty.
	MoveCollections(to, from backend.Entry)
	// DiscardWindow releases a window that belongs to no key.
	DiscardWindow(n backend.Entry)
}

// NewListJournals returns the journals of an operator whose keys have lists of windows.
func NewListJournals(owner ListOwner, lists *Lists, collectionsPerWindow int) Journals {
	return Journals{owner: owner, listOwner: owner, lists: lists, windowsOf: lists.OpenWindows, CollectionsPerWindow: collectionsPerWindow}
}

// NewTableJournals returns the journals of an operator whose keys have one window, which never moves.
func NewTableJournals(owner ChunkedStateOwner, windowsOf func(k backend.Entry) []backend.Entry, collectionsPerWindow int) Journals {
	return Journals{owner: owner, windowsOf: windowsOf, CollectionsPerWindow: collectionsPerWindow}
}

// Journals checkpoints an operator's large keys incrementally, as journals of changes to their windows. It
// implements [backend.JournalCodec].
type Journals struct {
	owner     ChunkedStateOwner
	windowsOf func(k backend.Entry) []backend.Entry
	// lists and listOwner are nil for a table.
	lists                *Lists
	listOwner            ListOwner
	CollectionsPerWindow int // collections per window; some may always be empty
	// keys holds the keys whose changes are tracked. If no key is tracked, this map and the two below are nil.
	keys            map[backend.Entry]*largeKey
	modifiedWindows map[backend.Entry]*modifiedWindow // by window number
	chunkedWindows  map[backend.Entry]*chunkedWindow  // by window number
	chunkRequest    binding.ChunkRequest              // scratch
}

// A largeKey is the change-tracking state of one key.
type largeKey struct {
	modifiedWindows  []*modifiedWindow // windows modified since the last journal write
	savedWindowCount int               // window count at the last journal write
	replayingJournal bool
	// These totals estimate the key's size: the total size of the windows that are saved in chunks, plus the average size
	// of a small window times the number of small windows.
	chunkedWindowCount, chunkedWindowBytes int
	inlineWindowCount, inlineWindowBytes   int // count and total size of all small windows ever written
}

type modifiedWindow struct {
	key          *largeKey
	index        int           // index in key.modifiedWindows
	windowNumber backend.Entry // 0 if the window was removed
	inJournal    bool          // the journal contains the window, under the bounds savedBounds
	savedBounds  model.Window
}

// A chunkedWindow is a window whose collections are saved in chunks.
type chunkedWindow struct {
	key                     *largeKey
	logs                    []binding.ChangeLog // one change log per collection
	collectionTotals        []chunkTotals
	headerBytes, totalBytes int // encoded size of the header and of the whole window
}

// A chunkTotals counts the values and bytes written in a collection's chunks since the collection was last cleared.
type chunkTotals struct{ values, bytes int }

// IsTracking reports whether changes are being tracked for any key.
func (l *Journals) IsTracking() bool { return l.keys != nil }

// MarkWindowModified records that window n of key k is about to change.
func (l *Journals) MarkWindowModified(k, n backend.Entry) {
	if l.IsTracking() {
		l.trackWindow(k, n, true)
	}
}

// recordWindowAdded records that window n belongs to key k. The window counts as new unless it is already marked as modified.
func (l *Journals) recordWindowAdded(k, n backend.Entry) {
	if l.IsTracking() {
		l.trackWindow(k, n, false)
	}
}

func (l *Journals) trackWindow(k, n backend.Entry, saved bool) {
	key := l.keys[k]
	if key == nil || key.replayingJournal || l.modifiedWindows[n] != nil {
		return
	}
	t := &modifiedWindow{key: key, index: len(key.modifiedWindows), windowNumber: n, inJournal: saved, savedBounds: l.owner.BoundsOf(n)}
	key.modifiedWindows, l.modifiedWindows[n] = append(key.modifiedWindows, t), t
}

// MarkMergeCandidatesModified marks as modified the windows of key k that may merge with w, whose insertion index is i.
func (l *Journals) MarkMergeCandidatesModified(k backend.Entry, i int, w model.Window) {
	if !l.IsTracking() || l.keys[k] == nil {
		return
	}
	open := l.windowsOf(k)
	lo, hi := l.lists.mergeableRange(&List{Open: open}, i, w)
	for _, n := range open[lo:hi] {
		l.trackWindow(k, n, true)
	}
}

// RecordMerge records that one window (from) is about to be merged into another (into). If the destination is the new,
// empty window of an incoming element, it inherits the source window's change-tracking state, and RecordMerge returns
// true.
func (l *Journals) RecordMerge(into, from backend.Entry) (replaces bool) {
	if !l.IsTracking() || l.modifiedWindows[from] == nil || l.modifiedWindows[into] != nil {
		return false
	}
	t := l.modifiedWindows[from]
	delete(l.modifiedWindows, from)
	t.windowNumber, l.modifiedWindows[into] = into, t
	if b := l.chunkedWindows[from]; b != nil {
		delete(l.chunkedWindows, from)
		l.chunkedWindows[into] = b
	}
	return true
}

// RecordWindowClosed records that window n was closed.
func (l *Journals) RecordWindowClosed(n backend.Entry) {
	if l.IsTracking() {
		l.untrackWindow(n)
	}
}

func (l *Journals) untrackWindow(n backend.Entry) {
	if b := l.chunkedWindows[n]; b != nil {
		b.key.chunkedWindowCount, b.key.chunkedWindowBytes = b.key.chunkedWindowCount-1, b.key.chunkedWindowBytes-b.totalBytes
		delete(l.chunkedWindows, n)
	}
	t := l.modifiedWindows[n]
	if t == nil {
		return
	}
	delete(l.modifiedWindows, n)
	if t.windowNumber = 0; !t.inJournal { // never saved, so no removal record is needed
		list := t.key.modifiedWindows
		last := list[len(list)-1]
		list[t.index], last.index, t.key.modifiedWindows = last, t.index, list[:len(list)-1]
	}
}

// ChangeLogs returns the change logs of window n's collections, or nil if the window is not saved in chunks.
func (l *Journals) ChangeLogs(n backend.Entry) []binding.ChangeLog {
	if b := l.chunkedWindows[n]; b != nil {
		return b.logs
	}
	return nil
}

// MarkCollectionForRewrite records that a collection of window n must be rewritten in full, because its change log cannot
// represent the latest change.
func (l *Journals) MarkCollectionForRewrite(n backend.Entry, column int) {
	if l.IsTracking() && l.chunkedWindows[n] != nil {
		l.chunkedWindows[n].logs[column].Reset()
	}
}

func (l *Journals) trackKey(k backend.Entry) *largeKey {
	if l.keys == nil {
		l.keys, l.modifiedWindows, l.chunkedWindows = map[backend.Entry]*largeKey{}, map[backend.Entry]*modifiedWindow{}, map[backend.Entry]*chunkedWindow{}
	}
	l.keys[k] = new(largeKey)
	return l.keys[k]
}

// Unwatch implements [backend.JournalCodec]. It stops tracking changes to a key.
func (l *Journals) Unwatch(k backend.Entry) {
	if l.keys[k] == nil {
		return
	}
	if delete(l.keys, k); len(l.keys) == 0 {
		l.keys, l.modifiedWindows, l.chunkedWindows = nil, nil, nil
		return
	}
	for _, n := range l.windowsOf(k) {
		l.untrackWindow(n)
	}
}

// Count implements [backend.JournalCodec]. It counts windows, and the values in their collections.
func (l *Journals) Count(k backend.Entry) (count int) {
	for _, n := range l.windowsOf(k) {
		count += 1 + l.countValues(n)
	}
	return count
}

// WriteJournalChunks implements [backend.JournalCodec]. It writes a key's journal records.
func (l *Journals) WriteJournalChunks(w *backend.JournalChunkWriter, k backend.Entry) (size int, err error) {
	key, open := l.keys[k], l.windowsOf(k)
	if key != nil {
		err = l.writeModifiedWindows(w, key, len(open))
	} else {
		key = l.trackKey(k)
		for i := 0; i < len(open) && err == nil; i++ {
			err = l.writeWindow(w, key, open[i], RecordChunkedWindow)
		}
	}
	key.savedWindowCount = len(open)
	return key.size(), err
}

func (key *largeKey) size() int {
	return key.chunkedWindowBytes + int(float64(key.savedWindowCount-key.chunkedWindowCount)*float64(key.inlineWindowBytes)/float64(max(1, key.inlineWindowCount)))
}

// writeModifiedWindows writes the key's modified windows to its journal. The open argument is the key's current window count.
func (l *Journals) writeModifiedWindows(w *backend.JournalChunkWriter, key *largeKey, open int) error {
	for _, t := range key.modifiedWindows { // write removals first, because another window may now have the same bounds
		if !t.inJournal {
			open--
		} else if t.windowNumber == 0 {
			open++
		}
		if record, removed := l.removalRecord(t); removed {
			w.Records = fields.AppendWindow(append(w.Records, record), t.savedBounds)
			w.EndChunkIfFull()
		}
	}
	if open != key.savedWindowCount {
		return backend.ErrTrackingInconsistent
	}
	for _, t := range key.modifiedWindows {
		if t.windowNumber == 0 {
			continue
		}
		record := byte(RecordChunkedWindow)
		if r, removed := l.removalRecord(t); removed && r == recordDetached {
			record = recordMoved
		}
		if err := l.writeWindow(w, key, t.windowNumber, record); err != nil {
			return err
		}
		delete(l.modifiedWindows, t.windowNumber)
	}
	key.modifiedWindows = nil
	return nil
}

// removalRecord reports whether the window that t tracks was removed, or had its bounds changed, since it was last
// written to the journal. If so, it also returns the type of journal record that invalidates the old bounds.
func (l *Journals) removalRecord(t *modifiedWindow) (record byte, removed bool) {
	switch {
	case !t.inJournal || t.windowNumber != 0 && l.owner.BoundsOf(t.windowNumber) == t.savedBounds:
		return 0, false
	case l.chunkedWindows[t.windowNumber] != nil:
		return recordDetached, true
	}
	return RecordRemoved, true
}

// writeWindow writes window n. If the window is saved in chunks, record is the record type of its header.
func (l *Journals) writeWindow(w *backend.JournalChunkWriter, key *largeKey, n backend.Entry, record byte) (err error) {
	b, start := l.chunkedWindows[n], len(w.Records)
	if b == nil {
		if values := l.countValues(n); values < max(4, w.Bytes>>10) {
			w.Records, err = l.owner.AppendOpenWindow(append(w.Records, RecordInlineWindow), n, true)
			if size := len(w.Records) - start; err != nil || values < 2 || size < max(128, w.Bytes>>6) {
				key.inlineWindowCount, key.inlineWindowBytes = key.inlineWindowCount+1, key.inlineWindowBytes+size
				w.EndChunkIfFull()
				return err
			}
			w.Records = w.Records[:start]
		}
		b = l.startChunkingWindow(key, n)
	}
	w.Records, err = l.owner.AppendOpenWindow(append(w.Records, record), n, false)
	b.headerBytes = len(w.Records) - start
	w.EndChunkIfFull()
	for c := 0; c < l.CollectionsPerWindow && err == nil; c++ {
		err = l.writeCollectionChanges(w, b, n, c)
	}
	l.estimateSize(b, n)
	return err
}

func (l *Journals) startChunkingWindow(key *largeKey, n backend.Entry) *chunkedWindow {
	key.chunkedWindowCount++
	l.chunkedWindows[n] = &chunkedWindow{key: key, logs: make([]binding.ChangeLog, l.CollectionsPerWindow), collectionTotals: make([]chunkTotals, l.CollectionsPerWindow)}
	return l.chunkedWindows[n]
}

// writeCollectionChanges writes the changes to one collection of a chunked window.
func (l *Journals) writeCollectionChanges(w *backend.JournalChunkWriter, b *chunkedWindow, n backend.Entry, c int) error {
	log, size := &b.logs[c], &b.collectionTotals[c]
	values, end := l.measureCollection(n, c)
	if !log.Kept || values == 0 {
		w.Records = binary.AppendUvarint(append(w.Records, RecordClear), uint64(c))
		*log, *size = binding.ChangeLog{}, chunkTotals{}
	}
	if values == 0 {
		return nil
	}
	limit := values // maximum values per chunk; reduced after an oversized chunk
	for _, span := range log.DrainSpans(end) {
		for span.From < span.To {
			// Limit the number of values so that this part of the collection fills about an eighth of a journal chunk,
			// judging by the average value size so far. Raise the limit gradually while that average is based on few values.
			maxValues := max(1, min(limit, size.values+1, w.Bytes/8*(size.values+1)/(size.bytes+1)))
			l.chunkRequest = binding.ChunkRequest{Span: span, MaxValues: maxValues}
			start := len(w.Records)
			if err := l.writeCollectionChunk(w, n, c); err != nil {
				return err
			}
			bytes := len(w.Records) - start
			if maxValues > 1 && bytes > maxChunkSizeMultiple*w.Bytes {
				w.Records, limit = w.Records[:start], min(maxValues, l.chunkRequest.Count)/(bytes/w.Bytes)
				continue
			}
			if bytes < w.Bytes {
				limit = max(limit, 2*maxValues)
			}
			size.values, size.bytes = size.values+l.chunkRequest.Count, size.bytes+bytes
			span = l.chunkRequest.Span
			w.EndChunkIfFull()
		}
	}
	return nil
}

// maxChunkSizeMultiple limits a collection chunk with several values to this multiple of the journal chunk size. Otherwise large
// values that follow many small ones could produce a chunk that the spill store rejects.
const maxChunkSizeMultiple = 16

// writeCollectionChunk writes the journal record for the current chunk (l.chunkRequest) of collection c of window n.
func (l *Journals) writeCollectionChunk(w *backend.JournalChunkWriter, n backend.Entry, c int) (err error) {
	w.Records = append(binary.AppendUvarint(append(w.Records, RecordChunk), uint64(c)), 0, 0, 0, 0)
	at := len(w.Records)
	if w.Records, err = l.owner.AppendCollectionChunk(append(w.Records, 0), n, c, &l.chunkRequest); err == nil {
		binary.BigEndian.PutUint32(w.Records[at-4:], uint32(l.chunkRequest.Count))
		w.Records = fields.WriteBytesLength(w.Records, at)
	}
	return err
}

// estimateSize recomputes the estimated size of a chunked window.
func (l *Journals) estimateSize(b *chunkedWindow, n backend.Entry) {
	size := b.headerBytes
	for c, p := range b.collectionTotals {
		values, _ := l.measureCollection(n, c)
		size += int(float64(values) * float64(p.bytes) / float64(max(1, p.values)))
	}
	b.key.chunkedWindowBytes += size - b.totalBytes
	b.totalBytes = size
}

// measureCollection returns the number of values in a collection and the position after the last one.
func (l *Journals) measureCollection(n backend.Entry, column int) (values int, end int64) {
	l.chunkRequest = binding.ChunkRequest{}
	_, _ = l.owner.AppendCollectionChunk(nil, n, column, &l.chunkRequest) // cannot fail, because an empty request encodes no values
	return l.chunkRequest.Count, l.chunkRequest.To
}

// countValues returns the number of values in all collections of a window.
func (l *Journals) countValues(n backend.Entry) (sum int) {
	for c := range l.CollectionsPerWindow {
		values, _ := l.measureCollection(n, c)
		sum += values
	}
	return sum
}
