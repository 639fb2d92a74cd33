package upgrades

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// These tests make edits that the digests of rows do not show.

// startOver follows the advice to reprocess the input with a new state directory.
func (w *world) startOver(build func(*model.Pipeline)) {
	w.t.Helper()
	w.runner.Checkpoints.Dir = w.t.TempDir()
	w.ended = true
	w.wantVerified(build)
}

func TestAnEditDownstreamOfUnstoredRowsIsNamed(t *testing.T) {
	for name, unstored := range map[string]func(*model.Pipeline, rows) rows{
		"side input": func(p *model.Pipeline, orders rows) rows {
			side := transforms.AsSingleton(transforms.CreateList(p, []int64{1}, model.Name("factor")))
			return transforms.MapWith(orders, side, func(r row, f int64) row { return model.KVOf(r.Key, r.Value*f) }, model.Name("unstored"))
		},
		"windows": func(_ *model.Pipeline, orders rows) rows {
			return sum(transforms.Window(orders, hourlyRetracting), "unstored")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			version := func(factor int64) func(*model.Pipeline) {
				return func(p *model.Pipeline) {
					w.upsert(total(scaled(unstored(p, w.table(p, "orders")), factor), "sum"), "sums")
				}
			}
			w.add("orders", 1, 10, 2, 20)
			w.mustRun(version(1))
			w.wantVerified(version(1))

			w.redeploy()
			w.wantUnverified(version(10), "sum", "unstored does not store all rows", "reprocess the input with a new state directory")
			w.startOver(version(10))
			w.db("sums").want(0, 300)
		})
	}
}

func TestAnEditOfAStreamIsNamed(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.upsert(runningSum(scaled(w.stream(p, "clicks"), factor), "sum"), "sums") }
	}
	w.add("clicks", 1, 1)
	w.mustRun(version(1))
	if names := w.diff(version(1)).FromStreams; names != nil {
		t.Errorf("an unchanged program names %v", names)
	}

	w.redeploy()
	wantText(t, w.diff(version(10)).String(), "unverified: the program has changed", "reprocess the input: sum")
	w.mustRun(version(10))
	wantText(t, w.log.String(), "it applies only to later input", "unverified=sum")
}

func TestTheStartAfterAnExemptionRebuilds(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.upsert(total(scaled(w.table(p, "orders"), factor), "sum"), "sums") }
	}
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(version(1))

	w.runner.Checkpoints.AllowPartial = "sum"
	for range 2 {
		if report := w.mustRun(version(10)); len(report.Unverified) != 1 {
			t.Errorf("the report lists %v", report.Unverified)
		}
		w.db("sums").want(0, 30)
	}

	w.runner.Checkpoints.AllowPartial = ""
	w.add("orders", 1, 1)
	w.wantVerified(version(10))
	wantText(t, w.log.String(), "an earlier start exempted it from a rebuild")
	w.db("sums").want(0, 210)
}

func TestAnExemptedSinkStaysUnverifiedUntilItIsRewritten(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.mirror(sum(scaled(w.table(p, "orders"), factor), "sum"), "sums", model.Name("out"))
		}
	}
	w.add("orders", 1, 10)
	w.mustRun(version(1))
	w.runner.Checkpoints.AllowPartial = "out"
	w.mustRun(version(10))

	w.runner.Checkpoints.AllowPartial = ""
	for range 2 {
		w.wantUnverified(version(10), "out", "an earlier start exempted it", `start once with -rebuild "out"`)
		w.db("sums").want(1, 10)
	}

	w.runner.Checkpoints.Rebuild = "out"
	w.wantVerified(version(10))
	w.runner.Checkpoints.Rebuild = ""
	w.wantVerified(version(10))
	w.db("sums").want(1, 100)
}

func TestAChangedJoinFunctionWithTheCurrentTimeIsRebuilt(t *testing.T) {
	var clock atomic.Int64
	result := func(factor int64) func(k, a, b int64) order {
		return func(_, a, b int64) order { return order{factor * a * b, clock.Add(1)} }
	}
	sameKey := func(k, _ int64) int64 { return k }
	for name, join := range map[string]func(a, b rows, factor int64) model.PCollection[model.KV[int64, order]]{
		"by key": func(a, b rows, factor int64) model.PCollection[model.KV[int64, order]] {
			return transforms.Join(a, b, func(k, a, b int64) model.KV[int64, order] { return model.KVOf(k, result(factor)(k, a, b)) })
		},
		"by foreign key": func(a, b rows, factor int64) model.PCollection[model.KV[int64, order]] {
			return transforms.JoinByForeignKey(a, b, sameKey, result(factor))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			version := func(factor int64) func(*model.Pipeline) {
				return func(p *model.Pipeline) {
					joined := join(w.table(p, "prices"), w.table(p, "stock"), factor)
					w.upsert(transforms.Map(joined, func(r model.KV[int64, order]) row { return model.KVOf(r.Key, r.Value.ID) }), "worth")
				}
			}
			w.add("prices", 1, 10)
			w.add("stock", 1, 3)
			w.mustRun(version(1))
			w.wantUnchanged(version(1))
			w.redeploy()
			w.mustRun(version(2))
			wantText(t, w.log.String(), "its function is not deterministic, so a change to it cannot be detected")
			w.db("worth").want(1, 60)
		})
	}
}

// A documentSink takes rows that have no coder.
type documentSink struct{ rowSink }

type document = map[string]any

func (documentSink) AppendKey(dst []byte, d *document) []byte {
	return strconv.AppendInt(dst, (*d)["id"].(int64), 10)
}

func (s documentSink) Open(context.Context, sink.Shard) (sink.Writer[document], error) {
	return &writer[document]{db: s.database, convert: func(d *document, m *model.Meta) write {
		return write{model.KVOf((*d)["id"].(int64), (*d)["cents"].(int64)), m.Pane.Retraction}
	}}, nil
}

func documents(w *world, mode sink.Changelog, name string, factor int64) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		w.db("documents").multiset = mode == sink.Retractions
		converted := transforms.Map(w.table(p, "orders"), func(r row) document { return document{"id": r.Key, "cents": r.Value * factor} }, transforms.KeepsKeys())
		transforms.Write(converted, sink.Sink[document](documentSink{rowSink{w.db("documents"), mode}}), model.Name(name))
	}
}

func TestAChangeToRowsThatCannotBeEncodedIsDetected(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20, 2, 21)
	w.mustRun(documents(w, sink.Upserts, "out", 1))
	w.wantUnchanged(documents(w, sink.Upserts, "out", 1))
	w.mustRun(documents(w, sink.Upserts, "out", 2))
	w.db("documents").want(1, 20, 2, 42)
	w.wantUnchanged(documents(w, sink.Upserts, "out", 2))

	w = newWorld(t)
	w.add("orders", 1, 10)
	w.mustRun(documents(w, sink.Retractions, "out", 1))
	w.wantRefused(documents(w, sink.Retractions, "out", 2), "its rows cannot be encoded", "give it a new name")
	clear(w.db("documents").counts)
	w.mustRun(documents(w, sink.Retractions, "new out", 2))
	w.db("documents").want(1, 20)
}

func TestChangedTimestampsUpstreamOfLatestRowAreDetected(t *testing.T) {
	w := newWorld(t)
	version := func(order int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := mapRows(w.table(p, "orders"), func(r row) row { return model.KVOf[int64](0, r.Value) })
			if order != 0 {
				orders = transforms.WithTimestamps(orders, func(r row) model.Timestamp { return seconds(int(1000 + order*r.Value)) })
			}
			w.upsert(transforms.LatestRow(orders, model.Name("latest")), "latest")
		}
	}
	w.add("orders", 1, 10, 2, 30, 3, 20)
	for _, step := range []struct{ order, want int64 }{{1, 30}, {-1, 10}, {0, 20}, {1, 30}} {
		w.mustRun(version(step.order))
		w.db("latest").want(0, step.want)
		w.wantUnchanged(version(step.order))
	}
}

func TestAnEditDownstreamOfChangesIsNamed(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			changes := transforms.Map(transforms.Changes(w.table(p, "orders")), func(c transforms.Change[row]) transforms.Change[row] {
				c.New.Value *= factor
				return c
			}, model.Name("convert"), transforms.KeepsKeys())
			transforms.Write(changes, sink.Sink[transforms.Change[row]](changeSink{w.db("rows")}), model.Name("out"))
		}
	}
	w.add("orders", 1, 10)
	w.mustRun(version(1))
	w.redeploy()
	w.wantUnverified(version(2), "out", "changes to convert (unverified_test.go:", `start once with -rebuild "out"`)
	w.runner.Checkpoints.Rebuild = "out"
	w.wantVerified(version(2))
	w.db("rows").want(1, 20)
}

func TestACheckpointWithoutDigestsIsRebuilt(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(filtered(w, 0))
	w.forgetDigests()
	report := w.mustRun(filtered(w, 10))
	w.db("sums").want(0, 20)

	// Nothing shows what the sink of the filtered rows has received.
	if len(report.Unverified) == 0 || !slices.Equal(w.db("rows").keys(), []int64{1, 2}) {
		t.Errorf("the report lists %v, and the sink has %v", report.Unverified, w.db("rows").rows())
	}
}

// The ledger of such a sink lacks the rows that the edit has removed, so -rebuild alone would leave them.
func TestASinkWithoutARecordOfItsRowsIsEmptiedAndRebuilt(t *testing.T) {
	for _, isExempted := range []bool{true, false} {
		w := newWorld(t)
		version := func(limit int64) func(*model.Pipeline) {
			return func(p *model.Pipeline) { w.upsert(above(w.table(p, "orders"), limit), "rows", model.Name("out")) }
		}
		w.add("orders", 1, 10, 2, 20)
		w.mustRun(version(0))
		w.redeploy()
		if isExempted {
			w.runner.Checkpoints.AllowPartial = "out"
			w.mustRun(version(10))
			w.runner.Checkpoints.AllowPartial = ""
		} else {
			w.forgetDigests()
		}
		w.wantUnverified(version(10), "out", `empty its destination, and start once with -rebuild "out"`)

		clear(w.db("rows").counts)
		w.runner.Checkpoints.Rebuild = "out"
		w.wantVerified(version(10))
		w.db("rows").want(2, 20)
	}
}

// A shiftedSink adds an offset to the keys of its rows.
type shiftedSink struct {
	rowSink
	offset int64
}

func (s shiftedSink) AppendKey(dst []byte, r *row) []byte {
	return strconv.AppendInt(dst, r.Key+s.offset, 10)
}

func (s shiftedSink) Open(context.Context, sink.Shard) (sink.Writer[row], error) {
	return &writer[row]{db: s.database, convert: func(r *row, m *model.Meta) write {
		return write{model.KVOf(r.Key+s.offset, r.Value), m.Pane.Retraction}
	}}, nil
}

func TestOtherKeysOfASinkNeedAnEmptyDestination(t *testing.T) {
	w := newWorld(t)
	version := func(offset int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			to := shiftedSink{rowSink{w.db("rows"), sink.Upserts}, offset}
			transforms.Write(w.table(p, "orders"), sink.Sink[row](to), model.Name("out"))
		}
	}
	w.add("orders", 1, 10)
	w.mustRun(version(0))
	w.redeploy()
	if _, err := w.run(version(100)); err == nil || !strings.Contains(err.Error(), `empty the destination, and start once with -rebuild "out"`) {
		t.Fatalf("the error is %v", err)
	}
	w.db("rows").want(1, 10)

	clear(w.db("rows").counts)
	w.runner.Checkpoints.Rebuild = "out"
	w.wantVerified(version(100))
	w.db("rows").want(101, 10)
}
