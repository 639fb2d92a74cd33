package databases_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type (
	move      struct{ ID, Person, Seat int }
	seats     = model.PCollection[locker] // a person and a seat
	seatedRow struct {
		Person int `db:"key"`
		Seat   int `db:"value"`
	}
)

const (
	createSeats = `CREATE TABLE seats ("key" INT, "value" INT PRIMARY KEY)`
	selectSeats = `SELECT "key" || ' at ' || "value" FROM seats ORDER BY "value"`
)

func latestMoves(moves model.PCollection[move]) seats {
	inOrder := transforms.WithTimestamps(moves, func(m move) model.Timestamp { return model.Timestamp(m.ID) })
	return transforms.Map(inOrder, func(m move) locker { return model.KVOf(m.Person, m.Seat) })
}

func toSeatedRows(c seats) model.PCollection[seatedRow] {
	return transforms.Map(c, func(kv locker) seatedRow { return seatedRow{kv.Key, kv.Value} })
}

// mirrorSeats mirrors rows by seat. If early is set, it builds the graph of the first release of Mirror.
func mirrorSeats[T any](rows model.PCollection[T], db testDatabase, early bool) {
	if early {
		upsert := upsertSeats[T]()
		opaque := func(ctx context.Context, tx *sql.Tx, changes []transforms.Change[T]) error {
			return upsert(ctx, tx, changes)
		}
		sqlio.Write(transforms.Changes(rows), db.DB, "seats", opaque, sqlio.WriteOptions{})
	} else {
		sqlio.Mirror(rows, db.DB, sqlio.MirrorOptions{Table: "seats", Key: []string{"value"}})
	}
}

func upsertSeats[T any]() sqlio.Apply[transforms.Change[T]] {
	return sqlio.UpsertChanges("seats", func(row T) T { return row }, "value")
}

// writeSeats writes rows by seat, with Mirror or with UpsertChanges.
func writeSeats(rows model.PCollection[seatedRow], db testDatabase, withoutMirror bool) {
	if withoutMirror {
		sqlio.Write(transforms.Changes(rows), db.DB, "seats", upsertSeats[seatedRow](), sqlio.WriteOptions{})
	} else {
		mirrorSeats(rows, db, false)
	}
}

// seatDatabases runs a test on the databases that quote names with double quotes.
func seatDatabases(t *testing.T, test func(t *testing.T, db testDatabase)) {
	for _, driver := range []string{"sqlite", "pgx"} {
		t.Run(dialectNames[driver], func(t *testing.T) {
			db := newDatabase(t, driver)
			db.exec(t, createSeats)
			test(t, db)
		})
	}
}

func TestMirrorRestoresAnOverwrittenRow(t *testing.T) {
	for name, build := range map[string]func(seats, testDatabase, bool){
		"structs": func(c seats, db testDatabase, early bool) { mirrorSeats(toSeatedRows(transforms.Table(c)), db, early) },
		"pairs":   func(c seats, db testDatabase, early bool) { mirrorSeats(transforms.Table(c), db, early) },
		"rekeyed pairs": func(c seats, db testDatabase, early bool) {
			mirrorSeats(transforms.Map(transforms.Table(c), func(kv locker) locker { return kv }), db, early)
		},
		"a join": func(c seats, db testDatabase, early bool) {
			table := transforms.Table(c)
			mirrorSeats(transforms.Join(table, table, func(person, seat, _ int) seatedRow { return seatedRow{person, seat} }), db, early)
		},
		"windows": func(c seats, db testDatabase, early bool) {
			s := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}, Lateness: 1e6 * time.Hour, Panes: model.Retracting}
			mirrorSeats(toSeatedRows(transforms.LatestPerKey(transforms.Window(c, s))), db, early)
		},
	} {
		for _, early := range thorough.Sample(2, []bool{true, false}) {
			t.Run(fmt.Sprintf("%s/early checkpoint=%v", name, early), func(t *testing.T) {
				seatDatabases(t, func(t *testing.T, db testDatabase) {
					db.exec(t, "CREATE TABLE moves (id INT PRIMARY KEY, person INT, seat INT)")
					dir := t.TempDir()
					for i, step := range []struct {
						person, seat int
						want         string
					}{{7, 1, "7 at 1"}, {8, 1, "8 at 1"}, {8, 2, "7 at 1, 8 at 2"}, {7, 2, "7 at 2"}, {8, 3, "7 at 2, 8 at 3"}} {
						db.exec(t, fmt.Sprintf("INSERT INTO moves VALUES (%d, %d, %d)", i, step.person, step.seat))
						var p model.Pipeline
						build(latestMoves(sqlio.Poll[move](&p, db.DB, sqlio.PollOptions{Table: "moves", Column: "id", Every: 5 * time.Millisecond, Delay: -1})), db, early && i == 0)
						runUntilSeated(t, &p, db, dir, step.want)
					}
				})
			})
		}
	}
}

// CombineOver cannot emit its results again, so the state that the checkpoint lacks cannot be filled.
func TestMirrorContinuesAnEarlyCheckpointThatCannotBeReplayed(t *testing.T) {
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		dir := t.TempDir()
		db.exec(t, "CREATE TABLE moves (id INT PRIMARY KEY, person INT, seat INT)")
		for i, want := range []string{"7 at 1", "7 at 1, 7 at 2"} {
			db.exec(t, fmt.Sprintf("INSERT INTO moves VALUES (%d, 7, 1), (%d, 0, 0)", 10*i, 10*i+5)) // person 0 advances the watermark
			var p model.Pipeline
			polled := sqlio.PollSource[move](db.DB, sqlio.PollOptions{Table: "moves", Column: "id", Every: 5 * time.Millisecond, Delay: -1})
			moves := transforms.Read(&p, source.WithEventTime(polled, func(m move) model.Timestamp { return model.Timestamp(m.ID) }, source.Monotonic()))
			moves = transforms.Filter(moves, func(m move) bool { return m.Person != 0 })
			pairs := transforms.Map(moves, func(m move) locker { return model.KVOf(m.Person, m.Seat) })
			sums := transforms.CombineOver(pairs, transforms.Preceding{Time: time.Hour, Lateness: time.Hour}, transforms.Sum)
			mirrorSeats(transforms.Map(sums, func(kv model.KV[int, transforms.Pair[int, int]]) seatedRow { return seatedRow{kv.Key, kv.Value.B} }), db, i == 0)
			runUntilSeated(t, &p, db, dir, want)
		}
	})
}

// runUntilSeated runs p with the given state directory, and stops it when the table has the wanted rows.
func runUntilSeated(t *testing.T, p *model.Pipeline, db testDatabase, dir, want string) {
	t.Helper()
	job := direct.Runner{Parallelism: 2, Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: dir, Every: 5 * time.Millisecond}}.Start(t.Context(), p)
	got := awaitSeats(db, job, want)
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) || got != want {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
}

// awaitSeats returns the table's rows once they are as wanted, or the job has ended or taken too long.
func awaitSeats(db testDatabase, job runners.Job, want string) string {
	for timeout := time.After(20 * time.Second); ; {
		rows, _ := texts(db.DB, selectSeats)
		got := strings.Join(rows, ", ")
		if got == want {
			return got
		}
		select {
		case <-job.Done():
			return got
		case <-timeout:
			return got
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// runLogged runs p and returns its log.
func runLogged(t *testing.T, p *model.Pipeline) string {
	t.Helper()
	var log bytes.Buffer
	_, err := direct.Runner{Parallelism: 4, Logger: slog.New(slog.NewTextHandler(&log, nil))}.Run(t.Context(), p)
	check(t, err)
	return log.String()
}

func TestMirrorEqualsTheTableOnceKeysAreUnique(t *testing.T) {
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		for seed := range uint64(10) {
			db.exec(t, "DELETE FROM seats")
			const people = 40 // more than the rows of a key that are kept in order
			r := rand.New(rand.NewPCG(seed, 0))
			var moves []move
			for i := range 300 {
				moves = append(moves, move{i, r.IntN(people), r.IntN(1 + 4*int(seed))})
			}
			want := make([]string, people)
			for person, seat := range r.Perm(people) {
				moves, want[seat] = append(moves, move{len(moves), person, seat}), fmt.Sprint(person, " at ", seat)
			}
			var p model.Pipeline
			mirrorSeats(toSeatedRows(transforms.Table(latestMoves(transforms.Create(&p, moves...)))), db, false)
			log := runLogged(t, &p)
			if got, err := texts(db.DB, selectSeats); err != nil || !slices.Equal(got, want) {
				t.Errorf("seed %d: got %q, %v, want %q; the log:\n%s", seed, got, err, want, log)
			}
		}
	})
}

// polledSeats returns the seat of each person in the table moves.
func polledSeats(p *model.Pipeline, db testDatabase) seats {
	polled := sqlio.PollSource[move](db.DB, sqlio.PollOptions{Table: "moves", Column: "id", Every: 5 * time.Millisecond, Delay: -1})
	return transforms.Table(latestMoves(transforms.Read(p, polled)))
}

func TestUpsertChangesContinuesACheckpointWithoutItsRows(t *testing.T) {
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		dir := t.TempDir()
		db.exec(t, "CREATE TABLE moves (id INT PRIMARY KEY, person INT, seat INT)")
		db.exec(t, "INSERT INTO moves VALUES (1, 7, 1), (2, 8, 2)")
		var before, after model.Pipeline
		mirrorSeats(toSeatedRows(polledSeats(&before, db)), db, true)
		runUntilSeated(t, &before, db, dir, "7 at 1, 8 at 2")

		db.exec(t, "INSERT INTO moves VALUES (3, 7, 2), (4, 8, 1)")
		writeSeats(toSeatedRows(polledSeats(&after, db)), db, true)
		runUntilSeated(t, &after, db, dir, "8 at 1, 7 at 2")
	})
}

// On the Kafka runner, the operator that stores the rows of each key starts empty in a job that lacked it.
func TestTheRetractionOfARowFromBeforeTheOperatorSparesItsSuccessor(t *testing.T) {
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "INSERT INTO seats VALUES (8, 1)")
		var p model.Pipeline
		moves := transforms.Create(&p, model.KVOf(8, 1), model.KVOf(7, 1), model.KVOf(8, 2)) // with equal timestamps
		calls := 0
		afterFirst := transforms.Filter(transforms.Table(moves), func(locker) bool {
			calls++
			return calls > 1
		})
		writeSeats(toSeatedRows(afterFirst), db, true)
		_, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
		check(t, err)

		got, err := texts(db.DB, selectSeats)
		check(t, err)
		if want := []string{"7 at 1", "8 at 2"}; !slices.Equal(got, want) {
			t.Errorf("the table has %q, want %q", got, want)
		}
	})
}

func TestRowsThatKeepSharingAKeyFailTheJob(t *testing.T) {
	inWindows := func(panes model.PaneMode) func(seats) seats {
		return func(c seats) seats {
			return transforms.LatestPerKey(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Millisecond}, Panes: panes}))
		}
	}
	for name, rows := range map[string]func(seats) seats{
		"a table":            func(c seats) seats { return transforms.Table(c) },
		"windows":            inWindows(model.Discarding),
		"retracting windows": inWindows(model.Retracting),
	} {
		t.Run(name, func(t *testing.T) {
			seatDatabases(t, func(t *testing.T, db testDatabase) {
				for _, withoutMirror := range []bool{false, true} {
					run := func(secondSeat int) error {
						db.exec(t, "DELETE FROM seats")
						var p model.Pipeline
						writeSeats(toSeatedRows(rows(latestMoves(transforms.Create(&p, move{0, 1, 5}, move{5000, 2, secondSeat})))), db, withoutMirror)
						_, err := direct.Runner{Parallelism: 4, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), &p)
						return err
					}
					check(t, run(6))

					err := run(5)
					if err == nil || !strings.Contains(err.Error(), "two rows have the same key in table seats with key (value)") {
						t.Errorf("withoutMirror = %t: got the error %v", withoutMirror, err)
					}
					if got, err := texts(db.DB, selectSeats); err != nil || len(got) > 0 {
						t.Errorf("withoutMirror = %t: the table has %q, %v", withoutMirror, got, err)
					}
				}
			})
		})
	}
}
