package pgio

import (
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
// State: two copies of each row.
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
// State: one copy of each row.
func Upserts[K comparable, T any](p *model.Pipeline, o Options, key func(T) K, opts ...model.Option) (out model.PCollection[model.KV[K, *T]]) {
	p.InScope(p.ScopeName("pgio.Upserts", opts), func() { out = upserts(readForUpserts(p, newCapture[T](o), key), o.Table, key) })
	return out
}

// numStateShards is the number of state keys among which rows are divided. With a fixed set of state keys, a TRUNCATE can reach
// all rows without knowing their primary keys. The number is large because a checkpoint may rewrite all rows of a
// changed shard. Changing it would invalidate existing checkpoints.
const numStateShards = 1 << 16

func readForUpserts[K comparable, T any](p *model.Pipeline, c *capture, key func(T) K) model.PCollection[Change[T]] {
	c.PartialUpdates = true
	src := &cdcSource[T]{capture: c, hashGoKey: goKeyHasher(key)}
	if key == nil {
		src.configErr = errors.Join(src.configErr, errors.New("pgio: the key function is nil"))
	}
	return transforms.Read(p, src)
}

func upserts[K comparable, T any](changes model.PCollection[Change[T]], table string, key func(T) K) model.PCollection[model.KV[K, *T]] {
	sharded := transforms.Do(changes, func(_ context.Context, e model.Element[Change[T]], out transforms.Output[model.KV[uint32, Change[T]]]) error {
		c := e.Value
		c.Before = nil
		if c.Op == markState || c.Op == checkState {
			out.Emit(model.KVOf(uint32(numStateShards), c))
			return nil
		}
		if c.Op != Truncate {
			out.Emit(model.KVOf(c.KeyHash%numStateShards, c))
			return nil
		}
		for shard := range uint32(numStateShards) {
			out.Emit(model.KVOf(shard, c))
		}
		return nil
	})
	rows := state.NewMap[K, T]("rows")
	return transforms.DoKeyed(sharded, []state.Cell{rows}, func(_ context.Context, e *transforms.Keyed[uint32, Change[T]], out transforms.Output[model.KV[K, *T]]) error {
		c := &e.Value
		switch c.Op {
		case markState:
			rows.Put(e, *new(K), c.Row)
			return nil
		case checkState:
			if rows.Len(e) == 0 {
				return transforms.Permanent(fmt.Errorf("pgio: table %s: its state was dropped, as after a rename without model.FormerName, and a shared slot cannot read one table again; %s", table, resnapshotAdvice))
			}
			return nil
		case Truncate:
			for k := range rows.All(e) {
				out.Emit(model.KV[K, *T]{Key: k})
			}
			rows.Clear(e)
			return nil
		}
		k := key(c.Row)
		stored, found := rows.Lookup(e, k)
		switch {
		case found != (c.Op == Update || c.Op == Delete):
			return fmt.Errorf("pgio: table %s: the %s of key %v does not match the rows read so far; the key function must return the whole primary key and use no other column; if the key's columns, types or enum labels have changed, or the publication has omitted changes, %s", table, c.Op, k, resnapshotAdvice)
		case c.Op == Delete:
			rows.Remove(e, k)
			out.Emit(model.KV[K, *T]{Key: k})
			return nil
		case len(c.Missing) > 0 && !found:
			return fmt.Errorf("pgio: table %s: a row's primary key changed to %v, and PostgreSQL omitted the large values of %v; run ALTER TABLE %[1]s REPLICA IDENTITY FULL (%[4]s), and %[5]s", table, k, c.Missing, fullIdentityCaveat, resnapshotAdvice)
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
