package backend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/state/schema"
)

// A large entry of keyed state is saved as a journal, so that checkpoints write only its changes.
//
// A journal is stored in numbered chunks. A chunk's key is the entry's key followed by a 4-byte sequence number
// starting at 0. A chunk's value is the byte journalChunkMarker followed by codec-defined records, which rebuild the
// entry when replayed in order. The value stored under the entry's own key consists of the byte chunkCountMarker, the
// number of chunks as a uvarint, and the schema version of the chunks.
//
// A journal is rewritten once half of it is obsolete. Only spillable state writes journals.

// journalChunkMarker is the first byte of a journal chunk. It is not a valid schema version, so it distinguishes chunks
// from ordinary values.
const journalChunkMarker = 254

// maxValueBytes is the maximum size of a value in the spill store, whose tables use 31-bit offsets.
var maxValueBytes = 1 << 30

// A JournalCodec is a [ValueCodec] that can save a large entry as a journal, which is a log of the entry's changes. It
// starts tracking an entry's changes when the entry's journal is first written or read, and stops when Unwatch is
// called.
type JournalCodec interface {
	// Count returns the number of separately savable items in an entry. It may take time linear in that number.
	Count(i Entry) int
	// WriteJournalChunks writes records for the changes since the entry was last written or read, or for the whole entry if
	// it is not tracked. It returns the estimated size of the whole entry. It may fail with [ErrTrackingInconsistent].
	WriteJournalChunks(w *JournalChunkWriter, i Entry) (size int, err error)
	Unwatch(i Entry)
	// JournalDecoderFor is like [ValueCodec.From], but returns a decoder for journals. A nil history selects the current schema.
	JournalDecoderFor(history []*schema.Schema) (JournalDecoder, error)
}

// ErrTrackingInconsistent is returned by a [JournalCodec] that cannot determine an entry's changes. The entry is then rewritten in
// full.
var ErrTrackingInconsistent = errors.New("change tracking is inconsistent with the entry")

// A JournalDecoder starts replaying a journal into the empty entry i.
type JournalDecoder func(i Entry) JournalChunkReader

// A JournalChunkReader replays the chunks of one journal, in order.
type JournalChunkReader interface {
	// Read replays the records of the next journal chunk. It must not retain the slice.
	Read(records []byte) error
	// Close ends the replay and returns the estimated size of the whole entry, as WriteJournalChunks would.
	Close() (size int, err error)
}

// A JournalChunkWriter splits journal records into chunks.
type JournalChunkWriter struct {
	// Records is the current journal chunk. The codec appends complete records to it and calls Cut.
	Records []byte
	// Bytes is the target size of a journal chunk.
	Bytes int

	key      []byte   // stored key of the entry
	chunks   [][]byte // completed chunks; each starts with its stored key, whose sequence number is filled in later
	size     int
	sizeOnly bool // only compute the total size, without keeping the chunks
}

// headerLen is how many bytes of a journal chunk come before its records.
func (w *JournalChunkWriter) headerLen() int { return len(w.key) + chunkNumberBytes + 1 }

func (w *JournalChunkWriter) begin(buf []byte) {
	w.Records = append(append(buf[:0], w.key...), 0, 0, 0, 0, journalChunkMarker)
}

// EndChunkIfFull ends the current journal chunk if it has reached the target size.
func (w *JournalChunkWriter) EndChunkIfFull() {
	if len(w.Records)-w.headerLen() < w.Bytes {
		return
	}
	part := w.Records
	if w.size += len(part) - w.headerLen(); cap(part) > 4*w.Bytes { // hand over a single large value without copying it
		w.Records = nil
	} else if !w.sizeOnly {
		part = slices.Clone(part) // drop the excess capacity
	}
	if !w.sizeOnly {
		w.chunks = append(w.chunks, part)
	}
	w.begin(w.Records)
}

// close ends the last journal chunk.
func (w *JournalChunkWriter) close() {
	if n := len(w.Records) - w.headerLen(); n > 0 {
		w.chunks, w.size = append(w.chunks, w.Records), w.size+n
	}
}

// A journal describes an entry's stored chunks, including pending writes.
type journal struct {
	chunkCount   uint32
	storedBytes  int     // bytes in the journal chunks
	bytesPerItem float64 // bytes per item counted by Count, as last measured
	needsRewrite bool    // the journal must be rewritten
}

// journalThresholdBytes returns the minimum size at which an entry is saved as a journal. This is also the target size
// of journal chunks. It is lower for small memory budgets, so that simulations exercise both journals and ordinary
// values.
func (p *spillableTable) journalThresholdBytes() int {
	return max(128, p.state.residentValueChunkThreshold())
}

// hasManyItems reports whether an entry with the given number of items ([JournalCodec.Count]) must be saved as a
// journal regardless of its size. Such an entry need not be encoded just to measure its size.
func (p *spillableTable) hasManyItems(count int) bool {
	return count >= max(8, p.journalThresholdBytes()/32)
}

func asJournalCodec(f ValueCodec) JournalCodec {
	e, ok := f.(*versionedCodec)
	if !ok {
		return nil
	}
	journalCodec, _ := e.ValueCodec.(JournalCodec)
	return journalCodec
}

// addJournalDecoder adds the journal decoder for the next schema version.
func (e *versionedCodec) addJournalDecoder(history []*schema.Schema) error {
	journalCodec, ok := e.ValueCodec.(JournalCodec)
	if !ok {
		return nil
	}
	read, err := journalCodec.JournalDecoderFor(history)
	e.journalDecoders = append(e.journalDecoders, read)
	return err
}

// writeEntry adds the puts that save entry i to the given Changes. If the entry has a journal that can be extended,
// only the entry's changes are written.
func (p *spillableTable) writeEntry(i Entry, to *Changes) (err error) {
	size, done := 0, false
	if j := p.journals[i]; j != nil {
		if size, done, err = p.appendToJournal(i, j, to); !done {
			p.journalCodec.Unwatch(i)
		}
	}
	if err == nil && !done {
		size, err = p.writeWholeEntry(i, size, to)
	}
	if err == nil {
		p.recordWritten(i, size, to)
	}
	return err
}

// appendToJournal appends chunks to an entry's journal. If the journal must be rewritten instead, done is false.
func (p *spillableTable) appendToJournal(i Entry, j *journal, to *Changes) (size int, done bool, err error) {
	if j.needsRewrite {
		return 0, false, nil
	}
	w, size, err := p.encodeJournalChunks(i, false)
	if errors.Is(err, ErrTrackingInconsistent) {
		return 0, false, nil
	}
	toRead := (int(j.chunkCount) + len(w.chunks)) * (p.journalThresholdBytes() / 256) // account for the lookup cost of each journal chunk
	if err != nil || j.storedBytes+w.size+toRead > 2*size {
		return size, false, err
	}
	return size, true, p.putJournalChunks(w, j, to)
}

// writeWholeEntry writes an entire entry. The expected argument is its estimated size, or 0.
func (p *spillableTable) writeWholeEntry(i Entry, expected int, to *Changes) (size int, err error) {
	count := 0
	if p.journalCodec != nil {
		count = p.journalCodec.Count(i)
	}
	if count < 2 || !p.hasManyItems(count) && expected < p.journalThresholdBytes() {
		if size, err = p.writeWhole(i, to); err != nil {
			return 0, err
		}
		if count < 2 || size < p.journalThresholdBytes() {
			p.deleteJournalChunks(i, 0, to)
			p.untrackJournal(i)
			return size, checkValueSize(size)
		}
		last := len(to.puts) - 1
		to.bytes, to.puts = to.bytes[:to.puts[last].key.start], to.puts[:last]
	}
	w, size, err := p.encodeJournalChunks(i, false)
	if err != nil {
		return 0, err
	}
	p.deleteJournalChunks(i, uint32(len(w.chunks)), to)
	j := &journal{bytesPerItem: float64(size) / float64(count)}
	p.setJournal(i, j)
	return size, p.putJournalChunks(w, j, to)
}

func checkValueSize(size int) error {
	if size <= maxValueBytes {
		return nil
	}
	return fmt.Errorf("a single value of %d bytes exceeds the limit of %d; keep many values in a state cell such as state.Bag or state.Map, or split the key", size, maxValueBytes)
}

// entryKey appends the saved key of an entry.
func (p *spillableTable) entryKey(dst []byte, i Entry) ([]byte, error) {
	return p.state.keyCoder.Append(p.state.appendGroupPrefix(dst, p.window, KeyGroup(p.hash(i), p.state.keyGroupCount)), p.Keys.Key(i))
}

// encodeJournalChunks encodes an entry's journal records with the codec.
func (p *spillableTable) encodeJournalChunks(i Entry, discard bool) (w *JournalChunkWriter, size int, err error) {
	w = &JournalChunkWriter{Bytes: p.journalThresholdBytes(), sizeOnly: discard}
	if w.key, err = p.entryKey(nil, i); err != nil {
		return w, 0, err
	}
	w.begin(nil)
	size, err = p.journalCodec.WriteJournalChunks(w, i)
	w.close()
	return w, size, err
}

// putJournalChunks appends the chunks in w to journal j. It also writes the value under the entry's own key, which
// holds the new chunk count.
func (p *spillableTable) putJournalChunks(w *JournalChunkWriter, j *journal, to *Changes) error {
	keyEnd := w.headerLen() - 1
	for _, part := range w.chunks {
		if err := checkValueSize(len(part) - keyEnd); err != nil {
			return err
		}
		binary.BigEndian.PutUint32(part[len(w.key):], j.chunkCount)
		j.chunkCount++
		to.fullBatches = append(to.fullBatches, changeBatch{puts: []putSpan{{byteSpan{0, keyEnd}, byteSpan{keyEnd, len(part)}}}, bytes: part}) // use the journal chunk as its own batch to avoid a copy
	}
	j.storedBytes += w.size
	start := to.beginKey()
	to.bytes = append(to.bytes, w.key...)
	return to.put(byteSpan{start, len(to.bytes)}, func(dst []byte) ([]byte, error) {
		return append(appendChunkCount(dst, j.chunkCount), p.state.codec.(*versionedCodec).version), nil
	})
}

// deleteJournalChunks deletes an entry's journal chunks, if it has any, starting at the given chunk number.
func (p *spillableTable) deleteJournalChunks(i Entry, from uint32, to *Changes) {
	j := p.journals[i]
	if j == nil {
		return
	}
	key, err := p.entryKey(nil, i)
	p.state.recordSaveError(err)
	for n := from; n < j.chunkCount; n++ {
		start := to.beginKey()
		to.bytes = binary.BigEndian.AppendUint32(append(to.bytes, key...), n)
		to.deletes = append(to.deletes, byteSpan{start, len(to.bytes)})
	}
}

func (p *spillableTable) setJournal(i Entry, j *journal) {
	if p.journals == nil {
		p.journals = map[Entry]*journal{}
	}
	p.journals[i] = j
}

// untrackJournal stops tracking an entry's journal, if it has one.
func (p *spillableTable) untrackJournal(i Entry) {
	if p.journals == nil || p.journals[i] == nil {
		return
	}
	p.journalCodec.Unwatch(i)
	if delete(p.journals, i); len(p.journals) == 0 {
		p.journals = nil
	}
}

// invalidateJournal forces the journal of entry i to be rewritten in full. It is needed after a change to the entry
// that the [JournalCodec] did not track.
func (p *spillableTable) invalidateJournal(i Entry) {
	if j := p.journals[i]; j != nil {
		j.needsRewrite = true
	}
}

// sampleLargeEntrySize is sampleEntrySize for entries that are too large to encode in one buffer. It reports whether entry i is
// such an entry.
func (p *spillableTable) sampleLargeEntrySize(i Entry) bool {
	if p.journalCodec == nil {
		return false
	}
	count, size := p.journalCodec.Count(i), 0
	switch j := p.journals[i]; {
	case j != nil:
		size = int(j.bytesPerItem * float64(count))
	case p.hasManyItems(count):
		_, size, _ = p.encodeJournalChunks(i, true) // any error recurs when the entry is saved
		p.journalCodec.Unwatch(i)
	default:
		return false
	}
	p.recordEncodedSize(i, size)
	p.callsUntilSample = max(minSizeSampleInterval, size/8)
	return true
}
