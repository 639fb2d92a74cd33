package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"hash/maphash"
	"reflect"
	"strings"
	"sync"
	"weak"

	"github.com/millrace/millrace/model/coder"
)

// rememberedKeys is the minimum number of recently written keys whose owners are known. It covers a transaction.
const rememberedKeys = maxTransactionRows

var hashSeed = maphash.MakeSeed()

// keyOwners records which element was last written to each database key, so that an element that leaves a key does not
// delete its successor. Comparing the stored row with the old row would not suffice, because they also differ after
// rounding, a trigger or an upgrade of the program.
type keyOwners struct {
	mu            sync.Mutex
	recent, older map[uint64]keyOwner // by the hash of the key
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

// apply applies a change, given pointers to its rows and elements. The old ones are nil for an insert, and the new
// ones for a deletion.
func (o *keyOwners) apply(ctx context.Context, b *upsertBatch, oldRow, newRow, oldElement, newElement any) (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var key string
	if newRow != nil {
		if key, err = b.keyOf(newRow); err != nil {
			return err
		}
	}
	if oldRow != nil {
		if oldKey, _ := b.keyOf(oldRow); oldKey != key { // a NULL key matches no row
			err = o.release(ctx, b, maphash.String(hashSeed, oldKey), oldRow, identify(oldElement))
		}
	}
	if err != nil || newRow == nil {
		return err
	}
	if o.recent == nil || len(o.recent) >= rememberedKeys {
		o.recent, o.older = map[uint64]keyOwner{}, o.recent
	}
	o.recent[maphash.String(hashSeed, key)] = keyOwner{identify(newElement), weak.Make(b.tx)}
	return b.upsert(ctx, newRow)
}

// release deletes the row of an element, unless another element now owns its key.
func (o *keyOwners) release(ctx context.Context, b *upsertBatch, key uint64, row any, element uint64) error {
	where, args, err := b.whereKey(ctx, row)
	if err != nil {
		return err
	}
	owner, known := o.recent[key]
	if !known {
		owner, known = o.older[key]
	}
	if known && owner.element != element {
		if owner.tx == weak.Make(b.tx) {
			return nil
		}
		// The owner's transaction may have failed, or another worker may have written the key since.
		stored := reflect.New(reflect.TypeOf(row).Elem()).Interface()
		err := b.tx.QueryRowContext(ctx, "SELECT "+strings.Join(b.quotedFieldColumns, ", ")+where, args...).Scan(b.scanDestinations(stored)...)
		if err != nil || !reflect.DeepEqual(stored, row) {
			return nil // a row may not be scannable; the sink detects a failed transaction
		}
	}
	_, err = b.tx.ExecContext(ctx, "DELETE"+where, args...)
	return err
}
