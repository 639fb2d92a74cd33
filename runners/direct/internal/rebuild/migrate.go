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

// migrate converts a tap's ledger to the current key of its rows and, if convertsType is set, to their current type.
func (r *Records) migrate(tap *engine.Tap, convertsType bool) error {
	old := r.byTap[tap]
	decode := tap.Coder.Decode
	migration, err := compat.RowMigration(tap, old.saved.Schema)
	switch {
	case old.saved.Ledger == 0:
		return nil
	case convertsType && err != nil:
		// Package upgrade rejects corrections from such a ledger, so the consumer is one that is left as it is.
		return old.ledger.drop(r.store)
	case convertsType && migration != nil:
		decode = migration.Decode
	case old.saved.UnhashedKeys == tap.UnhashedKeys:
		return nil
	}

	rec := r.newRecord(tap)
	rec.digest = old.digest
	r.byTap[tap] = rec
	if err := r.convertRows(tap, old.ledger, decode); err != nil {
		return fmt.Errorf("converting the rows that %s has received: %w", tap.Edge.Node.Name, err)
	}
	return old.ledger.drop(r.store)
}

// convertRows adds the rows of another ledger to a tap's record.
func (r *Records) convertRows(tap *engine.Tap, from ledger, decode func(src []byte, row any) ([]byte, error)) error {
	rec := r.byTap[tap]
	row := reflect.New(tap.Coder.Type()).Interface()
	var converted []byte
	err := r.store.ReadLedger(uint32(from), func(stored checkpoint.LedgerRow) error {
		_, encoded := engine.SplitRecord(stored.Record)
		origin, err := decode(encoded, row)
		if err != nil {
			return err
		}
		converted, err = tap.AppendRecord(converted[:0], row)
		if err != nil {
			return err
		}
		converted = append(converted, origin...)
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
