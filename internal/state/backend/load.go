package backend

import (
	"cmp"
	"encoding/binary"
)

// Entries is an iterator over stored state in key order. It starts before the first entry. The results of Key and
// Value are valid until it advances.
type Entries interface {
	// Next advances to the next entry and reports whether there is one.
	Next() bool
	// Seek advances to the first entry at or after key and reports whether there is one. It never moves backward.
	Seek(key []byte) bool
	Key() []byte
	Value() []byte
	// Close closes the iterator and returns the error that ended it early, if any.
	Close() error
}

const (
	stateIDBytes = 4 // size of the state ID at the start of a key
	// maxSkipsBeforeSeek is the number of other tasks' entries that a load skips with Next before it calls Seek instead.
	// One Seek costs about as much as a few calls to Next.
	maxSkipsBeforeSeek = 8
	// loadBatchSize is the number of entries loaded between cancellation checks.
	loadBatchSize = 1024
)

// Load restores the state of the task's key groups. The open function returns the stored entries with keys in
// [start, end). Most spillable state is loaded lazily. Load calls checkCanceled periodically and stops if it returns
// an error.
func (d *Store) Load(open func(start, end []byte) Entries, checkCanceled func() error) error {
	for i, c := range d.states {
		if t, ok := c.(*Table); ok && t.spill != nil {
			if err := t.spill.beginRestore(open, checkCanceled); err != nil {
				return err
			}
			continue
		}
		start := binary.BigEndian.AppendUint32(nil, d.stateIDs[i])
		end := binary.BigEndian.AppendUint32(nil, d.stateIDs[i]+1)
		var err error
		if ws, ok := c.(*Windows); ok {
			err = ws.loadAll(open(start, end), checkCanceled)
		} else if t, ok := c.(*TaskCells); ok && t.shared != nil {
			err = t.loadAll(open(start, end), checkCanceled)
		} else {
			err = d.load(c, open(start, end), checkCanceled)
		}
		if t, ok := c.(*Table); ok && err == nil && t.loadingJournal != nil {
			err = t.wrapReadError(t.loadingJournal.entry, t.loadingJournal.missingChunkError())
		}
		if err != nil {
			return err
		}
	}
	for n := 0; n < initialPreloadBytes && d.budget.hasSpilledEntries(); n += preloadStepBytes {
		if err := checkCanceled(); err != nil {
			return err
		}
		d.PreloadSpilled()
	}
	if d.former != nil {
		if err := d.former.convertAll(open, checkCanceled); err != nil {
			return err
		}
	}
	return d.spillErr
}

// loadAll reads the windows from the iterator, and closes the iterator.
func (ws *Windows) loadAll(entries Entries, checkCanceled func() error) error {
	if ws.spill != nil {
		return ws.spill.openStoredWindows(entries, checkCanceled)
	}
	err := ws.state.Store.load(ws, &segmentLoader{Entries: entries, ws: ws}, checkCanceled)
	if j := ws.chunkedLoad; err == nil && j != nil {
		return j.missingChunkError(j.nextChunk, j.chunkCount)
	}
	return err
}

// A loader receives the stored entries of one state.
type loader interface {
	load(key, value []byte) error
	// keyLayout reports whether stored keys start with a window, and whether other tasks' key groups are loaded too.
	keyLayout() (windowed, everyGroup bool)
}

// load reads the declared state c from the iterator, and closes the iterator.
func (d *Store) load(c loader, entries Entries, checkCanceled func() error) (err error) {
	defer func() {
		if failed := entries.Close(); err == nil {
			err = failed
		}
	}()
	windowed, everyGroup := c.keyLayout()
	at := stateIDBytes // offset of the key group
	if windowed {
		at += windowBytes
	}
	var target, converted []byte
	skipped := 0
	for n, ok := 0, entries.Next(); ok; n++ {
		if n%loadBatchSize == loadBatchSize-1 {
			if err := checkCanceled(); err != nil {
				return err
			}
		}
		key := entries.Key()
		if group := keyGroupAt(key, at); d.sourceKeyGroups > 0 && group >= 0 {
			converted = append(converted[:0], key...)
			key = converted
			binary.BigEndian.PutUint16(key[at:], uint16(group*d.keyGroupCount/d.sourceKeyGroups))
		}
		if group := keyGroupAt(key, at); everyGroup || group < 0 || group >= d.lo && group < d.hi {
			skipped = 0
			if err := c.load(key[stateIDBytes:], entries.Value()); err != nil {
				return err
			}
		} else if skipped++; skipped > maxSkipsBeforeSeek {
			skipped = 0
			next := uint16(d.lo * cmp.Or(d.sourceKeyGroups, d.keyGroupCount) / d.keyGroupCount)
			if group >= d.hi { // skip to the next window, if any
				next = 1<<16 - 1
			}
			target = binary.BigEndian.AppendUint16(append(target[:0], key[:at]...), next)
			ok = entries.Seek(target)
			continue
		}
		ok = entries.Next()
	}
	return nil
}

// keyGroupAt returns the key group at the given offset of a key, or -1 if the key is too short.
func keyGroupAt(key []byte, at int) int {
	if len(key) < at+keyGroupBytes {
		return -1
	}
	return int(binary.BigEndian.Uint16(key[at:]))
}
