package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"hash/fnv"
	"reflect"
	"slices"
	"strings"
	"sync"
	"weak"

	"github.com/millrace/millrace/model/coder"
)

// keyOwners records which element was last written to each recent key, so that an element that leaves a key does not
// delete its successor. Comparing the stored row with the old row would not suffice: rounding or an upgrade changes it.
// A [takeover] is the durable form, for the keys that need one.
type keyOwners struct {
	mu            sync.Mutex
	recent, older map[string]keyOwner // each has at most maxChunkRows keys
	generation    int                 // of recent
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
	o.setOwner(ctx, b, key, owner)
	if err = b.upsert(ctx, r.row); err == nil && hasTokenTable(ctx) {
		b.writes = append(b.writes, keyWrite{key, owner, r.row, r.value, gain})
	}
	return err
}

func (o *keyOwners) setOwner(ctx context.Context, b *upsertBatch, key string, owner uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.recent == nil || len(o.recent) >= maxChunkRows {
		o.recent, o.older = map[string]keyOwner{}, o.recent
		o.generation++
	}
	if a := attemptOf(ctx); a != nil && o.recent[key].element != owner {
		a.logOwner(replacedOwner{o, o.recent, o.generation, key, o.recent[key]})
	}
	o.recent[key] = keyOwner{owner, weak.Make(b.tx)}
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
	o.setOwner(ctx, b, key, owner)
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
func (b *upsertBatch) isIdentifiable(old tableRow) bool {
	if _, isKV := old.value.(keyed); isKV {
		return true
	}
	for i, f := range b.fields {
		if !slices.Contains(b.keyFieldIndexes, i) && !f.of(old.row).IsZero() {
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
	if owner := o.ownerOf(key); sparesOthers && owner != (keyOwner{}) && owner.element != identify(old.value) {
		// An earlier transaction may have failed, or another worker may have written the key since.
		if owner.tx == weak.Make(b.tx) || !reflect.DeepEqual(b.storedRow(ctx, old.row), old.row) {
			return nil
		}
	}
	return b.delete(ctx, old.row)
}

// keyCondition returns an SQL condition that selects the key of a row.
func (b *upsertBatch) keyCondition(p *statementArgs, row any) string {
	var terms []string
	for _, i := range b.keyFieldIndexes {
		terms = append(terms, b.quotedFieldColumns[i]+" = "+b.bindKey(p, row, i))
	}
	return strings.Join(terms, " AND ")
}

// bindKey returns an expression for a key field of a row, rounded as the column would round it.
func (b *upsertBatch) bindKey(p *statementArgs, row any, field int) string {
	value := p.bind(b.fieldValue(row, field))
	sqlType := b.roundingTypes[b.quotedFieldColumns[field]]
	if sqlType == "" {
		return value
	}
	if b.dialect == mysql && strings.HasPrefix(sqlType, "TIME(") {
		value = "CONCAT(" + value + ")" // MySQL 9.6 casts the bare parameter '03:04:05.6' to 06:00:00
	}
	return "CAST(" + value + " AS " + sqlType + ")"
}

// findRoundingTypes returns the SQL type of each column that may round a number or time, by quoted name. The database
// rounds a value that it stores, but not one that it compares.
func (r *relation) findRoundingTypes(ctx context.Context, tx *sql.Tx) (map[string]string, error) {
	types := map[string]string{}
	switch r.dialect {
	case mysql:
		for _, c := range r.columns {
			_, scale, _ := c.DecimalSize()
			switch column, name := r.dialect.quote(c.Name()), c.DatabaseTypeName(); name {
			case "DECIMAL":
				types[column] = fmt.Sprintf("DECIMAL(65, %d)", scale)
			case "DATETIME", "TIMESTAMP":
				types[column] = fmt.Sprintf("DATETIME(%d)", scale)
			case "TIME":
				types[column] = fmt.Sprintf("TIME(%d)", scale)
			case "DATE":
				types[column] = name
			}
		}
	case postgres:
		rows, err := tx.QueryContext(ctx, `WITH RECURSIVE types(name, id, modifier) AS (
				SELECT attname, atttypid, atttypmod FROM pg_attribute WHERE attrelid = $1::text::regclass
				UNION ALL SELECT name, typbasetype, typtypmod FROM types JOIN pg_type t ON t.oid = id WHERE typtype = 'd')
			SELECT name, format_type(id, modifier) FROM types JOIN pg_type t ON t.oid = id WHERE typcategory IN ('N', 'D', 'T') AND modifier >= 0`, r.fromClause)
		if err != nil {
			return nil, err
		}
		defer rows.Close()
		for rows.Next() {
			var name, sqlType string
			if err := rows.Scan(&name, &sqlType); err != nil {
				return nil, err
			}
			types[r.dialect.quote(name)] = sqlType
		}
		return types, rows.Err()
	}
	return types, nil
}
