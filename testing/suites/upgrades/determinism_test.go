package upgrades

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	_ "time/tzdata" // for machines without a zone database

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// These tests restart programs whose functions read the clock, a counter or the pane.

// recent keeps the rows whose value is a day within the last 30.
func (w *world) recent(c rows) rows {
	return transforms.Filter(c, func(r row) bool { return r.Value > w.today.Load()-30 })
}

// stamped replaces each value by the next number of a counter, like a column with the time of the last update.
func stamped(c rows, counter *atomic.Int64, opts ...model.Option) rows {
	return mapRows(c, func(r row) row { return model.KVOf(r.Key, counter.Add(1)) }, opts...)
}

// withoutRetractions drops retractions, so that deleted rows stay in the destination.
func withoutRetractions(c rows) rows {
	return transforms.Do(c, func(_ context.Context, e model.Element[row], out transforms.Output[row]) error {
		if !e.Pane.Retraction {
			out.Emit(e.Value)
		}
		return nil
	}, model.WithRetractions(), transforms.KeepsKeys())
}

// wantUnverified checks that the plan and the report of a start name a consumer, with the given texts. The log must warn
// unless an earlier start has done so.
func (w *world) wantUnverified(build func(*model.Pipeline), name string, parts ...string) {
	w.t.Helper()
	t := w.t.(*testing.T)
	wantText(t, w.diff(build).String(), append(parts, "        unverified: ")...)
	report := w.mustRun(build)
	i := slices.IndexFunc(report.Unverified, func(r runners.UnverifiedReport) bool { return r.Name == name })
	if i < 0 {
		t.Fatalf("the report lists %v, but not %s", report.Unverified, name)
	}
	text := report.Unverified[i].Text
	wantText(t, text, parts...)

	isReminder := strings.HasPrefix(text, "after an earlier change") || strings.HasPrefix(text, "an earlier start exempted")
	hasWarned := strings.Contains(w.log.String(), "a result may differ from that of a run from scratch")
	if hasWarned == isReminder {
		t.Errorf("the report has %q, and the log:\n%s", text, w.log.String())
	}
}

// wantVerified checks that a start names no consumer.
func (w *world) wantVerified(build func(*model.Pipeline)) {
	w.t.Helper()
	if report := w.mustRun(build); len(report.Unverified) > 0 {
		w.t.Fatalf("the report lists %v", report.Unverified)
	}
}

// ledgerRows returns the number of rows in all ledgers of the latest checkpoint.
func (w *world) ledgerRows() (n int) {
	w.t.Helper()
	r, err := checkpoint.OpenReader(vfs.Default, w.runner.Checkpoints.Dir, backend.DefaultKeyGroups)
	if err != nil {
		w.t.Fatal(err)
	}
	defer r.Close()
	entries := r.Entries([]byte{checkpoint.FirstLedgerID >> 24, 0, 0, 0}, []byte{0xff, 0xff, 0xff, 0xff})
	for entries.Next() {
		n++
	}
	if err := entries.Close(); err != nil {
		w.t.Fatal(err)
	}
	return n
}

// runAcrossDays starts a version on day 1, and lets the clock advance to day 50 while it runs.
func (w *world) runAcrossDays(version func(*model.Pipeline)) {
	w.t.Helper()
	w.setDay(1)
	w.add("orders", 1, 1)
	w.mustRun(version)
	w.nextDay = 50
	w.add("orders", 1, 50, 2, 50)
	w.mustRun(version)
}

// writeByKey writes a table to both kinds of sinks with keys.
func (w *world) writeByKey(table rows) {
	w.upsert(table, "topic", model.Name("topic"))
	w.mirror(table, "database", model.Name("database"))
}

func (w *world) wantByKey(pairs ...int64) {
	w.t.Helper()
	w.db("topic").want(pairs...)
	w.db("database").want(pairs...)
}

func (w *world) wantNothingWritten() {
	w.t.Helper()
	for _, db := range w.dbs {
		db.wantWritten()
	}
}

func TestARestartKeepsTheRowsOfAFilterThatReadsTheClock(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) { w.writeByKey(w.recent(w.table(p, "orders"))) }
	w.runAcrossDays(version)
	w.wantUnverified(version, "topic", "is not deterministic")
	w.wantNothingWritten()
	w.wantByKey(1, 50, 2, 50)

	// A new executable corrects the sinks, which still have the right keys.
	w.redeploy()
	w.mustRun(version)
	w.wantByKey(1, 50, 2, 50)
	w.wantVerified(version)
}

func TestARestartKeepsTheRowsOfAMapThatAddsTheDate(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) {
		w.writeByKey(mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf(r.Key, 100*r.Value+w.today.Load()) }, transforms.KeepsKeys()))
	}
	w.runAcrossDays(version)
	w.setDay(51)
	w.mustRun(version)
	w.wantNothingWritten()
	w.wantByKey(1, 5050, 2, 5050)
}

func TestAnArchiveKeepsItsDeletedRows(t *testing.T) {
	w := newWorld(t)
	version := func(p *model.Pipeline) {
		archived := withoutRetractions(w.table(p, "orders"))
		w.writeByKey(archived)
		w.upsert(total(archived, "sum"), "sums")
	}
	w.add("orders", 1, 10, 1, 11, 2, 20, 2, deleted)
	w.mustRun(version)
	for range 2 {
		w.wantUnverified(version, "topic", "retractions differently")
		w.wantNothingWritten()
		w.wantByKey(1, 11, 2, 20)
		w.db("sums").want(0, 41)
		w.redeploy()
	}
}

// A structSink identifies rows that are not KVs by a key of its own, like sqlio.Mirror.
type structSink struct{ *database }

type order struct{ ID, UpdatedAt int64 }

func (structSink) Mirrors()    {}
func (structSink) Shards() int { return 1 }

func (structSink) MirrorKey() func([]byte, any) ([]byte, error) {
	return func(dst []byte, row any) ([]byte, error) { return strconv.AppendInt(dst, row.(*order).ID, 10), nil }
}

func (s structSink) Open(context.Context, sink.Shard) (sink.Writer[transforms.Change[order]], error) {
	return &writer[transforms.Change[order]]{db: s.database, convert: func(c *transforms.Change[order], _ *model.Meta) write {
		if c.Kind == transforms.Delete {
			return write{model.KVOf(c.Old.ID, c.Old.UpdatedAt), true}
		}
		return write{model.KVOf(c.New.ID, c.New.UpdatedAt), false}
	}}, nil
}

func (d *database) keys() (all []int64) {
	for _, r := range d.rows() {
		all = append(all, r.Key)
	}
	return all
}

func TestALedgerHasOneRowPerKeyDespiteAnUpdatedAtColumn(t *testing.T) {
	w := newWorld(t)
	var counter atomic.Int64
	version := func(limit int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			kept := transforms.Filter(w.table(p, "orders"), func(r row) bool { return r.Key < limit })
			w.writeByKey(stamped(kept, &counter, transforms.KeepsKeys()))
			w.mirror(stamped(kept, &counter), "rekeyed")
			orders := transforms.Map(kept, func(r row) order { return order{r.Key, counter.Add(1)} })
			transforms.Write(transforms.Changes(orders), sink.Sink[transforms.Change[order]](structSink{w.db("structs")}))
		}
	}
	for round := range int64(3) {
		for i := range int64(200) {
			w.add("orders", i%10, round*200+i)
		}
		w.mustRun(version(10))
	}
	if n := w.ledgerRows(); n != 4*10 {
		t.Errorf("the ledgers of 4 sinks have %d rows for 10 keys", n)
	}
	w.mustRun(version(10))
	w.wantNothingWritten()

	w.redeploy()
	w.mustRun(version(2))
	for name, db := range w.dbs {
		if got := db.keys(); !slices.Equal(got, []int64{0, 1}) {
			t.Errorf("%s has the keys %v, want 0 and 1", name, got)
		}
	}
}

func TestASinkWithoutKeysIsNotCorrectedFromAnUnreliableLedger(t *testing.T) {
	w := newWorld(t)
	var counter atomic.Int64
	w.add("orders", 1, 10, 1, 11, 1, 12)
	w.mustRun(func(p *model.Pipeline) { w.count(stamped(w.table(p, "orders"), &counter), "log", model.Name("log")) })
	wantText(t, w.log.String(), "upgrades cannot correct that consumer")
	if n := w.ledgerRows(); n != 0 {
		t.Errorf("the ledger has %d rows", n)
	}

	w.redeploy()
	fixed := func(name string) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.count(w.table(p, "orders"), "log", model.Name(name)) }
	}
	w.wantUnverified(fixed("log"), "log", "cannot be corrected", "empty its destination, and give the sink a new name")
	w.wantNothingWritten()

	clear(w.db("log").counts)
	w.wantVerified(fixed("new log"))
	w.db("log").want(1, 12)
}

func TestAnUnchangedProgramStartsOnTheNextDay(t *testing.T) {
	for _, forbid := range []bool{false, true} {
		w := newWorld(t)
		w.runner.Checkpoints.ForbidRebuild = forbid
		version := func(p *model.Pipeline) {
			orders := w.recent(w.table(p, "orders"))
			if !forbid {
				orders = transforms.Flatten(orders, transforms.Window(w.stream(p, "fees"), tableWindows))
			}
			w.upsert(total(orders, "sum"), "sums")
		}
		w.add("orders", 1, 1, 2, 20)
		w.setDay(30)
		w.mustRun(version)
		w.setDay(31)
		w.wantUnverified(version, "sum", "although the program is unchanged")
		w.db("sums").want(0, 21)
	}
}
