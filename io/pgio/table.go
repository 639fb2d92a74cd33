package pgio

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// Table mirrors a PostgreSQL table: -> PCollection[KV[K, T]]. It applies [transforms.UpsertTable] to the output of
// [Upserts]. The key function must return the row's primary key.
//
// State: two copies of each row, and its key during a reread.
func Table[K comparable, T any](p *model.Pipeline, o Options, key func(T) K, opts ...model.Option) (out model.PCollection[model.KV[K, T]]) {
	p.InScope(p.ScopeName("pgio.Table", opts), func() {
		out = transforms.UpsertTable(upserts(readForUpserts(p, newCapture[T](o), key), o.Table, key), 0)
	})
	return out
}

// Upserts reads each version of a table's rows, in the form that [transforms.JoinAsOf] expects: -> PCollection[KV[K,
// *T]]. The key function must return the row's primary key. A nil value is a deletion, and a TRUNCATE deletes each row.
// Rows are complete, because unchanged TOAST values are restored from state.
//
// Besides the causes in docs/connectors/postgresql.md, these events make the source read the table again:
//   - VACUUM FULL or CLUSTER of a partition, because it can hide an unlogged period. The same holds for those commands
//     and TRUNCATE under a publication that does not name the table, such as FOR ALL TABLES.
//   - A partitioned table is truncated.
//   - The table is truncated, altered or given another primary key while its snapshot is interrupted.
//   - An update changes the primary key and omits an unchanged TOAST value.
//
// State: one copy of each row, and its key during a reread.
func Upserts[K comparable, T any](p *model.Pipeline, o Options, key func(T) K, opts ...model.Option) (out model.PCollection[model.KV[K, *T]]) {
	p.InScope(p.ScopeName("pgio.Upserts", opts), func() { out = upserts(readForUpserts(p, newCapture[T](o), key), o.Table, key) })
	return out
}

// numStateShards is the number of state keys among which rows are divided. With a fixed set of state keys, a TRUNCATE can reach
// all rows without knowing their primary keys. The number is large because a checkpoint may rewrite all rows of a
// changed shard. Changing it would invalidate existing checkpoints.
const numStateShards = 1 << 16

func readForUpserts[K comparable, T any](p *model.Pipeline, c *capture, key func(T) K) model.PCollection[Change[T]] {
	return transforms.Read(p, newUpsertSource(c, key))
}

// newUpsertSource returns the source for the input of upserts.
func newUpsertSource[K comparable, T any](c *capture, key func(T) K) *cdcSource[T] {
	c.PartialUpdates = true
	c.storesRows = true
	c.shardsByKeyHash = true
	src := &cdcSource[T]{capture: c, hashGoKey: goKeyHasher(key)}
	if key == nil {
		c.configErr = errors.Join(c.configErr, errors.New("pgio: the key function is nil"))
	}
	return src
}

func upserts[K comparable, T any](changes model.PCollection[Change[T]], table string, key func(T) K) model.PCollection[model.KV[K, *T]] {
	sharded := transforms.Do(changes, func(_ context.Context, e model.Element[Change[T]], out transforms.Output[model.KV[uint32, Change[T]]]) error {
		c := e.Value
		c.Before = nil
		if c.Op == markState || c.Op == checkState {
			out.Emit(model.KVOf(uint32(numStateShards), c))
			return nil
		}
		if !c.Op.appliesToAllRows() {
			out.Emit(model.KVOf(c.KeyHash%numStateShards, c))
			return nil
		}
		for shard := range uint32(numStateShards) {
			out.Emit(model.KVOf(shard, c))
		}
		return nil
	})
	rows := state.NewMap[K, T]("rows")
	reread := state.NewSet[K]("reread") // the keys that the current reread has found
	hash := goKeyHasher(key)
	equal := rowComparer(reflect.TypeFor[T]())
	return transforms.DoKeyed(sharded, []state.Cell{rows, reread}, func(_ context.Context, e *transforms.Keyed[uint32, Change[T]], out transforms.Output[model.KV[K, *T]]) error {
		c := &e.Value
		switch c.Op {
		case markState:
			rows.Put(e, *new(K), c.Row)
			return nil
		case checkState:
			if rows.Len(e) == 0 {
				return transforms.Permanent(fmt.Errorf("pgio: table %s: its state was dropped, as after a rename without model.FormerName; restore its name, or %s", table, rereadAdvice))
			}
			return nil
		case Truncate:
			for k := range rows.All(e) {
				out.Emit(model.KV[K, *T]{Key: k})
			}
			rows.Clear(e)
			return nil
		case beginReread:
			reread.Clear(e)
			return nil
		case endReread:
			var gone []K
			for k := range rows.All(e) {
				if !reread.Has(e, k) {
					gone = append(gone, k)
				}
			}
			for _, k := range gone {
				rows.Remove(e, k)
				out.Emit(model.KV[K, *T]{Key: k})
			}
			reread.Clear(e)
			return nil
		}
		k := key(c.Row)
		stored, found := rows.Lookup(e, k)
		switch {
		case c.Op == rereadRow:
			if !reread.Add(e, k) {
				return fmt.Errorf("pgio: table %s: two rows have the key %v; the key function must return the whole primary key; correct it, and %s", table, k, rereadAdvice)
			}

			// If shards depend on the key's text, another shard may be about to delete this key; see rereadRowTime.
			if found && c.KeyHash == hash(c.Row) && equal(&stored, &c.Row) {
				return nil
			}
		case c.Op == uncheckedPut:
			if !found && len(c.Missing) > 0 { // the reread will supply the row
				return nil
			}
		case c.Op == uncheckedDelete && !found:
			return nil
		case c.Op != uncheckedDelete && found != (c.Op == Update || c.Op == Delete):
			return fmt.Errorf("pgio: table %s: the %s of key %v does not match the rows read so far; the key function must return the whole primary key and use no other column; if it does, %s", table, c.Op, k, rereadAdvice)
		case c.Op == Delete || c.Op == uncheckedDelete:
			rows.Remove(e, k)
			out.Emit(model.KV[K, *T]{Key: k})
			return nil
		}
		row := c.Row
		if len(c.Missing) > 0 {
			copyFields(&row, stored, c.Missing)
		}
		rows.Put(e, k, row)
		out.Emit(model.KVOf(k, &row))
		return nil
	})
}

// goKeyHasher returns a function that hashes the key of a row. It returns nil if K is not a valid key type, which the
// transforms that store the rows report.
func goKeyHasher[K comparable, T any](key func(T) K) func(T) uint32 {
	keys, err := coder.ForKey[K]()
	if err != nil {
		return nil
	}
	return func(row T) uint32 { return uint32(keys.Hash(new(key(row)))) }
}

// rowComparer returns a function that reports whether two pointers lead to rows with the same encoding. Unlike
// reflect.DeepEqual, it distinguishes 0 from -0, and equates a time with its restored copy.
//
//go:noinline
func rowComparer(row reflect.Type) func(a, b any) bool {
	rows, err := coder.ForType(row)
	if err != nil { // the transforms that store the rows report it
		return nil
	}
	return func(a, b any) bool {
		x, errX := rows.Append(nil, a)
		y, errY := rows.Append(nil, b)
		return errX == nil && errY == nil && bytes.Equal(x, y)
	}
}

// copyFields copies the named fields of a struct, or the omitted columns of a row of [TextUpserts].
func copyFields[T any](to *T, from T, names []string) {
	if texts, ok := any(to).(*[]sql.NullString); ok {
		*texts = restoreTexts(*texts, any(from).([]sql.NullString))
		return
	}
	for _, name := range names {
		dst, src := reflect.ValueOf(to).Elem(), reflect.ValueOf(from)
		for part := range strings.SplitSeq(name, ".") {
			dst, src = dst.FieldByName(part), src.FieldByName(part)
		}
		dst.Set(src)
	}
}
