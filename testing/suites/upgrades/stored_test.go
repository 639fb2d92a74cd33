package upgrades

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

var record = flag.Bool("record", false, "record the samples of the selected tests, which must not exist")

// filtered mirrors the rows above a limit, and their sum.
func filtered(w *world, limit int64) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		large := above(w.table(p, "orders"), limit)
		w.mirror(large, "rows")
		w.upsert(total(large, "sum"), "sums")
	}
}

// restoreSample starts from a checkpoint in testdata, which -record takes from the given version.
func (w *world) restoreSample(name string, version func(*model.Pipeline)) {
	w.t.Helper()
	if *record {
		w.mustRun(version)
		w.saveSample(name)
	}
	if err := os.CopyFS(w.runner.Checkpoints.Dir, os.DirFS(filepath.Join("testdata", name))); err != nil {
		w.t.Fatal(err)
	}
}

// saveSample copies the latest checkpoint to testdata, and ends the test.
func (w *world) saveSample(name string) {
	w.t.Helper()
	sample := filepath.Join("testdata", name)
	from, err := checkpoint.Find(vfs.Default, w.runner.Checkpoints.Dir, backend.DefaultKeyGroups)
	if err == nil {
		err = from.CopyTo(sample)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Skip("recorded " + sample)
}

// The ledger of a transform with a side input also stores the origin key group of each row.
func TestStoredLedgersWithOriginsStayValid(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.restoreSample("origins", multiplied(w, 0, 1))
	w.mustRun(multiplied(w, 0, 1))
	w.mustRun(multiplied(w, 10, 1))
	w.db("sums").want(0, 40)
}

// The sample in testdata/ledgers was recorded when digests and ledgers were introduced. They must keep their meaning.
func TestStoredDigestsAndLedgersStayValid(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20, 3, 30, 3, 31)
	w.restoreSample("ledgers", filtered(w, 0))
	w.wantUnchanged(filtered(w, 0))
	w.mustRun(filtered(w, 10))
	w.db("rows").wantWritten(write{model.KVOf[int64, int64](1, 10), true})
	w.db("sums").wantWritten(write{Row: row{Value: 51}})
}

// The sample in testdata/intervals has the check digest of a time filter. Both versions send the filter the same rows, so
// only that digest tells them apart.
func TestStoredIntervalDigestsStayValid(t *testing.T) {
	w := newWorld(t)
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.upsert(expiredBelow(w.table(p, "orders"), limit), "rows") }
	}
	w.add("orders", 1, 10, 2, 20)
	w.restoreSample("intervals", version(15))
	w.redeploy()
	wantText(t, w.diff(version(5)).String(), "its rows now have other intervals")
	w.wantUnchanged(version(15))
}

// dependingOnTheClock writes tables with unmatched retractions to three kinds of sinks with keys.
func dependingOnTheClock(w *world, limit int64) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		orders := transforms.Filter(w.table(p, "orders"), func(r row) bool { return r.Key < limit })
		w.writeByKey(w.recent(orders))
		dated := transforms.Map(orders, func(r row) order { return order{r.Key, 100*r.Value + w.today.Load()} })
		transforms.Write(transforms.Changes(dated), sink.Sink[transforms.Change[order]](structSink{w.db("structs")}), model.Name("structs"))
	}
}

// The sample in testdata/unmatched was recorded by commit eaefd6e8, whose ledgers kept a row if its retraction differed,
// and had no keys for rows other than KVs. The sample in testdata/keyed has the ledgers that replaced those.
func TestStoredLedgersWithUnmatchedRetractionsAreRepaired(t *testing.T) {
	for _, sample := range []string{"unmatched", "keyed"} {
		t.Run(sample, func(t *testing.T) {
			w := newWorld(t)
			if *record {
				w.runAcrossDays(dependingOnTheClock(w, 10))
				w.saveSample(sample)
			}
			w.add("orders", 1, 1, 1, 50, 2, 50)
			w.restoreSample(sample, nil)
			w.db("topic").counts = map[row]int{{Key: 1, Value: 50}: 1, {Key: 2, Value: 50}: 1}
			w.db("database").counts = maps.Clone(w.db("topic").counts)
			w.db("structs").counts = map[row]int{{Key: 1, Value: 5050}: 1, {Key: 2, Value: 5050}: 1}

			w.setDay(50)
			w.redeploy()
			w.mustRun(dependingOnTheClock(w, 10))
			w.wantByKey(1, 50, 2, 50)
			w.db("structs").want(1, 5050, 2, 5050)
			if n := w.ledgerRows(); n != 3*2 {
				t.Errorf("the ledgers of 3 sinks have %d rows for 2 keys", n)
			}

			w.mustRun(dependingOnTheClock(w, 2))
			w.wantByKey(1, 50)
			w.db("structs").want(1, 5050)
		})
	}
}

// forgetDigests makes the latest checkpoint look like one of a release without digests and ledgers.
func (w *world) forgetDigests() {
	w.editManifest(func(m *checkpoint.Manifest) {
		m.Program = ""
		for i := range m.Transforms {
			m.Transforms[i].History = checkpoint.History{}
		}
	})
}

// editManifest commits a changed copy of the latest manifest.
func (w *world) editManifest(edit func(*checkpoint.Manifest)) {
	w.t.Helper()
	store, err := checkpoint.Open(vfs.Default, w.runner.Checkpoints.Dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: w.runner.Logger})
	if err != nil {
		w.t.Fatal(err)
	}
	defer store.Close()
	m := *store.Recovered()
	m.ID = store.NextID()
	edit(&m)
	if err := store.Commit(&m); err != nil {
		w.t.Fatal(err)
	}
}

func TestACheckpointWithoutDigestsGetsThem(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(filtered(w, 0))
	w.forgetDigests()
	w.mustRun(filtered(w, 0))
	w.wantNothingWritten()
	w.wantUnchanged(filtered(w, 0))
	w.mustRun(filtered(w, 10))
	w.db("rows").wantWritten(write{model.KVOf[int64, int64](1, 10), true})
	w.db("sums").want(0, 20)
}

func TestAChangedGraphIsRebuiltWithoutDigests(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.add("refunds", 3, 30)
	version := func(filter bool, mirrored string) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			tables := map[string]rows{"orders": w.table(p, "orders"), "refunds": w.table(p, "refunds")}
			w.upsert(tables[mirrored], "rows")
			if filter {
				tables["orders"] = above(tables["orders"], 10)
			}
			w.upsert(sum(tables["orders"], "sum"), "sums")
		}
	}
	w.mustRun(version(false, "orders"))
	w.forgetDigests()
	w.wantRefused(version(false, "refunds"), "the checkpoint has no record of the rows that it has received", "first start the previous pipeline")
	w.mustRun(version(true, "orders"))
	w.db("sums").wantWritten(write{model.KVOf[int64, int64](1, 10), true})
	w.mustRun(version(true, "refunds"))
	w.db("rows").want(3, 30)
}

// observeChanges records the kinds of the changes of a table whose rows a function converts to type T.
func observeChanges[T any](w *world, kinds *[]transforms.ChangeKind, convert func(int64) T) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		converted := transforms.Map(w.table(p, "orders"), func(r row) model.KV[int64, T] { return model.KVOf(r.Key, convert(r.Value)) }, transforms.KeepsKeys())
		transforms.ForEach(transforms.Changes(converted), func(c transforms.Change[model.KV[int64, T]]) { *kinds = append(*kinds, c.Kind) }, model.Name("out"))
	}
}

func TestALedgerFollowsItsRowType(t *testing.T) {
	type (
		narrow struct{ Cents int64 }
		wide   struct{ Cents, Tax int64 }
	)
	w := newWorld(t)
	w.runner.Parallelism = 1
	w.add("orders", 1, 5, 2, 20)
	var kinds []transforms.ChangeKind
	w.mustRun(observeChanges(w, &kinds, func(v int64) narrow { return narrow{v} }))

	kinds = nil
	w.mustRun(observeChanges(w, &kinds, func(v int64) wide { return wide{v, v / 10} }))
	if len(kinds) != 1 || kinds[0] != transforms.Update {
		t.Errorf("the changes are %v, want one update for the row that has a tax", kinds)
	}
	w.wantRefused(observeChanges(w, &kinds, func(int64) string { return "" }), "cannot be converted to the new type", "give it a new name")
}

// The sample in testdata/doubts has a consumer that is unverified after an edit, and an exclusive mirror that was restored
// and has a row that its result lacks. Later starts must neither forget the note nor delete that row.
func TestStoredDoubtsStayValid(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) {
		orders := w.table(p, "orders")
		tableSink{changeSink{w.db("rows")}, "out", "id", mirror.Exclusive}.write(orders)
		w.upsert(total(sum(transforms.Window(orders, hourlyRetracting), "hourly"), "sum"), "sums")
	}
	w.add("orders", 1, 10)
	if *record {
		w.mustRun(version)
		w.runner.Checkpoints.Restore = w.runner.Checkpoints.Dir
		w.runner.Checkpoints.Dir = t.TempDir()
		w.redeploy()
	}
	w.restoreSample("doubts", version)

	w.db("rows").counts = map[row]int{{Key: 1, Value: 10}: 1, {Key: 7, Value: 70}: 1}
	w.mustRun(version)
	w.ended = true
	wantText(t, w.diff(version).String(), "after an earlier change to the program")
	w.wantFailure(version, "as after a restore")
	w.db("rows").want(1, 10, 7, 70)
}
