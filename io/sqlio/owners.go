package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"hash/fnv"
	"maps"
	"reflect"
	"slices"
	"sync"
	"weak"

	"github.com/millrace/millrace/model/coder"
)

// keyOwners records which element was last written to each recent key, so that an element that leaves a key does not
// delete its successor. Comparing the stored row with the old row would not suffice: rounding or an upgrade changes it.
// A [takeover] is the durable form, for the keys that need one.
type keyOwners struct {
	mu            sync.Mutex
	recent, older map[string]keyOwner // each has about maxChunkRows keys at most
}

type keyOwner struct {
	element uint64 // see identify
	tx      weak.Pointer[sql.Tx]
}

// A keyed is a *model.KV.
type keyed interface{ AnyKey() any }

// identify returns a hash of the key of a *model.KV, or else of the whole element. Takeovers store it.
func identify(element any) uint64 {
	var encoded []byte
	if kv, ok := element.(keyed); ok {
		encoded = fmt.Appendf(nil, "%#v", kv.AnyKey())
	} else if c, err := coder.ForType(reflect.TypeOf(element).Elem()); err == nil { // the sink reports encoding errors
		encoded, _ = c.Append(nil, element)
	}
	h := fnv.New64a()
	h.Write(encoded)
	return h.Sum64()
}

// apply applies a change, whose old or new row may be the zero value.
func (o *keyOwners) apply(ctx context.Context, b *upsertBatch, old, now tableRow) error {
	// No row was written with a NULL key. The key column is then newer than the old row, so an error would block the commit forever.
	oldKey := b.keyOrEmpty(old.row)
	gain := 1
	if oldKey == b.keyOrEmpty(now.row) {
		gain = 0
	} else if oldKey != "" {
		if err := o.release(ctx, b, old, b.isIdentifiable(old)); err != nil {
			return err
		}
	}
	if now.row == nil {
		return nil
	}
	return o.write(ctx, b, now, gain)
}

// write writes a row, given the change in the number of elements that have its key.
func (o *keyOwners) write(ctx context.Context, b *upsertBatch, r tableRow, gain int) error {
	key, err := b.keyOf(r.row)
	if err == nil && gain > 0 && b.bufferedKeys[key] { // recordTakeovers looks for the displaced row in the table
		err = b.flush(ctx)
	}
	if err != nil {
		return err
	}
	owner := identify(r.value)
	b.owners[key] = keyOwner{owner, weak.Make(b.tx)}
	if err = b.upsert(ctx, r.row); err == nil && hasTokenTable(ctx) {
		b.writes = append(b.writes, keyWrite{key, owner, r.row, r.value, gain})
	}
	return err
}

// publish adds the owners of a batch that has succeeded. If its transaction fails, the same changes are written again.
func (o *keyOwners) publish(owners map[string]keyOwner) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.recent == nil || len(o.recent) >= maxChunkRows {
		o.older = o.recent
		o.recent = map[string]keyOwner{}
	}
	maps.Copy(o.recent, owners)
}

func (o *keyOwners) ownerOf(key string) keyOwner {
	o.mu.Lock()
	defer o.mu.Unlock()
	return cmp.Or(o.recent[key], o.older[key])
}

// adopt handles an update whose new row the database has rejected. Later changes refer to the new element, so that element
// becomes the owner of the stale row.
func (o *keyOwners) adopt(ctx context.Context, b *upsertBatch, r tableRow) error {
	if err := b.flush(ctx); err != nil {
		return err
	}
	key := b.keyOrEmpty(r.row)
	owner := identify(r.value)
	b.owners[key] = keyOwner{owner, weak.Make(b.tx)}
	takeovers, err := b.loadTakeovers(ctx, []string{b.takeoverToken(key, r.value)})
	if err != nil {
		return err
	}
	for token, t := range takeovers {
		takeovers[token] = takeover{owner, t.displaced}
	}
	return b.storeTakeovers(ctx, takeovers)
}

// isIdentifiable reports whether an old row shows its element. That of a CDC source may have only its key.
func (p *upsertPlan) isIdentifiable(old tableRow) bool {
	if _, isKV := old.value.(keyed); isKV {
		return true
	}
	for i, f := range p.fields {
		if !slices.Contains(p.keyFieldIndexes, i) && !f.of(old.row).IsZero() {
			return true
		}
	}
	return false
}

// release deletes the key of an element's old row. If sparesOthers is set, it keeps a row that another element now owns.
func (o *keyOwners) release(ctx context.Context, b *upsertBatch, old tableRow, sparesOthers bool) error {
	if err := b.flushUpserts(ctx); err != nil {
		return err
	}
	key := b.keyOrEmpty(old.row)
	if hasTokenTable(ctx) {
		if displaced, err := b.leaveTakeover(ctx, key, old.value, sparesOthers); displaced || err != nil {
			return err
		}
	}
	if owner := cmp.Or(b.owners[key], o.ownerOf(key)); sparesOthers && owner != (keyOwner{}) && owner.element != identify(old.value) {
		// An earlier transaction may have failed, or another worker may have written the key since.
		if owner.tx == weak.Make(b.tx) || !reflect.DeepEqual(b.storedRow(ctx, old.row), old.row) {
			return nil
		}
	}
	return b.delete(ctx, old.row)
}

// storedRow returns the table's row with the key of the given one, or nil if it has none or cannot be scanned. The sink detects
// a failed transaction later.
func (b *upsertBatch) storedRow(ctx context.Context, row any) any {
	where, args := b.whereKeyIn([]any{row})
	stored := reflect.New(reflect.TypeOf(row).Elem()).Interface()
	if b.tx.QueryRowContext(ctx, "SELECT "+b.columnList(b.written)+where, args...).Scan(b.scanDestinations(stored)...) != nil {
		return nil
	}
	return stored
}
