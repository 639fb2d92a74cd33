package rebuild

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
)

// migrateLedgers converts the ledgers that the job continues to use.
func (r *Records) migrateLedgers() error {
	u := r.upgrade
	for _, in := range u.Inputs {
		if !in.Mirror || r.inputs[in] == nil || slices.Contains(u.Adopted, in) {
			continue
		}

		// If the digests match, the stored rows have the same encoding in the current type, even after a field was renamed.
		differs := slices.Contains(u.Corrected, in) || u.Work(in).KeepsRecord
		for _, tap := range in.Taps {
			if err := r.migrate(tap, differs); err != nil {
				return err
			}
		}
	}
	return nil
}

// migrate converts a tap's ledger to the current key and form of its records and, if convertsType is set, to their current type.
func (r *Records) migrate(tap *engine.Tap, convertsType bool) error {
	old := r.byTap[tap]
	decode := tap.Coder.Decode
	migration, err := compat.RowMigration(tap, old.saved.Schema)
	switch {
	case old.saved.Ledger == 0:
		return nil
	case convertsType && err != nil, old.saved.IsAbridged && !tap.IsAbridged():
		// Package upgrade rejects corrections from such a ledger, so the consumer is one that is left as it is.
		return old.ledger.drop(r.store)
	case convertsType && migration != nil:
		decode = migration.Decode
		if old.saved.IsAbridged {
			decode = withoutHash(decode)
		}
	case old.saved.UnhashedKeys == tap.UnhashedKeys && old.saved.IsAbridged == tap.IsAbridged():
		return nil
	}

	rec := r.newRecord(tap)
	rec.digest = old.digest
	r.byTap[tap] = rec
	if err := r.convertRows(tap, old, decode); err != nil {
		return fmt.Errorf("converting the rows that %s has received: %w", tap.Edge.Node.Name, err)
	}
	return old.ledger.drop(r.store)
}

// convertRows adds the rows of a saved record to a tap's record.
func (r *Records) convertRows(tap *engine.Tap, from *record, decode func(src []byte, row any) ([]byte, error)) error {
	rec := r.byTap[tap]
	row := reflect.New(tap.Coder.Type()).Interface()
	abridger := tap.NewAbridger()
	var hasher engine.RecordHasher
	var buffer []byte
	err := r.store.ReadLedger(uint32(from.ledger), func(stored checkpoint.LedgerRow) error {
		// The suffix is the origin of the row, or the hash of an abridged one.
		_, encoded := engine.SplitRecord(stored.Record)
		suffix, err := decode(encoded, row)
		if err != nil {
			return err
		}
		buffer, err = tap.AppendRecord(buffer[:0], row)
		if err != nil {
			return err
		}
		buffer = append(buffer, suffix...)

		converted := buffer
		if abridger != nil && !from.saved.IsAbridged {
			converted, err = abridger.Abridge(buffer, row, hasher.Hash(buffer, tap.UnhashedKeys))
		}
		if err != nil {
			return err
		}
		rec.rows.Add(converted, engine.RowCount{N: stored.Copies, At: stored.At})
		if rec.rows.Bytes() <= r.maxBytes {
			return nil
		}
		return r.flush(tap, rec)
	})
	if err != nil {
		return err
	}
	return r.flush(tap, rec)
}

// withoutHash returns a decoder of abridged rows that replaces their hash by one that no row has. A hash covers only the
// encoding of a row, which can have another meaning in another type.
func withoutHash(decode func(src []byte, row any) ([]byte, error)) func(src []byte, row any) ([]byte, error) {
	return func(src []byte, row any) ([]byte, error) {
		hash, err := decode(src, row)
		return make([]byte, len(hash)), err
	}
}
