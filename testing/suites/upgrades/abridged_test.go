package upgrades

import (
	"context"
	"reflect"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// This file tests the ledgers of sinks that delete by key. A deletion from such a ledger has the value 0.

func (d *database) keyRows() *mirror.KeyRows {
	if !d.world.deletesByKey {
		return nil
	}
	return mirror.NewKeyRows(func(to, from *row) { *to = row{Key: from.Key} })
}

func (s changeSink) KeyRows() *mirror.KeyRows { return s.keyRows() }

func (s rowSink) KeyRows() *mirror.KeyRows {
	if s.mode != sink.Upserts {
		return nil
	}
	return s.keyRows()
}

func (s structSink) KeyRows() *mirror.KeyRows {
	if !s.world.deletesByKey {
		return nil
	}
	return mirror.NewKeyRows(func(to, from *order) { *to = order{ID: from.ID} })
}

func deletionOf(key int64) write { return write{row{Key: key}, true} }

// capped writes the rows from a first key on, with at most the given value, to three kinds of sinks with keys.
func capped(w *world, firstKey, maxValue int64) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		kept := transforms.Filter(w.table(p, "orders"), func(r row) bool { return r.Key >= firstKey })
		values := mapRows(kept, func(r row) row { return model.KVOf(r.Key, min(r.Value, maxValue)) }, transforms.KeepsKeys())
		w.mirror(values, "database")
		w.upsert(values, "topic")
		structs := transforms.Map(values, func(r row) order { return order{r.Key, r.Value} })
		transforms.Write(transforms.Changes(structs), sink.Sink[transforms.Change[order]](structSink{w.db("structs")}))
	}
}

func (w *world) wantWrittenToAll(want ...write) {
	w.t.Helper()
	for _, name := range []string{"database", "topic", "structs"} {
		w.db(name).wantWritten(want...)
	}
}

func newWorldOfThreeOrders(t *testing.T, deletesByKey bool) *world {
	w := newWorld(t)
	w.deletesByKey = deletesByKey
	w.add("orders", 1, 10, 2, 20, 3, 5, 3, 30)
	return w
}

func TestAnAbridgedLedgerSendsOnlyTheDifferences(t *testing.T) {
	w := newWorldOfThreeOrders(t, true)
	w.restoreSample("abridged", capped(w, 1, 100))
	w.wantUnchanged(capped(w, 1, 100))

	w.mustRun(capped(w, 2, 25))
	w.wantWrittenToAll(deletionOf(1), write{Row: row{Key: 3, Value: 25}})
	w.wantUnchanged(capped(w, 2, 25))
}

func TestACorrectionWritesARowThatEqualsItsKeyRow(t *testing.T) {
	w := newWorldOfThreeOrders(t, true)
	w.mustRun(capped(w, 3, 100))
	w.mustRun(capped(w, 3, 0))
	w.wantWrittenToAll(write{Row: row{Key: 3}})
}

func TestALedgerOfWholeRowsIsAbridgedWithoutAWrite(t *testing.T) {
	for _, isEdited := range []bool{false, true} {
		w := newWorldOfThreeOrders(t, false)
		w.mustRun(capped(w, 1, 100))

		w.deletesByKey = true
		w.redeploy()
		if !isEdited {
			w.wantUnchanged(capped(w, 1, 100))
		}
		w.mustRun(capped(w, 2, 25))
		w.wantWrittenToAll(deletionOf(1), write{Row: row{Key: 3, Value: 25}})
	}
}

func TestASinkThatNowNeedsWholeRowsGetsThemFromItsTables(t *testing.T) {
	w := newWorldOfThreeOrders(t, true)
	w.mustRun(capped(w, 1, 100))

	w.deletesByKey = false
	w.wantRefused(capped(w, 2, 100), "has only the keys of the rows", "a version in which it receives the same rows")
	w.wantUnchanged(capped(w, 1, 100))
	w.mustRun(capped(w, 2, 100))
	w.wantWrittenToAll(write{row{Key: 1, Value: 10}, true})
}

// These types have the same encoding. The destination has only the field Net.
type (
	netFirst   struct{ ID, Net, Gross int64 }
	grossFirst struct{ ID, Gross, Net int64 }
)

// nested has its key in another field, so a migration loses the stored keys.
type nested struct {
	Order      struct{ Number, Line int64 }
	Net, Gross int64
}

// An amountSink mirrors rows of one of those types, like sqlio.Mirror.
type amountSink[T any] struct {
	*database
	columns []string
	rowOf   func(*T) row
}

func (amountSink[T]) Mirrors()    {}
func (amountSink[T]) Shards() int { return 1 }

func (s amountSink[T]) MirrorDestination() *mirror.Destination {
	return &mirror.Destination{Location: "table amounts", Key: []string{"id"}, Columns: s.columns, Ownership: mirror.Shared}
}

func (s amountSink[T]) MirrorKey() func([]byte, any) ([]byte, error) {
	return func(dst []byte, r any) ([]byte, error) { return strconv.AppendInt(dst, s.rowOf(r.(*T)).Key, 10), nil }
}

func (amountSink[T]) KeyRows() *mirror.KeyRows {
	return mirror.NewKeyRows(func(to, from *T) { reflect.ValueOf(to).Elem().Field(0).Set(reflect.ValueOf(from).Elem().Field(0)) })
}

func (s amountSink[T]) Open(context.Context, sink.Shard) (sink.Writer[transforms.Change[T]], error) {
	return &writer[transforms.Change[T]]{db: s.database, convert: func(c *transforms.Change[T], _ *model.Meta) write {
		if c.Kind == transforms.Delete {
			return write{s.rowOf(&c.Old), true}
		}
		return write{s.rowOf(&c.New), false}
	}}, nil
}

// version writes the orders above a limit.
func (s amountSink[T]) version(limit int64, convert func(row) T) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		amounts := transforms.Map(above(s.world.table(p, "orders"), limit), convert)
		transforms.Write(transforms.Changes(amounts), sink.Sink[transforms.Change[T]](s), model.Name("amounts"))
	}
}

func netAmounts(w *world) amountSink[netFirst] {
	return amountSink[netFirst]{database: w.db("amounts"), rowOf: func(r *netFirst) row { return model.KVOf(r.ID, r.Net) }}
}

func netFirstOf(r row) netFirst { return netFirst{r.Key, r.Value, 2 * r.Value} }

func TestADigestDoesNotOutlastTheTypeOfItsRow(t *testing.T) {
	w := newWorldOfThreeOrders(t, true)
	w.mustRun(netAmounts(w).version(0, netFirstOf))

	swapped := amountSink[grossFirst]{database: w.db("amounts"), rowOf: func(r *grossFirst) row { return model.KVOf(r.ID, r.Net) }}
	edited := swapped.version(10, func(r row) grossFirst { return grossFirst{r.Key, r.Value, 2 * r.Value} })
	w.redeploy()
	w.mustRun(edited)
	w.db("amounts").want(2, 40, 3, 60)
	w.wantUnchanged(edited)
}

func TestAMirrorReceivesAllRowsIfItsFieldsHaveOtherColumns(t *testing.T) {
	w := newWorldOfThreeOrders(t, true)
	s := netAmounts(w)
	s.columns = []string{"id", "net", "gross"}
	w.restoreSample("columns", s.version(0, netFirstOf))

	s.columns = []string{"id", "gross", "net"}
	s.rowOf = func(r *netFirst) row { return model.KVOf(r.ID, r.Gross) }
	w.redeploy()
	wantText(t, w.diff(s.version(0, netFirstOf)).String(), "now have other columns")
	w.mustRun(s.version(0, netFirstOf))
	w.db("amounts").want(1, 20, 2, 40, 3, 60)
	w.wantUnchanged(s.version(0, netFirstOf))
}

func TestAMigrationThatLosesTheKeysOfAMirrorIsRefused(t *testing.T) {
	w := newWorldOfThreeOrders(t, true)
	w.mustRun(netAmounts(w).version(0, netFirstOf))

	s := amountSink[nested]{database: w.db("amounts"), rowOf: func(r *nested) row { return model.KVOf(r.Order.Number, r.Net) }}
	edited := s.version(10, func(r row) nested {
		n := nested{Net: r.Value, Gross: 2 * r.Value}
		n.Order.Number = r.Key
		return n
	})
	w.wantRefused(edited, "gives its rows other keys", "empty the destination")

	clear(w.db("amounts").counts)
	w.runner.Checkpoints.Rebuild = "amounts"
	w.mustRun(edited)
	w.db("amounts").want(2, 20, 3, 30)
}
