package inspect

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/model"
)

// The record types of a large key's journal, as defined in the engine's largekeys.go.
const (
	recordRemoved = iota
	recordDetached
	recordSmall
	recordBig
	recordMoved
	recordClear
	recordChunk
)

var errCorruptJournal = errors.New("corrupt journal: a record is inconsistent with the preceding records")

// A windowJournalEntry holds a window's latest metadata record, and the chunks of its state cells or accumulator lists.
type windowJournalEntry struct {
	Window
	chunks map[int][][]byte // by index of the state cell or accumulator list; nil if the window was not saved in chunks
}

// A journalReplay holds the windows of a key while its journal is read.
type journalReplay struct {
	decode            windowDecoder
	cellOrListCount   int
	openWindows       map[model.Window]*windowJournalEntry
	detachedWindows   []*windowJournalEntry
	lastChunkedWindow *windowJournalEntry // the chunked window whose metadata was read last, or nil
}

func (s *State) replayJournal(version int, parts [][]byte) (windows []Window, err error) {
	if err := s.checkVersion(version); err != nil {
		return nil, err
	}
	j := journalReplay{decode: s.decoders[version], cellOrListCount: len(s.Schemas[version].Cells), openWindows: map[model.Window]*windowJournalEntry{}}
	if s.Name == WindowsState {
		j.cellOrListCount = maxAccumulatorLists
	}
	for i, part := range parts {
		r := reader{src: part}
		for len(r.src) > 0 {
			j.readRecord(&r)
		}
		if r.err != nil {
			return nil, fmt.Errorf("journal chunk %d of %d: %w", i+1, len(parts), r.err)
		}
	}
	if len(j.detachedWindows) > 0 {
		return nil, errCorruptJournal
	}
	for _, bounds := range slices.SortedFunc(maps.Keys(j.openWindows), model.Window.Compare) {
		w := j.openWindows[bounds]
		if err := s.addCellsOrAccumulators(&w.Window, version, w.chunks); err != nil {
			return nil, err
		}
		windows = append(windows, w.Window)
	}
	return windows, nil
}

func (j *journalReplay) readRecord(r *reader) {
	switch record := r.byte(); record {
	case recordRemoved, recordDetached:
		bounds := model.Window{Start: r.time(), End: r.time()}
		if w := j.openWindows[bounds]; w == nil {
			r.fail(errCorruptJournal)
		} else if record == recordDetached {
			j.detachedWindows = append(j.detachedWindows, w)
		}
		delete(j.openWindows, bounds)
		j.lastChunkedWindow = nil
	case recordSmall, recordBig, recordMoved:
		j.readWindow(r, record)
	case recordClear, recordChunk:
		column := r.uint()
		if j.lastChunkedWindow == nil || column >= uint64(j.cellOrListCount) {
			r.fail(errCorruptJournal)
		} else if record == recordClear {
			delete(j.lastChunkedWindow.chunks, int(column))
		} else {
			r.readBytes(4) // the number of values
			j.lastChunkedWindow.chunks[int(column)] = append(j.lastChunkedWindow.chunks[int(column)], r.readBytes(max(r.uint(), 1)-1))
		}
	default:
		r.fail(fmt.Errorf("unknown journal record type %d", record))
	}
}

func (j *journalReplay) readWindow(r *reader, record byte) {
	w := new(windowJournalEntry)
	j.decode(r, &w.Window)
	old := j.openWindows[w.Bounds]
	if record == recordMoved {
		if old != nil || len(j.detachedWindows) == 0 {
			r.fail(errCorruptJournal)
			return
		}
		old, j.detachedWindows = j.detachedWindows[0], j.detachedWindows[1:]
	}
	if j.openWindows[w.Bounds], j.lastChunkedWindow = w, nil; record == recordSmall {
		return
	}
	if j.lastChunkedWindow, w.chunks = w, map[int][][]byte{}; old != nil && old.chunks != nil {
		w.chunks = old.chunks
	}
}
