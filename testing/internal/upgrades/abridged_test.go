package upgrades

import (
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
	w.wantRefused(capped(w, 2, 100), "has only the keys of the rows", "a version that changes only the sink")
	w.wantUnchanged(capped(w, 1, 100))
	w.mustRun(capped(w, 2, 100))
	w.wantWrittenToAll(write{row{Key: 1, Value: 10}, true})
}
