package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"
	"strings"
	"sync"
	"weak"

	"github.com/millrace/millrace/model/coder"
)

var hashSeed = maphash.MakeSeed()

// keyOwners records which element was last written to each recent key, so that an element that leaves a key does not
// delete its successor. Comparing the stored row with the old row would not suffice: rounding or an upgrade changes it.
type keyOwners struct {
	mu            sync.Mutex
	recent, older map[string]keyOwner // each has at most as many keys as a transaction has rows
}

type keyOwner struct {
	element uint64 // see identify
	tx      weak.Pointer[sql.Tx]
}

// identify returns a hash of the key of a *model.KV, or else of the whole element.
func identify(element any) uint64 {
	if kv, ok := element.(interface{ AnyKey() any }); ok {
		return maphash.String(hashSeed, fmt.Sprintf("%#v", kv.AnyKey()))
	}
	var encoded []byte
	if c, err := coder.ForType(reflect.TypeOf(element).Elem()); err == nil { // the sink reports encoding errors
		encoded, _ = c.Append(nil, element)
	}
	return maphash.Bytes(hashSeed, encoded)
}

// apply applies a change, given pointers to its old and new rows and elements, which are nil if it has none.
func (o *keyOwners) apply(ctx context.Context, b *upsertBatch, oldRow, newRow, oldElement, newElement any) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if newRow == nil {
		return o.release(ctx, b, oldRow, oldElement, "")
	}
	key, err := b.keyOf(newRow)
	if err == nil && oldRow != nil {
		err = o.release(ctx, b, oldRow, oldElement, key)
	}
	if err != nil {
		return err
	}
	if o.recent == nil || len(o.recent) >= maxTransactionRows {
		o.recent, o.older = map[string]keyOwner{}, o.recent
	}
	o.recent[key] = keyOwner{identify(newElement), weak.Make(b.tx)}
	return b.upsert(ctx, newRow)
}

// release deletes an element's old row, unless the element keeps its key or another element now owns that key.
func (o *keyOwners) release(ctx context.Context, b *upsertBatch, row, element any, newKey string) error {
	key, err := b.keyOf(row)
	if newKey != "" && (err != nil || key == newKey) {
		return err
	}
	if err := b.flush(ctx); err != nil {
		return err
	}
	p, where := statementArgs{dialect: b.dialect}, " FROM "+b.fromClause+" WHERE 1 = 1"
	_, identifiable := element.(interface{ AnyKey() any }) // the old row of a CDC source may have only its key
	for i, f := range b.fields {
		if slices.Contains(b.keyFieldIndexes, i) {
			where += " AND " + b.quotedFieldColumns[i] + " = " + p.bind(b.fieldValue(row, i))
		} else if !reflect.ValueOf(row).Elem().FieldByIndex(f.index).IsZero() {
			identifiable = true
		}
	}
	if owner := cmp.Or(o.recent[key], o.older[key]); identifiable && owner != (keyOwner{}) && owner.element != identify(element) {
		// An earlier transaction may have failed, or another worker may have written the key since.
		stored, query := reflect.New(reflect.TypeOf(row).Elem()).Interface(), "SELECT "+strings.Join(b.quotedFieldColumns, ", ")+where
		if owner.tx == weak.Make(b.tx) || b.tx.QueryRowContext(ctx, query, p.args...).Scan(b.scanDestinations(stored)...) != nil || !reflect.DeepEqual(stored, row) {
			return nil // a row may not be scannable; the sink detects a failed transaction
		}
	}
	_, err = b.tx.ExecContext(ctx, "DELETE"+where, p.args...)
	return err
}
