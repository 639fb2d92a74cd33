package databases_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

type coded struct {
	ID   int64
	Code *string
}

func codedAs(id int64, code string) coded { return coded{id, &code} }

const createCodes = "CREATE TABLE codes (id int PRIMARY KEY CHECK (id < 100000), code varchar(3) NOT NULL CHECK (length(code) <= 3))"

func prepareRows[T any](t *testing.T, s sink.Sink[T], rows ...T) []sink.Committable {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1, Owner: "0123456789abcdef"})
	check(t, err)
	for i := range rows {
		check(t, w.Write(t.Context(), &rows[i], &model.Meta{}))
	}
	data, err := w.Prepare(t.Context())
	check(t, errors.Join(err, w.Close()))
	return []sink.Committable{{Shard: sink.Shard{Of: 1}, Data: data}}
}

func wantCodes(t *testing.T, db *sql.DB, want string) {
	t.Helper()
	wantRows(t, testDatabase{DB: db}, "SELECT concat(id, code) FROM codes ORDER BY id", want)
}

// wantRows compares the results of a single-column query, separated by spaces.
func wantRows(t *testing.T, db testDatabase, query, want string) {
	t.Helper()
	got, err := texts(db.DB, query)
	check(t, err)
	if strings.Join(got, " ") != want {
		t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func codesSink(db *sql.DB) sink.Sink[coded] {
	return sqlio.Sink(db, "codes", sqlio.Upsert[coded]("codes", "id"), sqlio.WriteOptions{})
}

func TestRejectedRowsAreQuarantinedOnRequest(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createCodes)
		s, store := codesSink(db.DB), new(rowstore.Store)
		batch := prepareRows(t, s, codedAs(1, "a"), codedAs(2, "long"), codedAs(3, "c"), coded{ID: 4}, codedAs(1<<40, "e"), codedAs(6, "f"))

		wantError(t, s.Commit(t.Context(), batch), "the direct runner needs a state directory")
		err := s.Commit(store.Context(t, rejection.NoRows), batch)
		wantError(t, err, `rejects the row with the key {"ID":2}:`)
		wantError(t, err, "-quarantine-after 1")
		wantCodes(t, db.DB, "")

		store.Failure = errors.New("killed")
		wantError(t, s.Commit(store.Context(t, rejection.InvalidRows), batch), "killed")
		wantCodes(t, db.DB, "")

		// The rows stay in quarantine, although the table now accepts them, and quarantine is off.
		db.exec(t, "DROP TABLE codes", "CREATE TABLE codes (id bigint PRIMARY KEY, code text)")
		for range 2 {
			check(t, codesSink(db.DB).Commit(store.Context(t, rejection.NoRows), batch))
		}
		wantCodes(t, db.DB, "1a 3c 6f")
		store.Want(t, `{"ID":2,"Code":"long"}`, `{"ID":4,"Code":null}`, `{"ID":1099511627776,"Code":"e"}`)
	})
}

func TestAFailureThatNoRowCausesQuarantinesNothing(t *testing.T) {
	for name, create := range map[string]string{
		"missing table":    "CREATE TABLE other (id int)",
		"missing column":   "CREATE TABLE codes (id int PRIMARY KEY)",
		"unwritten column": "CREATE TABLE codes (id int PRIMARY KEY, code text, other_code int NOT NULL)",
	} {
		t.Run(name, func(t *testing.T) {
			everyDialect(t, func(t *testing.T, db testDatabase) {
				db.exec(t, create)
				s, store := codesSink(db.DB), new(rowstore.Store)
				err := s.Commit(store.Context(t, rejection.AllRows), prepareRows(t, s, codedAs(1, "a")))
				if err == nil || strings.Contains(err.Error(), "quarantine") {
					t.Errorf("got the error %v", err)
				}
				store.Want(t)
			})
		})
	}
}

func TestAnOutageDuringTheSearchQuarantinesNothing(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		do(t, db, createCodes)
		calls, upsert := 0, sqlio.Upsert[coded]("codes", "id")
		s := sqlio.Sink(db, "codes", func(ctx context.Context, tx *sql.Tx, rows []coded) error {
			calls++
			if calls > 2 {
				return errors.New("connection reset")
			}
			return upsert(ctx, tx, rows)
		}, sqlio.WriteOptions{})
		store := new(rowstore.Store)
		wantError(t, s.Commit(store.Context(t, rejection.AllRows), prepareRows(t, s, codedAs(1, "a"), codedAs(2, "long"))), "connection reset")
		store.Want(t)
	})
}

func TestTheSearchCostsAboutOneCallPerRejectedRow(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		calls := 0
		s := sqlio.Sink(db, "codes", func(context.Context, *sql.Tx, []int) error {
			calls++
			return transforms.Permanent(errors.New("invalid"))
		}, sqlio.WriteOptions{})
		store := new(rowstore.Store)
		check(t, s.Commit(store.Context(t, rejection.InvalidRows), prepareRows(t, s, make([]int, 2500)...)))
		if len(store.Rows) != 2500 || calls > 2520 {
			t.Errorf("%d calls quarantined %d of 2500 rows", calls, len(store.Rows))
		}
	})
}

func TestAMirrorReportsTheRowsThatItCannotChange(t *testing.T) {
	type change = transforms.Change[coded]
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createCodes, "CREATE TABLE uses (id int, FOREIGN KEY (id) REFERENCES codes (id))")
		db.SetMaxOpenConns(1)
		db.exec(t, db.pick("PRAGMA foreign_keys = ON", "SELECT 1", "SELECT 1"))
		s := sqlio.Sink(db.DB, "codes", sqlio.UpsertChanges("codes", func(c coded) coded { return c }, "id"), sqlio.WriteOptions{})
		store := new(rowstore.Store)
		commit := func(changes ...change) {
			t.Helper()
			check(t, s.Commit(store.Context(t, rejection.AllRows), prepareRows(t, s, changes...)))
		}
		db.exec(t, "INSERT INTO codes VALUES (1, 'old')") // the row of an earlier job
		for id := range int64(5) {
			commit(change{Kind: transforms.Insert, New: codedAs(id, "a")})
		}
		db.exec(t, "INSERT INTO uses VALUES (4)")

		commit(
			change{Kind: transforms.Update, Old: codedAs(0, "a"), New: codedAs(0, "brief")}, // corrected within the commit
			change{Kind: transforms.Update, Old: codedAs(0, "brief"), New: codedAs(0, "b")},
			change{Kind: transforms.Update, Old: codedAs(1, "a"), New: codedAs(1, "long")},
			change{Kind: transforms.Update, Old: codedAs(2, "a"), New: codedAs(20, "moved")},
			change{Kind: transforms.Delete, Old: codedAs(3, "a")},
			change{Kind: transforms.Insert, New: codedAs(3, "again")},
		)
		commit(change{Kind: transforms.Delete, Old: codedAs(4, "a")})
		wantCodes(t, db.DB, "0b 1a 3a 4a")
		store.Want(t, `{"ID":1,"Code":"long"}`, `{"ID":20,"Code":"moved"}`, `{"ID":3,"Code":"again"}`, `{"ID":4,"Code":"a"}`)
		if r := store.Rows; len(r) == 4 && (r[0].Effect != rejection.Stale || string(r[0].Key) != `{"ID":1}` || r[3].Effect != rejection.NotDeleted) {
			t.Errorf("the records are %+v", r)
		}

		// The deletion of the rejected row removes the stale one.
		commit(change{Kind: transforms.Delete, Old: codedAs(1, "long")}, change{Kind: transforms.Delete, Old: codedAs(3, "again")})
		wantCodes(t, db.DB, "0b 4a")
	})
}

// quarantinedElements returns the elements of the visible files in a quarantine directory.
func quarantinedElements(t *testing.T, dir string) (elements []string) {
	files, err := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	check(t, err)
	for _, file := range files {
		content, err := os.ReadFile(file)
		check(t, err)
		for line := range strings.Lines(string(content)) {
			var r struct{ Element json.RawMessage }
			check(t, json.Unmarshal([]byte(line), &r))
			elements = append(elements, string(r.Element))
		}
	}
	slices.Sort(elements)
	return elements
}

// An interruptedSink fails its commits after they have taken effect.
type interruptedSink struct {
	sink.Sink[coded]
	failure *error
}

func (s interruptedSink) Commit(ctx context.Context, prepared []sink.Committable) error {
	return errors.Join(s.Sink.Commit(ctx, prepared), *s.failure)
}

func TestAForeignKeyWaitsForTheOtherSinks(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		db.SetMaxOpenConns(1)
		_, _ = db.Exec("PRAGMA foreign_keys = ON") // only SQLite needs it
		do(t, db, "CREATE TABLE parents (id int PRIMARY KEY, code text)")
		dir := t.TempDir()
		var failure error
		run := func() error {
			var p model.Pipeline
			children := transforms.Create(&p, codedAs(1, "a"), codedAs(2, "long"), codedAs(3, "c"), codedAs(4, "d"))
			transforms.Write(children, interruptedSink{codesSink(db), &failure})
			parents := transforms.Create(&p, codedAs(1, "a"), codedAs(2, "b"), codedAs(4, "d"))
			sqlio.Write(parents, db, "parents", sqlio.Upsert[coded]("parents", "id"), sqlio.WriteOptions{})
			r := direct.Runner{Parallelism: 1, Checkpoints: direct.Checkpoints{Dir: dir}, Restart: restart.None{}, QuarantineAfter: 1, Logger: slog.New(slog.DiscardHandler)}
			_, err := r.Run(t.Context(), &p)
			return err
		}
		do(t, db, "CREATE TABLE codes (id int PRIMARY KEY REFERENCES parents, code text CHECK (length(code) <= 3))")

		// While another sink is down, a missing parent may only be late.
		do(t, db, "ALTER TABLE parents RENAME TO absent")
		wantError(t, run(), "only after the other sinks have committed")
		wantCodes(t, db, "")
		do(t, db, "ALTER TABLE absent RENAME TO parents")

		failure = errors.New("interrupted")
		wantError(t, run(), "interrupted")
		if got := quarantinedElements(t, filepath.Join(dir, "set-aside")); got != nil {
			t.Errorf("%q are visible while the commit can be repeated", got)
		}
		failure = nil
		for range 2 {
			check(t, run())
			wantCodes(t, db, "1a 4d")
			got := fmt.Sprint(quarantinedElements(t, filepath.Join(dir, "set-aside")))
			if want := `[{"ID":2,"Code":"long"} {"ID":3,"Code":"c"}]`; got != want {
				t.Errorf("the quarantine has %s, want %s", got, want)
			}
		}
	})
}
