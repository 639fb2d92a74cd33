package localstate

import (
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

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
	store   *KeyGroupStore
	base    reader
	overlay batchWriter // its Pebble batch is nil while the overlay is empty
}

// Table returns the table with the given name, which is empty if the local store has none.
func (c *KeyGroupStore) Table(name string) blocks.SpillTable { return c.tableOverReader(c.db.DB, name) }

func (c *KeyGroupStore) tableOverReader(base reader, name string) *table {
	prefix, _ := keyRangeOfName(c.group, tableKind, name)
	return &table{c, base, batchWriter{key: prefix, prefixLen: len(prefix)}}
}

func (t *table) reader() reader {
	if t.overlay.batch != nil {
		return t.overlay.batch
	}
	return t.base
}

func (t *table) Get(key, dst []byte) (value []byte, found bool, err error) {
	db := t.store.db
	if t.store.revoked.Load() || !db.acquire() {
		return dst, false, ErrUnavailable
	}
	defer db.release()
	return db.get(t.reader(), t.overlay.prefixedKey(key), dst)
}

func (t *table) Iterate(start, end []byte) backend.Entries { return t.iterate(start, end) }

func (t *table) iterate(start, end []byte) *prefixIterator {
	if t.store.revoked.Load() {
		return &prefixIterator{err: ErrUnavailable}
	}
	w := &t.overlay
	return t.store.db.iterate(t.reader(), slices.Clone(w.prefixedKey(start)), slices.Clone(w.prefixedKey(end)), w.prefixLen)
}

func (t *table) writer() *batchWriter {
	if t.overlay.batch == nil {
		t.overlay.batch = t.store.db.NewIndexedBatch()
	}
	return &t.overlay
}

func (t *table) Set(key, value []byte) error         { return t.writer().Set(key, value) }
func (t *table) Delete(key []byte) error             { return t.writer().Delete(key) }
func (t *table) DeleteRange(start, end []byte) error { return t.writer().DeleteRange(start, end) }

func (t *table) DiscardOverlay() { t.overlay.batch = nil }

// A Snapshot holds a local store's tables as of one transaction, while the local store keeps changing.
type Snapshot struct {
	store    *KeyGroupStore
	snapshot *pebble.Snapshot
}

// Snapshot returns the current tables. The caller must close it.
func (c *KeyGroupStore) Snapshot() (*Snapshot, error) {
	if c.revoked.Load() || !c.db.acquire() {
		return nil, ErrUnavailable
	}
	return &Snapshot{c, c.db.NewSnapshot()}, nil
}

// WriteTables writes a changelog entry that builds the named tables. It may be called several times.
func (s *Snapshot) WriteTables(w io.Writer, names []string) (err error) {
	var e changelog.Entry
	for _, name := range names {
		err = errors.Join(err, blocks.SnapshotTable(s.store.tableOverReader(s.snapshot, name), func(log []byte) error {
			e = e[:0]
			e.Append(name, log)
			_, err := w.Write(e)
			return err
		}))
	}
	return err
}

// Close releases the snapshot.
func (s *Snapshot) Close() {
	_ = s.snapshot.Close() // fails only if the snapshot is already closed
	s.store.db.release()
}
