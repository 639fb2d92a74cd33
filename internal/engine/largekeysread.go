package engine

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
)

// This file reads the journals written by largeKeyJournals.

// A windowDecoder decodes windows and collection chunks saved with one particular schema.
type windowDecoder struct {
	// decodeWindow decodes a window without adding it to any key's window list.
	decodeWindow func(src []byte) (n backend.Entry, rest []byte, err error)
	decodeChunk  func(src []byte, n backend.Entry, column int) (rest []byte, err error)
	// collectionMapping maps each saved collection to its current index, or to -1 if an upgrade removed the collection.
	collectionMapping []int
}

var errCorruptJournal = errors.New("corrupt journal: record is inconsistent with the preceding records")

// A journalReader rebuilds one key's windows from its journal. It implements [backend.JournalChunkReader].
type journalReader struct {
	*largeKeyJournals
	decode           windowDecoder
	k                backend.Entry
	key              *largeKey
	lastHeaderWindow backend.Entry   // the chunked window whose header was read last, or 0
	detached         []backend.Entry // detached windows awaiting a recordMoved
}

// decoder returns a journal decoder that uses d to decode windows.
func (l *largeKeyJournals) decoder(d windowDecoder) backend.JournalDecoder {
	return func(k backend.Entry) backend.JournalChunkReader { return l.newReader(d, k) }
}

func (l *largeKeyJournals) newReader(d windowDecoder, k backend.Entry) *journalReader {
	key := l.trackKey(k)
	key.replayingJournal = true
	return &journalReader{largeKeyJournals: l, decode: d, k: k, key: key}
}

// Read implements [backend.JournalChunkReader]. It applies journal records to the key's windows.
func (j *journalReader) Read(src []byte) (err error) {
	for len(src) > 0 && err == nil {
		switch record := src[0]; record {
		case recordRemoved, recordDetached:
			src, err = j.readRemoval(src[1:], record)
		case recordInlineWindow, recordChunkedWindow, recordMoved:
			src, err = j.readWindow(src[1:], record)
		case recordClear, recordChunk:
			src, err = j.readCollectionRecord(src[1:], record)
		default:
			err = fmt.Errorf("unknown journal record type %d", record)
		}
	}
	return err
}

func (j *journalReader) readRemoval(src []byte, record byte) (rest []byte, err error) {
	r := fieldReader{src: src}
	i, found := j.lists.search(j.k, r.readWindow())
	if r.err != nil || !found {
		return src, errors.Join(r.err, errCorruptJournal)
	}
	n := j.lists.openWindows(j.k)[i]
	j.lists.removeRange(j.k, i, i+1)
	if j.lastHeaderWindow = 0; record == recordDetached {
		j.detached = append(j.detached, n)
	} else {
		j.listOwner.discardWindow(n)
	}
	return r.rest(), nil
}

func (j *journalReader) readWindow(src []byte, record byte) (rest []byte, err error) {
	n, rest, err := j.decode.decodeWindow(src)
	if err != nil {
		return src, err
	}
	w, old := j.owner.boundsOf(n), backend.Entry(0)
	i, found := j.lists.search(j.k, w)
	switch {
	case record == recordMoved && (found || len(j.detached) == 0):
		return src, errCorruptJournal
	case record == recordMoved:
		old, j.detached = j.detached[0], j.detached[1:]
	}
	if found {
		old = j.lists.openWindows(j.k)[i]
		j.lists.set(j.k, i, n, w)
	} else {
		j.lists.insert(j.k, i, n, w)
	}
	size := 1 + len(src) - len(rest)
	if j.lastHeaderWindow = 0; record == recordInlineWindow {
		j.key.inlineWindowCount, j.key.inlineWindowBytes = j.key.inlineWindowCount+1, j.key.inlineWindowBytes+size
	} else {
		j.inheritChunkedCollections(n, old).headerBytes, j.lastHeaderWindow = size, n
	}
	if old != 0 {
		j.listOwner.discardWindow(old)
	}
	return rest, nil
}

// inheritChunkedCollections marks window n as saved in chunks. Window n replaces the window numbered old. If the
// replaced window was also saved in chunks, its collections are moved to n.
func (j *journalReader) inheritChunkedCollections(n, old backend.Entry) *chunkedWindow {
	b := j.chunkedWindows[old]
	if b == nil {
		return j.startChunkingWindow(j.key, n)
	}
	j.listOwner.moveCollections(n, old)
	delete(j.chunkedWindows, old)
	j.chunkedWindows[n] = b
	return b
}

func (j *journalReader) readCollectionRecord(src []byte, record byte) (rest []byte, err error) {
	r := fieldReader{src: src}
	saved := r.readUint()
	if r.err != nil || j.lastHeaderWindow == 0 || saved >= uint64(len(j.decode.collectionMapping)) {
		return src, errors.Join(r.err, errCorruptJournal)
	}
	c, b := j.decode.collectionMapping[saved], j.chunkedWindows[j.lastHeaderWindow]
	if record == recordClear {
		if c >= 0 {
			j.owner.clearCollection(j.lastHeaderWindow, c)
			b.collectionTotals[c] = chunkTotals{}
		}
		return r.rest(), nil
	}
	count, chunk := r.readRaw(4), r.readBytes()
	if r.err != nil || c < 0 {
		return r.rest(), r.err
	}
	b.collectionTotals[c].values += int(binary.BigEndian.Uint32(count))
	b.collectionTotals[c].bytes += 1 + r.at
	if chunk, err = j.decode.decodeChunk(chunk, j.lastHeaderWindow, int(saved)); err == nil && len(chunk) > 0 {
		err = errors.New("unexpected trailing bytes")
	}
	return r.rest(), err
}

// Close implements [backend.JournalChunkReader].
func (j *journalReader) Close() (size int, err error) {
	if len(j.detached) > 0 {
		return 0, errCorruptJournal
	}
	open := j.windowsOf(j.k)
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
