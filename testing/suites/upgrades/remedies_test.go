package upgrades

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// Each of these tests causes an error or a warning, follows its remedy, and checks the sink.

func TestAVaryingValueMovesUpstreamOfTheTable(t *testing.T) {
	w := newWorld(t)
	var counter atomic.Int64
	downstream := func(p *model.Pipeline) {
		w.upsert(stamped(w.table(p, "orders"), &counter, transforms.KeepsKeys()), "rows", model.Name("out"))
	}
	w.add("orders", 1, 10, 1, 11)
	w.mustRun(downstream)
	w.wantUnverified(downstream, "out", "is not deterministic", "upstream of the table")

	upstream := func(p *model.Pipeline) {
		w.upsert(upsertTable(stamped(w.stream(p, "orders"), &counter), "orders table"), "rows", model.Name("out"))
	}
	w.redeploy()
	counter.Store(100)
	w.add("orders", 2, 20)
	w.wantVerified(upstream)

	// The table stored its first row before the edit, so that row has no stamp.
	w.db("rows").want(1, 11, 2, 101)
	w.wantUnchanged(upstream)
}

// applyChanges writes a changelog to the database "rows", through a sink with the given name.
func (w *world) applyChanges(name string, changes model.PCollection[transforms.Change[row]]) {
	transforms.Write(changes, sink.Sink[transforms.Change[row]](changeSink{w.db("rows")}), model.Name(name))
}

func TestAVaryingValueMovesDownstreamOfChanges(t *testing.T) {
	w := newWorld(t)
	w.runner.Parallelism = 1
	var counter atomic.Int64
	upstream := func(p *model.Pipeline) {
		w.applyChanges("out", transforms.Changes(stamped(w.table(p, "orders"), &counter, transforms.KeepsKeys())))
	}
	w.add("orders", 1, 10, 1, 11, 2, 20)
	w.mustRun(upstream)
	w.wantUnverified(upstream, "out", "is not deterministic", "downstream of transforms.Changes")

	addDate := func(c transforms.Change[row]) transforms.Change[row] {
		c.New.Value += 100 * w.today.Load()
		return c
	}
	downstream := func(name string) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.applyChanges(name, transforms.Map(transforms.Changes(w.table(p, "orders")), addDate, transforms.KeepsKeys()))
		}
	}
	w.redeploy()
	w.setDay(1)
	w.wantUnverified(downstream("out"), "out", "then empty its destination, and give the sink a new name")

	clear(w.db("rows").counts)
	w.wantVerified(downstream("new out"))
	w.db("rows").want(1, 111, 2, 120)

	w.setDay(2)
	w.add("orders", 1, deleted, 3, 30)
	w.wantVerified(downstream("new out"))
	w.db("rows").want(2, 120, 3, 230)
}

func TestAnArchiveMovesDownstreamOfChanges(t *testing.T) {
	w := newWorld(t)
	upstream := func(p *model.Pipeline) {
		w.applyChanges("out", transforms.Changes(withoutRetractions(w.table(p, "orders"))))
	}
	w.add("orders", 1, 10, 2, 20, 2, deleted)
	w.mustRun(upstream)
	w.wantUnverified(upstream, "out", "move that function downstream of transforms.Changes")

	downstream := func(p *model.Pipeline) {
		isKept := func(c transforms.Change[row]) bool { return c.Kind != transforms.Delete }
		w.applyChanges("out", transforms.Filter(transforms.Changes(w.table(p, "orders")), isKept))
	}
	w.redeploy()
	w.add("orders", 1, deleted, 3, 30)
	w.mustRun(downstream)
	w.db("rows").want(1, 10, 2, 20, 3, 30)
	w.wantUnchanged(downstream)
}

func TestAFilterThatReadsTheClockIsMadeDeterministic(t *testing.T) {
	w := newWorld(t)
	w.runAcrossDays(func(p *model.Pipeline) { w.mirror(w.recent(w.table(p, "orders")), "rows") })

	w.redeploy()
	w.add("orders", 1, deleted)
	w.wantVerified(func(p *model.Pipeline) { w.mirror(above(w.table(p, "orders"), 20), "rows") })
	w.db("rows").want(2, 50)
}

func TestAChangedConfigurationIsAppliedByARebuild(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			sums := sum(scaled(w.table(p, "orders"), factor), "sum")
			w.upsert(withoutRetractions(sums), "archive")
			w.upsert(sums, "sums")
		}
	}
	w.add("orders", 1, 10, 1, 11)
	w.mustRun(version(1))
	w.wantUnverified(version(2), "sum", `if their configuration has changed, start once with -rebuild "sum"`)
	w.db("sums").want(1, 11)

	w.runner.Checkpoints.Rebuild = "sum"
	w.mustRun(version(2))
	w.db("sums").want(1, 22)
	w.db("archive").want(1, 22)
}

func TestAChangedConfigurationIsAppliedByReprocessing(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			fees := transforms.Window(w.stream(p, "fees"), tableWindows)
			w.upsert(total(transforms.Flatten(scaled(w.table(p, "orders"), factor), fees), "sum"), "sums")
		}
	}
	w.add("orders", 1, 10)
	w.add("fees", 1, 1)
	w.mustRun(version(1))
	w.wantUnverified(version(2), "sum", "if their configuration has changed, reprocess the input with a new state directory")

	w.startOver(version(2))
	w.db("sums").want(0, 21)
}

func TestRowsThatCannotBeEncodedAreRemovedByEmptyingTheDestination(t *testing.T) {
	w := newWorld(t)
	version := func(shift int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			converted := transforms.Map(w.table(p, "orders"), func(r row) document {
				return document{"id": r.Key + shift, "cents": r.Value}
			}, transforms.KeepsKeys())
			transforms.Write(converted, sink.Sink[document](documentSink{rowSink{w.db("documents"), sink.Upserts}}), model.Name("out"))
		}
	}
	w.add("orders", 1, 10)
	w.mustRun(version(0))
	w.redeploy()
	w.wantUnverified(version(5), "out", `empty the destination, and start once with -rebuild "out"`)
	w.db("documents").want(1, 10, 6, 10)

	clear(w.db("documents").counts)
	w.runner.Checkpoints.Rebuild = "out"
	w.mustRun(version(5))
	w.runner.Checkpoints.Rebuild = ""
	w.wantVerified(version(5))
	w.db("documents").want(6, 10)
}

func TestASinkOfACheckpointWithoutLedgersIsRewritten(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) { w.mirror(scaled(w.table(p, "orders"), factor), "rows", model.Name("out")) }
	}
	w.add("orders", 1, 10)
	w.mustRun(version(1))
	w.forgetDigests()
	w.redeploy()
	w.wantUnverified(version(2), "out", "no record of the rows", `start once with -rebuild "out"`)

	w.runner.Checkpoints.Rebuild = "out"
	w.wantVerified(version(2))
	w.db("rows").want(1, 20)
}

func TestAConsumerOfUnmatchedRetractionsGetsANewName(t *testing.T) {
	w := newWorld(t)
	var counter atomic.Int64
	version := func(name string, varies bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			orders := w.table(p, "orders")
			if varies {
				orders = stamped(orders, &counter)
			}
			upserts := upsertsOf(transforms.Values(orders), func(v int64) row { return model.KVOf[int64](0, v) })
			w.upsert(transforms.UpsertTable(upserts, time.Hour, model.Name(name)), "rows")
		}
	}
	w.add("orders", 1, 10, 1, 11)
	w.mustRun(version("copy", true))
	w.redeploy()
	w.wantUnverified(version("copy", false), "copy/Rows", "give it a new name (model.Name), and start once with -allow-dropped-state")

	w.runner.Checkpoints.AllowDropped = true
	w.wantVerified(version("new copy", false))
	w.db("rows").want(0, 11)
}

func TestUncommittedOutputOfAMovedMirrorIsDiscarded(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(movedTo(w, "old", mirror.Shared))
	w.add("orders", 1, deleted)
	w.killAfter.Store(2) // after the write, at its commit
	if _, err := w.run(movedTo(w, "old", mirror.Shared)); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	w.killAfter.Store(-1)
	w.db("new").counts[row{Key: 1, Value: 99}] = 1
	w.wantRefused(movedTo(w, "new", mirror.Shared), "give the sink a new name, and discard that output (-allow-dropped-state)")

	w.runner.Checkpoints.AllowDropped = true
	w.wantVerified(func(p *model.Pipeline) {
		tableSink{changeSink{w.db("new")}, "new out", "id", mirror.Shared}.write(w.table(p, "orders"))
	})
	w.db("new").want(1, 99, 2, 20)
}

// A restrictedSink is a tableSink whose reader may lack permissions.
type restrictedSink struct {
	tableSink
	open func(context.Context) (mirror.Reader, error)
}

func (s restrictedSink) MirrorDestination() *mirror.Destination {
	destination := s.tableSink.MirrorDestination()
	destination.Open = s.open
	return destination
}

// A protectedReader ignores deletions, like a table with row-level permissions.
type protectedReader struct{ keyReader }

func (protectedReader) Delete(context.Context, []mirror.Key) (int64, error) { return 0, nil }

// runUntilLogged runs a version until its log has the given text, and then stops it gracefully.
func (w *world) runUntilLogged(build func(*model.Pipeline), text string) {
	w.t.Helper()
	if err := w.runUntilLoggedOrFailed(build, text); err != runners.ErrStopped {
		w.t.Fatalf("while waiting for %q: %v\n%s", text, err, w.log.String())
	}
}

func (w *world) runUntilLoggedOrFailed(build func(*model.Pipeline), text string) error {
	w.t.Helper()
	hasLogged := func() bool {
		w.log.Lock()
		defer w.log.Unlock()
		return strings.Contains(w.log.String(), text)
	}

	var p model.Pipeline
	build(&p)
	p.Nodes()[0].Spec.(interface{ Reads() any }).Reads().(*feed).read = make(chan struct{}, 4)
	w.log.Reset()
	runner := w.runner
	runner.Checkpoints.Every = time.Millisecond
	ctx, cancel := context.WithTimeout(w.context(), 30*time.Second)
	defer cancel()
	job := runner.Start(ctx, &p)
	for !hasLogged() && ctx.Err() == nil {
		select {
		case <-job.Done():
			_, err := job.Wait()
			return err
		case <-time.After(time.Millisecond):
		}
	}
	job.Stop()
	_, err := job.Wait()
	return err
}

func TestAComparisonIsRepeatedAfterPermissionsAreGranted(t *testing.T) {
	for remedy, restricted := range map[string]func(keyReader) (mirror.Reader, error){
		"correct the cause": func(keyReader) (mirror.Reader, error) {
			return nil, errors.New("permission denied")
		},
		"check its triggers and row-level permissions": func(r keyReader) (mirror.Reader, error) {
			return protectedReader{r}, nil
		},
	} {
		t.Run(remedy, func(t *testing.T) {
			w := newWorld(t)
			db := w.db("rows")
			isGranted := false
			open := func(context.Context) (mirror.Reader, error) {
				if isGranted {
					return keyReader{db}, nil
				}
				return restricted(keyReader{db})
			}
			version := func(p *model.Pipeline) {
				to := restrictedSink{tableSink{changeSink{db}, "out", "id", mirror.Exclusive}, open}
				transforms.Write(transforms.Changes(w.table(p, "orders")), sink.Sink[transforms.Change[row]](to))
			}
			db.counts[row{Key: 7, Value: 70}] = 1
			w.add("orders", 1, 10)
			wantText(t, w.runUntilLoggedOrFailed(version, "has the same keys as the result").Error(), remedy)
			db.want(1, 10, 7, 70)

			isGranted = true
			w.runUntilLogged(version, "has the same keys as the result")
			db.want(1, 10)
		})
	}
}

func TestAnEditDownstreamOfReleasedRowsIsReprocessed(t *testing.T) {
	w := newWorld(t)
	version := func(factor int64) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			delayed := tableWindows
			delayed.Trigger = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}
			list := transforms.CreateList(p, []row{{Key: 1, Value: 10}}, model.Name("list"))
			prices := transforms.Window(sum(transforms.Window(list, delayed), "prices"), tableWindows)
			w.upsert(transforms.Join(w.table(p, "orders"), scaled(prices, factor), func(k, n, price int64) row {
				return model.KVOf(k, n*price)
			}, model.Name("costs")), "costs")
		}
	}
	w.add("orders", 1, 3)
	w.awaitEnd = "prices"
	w.mustRun(version(1))

	w.redeploy()
	w.wantUnverified(version(2), "costs", "a table has released its rows", "reprocess the input with a new state directory")
	w.startOver(version(2))
	w.db("costs").want(1, 60)
}
