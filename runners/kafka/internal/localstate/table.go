package localstate

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/localdb"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// Table returns the table with the given name, which is empty if the local store has none.
func (c *KeyGroupStore) Table(name string) blocks.SpillTable { return c.tableOverReader(c.db.DB, name) }

func (c *KeyGroupStore) tableOverReader(base localdb.Reader, name string) blocks.SpillTable {
	prefix, _ := keyRangeOfName(c.group, tableKind, name)
	return c.db.Table(base, prefix, &c.revoked)
}

// A Snapshot holds a local store's tables as of one transaction, while the local store keeps changing.
type Snapshot struct {
	store    *KeyGroupStore
	snapshot *pebble.Snapshot
}

// Snapshot returns the current tables. The caller must close it.
func (c *KeyGroupStore) Snapshot() (*Snapshot, error) {
	if c.revoked.Load() || !c.db.Acquire() {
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
	s.store.db.Release()
}
