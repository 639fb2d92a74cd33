package checkpoint

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A tableStager writes changes as staged tables. It starts a new table whenever a key is out of order.
type tableStager struct {
	store       *Store
	table       *sstable.Writer // nil between tables
	lastKey     []byte
	entryCount  int // number of changes in table
	stagedCount int // number of tables staged
	// If splitAtWindows is set, a table that has at least maxTableKeys/4 keys ends at the next window boundary, so that
	// its key range does not overlap the tables of other key groups.
	splitAtWindows bool
}

// maxTableKeys is the maximum number of keys in a table. A read loads the table's whole filter, which must fit in a
// small cache.
const maxTableKeys = 64 << 10

func (w *tableStager) add(key, value []byte, deleted bool) error {
	if w.table != nil && (w.entryCount == maxTableKeys || bytes.Compare(key, w.lastKey) <= 0 || w.shouldSplitAtWindow(key)) {
		if err := w.finish(nil); err != nil {
			return err
		}
	}
	if w.table == nil {
		f, err := w.store.fs.Create(w.store.nextTablePath(), vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		w.table, w.entryCount = sstable.NewWriter(objstorageprovider.NewFileWritable(f), writerOptions()), 0
	}
	w.lastKey, w.entryCount = append(w.lastKey[:0], key...), w.entryCount+1
	if deleted {
		return w.table.Delete(key)
	}
	return w.table.Set(key, value)
}

func (w *tableStager) shouldSplitAtWindow(next []byte) bool {
	return w.splitAtWindows && w.entryCount >= maxTableKeys/4 && !bytes.HasPrefix(next, w.lastKey[:min(windowKeyEnd, len(w.lastKey))])
}

// addSpillLogEntries stages the entries of one state that exist only in the log l, except those covered by a pending
// range deletion. The last batch of entries remains buffered in sortBuffer.
func (w *tableStager) addSpillLogEntries(l *keyLog, cell uint64, pendingDeletes, sortBuffer *pendingChanges) error {
	wanted := func(key []byte) bool { return stateIDOf(key) == cell && !pendingDeletes.isRangeDeleted(key) }
	err := l.flushWriteBuffer()
	for at := l.flushedOffset; at < l.fileSize && err == nil; {
		l.mu.Lock()
		at, err = l.visitLiveRecords(at, &w.store.spill.buf, wanted, func(r logRecord, _ *hashBucket, _ int) { sortBuffer.addChange(r.key(), r.value(), false) })
		l.mu.Unlock()
		if err == nil && sortBuffer.size >= sortBufferBytes {
			err = w.addAll(sortBuffer)
		}
	}
	return err
}

// addAll moves the entries of p into tables.
func (w *tableStager) addAll(p *pendingChanges) error {
	defer p.reset()
	p.normalize()
	for _, e := range p.entries {
		if err := w.add(e.key, e.value, e.deleted); err != nil {
			return err
		}
	}
	return nil
}

// finish syncs and stages the current table. If err is not nil or the sync fails, it removes the table instead.
func (w *tableStager) finish(err error) error {
	if w.table == nil {
		return err
	}
	s, path := w.store, w.store.nextTablePath()
	if closing := w.table.Close(); err == nil {
		err = closing
	}
	if w.table = nil; err != nil {
		_ = s.fs.Remove(path) // if removal fails, a later table overwrites the file
		return err
	}
	s.tableNameCounter++
	s.stagedTablePaths = append(s.stagedTablePaths, path)
	w.stagedCount++
	return nil
}

// ingest ingests the staged tables into the database. If err is not nil or the last table fails, it removes them
// instead, to free disk space for the retry.
func (w *tableStager) ingest(err error) error {
	s := w.store
	if err = w.finish(err); err == nil {
		return s.ingest()
	}
	before := len(s.stagedTablePaths) - w.stagedCount
	for _, path := range s.stagedTablePaths[before:] {
		_ = s.fs.Remove(path) // if removal fails, the next Open removes the file
	}
	s.stagedTablePaths = s.stagedTablePaths[:before]
	return err
}
