package databases_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// hasSameKeys is logged after a successful comparison.
const hasSameKeys = "has the same keys as the result"

// noSeat is the seat of a move that deletes a person.
const noSeat = -1

// A mirrorWorld is a SQLite database and a state directory, on which successive versions of a job run. The job reads
// the table moves, and mirrors the seat of each person to the table people or to the table guests.
type mirrorWorld struct {
	t           *testing.T
	db          testDatabase
	checkpoints direct.Checkpoints
	starts      int
	job         runners.Job

	mu  sync.Mutex
	log strings.Builder // of the latest start
}

func newMirrorWorld(t *testing.T) *mirrorWorld {
	w := &mirrorWorld{t: t, db: newDatabase(t, "sqlite"), checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 10 * time.Millisecond}}
	w.db.exec(t, "CREATE TABLE moves (id INTEGER PRIMARY KEY AUTOINCREMENT, person INT, seat INT)",
		`CREATE TABLE people ("key" INT PRIMARY KEY, "value" INT)`, `CREATE TABLE guests ("key" INT PRIMARY KEY, "value" INT)`)
	return w
}

func (w *mirrorWorld) move(person, seat int) {
	w.db.exec(w.t, fmt.Sprintf("INSERT INTO moves (person, seat) VALUES (%d, %d)", person, seat))
}

func (w *mirrorWorld) moves(p *model.Pipeline) model.PCollection[move] {
	return sqlio.Poll[move](p, w.db.DB, sqlio.PollOptions{Table: "moves", Column: "id", Every: 5 * time.Millisecond, Delay: -1}, model.Name("moves"))
}

func (w *mirrorWorld) seats(p *model.Pipeline) seats { return currentSeats(latestMoves(w.moves(p))) }

// currentSeats returns the table of the people who have a seat.
func currentSeats(moves seats) seats {
	upserts := transforms.Map(moves, func(m locker) model.KV[int, *int] {
		if m.Value == noSeat {
			return model.KV[int, *int]{Key: m.Key}
		}
		return model.KVOf(m.Key, &m.Value)
	})
	return transforms.UpsertTable(upserts, time.Hour, model.Name("seats"))
}

func (w *mirrorWorld) mirror(c seats, table string, ownership sqlio.Ownership, opts ...model.Option) {
	sqlio.Mirror(toSeatedRows(c), w.db.DB, sqlio.MirrorOptions{Table: table, Key: []string{"key"}, Ownership: ownership}, opts...)
}

// Write appends to the log.
func (w *mirrorWorld) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(p)
}

func (w *mirrorWorld) logged() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.String()
}

// start starts a job, which counts as an edited program.
func (w *mirrorWorld) start(build func(*model.Pipeline)) {
	var p model.Pipeline
	build(&p)
	w.log.Reset()
	w.starts++
	ctx := program.WithArguments(w.t.Context(), []string{strconv.Itoa(w.starts)})
	job := direct.Runner{Parallelism: 2, Logger: slog.New(slog.NewTextHandler(w, nil)), Checkpoints: w.checkpoints}.Start(ctx, &p)
	w.t.Cleanup(func() { <-job.Done() })
	w.job = job
}

func (w *mirrorWorld) stop() runners.Report {
	w.t.Helper()
	w.job.Stop()
	report, err := w.job.Wait()
	if !errors.Is(err, runners.ErrStopped) {
		w.t.Fatalf("the job ended with %v", err)
	}
	return report
}

// run runs a job until a table has the wanted rows and the log has the given text.
func (w *mirrorWorld) run(build func(*model.Pipeline), table, rows, text string) runners.Report {
	w.t.Helper()
	w.start(build)
	w.await(table, rows, text)
	report := w.stop()
	if got := w.rows(table); got != rows {
		w.t.Fatalf("after the stop, %s has %q, want %q", table, got, rows)
	}
	return report
}

// fail runs a job twice. Each time, it must stop with the given texts in its error, and leave the wanted rows in people.
func (w *mirrorWorld) fail(build func(*model.Pipeline), rows string, texts ...string) {
	w.t.Helper()
	for range 2 {
		w.start(build)
		select {
		case <-w.job.Done():
		case <-time.After(30 * time.Second):
			w.t.Fatalf("the job has not stopped:\n%s", w.logged())
		}
		_, err := w.job.Wait()
		for _, text := range texts {
			if err == nil || !strings.Contains(err.Error(), text) {
				w.t.Fatalf("the job ended with %v, want %q", err, text)
			}
		}
		if got := w.rows("people"); got != rows {
			w.t.Fatalf("people has %q, want %q", got, rows)
		}
		w.checkpoints.Restore = ""
	}
}

// finish runs a bounded job to its end.
func (w *mirrorWorld) finish(build func(*model.Pipeline), rows string) {
	w.t.Helper()
	w.start(build)
	_, err := w.job.Wait()
	check(w.t, err)
	if got := w.rows("people"); got != rows {
		w.t.Fatalf("people has %q, want %q", got, rows)
	}
}

func (w *mirrorWorld) await(table, rows, text string) {
	w.t.Helper()
	for timeout := time.After(30 * time.Second); !strings.Contains(w.logged(), text) || w.rows(table) != rows; {
		select {
		case <-w.job.Done():
			_, err := w.job.Wait()
			w.t.Fatalf("the job ended with %v", err)
		case <-timeout:
			w.t.Fatalf("%s has %q, want %q and %q in the log:\n%s", table, w.rows(table), rows, text, w.logged())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// rows returns the rows of a table, as in "1=10 2=20".
func (w *mirrorWorld) rows(table string) string {
	rows, err := texts(w.db.DB, `SELECT "key" || '=' || "value" FROM `+table+` ORDER BY "key"`)
	check(w.t, err)
	return strings.Join(rows, " ")
}
