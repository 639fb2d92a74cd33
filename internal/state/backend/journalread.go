package backend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// This file reads entries that were saved as journals.

func hasJournal(value []byte) bool     { return len(value) > 0 && value[0] == chunkCountMarker }
func isJournalChunk(value []byte) bool { return len(value) > 0 && value[0] == journalChunkMarker }

// A journalReplay is the state of an entry whose journal is being read.
type journalReplay struct {
	journal
	entry     Entry
	reader    JournalChunkReader
	nextChunk uint32
	key       []byte // stored key without the state ID; set only by Load
}

// openJournal starts replaying a journal into the empty entry i, given the entry's own stored value.
func (t *Table) openJournal(i Entry, value []byte) (*journalReplay, error) {
	version, parts := cutChunkCount(value)
	e, ok := t.state.codec.(*versionedCodec)
	if !ok || parts == 0 || len(version) != 1 || int(version[0]) >= len(e.journalDecoders) {
		return nil, errors.New("invalid journal header or unknown schema version")
	}
	j := journal{chunkCount: parts, needsRewrite: version[0] != e.version}
	return &journalReplay{journal: j, entry: i, reader: e.journalDecoders[version[0]](i)}, nil
}

func (r *journalReplay) missingChunkError() error {
	return fmt.Errorf("journal chunk %d of %d is missing", r.nextChunk+1, r.chunkCount)
}

// readNextChunk reads the next journal chunk.
func (r *journalReplay) readNextChunk(value []byte) error {
	if !isJournalChunk(value) {
		return r.missingChunkError()
	}
	r.nextChunk++
	r.storedBytes += len(value) - 1
	if err := r.reader.Read(value[1:]); err != nil {
		return fmt.Errorf("journal chunk %d of %d: %w", r.nextChunk, r.chunkCount, err)
	}
	return nil
}

// readEntry decodes the saved value of an entry, and reads its journal chunks if it has any. It returns the size of the
// entry.
func (p *spillableTable) readEntry(i Entry, value []byte) (size int, err error) {
	if !hasJournal(value) {
		return len(value), p.decodeValue(i, value)
	}
	size, err = p.readJournal(i, value)
	return size, p.wrapReadError(i, err)
}

func (p *spillableTable) readJournal(i Entry, value []byte) (size int, err error) {
	r, err := p.openJournal(i, value)
	if err != nil {
		return 0, err
	}
	j := &journal{chunkCount: r.chunkCount, needsRewrite: true} // outdated until fully read
	p.setJournal(i, j)
	key, err := p.entryKey(nil, i)
	var part []byte
	for err == nil && r.nextChunk < r.chunkCount {
		// A missing chunk is read as empty.
		if part, _, err = p.state.spillConfig.Store.Get(binary.BigEndian.AppendUint32(key, r.nextChunk), part[:0]); err == nil {
			err = r.readNextChunk(part)
		}
	}
	if err == nil {
		size, err = r.reader.Close()
	}
	if err == nil {
		*j = r.journal
		j.bytesPerItem = float64(size) / float64(max(1, p.journalCodec.Count(i)))
	}
	return size, err
}

// beginJournalLoad starts loading an entry that was saved as a journal into a non-spillable table. The entry's key must
// already be decoded into the table's scratch key. The journal's chunks are the next key-value pairs in the stored
// state.
func (t *Table) beginJournalLoad(hash uint64, key, value []byte) error {
	i, err := t.addEmpty(hash)
	if err != nil {
		return err
	}
	if t.loadingJournal, err = t.openJournal(i, value); err == nil {
		t.loadingJournal.key = slices.Clone(key)
	}
	return t.wrapReadError(i, err)
}

// loadJournalChunk replays the next journal chunk. After the last chunk, the entry is marked dirty, so that the next checkpoint
// saves it as a single value.
func (t *Table) loadJournalChunk(key, value []byte) error {
	r, d := t.loadingJournal, t.state.Store
	if !isChunkKey(key, r.key, r.nextChunk) {
		return t.wrapReadError(r.entry, r.missingChunkError())
	}
	if d.sourceKeyGroups == 0 { // a key group conversion writes to a new store, so there is nothing to delete
		start := d.pendingChanges.beginKey()
		d.pendingChanges.bytes = append(append(d.pendingChanges.bytes, t.state.prefix...), key...)
		d.pendingChanges.deletes = append(d.pendingChanges.deletes, byteSpan{start, len(d.pendingChanges.bytes)})
	}
	err := r.readNextChunk(value)
	if err == nil && r.nextChunk == r.chunkCount {
		_, err = r.reader.Close()
		t.loadingJournal = nil
		asJournalCodec(t.state.codec).Unwatch(r.entry)
		t.MarkDirty(r.entry)
	}
	return t.wrapReadError(r.entry, err)
}
