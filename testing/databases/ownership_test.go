package databases_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

func TestAMirrorOfAPartialTableDeletesNothing(t *testing.T) {
	for name, tableComesFirst := range map[string]bool{"added with the table": false, "added later": true} {
		t.Run(name, func(t *testing.T) {
			w := newMirrorWorld(t)
			ownership := sqlio.Exclusive
			version := func(tables ...string) func(*model.Pipeline) {
				return func(p *model.Pipeline) {
					moves := latestMoves(w.moves(p))
					if len(tables) == 0 {
						sqlio.Write(toSeatedRows(moves), w.db.DB, "old", sqlio.Upsert[seatedRow]("people", "key"), sqlio.WriteOptions{}, model.Name("old"))
						return
					}
					current := currentSeats(moves)
					for _, table := range tables {
						w.mirror(current, table, ownership, model.Name(table))
					}
				}
			}
			w.move(1, 10)
			w.run(version(), "people", "1=10", "")

			w.move(2, 20)
			if tableComesFirst {
				w.run(version("guests"), "guests", "2=20", "")
			}
			w.fail(version("guests", "people"), "1=10", "the result is partial", "sqlio.Shared")
			ownership = sqlio.Shared
			w.run(version("guests", "people"), "people", "1=10 2=20", "")
		})
	}
}

// delayByAnHour emits a person's latest seat after an hour without moves.
type delayByAnHour struct {
	seat state.Value[int]
	due  state.EventTimer
}

func (d delayByAnHour) Cells() []state.Cell { return []state.Cell{d.seat, d.due} }

func (d delayByAnHour) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[locker]) error {
	d.seat.Set(e, e.Value)
	d.due.Set(e, e.Timestamp.Add(time.Hour))
	return nil
}

func (d delayByAnHour) OnTimer(_ context.Context, f *transforms.Firing[int], out transforms.Output[locker]) error {
	out.Emit(model.KVOf(f.Key, d.seat.Get(f)))
	return nil
}

func TestAMirrorOfDelayedRowsDeletesNothing(t *testing.T) {
	for name, delayed := range map[string]func(moves seats) seats{
		"Suppress": func(moves seats) seats {
			return transforms.Suppress(currentSeats(moves), triggers.AfterProcessingTime{Delay: time.Hour})
		},
		"OrderByTime": func(moves seats) seats { return currentSeats(transforms.OrderByTime(moves, nil)) },
		"timer": func(moves seats) seats {
			return currentSeats(transforms.ParDoKeyed(moves, delayByAnHour{state.NewValue[int]("seat"), state.NewEventTimer("due")}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newMirrorWorld(t)
			w.move(1, 10)
			w.db.exec(t, "INSERT INTO people VALUES (1, 10)")
			build := func(p *model.Pipeline) { w.mirror(delayed(latestMoves(w.moves(p))), "people", sqlio.Exclusive) }
			w.fail(build, "1=10", "may hold back rows")
		})
	}
}

// A backlog is an unbounded source that does not report its size. It seats person 1, and then has more to read until it
// is released. It then seats person 2, and waits.
type backlog struct {
	released atomic.Bool
	emitted  int
}

func (*backlog) Bounded() bool { return false }

func (b *backlog) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{b.Position()}, nil
}

func (b *backlog) Open(context.Context, source.Split) (source.Reader[locker], error) { return b, nil }

func (b *backlog) Read(_ context.Context, _ int, emit func(*locker, model.Timestamp)) (source.Status, error) {
	switch {
	case b.emitted == 2:
		return source.Status{ResumeAfter: time.Millisecond}, nil
	case b.emitted == 0 || b.released.Load():
		b.emitted++
		emit(new(model.KVOf(b.emitted, 10*b.emitted)), model.Timestamp(b.emitted))
	default:
		time.Sleep(time.Millisecond)
	}
	return source.Status{}, nil
}

func (*backlog) Position() source.Split     { return source.Split{ID: "all"} }
func (*backlog) Watermark() model.Timestamp { return model.MinTimestamp }
func (*backlog) Progress() source.Progress  { return source.Progress{} }
func (*backlog) Close() error               { return nil }

func TestAComparisonWaitsForASourceOfUnknownSize(t *testing.T) {
	w := newMirrorWorld(t)
	w.db.exec(t, "INSERT INTO people VALUES (2, 20), (9, 90)")
	moves := &backlog{}
	w.start(func(p *model.Pipeline) {
		w.mirror(currentSeats(transforms.Read[locker](p, moves)), "people", sqlio.Exclusive)
		w.mirror(transforms.Table(latestMoves(w.moves(p))), "guests", sqlio.Shared)
	})

	// Each of these moves takes a checkpoint, and a comparison would follow the second.
	w.await("people", "1=10 2=20 9=90", "")
	for seat := range 4 {
		w.move(1, seat)
		w.await("guests", fmt.Sprint("1=", seat), "")
	}
	w.await("people", "1=10 2=20 9=90", "")

	moves.released.Store(true)
	w.await("people", "1=10 2=20", hasSameKeys)
	w.stop()
}

func TestAMirrorKeepsTheRowsOfAnotherSinkOfItsJob(t *testing.T) {
	for _, other := range []string{"PEOPLE", "main.people", "Upsert", "UpsertChanges"} {
		t.Run(other, func(t *testing.T) {
			w := newMirrorWorld(t)
			w.move(1, 10)
			w.move(2, 20)
			w.db.exec(t, "INSERT INTO people VALUES (2, 20)")
			ownership := sqlio.Exclusive
			build := func(p *model.Pipeline) {
				moves := latestMoves(w.moves(p))
				all := currentSeats(moves)
				w.mirror(transforms.Filter(all, func(r locker) bool { return r.Key == 1 }), "people", ownership)
				second := func(c seats) model.PCollection[seatedRow] {
					return toSeatedRows(transforms.Filter(c, func(r locker) bool { return r.Key == 2 }))
				}
				switch other {
				case "Upsert":
					sqlio.Write(second(moves), w.db.DB, "second", sqlio.Upsert[seatedRow]("people", "key"), sqlio.WriteOptions{})
				case "UpsertChanges":
					apply := sqlio.UpsertChanges("people", func(r seatedRow) seatedRow { return r }, "key")
					sqlio.Write(transforms.Changes(second(all)), w.db.DB, "second", apply, sqlio.WriteOptions{})
				default:
					sqlio.Mirror(second(all), w.db.DB, sqlio.MirrorOptions{Table: other, Name: "second", Key: []string{"key"}, Ownership: sqlio.Shared})
				}
			}
			w.fail(build, "1=10 2=20", "also writes to a table of this name")

			ownership = sqlio.Shared
			w.move(1, 11)
			w.run(build, "people", "1=11 2=20", "")
		})
	}
}

func TestARestoredMirrorStopsAtLaterRowsUntilItIsRebuilt(t *testing.T) {
	w := newMirrorWorld(t)
	build := func(p *model.Pipeline) { w.mirror(w.seats(p), "people", sqlio.Exclusive) }
	w.move(1, 10)
	w.run(build, "people", "1=10", "")

	// A later job has written a row that the source no longer has.
	w.db.exec(t, "INSERT INTO people VALUES (2, 20)")
	w.checkpoints.Restore = w.checkpoints.Dir
	w.checkpoints.Dir = t.TempDir()
	w.fail(build, "1=10 2=20", "as after a restore", `-rebuild "Write"`)

	w.checkpoints.Rebuild = "Write"
	w.run(build, "people", "1=10", hasSameKeys)
}

func TestARollbackBySavepointStopsAtMissingRows(t *testing.T) {
	w := newMirrorWorld(t)
	above := func(limit int) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.mirror(transforms.Filter(w.seats(p), func(r locker) bool { return r.Value > limit }), "people", sqlio.Exclusive)
		}
	}
	w.move(1, 10)
	w.move(2, 20)
	w.run(above(0), "people", "1=10 2=20", "")

	w.checkpoints.Restore = w.checkpoints.Dir
	w.checkpoints.Dir = t.TempDir()
	w.run(above(15), "people", "2=20", hasSameKeys)
	w.checkpoints.Dir = t.TempDir()
	w.fail(above(0), "2=20", "lacks 1 row of the result", `-rebuild "Write"`)

	w.checkpoints.Rebuild = "Write"
	w.run(above(0), "people", "1=10 2=20", hasSameKeys)
}

func TestAMirrorOfASideInputNeedsAnEmptyTable(t *testing.T) {
	w := newMirrorWorld(t)
	w.move(1, 10)
	w.db.exec(t, "INSERT INTO people VALUES (9, 90)")
	build := func(p *model.Pipeline) {
		offset := transforms.AsSingleton(transforms.Create(p, 1))
		shifted := transforms.MapWith(w.seats(p), offset, func(r locker, by int) locker { return model.KVOf(r.Key, r.Value+by) })
		w.mirror(shifted, "people", sqlio.Exclusive)
	}
	w.fail(build, "9=90", "a transform with a side input", "empty it")

	w.db.exec(t, "DELETE FROM people")
	w.run(build, "people", "1=11", "")
	w.move(2, 20)
	w.run(build, "people", "1=11 2=21", "")
}

func TestARestoreWaitsForItsReplay(t *testing.T) {
	w := newMirrorWorld(t)
	build := func(p *model.Pipeline) { w.mirror(w.seats(p), "people", sqlio.Undeclared) }
	w.move(1, 10)
	w.run(build, "people", "1=10", "")

	w.move(1, noSeat)
	w.move(2, 20)
	w.checkpoints.Restore = w.checkpoints.Dir
	for range 2 { // the second job finds the changes of the first
		w.checkpoints.Dir = t.TempDir()
		w.run(build, "people", "2=20", hasSameKeys)
	}
}

func TestABoundedJobIsComparedAtItsEnd(t *testing.T) {
	for _, hasState := range []bool{true, false} {
		for answer, want := range map[sqlio.Ownership]string{sqlio.Exclusive: "1=10", sqlio.Shared: "1=10 2=20"} {
			w := newMirrorWorld(t)
			forgetState := func() {
				w.checkpoints = direct.Checkpoints{}
				if hasState {
					w.checkpoints.Dir = t.TempDir()
				}
			}
			version := func(ownership sqlio.Ownership, rows ...locker) func(*model.Pipeline) {
				return func(p *model.Pipeline) {
					w.mirror(transforms.Table(transforms.CreateList(p, rows)), "people", ownership)
				}
			}
			first, second := model.KVOf(1, 10), model.KVOf(2, 20)
			for range 2 { // the second job finds the output of the first
				forgetState()
				w.finish(version(sqlio.Undeclared, first, second), "1=10 2=20")
			}

			forgetState()
			w.fail(version(sqlio.Undeclared, first), "1=10 2=20", "has 1 row that the result lacks", "key 2", "sqlio.Exclusive", "sqlio.Shared")
			w.finish(version(answer, first), want)
		}
	}
}
