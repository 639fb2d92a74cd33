package keywindows

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
)

// This file reads the journals written by Journals.

// A WindowDecoder decodes windows and collection chunks saved with one particular schema.
type WindowDecoder struct {
	// DecodeWindow decodes a window without adding it to any key's window list.
	DecodeWindow func(src []byte) (n backend.Entry, rest []byte, err error)
	DecodeChunk  func(src []byte, n backend.Entry, column int) (rest []byte, err error)
	// CollectionMapping maps each saved collection to its current index, or to -1 if an upgrade removed the collection.
	CollectionMapping []int
}

// ErrCorruptJournal reports a record that cannot follow the earlier ones.
var ErrCorruptJournal = errors.New("corrupt journal: record is inconsistent with the preceding records")

// A JournalReader rebuilds one key's windows from its journal. It implements [backend.JournalChunkReader].
type JournalReader struct {
	*Journals
	decode           WindowDecoder
	KeyEntry         backend.Entry
	key              *largeKey
	lastHeaderWindow backend.Entry   // the chunked window whose header was read last, or 0
	detached         []backend.Entry // detached windows awaiting a recordMoved
}

// Decoder returns a journal decoder that uses d to decode windows.
func (l *Journals) Decoder(d WindowDecoder) backend.JournalDecoder {
	return func(k backend.Entry) backend.JournalChunkReader { return l.NewReader(d, k) }
}

// NewReader starts to track key k, and returns the reader of its journal.
func (l *Journals) NewReader(d WindowDecoder, k backend.Entry) *JournalReader {
	key := l.trackKey(k)
	key.replayingJournal = true
	return &JournalReader{Journals: l, decode: d, KeyEntry: k, key: key}
}

// Read implements [backend.JournalChunkReader]. It applies journal records to the key's windows.
func (j *JournalReader) Read(src []byte) (err error) {
	for len(src) > 0 && err == nil {
		switch record := src[0]; record {
		case RecordRemoved, recordDetached:
			src, err = j.readRemoval(src[1:], record)
		case RecordInlineWindow, RecordChunkedWindow, recordMoved:
			src, err = j.readWindow(src[1:], record)
		case RecordClear, RecordChunk:
			src, err = j.ReadCollectionRecord(src[1:], record)
		default:
			err = fmt.Errorf("unknown journal record type %d", record)
		}
	}
	return err
}

func (j *JournalReader) readRemoval(src []byte, record byte) (rest []byte, err error) {
	r := fields.Reader{Src: src}
	i, found := j.lists.Search(j.KeyEntry, r.ReadWindow())
	if r.Err != nil || !found {
		return src, errors.Join(r.Err, ErrCorruptJournal)
	}
	n := j.lists.OpenWindows(j.KeyEntry)[i]
	j.lists.RemoveRange(j.KeyEntry, i, i+1)
	if j.lastHeaderWindow = 0; record == recordDetached {
		j.detached = append(j.detached, n)
	} else {
		j.listOwner.DiscardWindow(n)
	}
	return r.Rest(), nil
}

func (j *JournalReader) readWindow(src []byte, record byte) (rest []byte, err error) {
	n, rest, err := j.decode.DecodeWindow(src)
	if err != nil {
		return src, err
	}
	w, old := j.owner.BoundsOf(n), backend.Entry(0)
	i, found := j.lists.Search(j.KeyEntry, w)
	switch {
	case record == recordMoved && (found || len(j.detached) == 0):
		return src, ErrCorruptJournal
	case record == recordMoved:
		old, j.detached = j.detached[0], j.detached[1:]
	}
	if found {
		old = j.lists.OpenWindows(j.KeyEntry)[i]
		j.lists.Set(j.KeyEntry, i, n, w)
	} else {
		j.lists.Insert(j.KeyEntry, i, n, w)
	}
	size := 1 + len(src) - len(rest)
	if j.lastHeaderWindow = 0; record == RecordInlineWindow {
		j.key.inlineWindowCount, j.key.inlineWindowBytes = j.key.inlineWindowCount+1, j.key.inlineWindowBytes+size
	} else {
		j.inheritChunkedCollections(n, old).headerBytes, j.lastHeaderWindow = size, n
	}
	if old != 0 {
		j.listOwner.DiscardWindow(old)
	}
	return rest, nil
}

// inheritChunkedCollections marks window n as saved in chunks. Window n replaces the window numbered old. If the
// replaced window was also saved in chunks, its collections are moved to n.
func (j *JournalReader) inheritChunkedCollections(n, old backend.Entry) *chunkedWindow {
	b := j.chunkedWindows[old]
	if b == nil {
		return j.startChunkingWindow(j.key, n)
	}
	j.listOwner.MoveCollections(n, old)
	delete(j.chunkedWindows, old)
	j.chunkedWindows[n] = b
	return b
}

// ReadCollectionRecord applies a RecordClear or RecordChunk, whose type byte precedes src.
func (j *JournalReader) ReadCollectionRecord(src []byte, record byte) (rest []byte, err error) {
	r := fields.Reader{Src: src}
	saved := r.ReadUint()
	if r.Err != nil || j.lastHeaderWindow == 0 || saved >= uint64(len(j.decode.CollectionMapping)) {
		return src, errors.Join(r.Err, ErrCorruptJournal)
	}
	c, b := j.decode.CollectionMapping[saved], j.chunkedWindows[j.lastHeaderWindow]
	if record == RecordClear {
		if c >= 0 {
			j.owner.ClearCollection(j.lastHeaderWindow, c)
			b.collectionTotals[c] = chunkTotals{}
		}
		return r.Rest(), nil
	}
	count, chunk := r.ReadRaw(4), r.ReadBytes()
	if r.Err != nil || c < 0 {
		return r.Rest(), r.Err
	}
	b.collectionTotals[c].values += int(binary.BigEndian.Uint32(count))
	b.collectionTotals[c].bytes += 1 + r.At
	if chunk, err = j.decode.DecodeChunk(chunk, j.lastHeaderWindow, int(saved)); err == nil && len(chunk) > 0 {
		err = errors.New("unexpected trailing bytes")
	}
	return r.Rest(), err
}

// Close implements [backend.JournalChunkReader].
func (j *JournalReader) Close() (size int, err error) {
	if len(j.detached) > 0 {
		return 0, ErrCorruptJournal
	}
	open := j.windowsOf(j.KeyEntry)
	for _, n := range open {
		b := j.chunkedWindows[n]
		if b == nil {
			continue
		}
		for c := range b.logs {
			values, end := j.measureCollection(n, c)
			b.logs[c] = binding.ChangeLog{Kept: values > 0, End: end}
		}
		j.estimateSize(b, n)
	}
	j.key.replayingJournal, j.key.savedWindowCount = false, len(open)
	return j.key.size(), nil
}

// CountWindow accounts for a record of the given size, which the caller has decoded in place into window n.
func (j *JournalReader) CountWindow(n backend.Entry, record byte, size int) {
	if record == RecordInlineWindow {
		j.key.inlineWindowCount++
		j.key.inlineWindowBytes += size
		return
	}

	if j.chunkedWindows[n] == nil {
		j.startChunkingWindow(j.key, n)
	}
	j.chunkedWindows[n].headerBytes = size
	j.lastHeaderWindow = n
}

// IsChunked reports whether the records so far have saved window n in chunks.
func (j *JournalReader) IsChunked(n backend.Entry) bool { return j.chunkedWindows[n] != nil }

// ForgetWindow discards the tracking state of window n, whose collections the caller clears.
func (j *JournalReader) ForgetWindow(n backend.Entry) {
	j.untrackWindow(n)
	j.lastHeaderWindow = 0
}
