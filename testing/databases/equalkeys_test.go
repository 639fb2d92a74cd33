package databases_test

import (
	"database/sql/driver"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model/sink"
)

// This file tests keys that differ in the pipeline, and are equal in the database.

// namedKeys returns a mirror of the table codes that writes the key i as keys[i].
func namedKeys(db testDatabase, keys ...driver.Value) sink.Sink[lockerChange] {
	target := codesTarget("codes")
	target.Values = func(l locker) []driver.Value { return []driver.Value{keys[l.Key], int64(l.Value)} }
	return target.MirrorSink(db.DB, "codes")
}

// textWithoutCase returns a type whose comparisons ignore case.
func textWithoutCase(t *testing.T, db testDatabase) string {
	if db.driver == "pgx" {
		db.exec(t, "CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
	}
	return db.pick("text COLLATE nocase", "text COLLATE nocase", "varchar(40) COLLATE utf8mb4_general_ci")
}

func commitChanges(t *testing.T, s sink.Sink[lockerChange], changes ...lockerChange) error {
	t.Helper()
	return s.Commit(new(rowstore.Store).Context(t, rejection.AllRows), prepareRows(t, s, changes...))
}

const selectNotedCodes = "SELECT concat(id, code, coalesce(note, '-')) FROM codes ORDER BY code"

func TestAKeyThatChangesItsCaseKeepsItsRow(t *testing.T) {
	t.Run("early deletions", func(t *testing.T) { testChangesOfCase(t, "") })
	t.Run("late deletions", func(t *testing.T) { testChangesOfCase(t, ", FOREIGN KEY (parent) REFERENCES codes (id)") })
}

func testChangesOfCase(t *testing.T, reference string) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		enforceForeignKeys(t, db)
		db.exec(t, fmt.Sprintf("CREATE TABLE codes (id %[1]s PRIMARY KEY, code int, note text, parent %[1]s%s)", textWithoutCase(t, db), reference))
		s := namedKeys(db, "Ann", "ann", "Bob")
		check(t, commitChanges(t, s, recode(0, 0, 1), recode(2, 0, 5)))
		db.exec(t, "UPDATE codes SET note = 'kept'")

		check(t, commitChanges(t, s, recode(0, 1, 0), recode(1, 0, 2)))
		wantRows(t, db, selectNotedCodes, "ann2kept Bob5kept")
		check(t, commitChanges(t, s, recode(0, 0, 3), recode(1, 2, 0), recode(2, 5, 0)))
		wantRows(t, db, selectNotedCodes, "Ann3kept")

		// The other spelling comes and goes within a commit.
		check(t, commitChanges(t, s, recode(1, 0, 4), recode(1, 4, 0)))
		wantRows(t, db, selectNotedCodes, "Ann3kept")
		check(t, commitChanges(t, s, recode(0, 3, 0)))
		wantRows(t, db, selectNotedCodes, "")
	})
}

func TestAKeyThatTheDatabaseConvertsKeepsItsRow(t *testing.T) {
	const id = "d25f41f4-7379-dead-beef-a98811111111"
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id uuid PRIMARY KEY, code int, note text, parent uuid REFERENCES codes)")
	s := namedKeys(db, id, strings.ToUpper(id))
	check(t, commitChanges(t, s, recode(0, 0, 1)))
	db.exec(t, "UPDATE codes SET note = 'kept'")
	check(t, commitChanges(t, s, recode(0, 1, 0), recode(1, 0, 2)))
	wantRows(t, db, selectNotedCodes, id+"2kept")
}

func TestARepeatedChangelogDeletesItsConvertedKey(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)", "INSERT INTO codes VALUES (7, 1)")
		target := codesTarget("codes")
		target.Values = func(l locker) []driver.Value { return []driver.Value{"007", int64(l.Value)} }
		s := sqlio.Sink(db.DB, "codes", target.ApplyChanges(), sqlio.WriteOptions{})
		check(t, commitChanges(t, s, recode(7, 0, 1), recode(7, 1, 0)))
		wantCodes(t, db.DB, "")
	})
}

func TestANumberSelectsOnlyItsOwnTextKey(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id varchar(9) PRIMARY KEY, code int)", "INSERT INTO codes VALUES ('other', 1), ('0', 2)")
		check(t, commitChanges(t, namedKeys(db, int64(0)), recode(0, 2, 0)))
		wantCodes(t, db.DB, "other1")
	})
}

func TestRowsWhoseKeysAreEqualInTheDatabaseFailTheCommit(t *testing.T) {
	others := make([]lockerChange, 2500) // so that the two rows are in different statements
	keys := []driver.Value{nil, nil}
	for i := range others {
		others[i] = recode(2+i, 0, 9)
		keys = append(keys, fmt.Sprint(100+i))
	}
	for _, c := range []struct{ name, sqlType, first, second string }{
		{"case", "", "Ann", "ann"},
		{"two rounded keys", "decimal(9, 2)", "1.001", "1.002"},
		{"a rounded and an exact key", "decimal(9, 2)", "1.001", "1"},
	} {
		for name, commits := range map[string][][]lockerChange{
			"one statement":  {{recode(0, 0, 1), recode(1, 0, 2)}},
			"one commit":     {append(append([]lockerChange{recode(0, 0, 1)}, others...), recode(1, 0, 2))},
			"a later commit": {{recode(0, 0, 1)}, {recode(1, 0, 2)}},
		} {
			t.Run(c.name+" in "+name, func(t *testing.T) {
				everyDialect(t, func(t *testing.T, db testDatabase) {
					sqlType := c.sqlType
					if sqlType == "" {
						sqlType = textWithoutCase(t, db)
					} else if db.driver == "sqlite" { // which does not round
						return
					}
					db.exec(t, "CREATE TABLE codes (id "+sqlType+" PRIMARY KEY, code int)")
					keys[0], keys[1] = c.first, c.second
					if len(commits) > 1 {
						check(t, commitChanges(t, namedKeys(db, keys...), commits[0]...))
					}

					s := namedKeys(db, keys...) // as after a restart
					store := new(rowstore.Store)
					batch := prepareRows(t, s, commits[len(commits)-1]...)
					err := s.Commit(store.Context(t, rejection.AllRows), batch)
					for _, text := range []string{`"id":"` + c.second, c.first[:3], "longer key", "DISTINCT ON"} {
						wantError(t, err, text)
					}
					store.Want(t)
					wantRows(t, db, "SELECT code FROM codes", strings.Repeat("1", len(commits)-1))

					if db.driver != "sqlite" {
						db.exec(t, db.pick("", `ALTER TABLE codes ALTER id TYPE text COLLATE "C"`, "ALTER TABLE codes MODIFY id varchar(9) COLLATE utf8mb4_bin"))
						check(t, s.Commit(t.Context(), batch))
						wantRows(t, db, "SELECT code FROM codes WHERE code < 9 ORDER BY code", "1 2")
					}
				})
			})
		}
	}
}

func TestARoundedKeyMayBeWrittenAgain(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id decimal(9, 2) PRIMARY KEY, code int)")
		for range 2 { // the second job has new state
			check(t, commitChanges(t, namedKeys(db, "1.001", "2.001"), recode(0, 0, 1), recode(1, 0, 2)))
		}
		check(t, commitChanges(t, namedKeys(db, "1.001", "2.001"), recode(0, 1, 3), recode(1, 2, 0)))
		wantRows(t, db, "SELECT code FROM codes", "3")
	})
}

func TestALaterRowOfAStreamReplacesOneWithAnEqualKey(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE prices (product "+textWithoutCase(t, db)+" PRIMARY KEY, cents int)")
		s := sqlio.Sink(db.DB, "prices", sqlio.Upsert[price]("prices", "product"), sqlio.WriteOptions{})
		check(t, s.Commit(t.Context(), prepareRows(t, s, price{"Tea", 1}, price{"tea", 2})))
		wantRows(t, db, "SELECT cents FROM prices", "2")
	})
}

// A sequence counts the rows that the server receives, also those that are rolled back.
func TestAChainUnderAnIndexOfAnExpressionSendsFewRows(t *testing.T) {
	const rows = 300
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code text)", "CREATE UNIQUE INDEX ON codes (lower(code))",
		fmt.Sprintf("INSERT INTO codes SELECT i, 'C' || i FROM generate_series(1, %d) i", rows), "CREATE SEQUENCE sent",
		"CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('sent'); RETURN NEW; END $$",
		"CREATE TRIGGER record BEFORE INSERT ON codes FOR EACH ROW EXECUTE FUNCTION record()")
	target := codesTarget("codes")
	target.Values = func(l locker) []driver.Value { return []driver.Value{int64(l.Key), fmt.Sprint("c", l.Value)} }
	var changes []lockerChange
	for i := range rows {
		id := 1 + i*7%rows
		changes = append(changes, recode(id, -id, id+1))
	}
	check(t, commitChanges(t, target.MirrorSink(db.DB, "codes"), changes...))
	wantRows(t, db, "SELECT count(*) FROM codes WHERE code = 'c' || id + 1", fmt.Sprint(rows))

	var sent int
	check(t, db.QueryRow("SELECT last_value FROM sent").Scan(&sent))
	t.Log("rows sent:", sent)
	if sent > 3*rows {
		t.Errorf("%d changes sent %d rows", rows, sent)
	}
}

func TestRowsExchangeValuesUnderAnIndexOfAnExpression(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)", "INSERT INTO codes VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
		if _, err := db.Exec("CREATE UNIQUE INDEX by_code ON codes ((abs(code)))"); err != nil { // MariaDB needs a column for it
			db.exec(t, "ALTER TABLE codes ADD size int AS (abs(code)) UNIQUE")
		}
		check(t, commitChanges(t, codesTarget("codes").MirrorSink(db.DB, "codes"), recode(1, 1, -2), recode(2, 2, -1), recode(3, 3, -4)))
		wantCodes(t, db.DB, "1-2 2-1 33 44")
	})
}
