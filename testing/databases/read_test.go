package databases_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sourcetest"
)

type item struct{ ID int64 }

func items(ids ...int64) (list []item) {
	for _, id := range ids {
		list = append(list, item{id})
	}
	return list
}

func readAll[T any](t *testing.T, db testDatabase, opts sqlio.ReadOptions) ([]T, error) {
	return direct.Collect(t.Context(), sqlio.Read[T](new(model.Pipeline), db.DB, opts))
}

func TestReadSatisfiesTheSourceContract(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, `CREATE TABLE "Odd ?name" (id BIGINT, "order" VARCHAR(5), PRIMARY KEY ("order", id))`)
		opts := sqlio.ReadOptions{Table: "Odd ?name", Key: []string{"order", "id"}, PageRows: 2}
		sourcetest.Check(t, sqlio.Source[item](db.DB, opts), nil)
		db.exec(t, `INSERT INTO "Odd ?name" VALUES (-9223372036854775807, 'b'), (1, 'b'), (2, ''), (3, 'it''s'), (4, 'b'), (9223372036854775807, 'a')`)
		sourcetest.Check(t, sqlio.Source[item](db.DB, opts), items(-9223372036854775807, 1, 2, 3, 4, 9223372036854775807))
		opts.AssumeStatic = true
		sourcetest.Check(t, sqlio.Source[item](db.DB, opts), items(-9223372036854775807, 1, 2, 3, 4, 9223372036854775807))
	})
}

func TestKeysOfEveryTypeSurviveAPosition(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		for i, c := range thorough.Sample(3, []struct{ kind, values string }{
			{db.pick("DATETIME", "TIMESTAMPTZ", "DATETIME(6)"), "'2024-03-01 10:00:00'|'2024-03-01 10:00:00.000001'|'2024-03-01 10:00:00.5'"},
			{"DATE", "'2024-02-28'|'2024-02-29'|'2024-03-01'"},
			{"DECIMAL(19, 0)", "9007199254740992|9007199254740993|9007199254740994"},
			{"DOUBLE PRECISION", "0.1|0.30000000000000004|0.3"},
			{db.pick("TEXT COLLATE NOCASE", "CHAR(5)", "VARCHAR(5)"), "'a'|'B'|'é'"},
			{db.pick("BLOB", "BYTEA", "VARBINARY(4)"), db.pick("x'00'|x'ff'|x'fffe'", `'\x00'|'\xff'|'\xfffe'`, "x'00'|x'ff'|x'fffe'")},
			{db.pick("TEXT", "UUID", "CHAR(36)"), "'f0000000-0000-4000-8000-000000000001'|'00000000-0000-4000-8000-000000000002'|'a0000000-0000-4000-8000-000000000003'"},
			{db.pick("INT", "NUMERIC", "BIGINT UNSIGNED"), db.pick("1|2|3", "1|2.50|'Infinity'", "1|18446744073709551614|18446744073709551615")},
		}) {
			t.Run(c.kind, func(t *testing.T) {
				table := fmt.Sprint("keys", i)
				db.exec(t, fmt.Sprintf("CREATE TABLE %s (id INT, k %s PRIMARY KEY)", table, c.kind))
				for id, value := range strings.Split(c.values, "|") {
					db.exec(t, fmt.Sprintf("INSERT INTO %s VALUES (%d, %s)", table, id, value))
				}
				sourcetest.Check(t, sqlio.Source[item](db.DB, sqlio.ReadOptions{Table: table, Key: []string{"k"}, PageRows: 1}), items(0, 1, 2))
			})
		}
	})
}

func TestColumnsMapToFields(t *testing.T) {
	type customer struct {
		item
		FullName string
		Note     *string
		Score    sql.Null[int64] `db:"points"`
		Joined   time.Time
		Derived  int `db:"-"`
	}
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE customers (unused INT, id INT, full_name TEXT, note TEXT, points INT, joined TIMESTAMP)",
			"INSERT INTO customers VALUES (0, 1, 'Ann', 'new', NULL, '2024-03-01 10:00:00'), (0, 2, 'Bob', NULL, 7, '2024-03-02 10:00:00'), (0, 3, '', '', 0, '2024-03-02 10:00:00')")
		got, err := readAll[customer](t, db, sqlio.ReadOptions{Query: "SELECT * FROM customers WHERE id < 3 -- a comment", Key: []string{"ID"}})
		check(t, err)
		if len(got) != 2 || got[0].FullName != "Ann" || *got[0].Note != "new" || got[0].Score.Valid || got[0].Joined.Day() != 1 ||
			got[1].ID != 2 || got[1].Note != nil || got[1].Score.V != 7 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestReadRejectsInputThatWouldLoseRows(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE things (id INT, repeated INT, optional INT, folded "+db.pick("TEXT COLLATE NOCASE", "NUMERIC", "VARCHAR(5)")+")",
			"INSERT INTO things VALUES (1, 1, 1, "+db.pick("'a'", "1.0", "'a'")+"), (2, 1, NULL, "+db.pick("'A'", "1.00", "'A'")+")")
		for _, c := range []struct {
			opts sqlio.ReadOptions
			want string
		}{
			{sqlio.ReadOptions{Table: "things", Key: []string{"repeated"}}, "several rows have the same values"},
			{sqlio.ReadOptions{Table: "things", Key: []string{"repeated"}, PageRows: 1}, "several rows have the same values"},
			{sqlio.ReadOptions{Table: "things", Key: []string{"folded"}, PageRows: 1}, "several rows have the same values"},
			{sqlio.ReadOptions{Table: "things", Key: []string{"optional"}}, "a row has NULL"},
			{sqlio.ReadOptions{Table: "things", Key: []string{"missing"}}, `"missing" matches 0 of the columns`},
			{sqlio.ReadOptions{Table: "things; DROP TABLE things", Key: []string{"id"}}, "listing the columns"},
			{sqlio.ReadOptions{Query: "SELECT repeated FROM things;", Key: []string{"repeated"}}, "field ID of"},
			{sqlio.ReadOptions{Query: "SELECT optional AS id, id AS k FROM things", Key: []string{"k"}}, "use a pointer or sql.Null field"},
		} {
			_, err := readAll[item](t, db, c.opts)
			wantError(t, err, c.want)
		}
	})
}

func TestSecretsStayOutOfDescriptionsAndErrors(t *testing.T) {
	for driver, dsn := range map[string]string{"pgx": "postgres://u:hunter2@/db?host=" + t.TempDir(), "mysql": "u:hunter2@unix(" + t.TempDir() + "/none)/db"} {
		src := sqlio.Source[item](connect(t, driver, dsn).DB, sqlio.ReadOptions{Query: "SELECT * FROM remote('hunter2')", Key: []string{"id"}})
		_, err := src.Splits(t.Context(), 1)
		if text := fmt.Sprint(src, src.(source.Described).Describe(), err); err == nil || strings.Contains(text, "hunter2") {
			t.Errorf("%s: %s", driver, text)
		}
	}
}

func TestCursorsDoNotDependOnSessionSettings(t *testing.T) {
	db := newDatabase(t, "pgx")
	hidden := newDatabase(t, "pgx") // a schema outside the search path of db
	hidden.exec(t, "CREATE EXTENSION citext")
	schema, err := texts(hidden.DB, "SELECT current_schema()")
	check(t, err)
	citext := schema[0] + ".citext"
	db.exec(t, "CREATE DOMAIN moment AS timestamptz", "CREATE DOMAIN email AS "+citext, "CREATE TYPE mood AS ENUM ('sad', 'ok', 'glad')", "CREATE DOMAIN temper AS mood")
	odd := connect(t, "pgx", db.dsn+"&datestyle=SQL,DMY&timezone=Asia/Kolkata&extra_float_digits=0")
	const times = "'2024-03-01 10:00Z'|'2024-03-01 11:00Z'|'infinity'"
	create := func(t *testing.T, kind, values string) sqlio.ReadOptions {
		db.exec(t, "DROP TABLE IF EXISTS keys", "CREATE TABLE keys (id INT, tie INT DEFAULT 0, k "+kind+")")
		for id, value := range strings.Split(values, "|") {
			db.exec(t, fmt.Sprintf("INSERT INTO keys (id, k) VALUES (%d, %s)", id, value))
		}
		return sqlio.ReadOptions{Query: "SELECT * FROM keys -- " + kind, Key: []string{"k"}, PageRows: 1}
	}
	for _, c := range thorough.Sample(3, [][2]string{
		{"timestamptz", times}, {"moment", times}, {"date", "'0044-03-15 BC'|'2024-01-02'|'2024-02-01'"},
		{"float8", "0.3|0.30000000000000004|'NaN'"}, {"float4", "1.0000001|1.0000002|'-Infinity'"},
		{citext, "'a'|'B'|'c'"}, {"email", "'a'|'B'|'c'"}, {"mood", "'sad'|'ok'|'glad'"}, {"temper", "'sad'|'ok'|'glad'"}, {"bit(2)", "'00'|'01'|'10'"},
	}) {
		t.Run(c[0], func(t *testing.T) {
			opts := create(t, c[0], c[1])
			for _, opts.Key = range [][]string{{"k"}, {"tie", "k", "id"}} {
				sourcetest.Check(t, sqlio.Source[item](odd.DB, opts), items(0, 1, 2))
			}
		})
	}
	t.Run("a position moves to a session with other settings", func(t *testing.T) {
		opts := create(t, "date", "'2024-01-02'|'2024-01-03'")
		poll := sqlio.PollOptions{Query: opts.Query, Column: "k", Delay: -1, AssumeShortTransactions: true}
		before, after := newPoller(t, odd, poll), newPoller(t, db, poll)
		before.advance(time.Second, 0, 1)
		db.exec(t, "INSERT INTO keys VALUES (2, 0, '2024-01-04')")
		after.open(before.Position())
		after.advance(time.Second, 2)
	})
	t.Run("another type with an inexact text is rejected", func(t *testing.T) {
		opts := create(t, "float8[]", "'{0.3}'|'{0.30000000000000004}'|'{1}'")
		_, err := readAll[item](t, odd, opts)
		wantError(t, err, "extra_float_digits=3")
		sourcetest.Check(t, sqlio.Source[item](connect(t, "pgx", db.dsn+"&extra_float_digits=3").DB, opts), items(0, 1, 2))
	})
}
