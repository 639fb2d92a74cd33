package upgrades

import (
	"context"
	"testing"

	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// This file tests the key rows that a user's sink declares with package mirrorsink.

type declaredSink struct {
	sink.Sink[row]
	sink.Changing
	sink.Keyed[row]
	mirrorsink.Declaration
}

type keyRowsOption = func(mirrorsink.Declaration) mirrorsink.Declaration

// toDeclared writes the orders above a limit to a sink with the given kind of changelog.
func toDeclared(w *world, limit int64, mode sink.Changelog, withKeyRows keyRowsOption) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		s := rowSink{w.db("rows"), mode}
		d := mirrorsink.Declare("table rows", []string{"id"}, func(context.Context) (bool, error) { return true, nil })
		transforms.Write(above(w.table(p, "orders"), limit), sink.Sink[row](declaredSink{s, s, s, withKeyRows(d)}), model.Name("out"))
	}
}

func copying[T any](copyKeyRow func(to, row *T)) keyRowsOption {
	return func(d mirrorsink.Declaration) mirrorsink.Declaration { return mirrorsink.WithKeyRows(d, copyKeyRow) }
}

func withValueAt(index ...int) keyRowsOption {
	return func(d mirrorsink.Declaration) mirrorsink.Declaration {
		return mirrorsink.WithFields[row](d, []mirrorsink.Field{{Column: "id", Index: []int{0}, IsKey: true}, {Column: "cents", Index: index}})
	}
}

func copyKey(to, from *row) { to.Key = from.Key }

func TestAnUpgradeRetractsDeclaredKeyRows(t *testing.T) {
	for _, option := range []keyRowsOption{copying(copyKey), withValueAt(1)} {
		w := newWorldOfThreeOrders(t, false)
		w.mustRun(toDeclared(w, 0, sink.Upserts, option))
		w.mustRun(toDeclared(w, 10, sink.Upserts, option))
		w.db("rows").wantWritten(deletionOf(1))
	}
}

func TestKeyRowsWithOtherKeysStopTheJob(t *testing.T) {
	wholeRows := func(d mirrorsink.Declaration) mirrorsink.Declaration { return d }
	for _, mistake := range []func(to, from *row){func(_, _ *row) {}, func(from, to *row) { copyKey(to, from) }} {
		for _, hasState := range []bool{false, true} {
			w := newWorldOfThreeOrders(t, false)
			if hasState {
				w.mustRun(toDeclared(w, 0, sink.Upserts, wholeRows))
			}
			w.wantFailure(toDeclared(w, 10, sink.Upserts, copying(mistake)), "out", "has another key than its row")
			w.db("rows").wantWritten()

			w.mustRun(toDeclared(w, 10, sink.Upserts, copying(copyKey)))
			w.db("rows").want(2, 20, 3, 30)
		}
	}
}

func TestKeyRowsThatDoNotFitTheirSinkAreAConstructionError(t *testing.T) {
	w := newWorldOfThreeOrders(t, false)
	w.wantFailure(toDeclared(w, 0, sink.Upserts, copying[row](nil)), "the function of WithKeyRows is nil")
	w.wantFailure(toDeclared(w, 0, sink.Upserts, withValueAt(2)), "the Index [2] of the column cents")
	w.wantFailure(toDeclared(w, 0, sink.Upserts, withValueAt(1, 0)), "the Index [1 0] of the column cents")
	w.wantFailure(toDeclared(w, 0, sink.Upserts, copying(func(_, _ *order) {})), "does not accept upserts of that type")
	w.wantFailure(toDeclared(w, 0, sink.Retractions, copying(copyKey)), "does not accept upserts of that type")
}

func TestAnotherKindOfSinkReplacesAMirrorUnderAnotherName(t *testing.T) {
	w := newWorldOfThreeOrders(t, false)
	w.mustRun(toDeclared(w, 0, sink.Upserts, copying(copyKey)))

	w.runner.Checkpoints.AllowChangedIO = true
	toLog := func(name string) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.count(above(w.table(p, "orders"), 10), "log", model.Name(name)) }
	}
	w.wantRefused(toLog("out"), "has only the keys of the rows", "give it another name")
	w.mustRun(toLog("log"))
	w.db("log").want(2, 20, 3, 30)
}
