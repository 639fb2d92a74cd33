package clickhousetable_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/internal/testutil/manual"
	"github.com/millrace/millrace/io/tables/clickhousetable"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

type order struct {
	ID    int
	Shop  string
	Price streamsql.Decimal
	Note  *string
	At    time.Time
}

func run(t *testing.T, sql string, opts ...streamsql.TableOption) error {
	t.Setenv("CLICKHOUSE_PASSWORD", ch.Password)
	var p model.Pipeline
	at := time.Date(2024, 1, 2, 3, 4, 5, 0, time.UTC)
	orders := transforms.Create(&p, order{1, "a", "1.25", nil, at}, order{2, "b", "2.25", new("gift"), at}, order{3, "a", "3.50", nil, at})
	streamsql.Script(&p, sql, clickhousetable.Connector(), streamsql.From("orders", orders, opts...))
	return direct.Run(t.Context(), &p)
}

func with(table string) string {
	return fmt.Sprintf(` WITH (connector = 'clickhouse', url = '%s', table = '%s', user = 'default', password = env('CLICKHOUSE_PASSWORD'), max_rows = 2, at_least_once = true);`, ch.URL(), table)
}

func TestAppend(t *testing.T) {
	table := ch.Create(t, ch.Appended(t, "id Int64, price Decimal(9, 2), note Nullable(String), at DateTime('UTC'), day Date, large UInt8", "ORDER BY id"))
	err := run(t, `SET timezone = 'America/New_York';
		CREATE TABLE copy (id bigint, price numeric(9, 2), note text, at timestamptz, day date, large boolean)`+with(table)+`
		INSERT INTO copy SELECT id, price, note, at, at::date, price > 2 FROM orders WHERE id < 3`)
	want := "1\t1.25\t\\N\t2024-01-02 03:04:05\t2024-01-01\t0\n2\t2.25\tgift\t2024-01-02 03:04:05\t2024-01-01\t1"
	if got := ch.Must(t, "SELECT * FROM "+table+" ORDER BY id"); err != nil || got != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestThePageMirrorsATable(t *testing.T) {
	page := manual.Read(t, "connectors/clickhouse.md")
	definition := page.Block("sql", 1)
	if ch.IsOld(t) {
		definition = manual.Replace(t, definition, "(version, is_deleted)", "(version)")
	}
	ch.Must(t, definition)
	t.Cleanup(func() { ch.Must(t, "DROP TABLE single") })

	script := manual.Replace(t, page.Block("sql", 0), "http://localhost:8123", ch.URL())
	if ch.IsOld(t) {
		script = manual.Replace(t, script, "user =", "at_least_once = true, user =")
	}
	err := run(t, script, streamsql.PrimaryKey("id"))
	if got := ch.Must(t, page.Find("then `(SELECT .*)` returns")); err != nil || got != "b\t1" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestUnlistedColumnsHaveTheirDefaults(t *testing.T) {
	const columns = "status String DEFAULT 'new', id Int64, note Nullable(String) DEFAULT 'none', doc String"
	for key, definition := range map[string]string{"": ch.Appended(t, columns, "ORDER BY id"), "PRIMARY KEY": ch.Mirrored(t, columns, "ORDER BY id")} {
		table := ch.Create(t, definition)
		err := run(t, `CREATE TABLE copy (status text NOT NULL, id bigint `+key+`, note text, doc jsonb)`+with(table)+`
			INSERT INTO copy (doc, id) SELECT '[1]'::jsonb, id FROM orders WHERE id = 1`)
		if got := ch.Must(t, "SELECT status, id, note, doc FROM "+table); err != nil || got != "new\t1\tnone\t[1]" {
			t.Errorf("%q: got %q, %v", key, got, err)
		}
	}
}

func TestJSONKeepsItsTextInAString(t *testing.T) {
	table := ch.Create(t, ch.Mirrored(t, "doc String, copy Nullable(String), n Int64", "ORDER BY doc"))
	err := run(t, `CREATE TABLE docs (doc jsonb PRIMARY KEY, copy jsonb, n jsonb)`+with(table)+`
		INSERT INTO docs SELECT (CASE id WHEN 1 THEN '"12"' WHEN 2 THEN '12' ELSE '{"a": ["b"]}' END)::jsonb,
			(CASE id WHEN 1 THEN 'null' WHEN 2 THEN NULL ELSE 'true' END)::jsonb, id::text::jsonb FROM orders`)
	want := `"12"` + "\tnull\t1\n12\t\\N\t2\n" + `{"a":["b"]}` + "\ttrue\t3"
	if got := ch.Must(t, "SELECT doc, copy, n FROM "+table+" FINAL ORDER BY n"); err != nil || got != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestJSONInAndAsAnArray(t *testing.T) {
	table := ch.Create(t, ch.Appended(t, "docs Array(String), words Array(String)", "ORDER BY docs"))
	err := run(t, `CREATE TABLE docs (docs jsonb[], words jsonb)`+with(table)+`
		INSERT INTO docs SELECT ARRAY['"12"'::jsonb, '12'::jsonb], '["12"]'::jsonb FROM orders WHERE id = 1`)
	if got := ch.Must(t, "SELECT * FROM "+table); err != nil || got != `['"12"','12']`+"\t['12']" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestANullArrayIsRejected(t *testing.T) {
	table := ch.Create(t, ch.Appended(t, "ids Array(Int64)", "ORDER BY ids"))
	insert := `CREATE TABLE lists (ids bigint[])` + with(table) + `INSERT INTO lists SELECT %s FROM orders WHERE id = 1`
	const ids = "CASE WHEN id > 1 THEN ARRAY[id] END"
	if err := run(t, fmt.Sprintf(insert, ids)); err == nil || !strings.Contains(err.Error(), "use coalesce") {
		t.Errorf("got %v", err)
	}
	err := run(t, fmt.Sprintf(insert, "coalesce("+ids+", ARRAY[]::bigint[])"))
	if got := ch.Must(t, "SELECT * FROM "+table); err != nil || got != "[]" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestAnOffsetWithSeconds(t *testing.T) {
	table := ch.Create(t, ch.Appended(t, "at DateTime('UTC')", "ORDER BY at"))
	err := run(t, `SET timezone = 'Africa/Monrovia';
		CREATE TABLE times (at timestamptz)`+with(table)+`
		INSERT INTO times SELECT '1971-06-01 12:00:00+00'::timestamptz FROM orders WHERE id = 1`)
	if got := ch.Must(t, "SELECT * FROM "+table); err != nil || got != "1971-06-01 12:00:00" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestMistakes(t *testing.T) {
	const local, insert = "url = 'http://localhost:26299'", "INSERT INTO t SELECT id FROM orders"
	for _, c := range [][4]string{
		{"", local, insert, "declare its PRIMARY KEY"},
		{"PRIMARY KEY", local + ", password = 'hunter2'", insert, "is a secret"},
		{"PRIMARY KEY", "url = 'http://me:hunter2@localhost:26299'", insert, "has credentials"},
		{"PRIMARY KEY", "url = 'localhost:26299'", insert, "not a valid http"},
		{"PRIMARY KEY", "user = 'me'", insert, "needs the option url"},
		{"PRIMARY KEY", local, "INSERT INTO t SELECT id FROM t", "cannot read"},
	} {
		err := run(t, fmt.Sprintf("CREATE TABLE t (id bigint %s) WITH (connector = 'clickhouse', %s);\n%s", c[0], c[1], c[2]), streamsql.PrimaryKey("id"))
		if err == nil || !strings.Contains(err.Error(), c[3]) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", c[3], err)
		}
	}
}
