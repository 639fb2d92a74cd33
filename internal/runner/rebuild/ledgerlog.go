package rebuild

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"math"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// This file keeps the log of a ledger. No retraction has to find the rows of an input that only inserts, such as an inner join
// of two streams. A checkpoint therefore appends them in large entries, without sorting them or reading the ledger. The log
// is merged into the sorted part only when an upgrade corrects the sink.
//
// Invariant: all counts in a log are positive.

// logEntryBytes is about the size of an entry of a log.
const logEntryBytes = 32 << 10

// usesLog reports whether the changes that a tap has observed belong in the log.
func usesLog(tap *engine.Tap, changes []engine.RowCounts) bool {
	if !plan.OnlyInserts(tap.Edge.Node.Inputs[tap.Edge.Port]) {
		return false
	}
	for i := range changes {
		for _, count := range changes[i].All() {
			if count.N < 0 { // a correction
				return false
			}
		}
	}
	return true
}

func (l ledger) logPrefix() []byte { return checkpoint.LedgerLogPrefix(uint32(l)) }

func (l ledger) openLog(store *checkpoint.Store) *checkpoint.Entries {
	return store.Entries(l.logPrefix(), (l + 1).prefix())
}

// logAdditions implements [checkpoint.Changes]. It appends rows to a log.
type logAdditions struct {
	ledger ledger
	// sequence is that of the first new entry. Sequences descend, so that one seek finds the latest.
	sequence uint64
	rows     []engine.RowCounts
}

// addToLog returns the changes to the database that append rows to the log of l.
func (l ledger) addToLog(store *checkpoint.Store, rows []engine.RowCounts) (*logAdditions, error) {
	a := &logAdditions{ledger: l, sequence: math.MaxUint64, rows: rows}
	log := l.openLog(store)
	if log.Next() {
		a.sequence = binary.BigEndian.Uint64(log.Key()[len(l.logPrefix()):]) - 1
	}
	return a, log.Close()
}

func (*logAdditions) Drops() iter.Seq2[[]byte, []byte] { return func(func(_, _ []byte) bool) {} }
func (*logAdditions) DeletedKeys() iter.Seq[[]byte]    { return func(func([]byte) bool) {} }

func (a *logAdditions) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		sequence := a.sequence
		key := func() []byte { return binary.BigEndian.AppendUint64(a.ledger.logPrefix(), sequence) }
		var value []byte
		for i := range a.rows {
			for record, count := range a.rows[i].All() {
				value = checkpoint.LedgerRow{Record: record, Copies: count.N, At: count.At}.AppendToLog(value)
				if len(value) < logEntryBytes {
					continue
				}
				if !yield(key(), value) {
					return
				}
				sequence--
				value = value[:0]
			}
		}
		if len(value) > 0 {
			yield(key(), value)
		}
	}
}

// mergeLog moves the rows of the log to the sorted part, about maxBytes at a time.
func (l ledger) mergeLog(store *checkpoint.Store, maxBytes int) (err error) {
	log := l.openLog(store)
	defer func() { err = errors.Join(err, log.Close()) }()
	for {
		rows, keys, err := readLog(log, maxBytes)
		if err != nil || len(keys) == 0 {
			return err
		}
		changes, err := l.addCounts(store, []engine.RowCounts{rows})
		if err != nil {
			return err
		}

		// One call has both halves of the move, so no checkpoint can have a row twice.
		changes.mergedLogKeys = keys
		if err := store.Apply(changes); err != nil {
			return err
		}
		if rows.Bytes() <= maxBytes {
			return nil
		}
	}
}

// readLog returns the rows and the keys of the next entries. It stops at the end, or once the rows exceed maxBytes.
func readLog(log *checkpoint.Entries, maxBytes int) (rows engine.RowCounts, keys [][]byte, err error) {
	add := func(row checkpoint.LedgerRow) error {
		rows.Add(row.Record, engine.RowCount{N: row.Copies, At: row.At})
		return nil
	}
	for err == nil && rows.Bytes() <= maxBytes && log.Next() {
		keys = append(keys, bytes.Clone(log.Key()))
		err = checkpoint.VisitLedgerEntry(log.Key(), log.Value(), add)
	}
	return rows, keys, err
}
