package databases_test

import (
	"database/sql"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type price struct {
	Product string
	Cents   int64
}

const createPrices = "CREATE TABLE prices (product VARCHAR(30) PRIMARY KEY, cents BIGINT, note VARCHAR(9) DEFAULT 'none')"

func applyRows[T any](t *testing.T, db testDatabase, apply sqlio.Apply[T], rows ...T) error {
	tx, err := db.Begin()
	check(t, err)
	defer tx.Rollback()
	if err := apply(t.Context(), tx, rows); err != nil {
		return err
	}
	return tx.Commit()
}

const selectPrices = "SELECT CONCAT(product, ' ', cents, ' ', note) FROM prices ORDER BY product"

func wantPrices(t *testing.T, db testDatabase, want ...string) {
	t.Helper()
	if got, err := texts(db.DB, selectPrices); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestUpsertKeepsTheLastRowOfEachKey(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createPrices, "INSERT INTO prices VALUES ('tea', 1, 'kept')")
		rows := []price{{"tea", 2}, {"'); --", 3}, {"tea", 4}}
		check(t, applyRows(t, db, sqlio.Upsert[price]("prices", "product"), rows...))
		wantPrices(t, db, "'); -- 3 none", "tea 4 kept")

		for i := range 40_000 { // more parameters than one statement may have
			rows = append(rows, price{fmt.Sprint(i), 0})
		}
		check(t, applyRows(t, db, sqlio.Upsert[price]("prices", "product"), rows...))
		if n, _ := texts(db.DB, "SELECT COUNT(*) FROM prices"); n[0] != "40002" {
			t.Errorf("got %s rows, want 40002", n)
		}

		db.exec(t, "CREATE TABLE seen (id INT PRIMARY KEY)")
		check(t, applyRows(t, db, sqlio.Upsert[item]("seen", "id"), items(1, 1, 2)...))
	})
}

func TestUpsertChangesMirrorsATable(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createPrices)
		check(t, applyRows(t, db, sqlio.UpsertChanges("prices", func(p price) price { return p }, "product"), []transforms.Change[price]{
			{Kind: transforms.Insert, New: price{"tea", 1}},
			{Kind: transforms.Insert, New: price{"jam", 2}},
			{Kind: transforms.Insert, New: price{"ham", 3}},
			{Kind: transforms.Delete, Old: price{"ham", 3}},
			{Kind: transforms.Update, Old: price{"tea", 1}, New: price{"tea", 4}},
			{Kind: transforms.Update, Old: price{"jam", 2}, New: price{"jelly", 2}},
		}...))
		wantPrices(t, db, "jelly 2 none", "tea 4 none")
	})
}

func TestMirrorAppliesTheChangesOfATable(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createPrices, "INSERT INTO prices VALUES ('oil', 9, 'kept')")
		var p model.Pipeline
		updates := streamtest.NewStream[model.KV[string, *price]](&p).
			Add(1, model.KVOf("tea", &price{"tea", 1}), model.KVOf("jam", &price{"jam", 2})).
			Watermark(2).
			Add(2, model.KVOf("tea", &price{"tea", 3}), model.KVOf("jam", (*price)(nil))).
			End()
		sqlio.Mirror(transforms.Values(transforms.UpsertTable(updates, 0)), db.DB, sqlio.MirrorOptions{Table: "prices", Key: []string{"product"}, Ownership: sqlio.Shared})
		_, err := direct.Runner{}.Run(t.Context(), &p)
		check(t, err)
		wantPrices(t, db, "oil 9 kept", "tea 3 none")
	})
}

func TestUpsertRejectsAKeyThatDoesNotIdentifyARow(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createPrices, "CREATE TABLE heap (product VARCHAR(30), cents INT)", "CREATE TABLE twice (product VARCHAR(30) PRIMARY KEY, cents INT UNIQUE)")
		wantError(t, applyRows(t, db, sqlio.Upsert[price]("heap", "product"), price{}), db.pick("does not match", "no unique", "no primary key"))
		wantError(t, applyRows(t, db, sqlio.Upsert[price]("twice", "product"), price{"a", 1}, price{"b", 1}), db.pick("UNIQUE", "unique", "differs from the key"))
		wantError(t, applyRows(t, db, sqlio.Upsert[price]("prices", "note"), price{}), "no field for the key column")
		wantError(t, applyRows(t, db, sqlio.Upsert[price]("prices"), price{}), "key is missing")
		type optional struct{ Product *string }
		wantError(t, applyRows(t, db, sqlio.Upsert[optional]("prices", "product"), optional{}), "is NULL")
	})
}

func TestUpsertSatisfiesTheSinkContract(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createPrices)
		var prices []price
		for i := range 12 {
			prices = append(prices, price{fmt.Sprint("product ", i), int64(i)})
		}
		sinktest.Check(t, prices, func(testing.TB) sinktest.Place[price] {
			db.exec(t, "DELETE FROM prices")
			return sinktest.Place[price]{
				Sink: func() sink.Sink[price] {
					return sqlio.Sink(db.DB, "prices", sqlio.Upsert[price]("prices", "product"), sqlio.WriteOptions{MaxRows: 4})
				},
				Read: func() ([]price, error) {
					return readAll[price](t, db, sqlio.ReadOptions{Table: "prices", Key: []string{"product"}})
				},
			}
		}, sinktest.Zombies())
	})
}

func TestUpsertWritesAnIdentityKey(t *testing.T) {
	type named struct {
		ID   int64
		Name string
	}
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE names (id INT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name TEXT DEFAULT '')")
	check(t, applyRows(t, db, sqlio.Upsert[named]("names", "id"), named{7, "a"}, named{7, "b"}))
	check(t, applyRows(t, db, sqlio.Upsert[item]("names", "id"), items(7, 8)...))
	if got, err := texts(db.DB, "SELECT id || name FROM names ORDER BY id"); !slices.Equal(got, []string{"7b", "8"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestTimesOfEveryZoneAreReadBack(t *testing.T) {
	type event struct {
		ID       int
		At       time.Time
		Pointer  *time.Time
		Nullable sql.NullTime
	}
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, fmt.Sprintf("CREATE TABLE events (id INT PRIMARY KEY, at %[1]s, pointer %[1]s, nullable %[1]s)", db.pick("DATETIME", "TIMESTAMPTZ", "DATETIME")))
		want := time.Date(2024, 3, 1, 10, 0, 0, 0, time.UTC)
		var events []event
		for id, zone := range []*time.Location{time.UTC, time.FixedZone("CET", 3600), time.FixedZone("+0545", 20700), time.FixedZone("", -12600)} {
			at := want.In(zone)
			events = append(events, event{id, at, &at, sql.NullTime{Time: at, Valid: true}})
		}
		var p model.Pipeline
		sqlio.Write(transforms.Create(&p, events...), db.DB, "events", sqlio.Upsert[event]("events", "id"), sqlio.WriteOptions{})
		_, err := direct.Runner{}.Run(t.Context(), &p)
		check(t, err)
		got, err := readAll[event](t, db, sqlio.ReadOptions{Table: "events", Key: []string{"id"}})
		check(t, err)
		if len(got) != len(events) || slices.ContainsFunc(got, func(e event) bool { return !e.At.Equal(want) || !e.Pointer.Equal(want) || !e.Nullable.Time.Equal(want) }) {
			t.Errorf("got %v", got)
		}
	})
}

func TestUpsertChangesWithOnlyKeyColumnsOfPostgreSQLTypes(t *testing.T) {
	type row struct{ Product, Mood string }
	const id = "d25f41f4-7379-dead-beef-a98811111111"
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TYPE mood AS ENUM ('sad', 'ok')", "CREATE TABLE prices (product UUID, mood mood, PRIMARY KEY (product, mood))")
	var p model.Pipeline
	sqlio.Write(transforms.Create(&p, []transforms.Change[row]{
		{Kind: transforms.Insert, New: row{id, "ok"}},
		{Kind: transforms.Insert, New: row{id, "sad"}},
		{Kind: transforms.Insert, New: row{id, "ok"}},
		{Kind: transforms.Delete, Old: row{id, "sad"}},
	}...), db.DB, "prices", sqlio.UpsertChanges("prices", func(r row) row { return r }, "product", "mood"), sqlio.WriteOptions{})
	_, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
	check(t, err)
	if got, err := texts(db.DB, "SELECT mood FROM prices"); !slices.Equal(got, []string{"ok"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestUpsertChangesDeletesARoundedKey(t *testing.T) {
	type row struct {
		K any
		N int
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 678_900_000, time.UTC)
	everyDialect(t, func(t *testing.T, db testDatabase) {
		keys := map[string]any{"DECIMAL(10, 2)": 1.236, "DECIMAL(10)": "7.5", "DATE": at, "TIMESTAMP(0)": at, "TIMESTAMP(2)": at, "TIME(0)": "03:04:05.6"}
		if db.driver == "pgx" {
			db.exec(t, "CREATE DOMAIN cents AS numeric(10, 2)", "CREATE DOMAIN amount AS cents")
			keys["amount"], keys["real"] = 1.236, 0.1
		}
		for sqlType, key := range keys {
			table := fmt.Sprintf("rounded_%x", sqlType)
			db.exec(t, "CREATE TABLE "+table+" (k "+sqlType+" PRIMARY KEY, n INT)")
			apply := sqlio.UpsertChanges(table, func(n int) row { return row{key, n} }, "k")
			check(t, applyRows(t, db, apply, transforms.Change[int]{Kind: transforms.Insert, New: 1}))
			check(t, applyRows(t, db, apply, transforms.Change[int]{Kind: transforms.Delete, Old: 1}))
			if got, err := texts(db.DB, "SELECT n FROM "+table); err != nil || len(got) > 0 {
				t.Errorf("%s: got %v, %v, want no rows", sqlType, got, err)
			}
		}
	})
}
