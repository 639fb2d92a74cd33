package databases_test

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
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

type lockerChange = transforms.Change[locker]

// recode changes the code of a row. A code of 0 means that the row does not exist.
func recode(id, from, to int) lockerChange {
	switch {
	case from == 0:
		return lockerChange{Kind: transforms.Insert, New: locker{Key: id, Value: to}}
	case to == 0:
		return lockerChange{Kind: transforms.Delete, Old: locker{Key: id, Value: from}}
	}
	return lockerChange{Kind: transforms.Update, Old: locker{Key: id, Value: from}, New: locker{Key: id, Value: to}}
}

func codesTarget(table string) sqlio.Target[locker] {
	values := func(l locker) []driver.Value { return []driver.Value{int64(l.Key), int64(l.Value)} }
	return sqlio.Target[locker]{Table: table, Columns: []string{"id", "code"}, Key: []string{"id"}, Values: values}
}

// everyUniqueSink tests a mirror, and the sink that tracks the owners of keys, on a table with a second unique index.
func everyUniqueSink(t *testing.T, test func(t *testing.T, db testDatabase, s sink.Sink[lockerChange])) {
	for name, open := range map[string]func(*sql.DB) sink.Sink[lockerChange]{
		"mirror": func(db *sql.DB) sink.Sink[lockerChange] { return codesTarget("codes").MirrorSink(db, "codes") },
		"changes": func(db *sql.DB) sink.Sink[lockerChange] {
			return sqlio.Sink(db, "codes", codesTarget("codes").ApplyChanges(), sqlio.WriteOptions{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			everyDialect(t, func(t *testing.T, db testDatabase) {
				db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)", "CREATE UNIQUE INDEX by_code ON codes (code)")
				test(t, db, open(db.DB))
			})
		})
	}
}

// Each history satisfies the index after every change. The sink receives it with only the order of each key intact.
func TestChangesAreOrderedForASecondUniqueIndex(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		rng := rand.New(rand.NewPCG(1, 1))
		codes := map[int]int{}
		for range 40 {
			byID := make([][]lockerChange, 12)
			for range 20 {
				id := rng.IntN(len(byID))
				code := max(0, rng.IntN(16)-3)
				if code == codes[id] || code != 0 && slices.Contains(slices.Collect(maps.Values(codes)), code) {
					continue
				}
				byID[id] = append(byID[id], recode(id, codes[id], code))
				codes[id] = code
			}
			check(t, s.Commit(t.Context(), prepareRows(t, s, slices.Concat(byID...)...)))

			var want []string
			for id := range byID {
				if codes[id] != 0 {
					want = append(want, fmt.Sprintf("%d%d", id, codes[id]))
				}
			}
			wantCodes(t, db.DB, strings.Join(want, " "))
		}
	})
}

func TestOnlyADuplicateIsQuarantined(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		db.exec(t, "INSERT INTO codes VALUES (1, 1), (2, 2), (3, 3), (4, 9)")
		store := new(rowstore.Store)
		batch := prepareRows(t, s, recode(5, 0, 1), recode(6, 0, 9), recode(1, 1, 2), recode(2, 2, 3), recode(3, 3, 0))
		check(t, s.Commit(store.Context(t, rejection.AllRows), batch))
		wantCodes(t, db.DB, "12 23 49 51")
		store.Want(t, `{"id":6,"code":9}`)
	})
}

func TestRowsThatExchangeUniqueValuesAreNotQuarantined(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		enforceForeignKeys(t, db)
		db.exec(t, "INSERT INTO codes VALUES (1, 1), (2, 2)",
			"CREATE TABLE notes (id int, FOREIGN KEY (id) REFERENCES codes (id) ON DELETE CASCADE)", "INSERT INTO notes VALUES (1), (2)")
		store := new(rowstore.Store)
		batch := prepareRows(t, s, recode(1, 1, 2), recode(2, 2, 1))
		err := s.Commit(store.Context(t, rejection.AllRows), batch)
		wantError(t, err, "DEFERRABLE INITIALLY DEFERRED")
		wantError(t, err, db.pick("codes.code", "by_code", "by_code"))

		db.exec(t, db.pick("DROP INDEX by_code", "DROP INDEX by_code; ALTER TABLE codes ADD UNIQUE (code) DEFERRABLE INITIALLY DEFERRED", "DROP INDEX by_code ON codes"))
		check(t, s.Commit(store.Context(t, rejection.AllRows), batch))
		wantCodes(t, db.DB, "12 21")
		store.Want(t)
	})
}

func TestUpsertTellsAnExchangeFromDuplicates(t *testing.T) {
	type user struct{ ID, Code, Status int }
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int UNIQUE, status int)", "INSERT INTO codes VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3)")
		s := sqlio.Sink(db.DB, "codes", sqlio.Upsert[user]("codes", "id"), sqlio.WriteOptions{})
		store := new(rowstore.Store)
		ctx := store.Context(t, rejection.AllRows)
		check(t, s.Commit(ctx, prepareRows(t, s, user{1, 2, 1}, user{2, 1, 2})))
		wantCodes(t, db.DB, "12 21 33")
		store.Want(t)

		// These rows exchange only a value that need not be unique.
		check(t, s.Commit(ctx, prepareRows(t, s, user{1, 3, 2}, user{2, 3, 1})))
		store.Want(t, `{"ID":1,"Code":3,"Status":2}`, `{"ID":2,"Code":3,"Status":1}`)
	})
}

func TestADeletionDoesNotCascadeToARowThatHasMoved(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.SetMaxOpenConns(1)
		db.exec(t, db.pick("PRAGMA foreign_keys = ON", "SELECT 1", "SELECT 1"),
			"CREATE TABLE codes (id int PRIMARY KEY, code int, FOREIGN KEY (code) REFERENCES codes (id) ON DELETE CASCADE)",
			"INSERT INTO codes VALUES (1, 1), (2, 1), (3, 2), (4, 3)")
		s := codesTarget("codes").MirrorSink(db.DB, "codes")
		check(t, s.Commit(t.Context(), prepareRows(t, s, recode(2, 1, 0), recode(3, 2, 1))))
		wantCodes(t, db.DB, "11 31 43")
	})
}

func TestALateDeletionSparesARowWhoseNewKeyIsEqualInTheDatabase(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.SetMaxOpenConns(1)
		db.exec(t, db.pick("PRAGMA foreign_keys = ON", "SELECT 1", "SELECT 1"),
			"CREATE TABLE codes (id decimal(9) PRIMARY KEY, code decimal(9), FOREIGN KEY (code) REFERENCES codes (id) ON DELETE CASCADE)")

		// The keys 20 and 21 are written as 2.0 and 2.00.
		target := codesTarget("codes")
		target.Values = func(l locker) []driver.Value {
			return []driver.Value{fmt.Sprintf("%.*f", 1+l.Key%10, float64(l.Key/10)), int64(l.Value)}
		}
		s := target.MirrorSink(db.DB, "codes")
		check(t, s.Commit(t.Context(), prepareRows(t, s, recode(10, 0, 1), recode(20, 0, 1), recode(30, 0, 2), recode(40, 0, 1))))
		check(t, s.Commit(t.Context(), prepareRows(t, s, recode(20, 1, 0), recode(21, 0, 1), recode(40, 1, 0))))
		wantCodes(t, db.DB, "11 21 32")
		check(t, s.Commit(t.Context(), prepareRows(t, s, recode(50, 0, 1), recode(50, 1, 0), recode(51, 0, 2))))
		wantCodes(t, db.DB, "11 21 32 52")
	})
}

func TestSinksThatBlockEachOtherAreRecognized(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE parents (id int PRIMARY KEY, code int)", "CREATE TABLE codes (id int PRIMARY KEY, code int CONSTRAINT to_parent REFERENCES parents)",
		"INSERT INTO parents VALUES (1, 1)", "INSERT INTO codes VALUES (7, 1)")
	run := mirrorChangesOf(t, db, map[string][]lockerChange{"parents": {recode(1, 1, 0), recode(2, 0, 1)}, "codes": {recode(7, 1, 2)}})
	err := run()
	wantError(t, err, "to_parent")
	wantError(t, err, "drop the foreign key")

	db.exec(t, "ALTER TABLE codes DROP CONSTRAINT to_parent")
	check(t, run())
	wantCodes(t, db.DB, "72")
}

// mirrorChangesOf returns a function that runs or resumes a job with quarantine, and with a sink for each table. The
// sinks are wrapped, so they commit separately.
func mirrorChangesOf(t *testing.T, db testDatabase, tables map[string][]lockerChange) func() error {
	dir := t.TempDir()
	return func() error {
		var p model.Pipeline
		for _, table := range slices.Sorted(maps.Keys(tables)) {
			s := sqlio.Sink(db.DB, table, codesTarget(table).ApplyChanges(), sqlio.WriteOptions{})
			transforms.Write(transforms.Create(&p, tables[table]...), struct{ sink.Sink[lockerChange] }{s})
		}
		r := direct.Runner{Parallelism: 1, Checkpoints: direct.Checkpoints{Dir: dir}, Restart: restart.None{}, QuarantineAfter: 1, Logger: slog.New(slog.DiscardHandler)}
		_, err := r.Run(t.Context(), &p)
		return err
	}
}

func TestQuarantineFreesAJobFromUnusualErrorsOfPostgreSQL(t *testing.T) {
	for name, c := range map[string]struct {
		create, bad, want string
	}{
		"check option": {"CREATE TABLE base (id int PRIMARY KEY, code text); CREATE VIEW codes AS SELECT * FROM base WHERE code < 'x' WITH CHECK OPTION", "z", "1a"},
		"ltree":        {"CREATE EXTENSION ltree; CREATE TABLE codes (id int PRIMARY KEY, code ltree)", "a..b", "1a"},
		"tsvector":     {"CREATE TABLE codes (id int PRIMARY KEY, code tsvector)", "'", "1'a'"},
		"equal keys":   {"CREATE TABLE codes (id numeric(2, -1) PRIMARY KEY, code text)", "b", "0b"},
	} {
		t.Run(name, func(t *testing.T) {
			db := newDatabase(t, "pgx")
			db.exec(t, c.create)
			s := codesSink(db.DB)
			check(t, s.Commit(new(rowstore.Store).Context(t, rejection.InvalidRows), prepareRows(t, s, codedAs(1, "a"), codedAs(2, c.bad))))
			wantCodes(t, db.DB, c.want)
		})
	}
}

// A trigger records how many rows the sink's transaction has read by sequential scans, and how many statements it has used.
func TestAMirrorNeedsFewStatementsAndScans(t *testing.T) {
	const rows = 80_000
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int) WITH (autovacuum_enabled = false)", "ANALYZE codes", "CREATE TABLE statements (scanned bigint)",
		`CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO statements VALUES (pg_stat_get_xact_tuples_returned(TG_RELID)); RETURN NULL; END $$`,
		"CREATE TRIGGER record AFTER INSERT OR DELETE ON codes EXECUTE FUNCTION record()")
	var load, changes []lockerChange
	for id := range rows {
		load = append(load, recode(id, 0, 1))
		changes = append(changes, recode(id, 1, id%2*2))
	}
	s := codesTarget("codes").MirrorSink(db.DB, "codes")
	check(t, s.Commit(t.Context(), prepareRows(t, s, load...)))
	check(t, s.Commit(t.Context(), prepareRows(t, s, changes[:rows/10]...)))

	var statements, scanned int
	check(t, db.QueryRow("SELECT count(*), max(scanned) FROM statements").Scan(&statements, &scanned))

	// A scan is the best plan while the table is small. Keeping that plan would read each row 80 times.
	if statements > rows/100 || scanned > 40*rows {
		t.Errorf("%d rows needed %d statements, which scanned %d rows", rows, statements, scanned)
	}
}
