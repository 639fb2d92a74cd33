package databases_test

import (
	"database/sql/driver"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// watchWrites returns a function that returns the sorted writes to the table codes since its last call, as in "D1 I2 U3".
func watchWrites(t *testing.T, db testDatabase) (take func() string) {
	db.exec(t, "CREATE TABLE writes (what varchar(20))")
	for event, row := range map[string]string{"INSERT": "NEW", "UPDATE": "NEW", "DELETE": "OLD"} {
		trigger := fmt.Sprintf("CREATE TRIGGER on_%s AFTER %[1]s ON codes FOR EACH ROW ", event)
		record := fmt.Sprintf("INSERT INTO writes SELECT concat('%.1s', %s.id)", event, row)
		if db.driver == "mysql" && event == "UPDATE" { // the server may fire the trigger for a row that it does not write
			record += " FROM dual WHERE OLD.code <> NEW.code"
		}
		function := fmt.Sprintf("CREATE FUNCTION on_%s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN %s; RETURN NULL; END $$; ", event, record)
		db.exec(t, db.pick(trigger+"BEGIN "+record+"; END", function+trigger+"EXECUTE FUNCTION on_"+event+"()", trigger+record))
	}
	return func() string {
		writes, err := texts(db.DB, "SELECT what FROM writes")
		check(t, err)
		db.exec(t, "DELETE FROM writes")
		slices.Sort(writes)
		return strings.Join(writes, " ")
	}
}

// difference returns the writes that turn one table into another, in the form of watchWrites. A code of 0 is no row.
func difference(before, after map[int]int) string {
	var writes []string
	for id, code := range after {
		switch {
		case before[id] == code:
		case before[id] == 0:
			writes = append(writes, fmt.Sprint("I", id))
		case code == 0:
			writes = append(writes, fmt.Sprint("D", id))
		default:
			writes = append(writes, fmt.Sprint("U", id))
		}
	}
	slices.Sort(writes)
	return strings.Join(writes, " ")
}

func wantTransition(t *testing.T, db testDatabase, writes string, before, after map[int]int) {
	t.Helper()
	if want := difference(before, after); writes != want {
		t.Fatalf("from %v to %v: the writes are %q, want %q", before, after, writes, want)
	}
	var rows []string
	for _, id := range slices.Sorted(maps.Keys(after)) {
		if after[id] != 0 {
			rows = append(rows, fmt.Sprintf("%d%d", id, after[id]))
		}
	}
	wantCodes(t, db.DB, strings.Join(rows, " "))
}

func TestACommitOfSeveralBatchesWritesOnlyItsNetDifference(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		takeWrites := watchWrites(t, db)
		rng := rand.New(rand.NewPCG(1, 1))
		codes := map[int]int{}
		for range 30 {
			before := maps.Clone(codes)
			var batches []sink.Committable
			for range 3 {
				var changes []lockerChange
				for len(changes) < 6 {
					id := 1 + rng.IntN(6)
					code := []int{0, 10*id + 1, 10*id + 2}[rng.IntN(3)]
					if code != codes[id] {
						changes = append(changes, recode(id, codes[id], code))
						codes[id] = code
					}
				}
				batches = append(batches, prepareRows(t, s, changes...)...)
			}
			check(t, s.Commit(t.Context(), batches))
			wantTransition(t, db, takeWrites(), before, codes)
		}
	})
}

// Each version of a row is inserted and retracted by one task, as in a join. The tasks' outputs arrive one after another.
func TestChangesOfAUniqueKeyMayArriveInAnyOrder(t *testing.T) {
	db := newDatabase(t, "sqlite")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)")
	takeWrites := watchWrites(t, db)
	s := codesTarget("codes").MirrorSink(db.DB, "codes")
	s.(mirror.UniqueKeySink).AssumeUniqueKeys()
	shard := sink.Shard{Of: 1, Owner: "0123456789abcdef"}
	w, err := s.Open(t.Context(), shard)
	check(t, err)

	rng := rand.New(rand.NewPCG(1, 1))
	codes := map[int]int{}
	taskOf := map[int]int{}
	for range 300 {
		before := maps.Clone(codes)
		outputs := make([][]lockerChange, 3)
		for range 6 {
			id := rng.IntN(3)
			if codes[id] != 0 {
				outputs[taskOf[id]] = append(outputs[taskOf[id]], recode(id, codes[id], 0))
			}
			codes[id] = rng.IntN(3)
			taskOf[id] = rng.IntN(len(outputs))
			if codes[id] != 0 {
				outputs[taskOf[id]] = append(outputs[taskOf[id]], recode(id, 0, codes[id]))
			}
		}
		for _, c := range slices.Concat(outputs...) {
			check(t, w.Write(t.Context(), &c, new(model.Meta)))
		}
		data, err := w.Prepare(t.Context())
		check(t, err)
		if data != nil {
			check(t, s.Commit(t.Context(), []sink.Committable{{Data: data}}))
		}
		wantTransition(t, db, takeWrites(), before, codes)
	}
}

// After a restore of an earlier checkpoint, the table may hold any of the rows that the job now replays.
func TestARowThatReturnsToItsValueCorrectsATableThatIsAhead(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		db.exec(t, "INSERT INTO codes VALUES (1, 2)")
		check(t, s.Commit(t.Context(), prepareRows(t, s, recode(1, 1, 2), recode(1, 2, 1))))
		wantCodes(t, db.DB, "11")
	})
}

func TestOnlyTheRowsOfAnExchangeGetTheirIntermediateSteps(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		db.exec(t, "INSERT INTO codes VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
		takeWrites := watchWrites(t, db)
		check(t, s.Commit(t.Context(), prepareRows(t, s,
			recode(4, 4, 5), recode(4, 5, 4),
			recode(1, 1, 0), recode(1, 0, 9), recode(2, 2, 1), recode(1, 9, 2),
			recode(3, 3, 9),
		)))
		wantCodes(t, db.DB, "12 21 39 44")
		if got, want := takeWrites(), "U1 U1 U2 U3"; got != want {
			t.Errorf("the writes are %q, want %q", got, want)
		}
	})
}

func TestAnExchangeKeepsOtherColumnsAndReferringRows(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		enforceForeignKeys(t, db)
		db.exec(t, "ALTER TABLE codes ADD note varchar(9)", "ALTER TABLE codes ADD twice int GENERATED ALWAYS AS (code * 2) "+db.pick("VIRTUAL", "STORED", "STORED"),
			"INSERT INTO codes (id, code, note) VALUES (1, 1, 'a'), (2, 2, NULL), (3, 3, 'c'), (4, 4, 'd'), (5, 5, 'e'), (6, 6, 'f')",
			"CREATE TABLE notes (id int, FOREIGN KEY (id) REFERENCES codes (id) ON DELETE CASCADE)", "INSERT INTO notes VALUES (3), (5)")

		// The rows 1 and 2 exchange their codes, and 3, 4 and 5 rotate theirs.
		var reload []lockerChange
		for i, code := range []int{2, 1, 4, 5, 3, 6} {
			reload = append(reload, recode(i+1, i+1, 0), recode(i+1, 0, code))
		}
		check(t, s.Commit(t.Context(), prepareRows(t, s, reload...)))
		wantRows(t, db, "SELECT concat(id, code, coalesce(note, '-'), twice) FROM codes ORDER BY id", "12a4 21-2 34c8 45d10 53e6 66f12")
		wantRows(t, db, "SELECT id FROM notes ORDER BY id", "3 5")
	})
}

func TestADeferrableConstraintAdmitsAnExchangeAndRejectsADuplicate(t *testing.T) {
	for _, constraint := range []string{"UNIQUE (code)", "EXCLUDE USING gist (int4range(code, code + 2) WITH &&)"} {
		db := newDatabase(t, "pgx")
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int, CONSTRAINT apart "+constraint+")", "INSERT INTO codes VALUES (1, 1), (2, 3), (3, 5), (4, 7)",
			"CREATE TABLE notes (id int REFERENCES codes)", "INSERT INTO notes SELECT id FROM codes")
		s := codesTarget("codes").MirrorSink(db.DB, "codes")
		store := new(rowstore.Store)
		batch := prepareRows(t, s, recode(1, 1, 3), recode(3, 5, 7), recode(2, 3, 1))
		wantError(t, s.Commit(store.Context(t, rejection.AllRows), batch), "DEFERRABLE")
		store.Want(t)

		db.exec(t, "ALTER TABLE codes DROP CONSTRAINT apart, ADD "+constraint+" DEFERRABLE INITIALLY DEFERRED")
		check(t, s.Commit(store.Context(t, rejection.AllRows), batch))
		wantCodes(t, db.DB, "13 21 35 47")
		store.Want(t, `{"id":3,"code":7}`)
	}
}

// InvalidRows is the scope of the runners that cannot wait for other changes.
func TestAnAppendedDuplicateWaitsForNoOtherChange(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)")
		target := codesTarget("codes")
		target.Key = nil
		s := sqlio.Sink(db.DB, "codes", target.Apply(), sqlio.WriteOptions{})
		store := new(rowstore.Store)
		batch := prepareRows(t, s, model.KVOf(1, 1), model.KVOf(2, 1), model.KVOf(2, 2), model.KVOf(3, 1))
		check(t, s.Commit(store.Context(t, rejection.InvalidRows), batch))
		wantCodes(t, db.DB, "11 21 31")
		store.Want(t, `{"id":2,"code":2}`)
	})
}

func TestAJobWithoutCheckpointsKeepsOnlyTheLastChangeOfEachKey(t *testing.T) {
	const updates = 100_010
	db := newDatabase(t, "sqlite")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)")
	s := codesTarget("codes").MirrorSink(db.DB, "codes")
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	check(t, err)
	check(t, w.Write(t.Context(), new(recode(1, 0, 1)), new(model.Meta)))
	for i := range updates {
		check(t, w.Write(t.Context(), new(recode(2, i, i+1)), new(model.Meta)))
	}
	data, err := w.Prepare(t.Context())
	check(t, err)
	if len(data) > 2000 {
		t.Errorf("the output has %d bytes", len(data))
	}
	check(t, s.Commit(t.Context(), []sink.Committable{{Data: data}}))
	wantCodes(t, db.DB, fmt.Sprint("11 2", updates))
}

func TestValuesDoNotDependOnTheSizeOfACommit(t *testing.T) {
	type row struct {
		ID     int
		Code   string
		Ratio  float64
		Amount string
		At     time.Time
		Flag   bool
	}
	db := newDatabase(t, "pgx")
	codes := []string{"", "NULL", `"\`, "{a,b}", " é\n", "too long", "a\x00", "');--"}
	ratios := []float64{0.1, math.Inf(1), math.Inf(-1), math.NaN(), math.Copysign(0, -1), 5e-324, 1e300}
	var rows []row
	for i := range 500 {
		rows = append(rows, row{i, codes[i%len(codes)], ratios[i%len(ratios)], fmt.Sprint(i, ".125"), time.UnixMicro(int64(i-250) * 1e14).Add(time.Microsecond).In(time.FixedZone("", 3600)), i%2 == 0})
		if i > 20 && (rows[i].Code == "too long" || rows[i].Code == "a\x00") {
			rows[i].Code = "x"
		}
	}

	var results [][]string
	for _, maxRows := range []int{10, 1000} {
		table := fmt.Sprint("codes", maxRows)
		db.exec(t, "CREATE TABLE "+table+" (id int PRIMARY KEY, code varchar(5), ratio float8, amount numeric(9, 2), at timestamptz, flag bool)")
		s := sqlio.Sink(db.DB, table, sqlio.Upsert[row](table, "id"), sqlio.WriteOptions{MaxRows: maxRows})
		check(t, s.Commit(new(rowstore.Store).Context(t, rejection.InvalidRows), prepareRows(t, s, rows...)))
		stored, err := texts(db.DB, "SELECT t::text FROM "+table+" t ORDER BY id")
		check(t, err)
		results = append(results, stored)
	}
	if len(results[0]) != len(rows)-4 || !slices.Equal(results[0], results[1]) {
		t.Errorf("small statements wrote\n%q\nand large ones\n%q", results[0], results[1])
	}
}

func TestAKeyThatChangesOnlyItsFormKeepsItsRow(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id numeric PRIMARY KEY, code int)", "INSERT INTO codes VALUES (1.0, 7)")
	takeWrites := watchWrites(t, db)
	target := codesTarget("codes")
	target.Values = func(l locker) []driver.Value { return []driver.Value{fmt.Sprintf("%.*f", l.Key, 1.0), int64(l.Value)} }
	s := target.MirrorSink(db.DB, "codes")
	check(t, s.Commit(t.Context(), prepareRows(t, s, recode(1, 7, 0), recode(2, 0, 7))))
	check(t, s.Commit(t.Context(), prepareRows(t, s, recode(2, 7, 0), recode(3, 0, 7), recode(3, 7, 0), recode(2, 0, 7))))
	if got := takeWrites(); got != "U1.00" {
		t.Errorf("the writes are %q", got)
	}
}

func TestARejectedRowLeavesNoIntermediateStep(t *testing.T) {
	everyUniqueSink(t, func(t *testing.T, db testDatabase, s sink.Sink[lockerChange]) {
		db.exec(t, "INSERT INTO codes VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
		store := new(rowstore.Store)
		batch := prepareRows(t, s, recode(1, 1, 9), recode(2, 2, 1), recode(1, 9, 2), recode(3, 3, 8), recode(3, 8, 4))
		check(t, s.Commit(store.Context(t, rejection.AllRows), batch))
		wantCodes(t, db.DB, "12 21 33 44")
		store.Want(t, `{"id":3,"code":4}`)
	})
}

func TestKeysThatDifferInNanosecondsStayApartInSQLite(t *testing.T) {
	type row struct{ At time.Time }
	db := newDatabase(t, "sqlite")
	db.exec(t, "CREATE TABLE times (at timestamp PRIMARY KEY)", "CREATE VIEW codes AS SELECT count(*) AS id, ' rows' AS code FROM times")
	s := sqlio.Sink(db.DB, "times", sqlio.UpsertChanges("times", func(l locker) row { return row{time.Unix(0, int64(l.Key)).UTC()} }, "at"), sqlio.WriteOptions{})
	check(t, s.Commit(t.Context(), prepareRows(t, s, recode(1, 0, 1), recode(2, 0, 1))))
	wantCodes(t, db.DB, "2 rows")
}
