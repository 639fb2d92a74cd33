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
	// window decodes a window without adding it to any key's window list.
	window func(src []byte) (n backend.Entry, rest []byte, err error)
	piece  func(src []byte, n backend.Entry, column int) (rest []byte, err error)
	// columns maps each saved collection to its current index, or to -1 if an upgrade removed the collection.
	columns []int
}

var errCorruptJournal = errors.New("corrupt journal: record is inconsistent with the preceding records")

// A journalReader rebuilds one key's windows from its journal. It implements [backend.JournalChunkReader].
type journalReader struct {
	*largeKeyJournals
	decode   windowDecoder
	k        backend.Entry
	key      *largeKey
	last     backend.Entry   // the chunked window whose header was read last, or 0
	detached []backend.Entry // detached windows awaiting a recordMoved
}

// decoder returns a journal decoder that uses d to decode windows.
func (l *largeKeyJournals) decoder(d windowDecoder) backend.JournalDecoder {
	return func(k backend.Entry) backend.JournalChunkReader {
		key := l.trackKey(k)
		key.reading = true
		return &journalReader{largeKeyJournals: l, decode: d, k: k, key: key}
	}
}

// Read implements [backend.JournalChunkReader]. It applies journal records to the key's windows.
func (j *journalReader) Read(src []byte) (err error) {
	for len(src) > 0 && err == nil {
		switch record := src[0]; record {
		case recordRemoved, recordDetached:
			src, err = j.readRemoval(src[1:], record)
		case recordSmall, recordBig, recordMoved:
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
	if j.last = 0; record == recordDetached {
		j.detached = append(j.detached, n)
	} else {
		j.owner.discardWindow(n)
	}
	return r.rest(), nil
}

func (j *journalReader) readWindow(src []byte, record byte) (rest []byte, err error) {
	n, rest, err := j.decode.window(src)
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
	if j.last = 0; record == recordSmall {
		j.key.smallWindows, j.key.smallBytes = j.key.smallWindows+1, j.key.smallBytes+size
	} else {
		j.inheritChunkedCollections(n, old).frame, j.last = size, n
	}
	if old != 0 {
		j.owner.discardWindow(old)
	}
	return rest, nil
}

// inheritChunkedCollections marks window n as saved in chunks. Window n replaces the window numbered old. If the
// replaced window was also saved in chunks, its collections are moved to n.
func (j *journalReader) inheritChunkedCollections(n, old backend.Entry) *chunkedWindow {
	b := j.piecewise[old]
	if b == nil {
		return j.startChunkingWindow(j.key, n)
	}
	j.owner.moveCollections(n, old)
	delete(j.piecewise, old)
	j.piecewise[n] = b
	return b
}

func (j *journalReader) readCollectionRecord(src []byte, record byte) (rest []byte, err error) {
	r := fieldReader{src: src}
	saved := r.readUint()
	if r.err != nil || j.last == 0 || saved >= uint64(len(j.decode.columns)) {
		return src, errors.Join(r.err, errCorruptJournal)
	}
	c, b := j.decode.columns[saved], j.piecewise[j.last]
	if record == recordClear {
		if c >= 0 {
			j.owner.clearCollection(j.last, c)
			b.pieces[c] = chunkTotals{}
		}
		return r.rest(), nil
	}
	count, piece := r.readRaw(4), r.readBytes()
	if r.err != nil || c < 0 {
		return r.rest(), r.err
	}
	b.pieces[c].values += int(binary.BigEndian.Uint32(count))
	b.pieces[c].bytes += 1 + r.at
	if piece, err = j.decode.piece(piece, j.last, int(saved)); err == nil && len(piece) > 0 {
		err = errors.New("unexpected trailing bytes")
	}
	return r.rest(), err
}

// Close implements [backend.JournalChunkReader].
func (j *journalReader) Close() (size int, err error) {
	if len(j.detached) > 0 {
		return 0, errCorruptJournal
	}
	open := j.lists.openWindows(j.k)
	for _, n := range open {
		b := j.piecewise[n]
		if b == nil {
			continue
		}
		for c := range b.logs {
			values, end := j.measureCollection(n, c)
			b.logs[c] = binding.ChangeLog{Kept: values > 0, End: end}
		}
		j.estimateSize(b, n)
	}
	j.key.reading, j.key.windows = false, len(open)
	return j.key.size(), nil
}
