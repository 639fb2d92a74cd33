package rebuild

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"math"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// A ledger is the ID of a multiset of records ([engine.Tap.AppendRecord]) in the state database. It has a sorted part, and a
// log (ledgerlog.go).
//
// Tasks never read a ledger. They only sum their changes in memory, and each checkpoint merges those sums into it.
type ledger uint32

func (l ledger) prefix() []byte { return binary.BigEndian.AppendUint32(nil, uint32(l)) }

const ledgerIDBytes = 4

// A ledgerCursor reads a snapshot of the sorted part of a ledger.
type ledgerCursor struct {
	entries *checkpoint.Entries
	record  []byte // nil at the end
	row     []byte // the encoded row of record, and its suffix
	count   engine.RowCount
	err     error

	// splitsWanted is set if the ledger has wanted records. The cursor presents them as abridged ones with whole rows.
	splitsWanted bool

	// For advanceTo.
	seekKey []byte
	atEnd   bool
}

func (l ledger) open(store *checkpoint.Store) *ledgerCursor {
	return &ledgerCursor{entries: store.Entries(l.prefix(), l.logPrefix()), seekKey: l.prefix()}
}

func (c *ledgerCursor) next() bool { return c.load(c.entries.Next()) }

func (c *ledgerCursor) load(found bool) bool {
	if c.record = nil; !found || c.err != nil {
		return false
	}
	c.record, c.count, c.err = parseLedgerEntry(c.entries.Key(), c.entries.Value())
	switch {
	case c.err != nil:
		return false
	case c.splitsWanted:
		c.record, c.row = engine.SplitWanted(c.record)
	default:
		_, c.row = engine.SplitRecord(c.record)
	}
	return true
}

// advanceTo moves to the first record that is not less than the given one. Calls must have ascending records.
func (c *ledgerCursor) advanceTo(record []byte) {
	if c.atEnd || c.record != nil && bytes.Compare(c.record, record) >= 0 {
		return
	}
	c.seekKey = append(c.seekKey[:ledgerIDBytes], record...)
	c.atEnd = !c.load(c.entries.Seek(c.seekKey))
}

func parseLedgerEntry(key, value []byte) (record []byte, count engine.RowCount, err error) {
	row, err := checkpoint.ParseLedgerRow(key, value)
	return row.Record, engine.RowCount{N: row.Copies, At: row.At}, err
}

func (c *ledgerCursor) close() error { return errors.Join(c.err, c.entries.Close()) }

// ledgerChanges implements [checkpoint.Changes]. It sets the counts of some records of a ledger.
type ledgerChanges struct {
	ledger ledger
	rows   []countedRecord
	// mergedLogKeys has the entries of the log that those counts include.
	mergedLogKeys [][]byte
}

type countedRecord struct {
	record []byte
	engine.RowCount
}

// Len lets the store allocate its buffer once.
func (c *ledgerChanges) Len() int { return len(c.rows) }

func (*ledgerChanges) Drops() iter.Seq2[[]byte, []byte] { return func(func(_, _ []byte) bool) {} }

func (c *ledgerChanges) DeletedKeys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, key := range c.mergedLogKeys {
			if !yield(key) {
				return
			}
		}
		key := c.ledger.prefix()
		for _, r := range c.rows {
			if key = append(key[:ledgerIDBytes], r.record...); r.N <= 0 && !yield(key) {
				return
			}
		}
	}
}

func (c *ledgerChanges) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		key, value := c.ledger.prefix(), []byte(nil)
		for _, r := range c.rows {
			key = append(key[:ledgerIDBytes], r.record...)
			value = checkpoint.LedgerRow{Copies: r.N, At: r.At}.AppendCount(value[:0])
			if r.N > 0 && !yield(key, value) {
				return
			}
		}
	}
}

func (l ledger) drop(store *checkpoint.Store) error { return store.Apply(checkpoint.DroppedState(l)) }

// storedLedgers returns the ledgers that have rows in the database.
func storedLedgers(store *checkpoint.Store) (all []ledger, err error) {
	next := ledger(checkpoint.FirstLedgerID)
	e := store.Entries(next.prefix(), ledger(math.MaxUint32).prefix())
	for e.Seek(next.prefix()) {
		l := ledger(binary.BigEndian.Uint32(e.Key()))
		all, next = append(all, l), l+1
	}
	return all, e.Close()
}
