package localdb

import (
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/backend"
)

// NewTableWriter returns a writer that adds the changes of the table with the given key prefix to a batch.
func NewTableWriter(batch *pebble.Batch, prefix []byte) blocks.TableWriter {
	return &batchWriter{batch, prefix, len(prefix)}
}

// A batchWriter writes the keys of a table to a batch.
type batchWriter struct {
	batch     *pebble.Batch
	key       []byte // starts with the table's prefix
	prefixLen int    // length of the table's prefix
}

func (w *batchWriter) prefixedKey(key []byte) []byte {
	w.key = append(w.key[:w.prefixLen], key...)
	return w.key
}

func (w *batchWriter) Set(key, value []byte) error {
	return w.batch.Set(w.prefixedKey(key), value, nil)
}
func (w *batchWriter) Delete(key []byte) error { return w.batch.Delete(w.prefixedKey(key), nil) }

func (w *batchWriter) DeleteRange(start, end []byte) error {
	return w.batch.DeleteRange(slices.Clone(w.prefixedKey(start)), w.prefixedKey(end), nil)
}

// A table implements [blocks.SpillTable]. Writes go to an overlay, an indexed Pebble batch that is never committed to
// the database.
type table struct {
	db      *Database
	revoked *atomic.Bool
	base    Reader
	overlay batchWriter // its Pebble batch is nil while the overlay is empty
}

// Table returns the table whose keys in base start with prefix. Reads fail once revoked is set.
func (db *Database) Table(base Reader, prefix []byte, revoked *atomic.Bool) blocks.SpillTable {
	return &table{db, revoked, base, batchWriter{key: prefix, prefixLen: len(prefix)}}
}

func (t *table) reader() Reader {
	if t.overlay.batch != nil {
		return t.overlay.batch
	}
	return t.base
}

func (t *table) Get(key, dst []byte) (value []byte, found bool, err error) {
	db := t.db
	if t.revoked.Load() || !db.Acquire() {
		return dst, false, ErrUnavailable
	}
	defer db.Release()
	return db.Read(t.reader(), t.overlay.prefixedKey(key), dst)
}

func (t *table) Iterate(start, end []byte) backend.Entries { return t.iterate(start, end) }

func (t *table) iterate(start, end []byte) *Iterator {
	if t.revoked.Load() {
		return &Iterator{err: ErrUnavailable}
	}
	w := &t.overlay
	return t.db.Iterate(t.reader(), slices.Clone(w.prefixedKey(start)), slices.Clone(w.prefixedKey(end)), w.prefixLen)
}

func (t *table) writer() *batchWriter {
	if t.overlay.batch == nil {
		t.overlay.batch = t.db.NewIndexedBatch()
	}
	return &t.overlay
}

func (t *table) Set(key, value []byte) error         { return t.writer().Set(key, value) }
func (t *table) Delete(key []byte) error             { return t.writer().Delete(key) }
func (t *table) DeleteRange(start, end []byte) error { return t.writer().DeleteRange(start, end) }

func (t *table) DiscardOverlay() { t.overlay.batch = nil }
