package icebergio_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/io/icebergio/icebergtable"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// runSQL runs a script in which stock is a stream of the given rows, and latest is an updating table of them by ID.
func runSQL(o icebergio.WriteOptions, sql string, stock ...item) error {
	var p model.Pipeline
	rows := transforms.Create(&p, stock...)
	latest := transforms.Table(transforms.Map(rows, func(v item) model.KV[int64, item] { return model.KVOf(v.ID, v) }))
	streamsql.Script(&p, sql, icebergtable.Connector(o.Catalog), streamsql.From("stock", rows), streamsql.From("latest", latest))
	_, err := direct.Runner{Parallelism: 1}.Run(ctx, &p) // one task, so that the rows stay in order
	return err
}

func TestSQLMirrorsByPrimaryKey(t *testing.T) {
	const sql = `
CREATE TABLE totals (shelf text PRIMARY KEY, n bigint)
WITH (connector = 'iceberg', table = 'shop.items', partition_by = 'bucket(4, shelf), n', commit_interval = '5 minutes', properties = 'format-version=3, owner = me');
INSERT INTO totals SELECT shelf, count(*) FROM latest GROUP BY shelf`
	o := newOptions(t)
	check(runSQL(o, sql, item{1, "c"}, item{2, "b"}, item{3, "a"}, item{1, "a"}))
	wantRows(t, o, `{"n":1,"shelf":"b"}`, `{"n":2,"shelf":"a"}`)

	// A new job would keep the row of shelf b, which its result lacks.
	if err := runSQL(o, sql, item{1, "a"}); err == nil || !strings.Contains(err.Error(), "ownership = 'shared'") {
		t.Errorf("got error %v, want one that asks for the ownership", err)
	}
	check(runSQL(o, strings.Replace(sql, "WITH (", "WITH (ownership = 'shared', ", 1), item{1, "a"}))
	wantRows(t, o, `{"n":1,"shelf":"a"}`, `{"n":1,"shelf":"b"}`)
	if m := load(o).Metadata(); m.Version() != 3 || m.Properties()["owner"] != "me" || m.PartitionSpecByID(0).NumFields() != 2 {
		t.Errorf("version %d, properties %v, spec %v", m.Version(), m.Properties(), m.PartitionSpec())
	}
}

// sqlTypes writes a row with a value of each type, and a row without the optional columns.
func sqlTypes(o icebergio.WriteOptions, key string) {
	check(runSQL(o, fmt.Sprintf(`
SET timezone = 'Asia/Tokyo';
CREATE TABLE t (id int %s, ok boolean, small smallint, r real, d double precision, price numeric(5,2), wide numeric(38,18), born date,
  wall timestamp, instant timestamptz, name text, doc jsonb, parts struct(size numeric(3,1), seen timestamptz)[])
WITH (connector = 'iceberg', table = 'shop.items', partition_by = 'wide, day(instant)');
INSERT INTO t SELECT id, true, 7, 0.5, 0.1, 1.5, -12345678901.5, '1969-12-31', '1970-01-01 00:00:01', '1970-01-01 09:00:02', shelf, 'null',
  '[{"size": 2, "seen": "1970-01-01 09:00:03"}, null, {}]' FROM stock`, key), item{1, "é"}))
	check(runSQL(o, `CREATE TABLE t (id int `+key+`) WITH (connector = 'iceberg', table = 'shop.items'); INSERT INTO t SELECT id FROM stock`, item{ID: 2}))
}

func TestSQLTypes(t *testing.T) {
	for _, key := range []string{"", "PRIMARY KEY"} {
		o := newOptions(t)
		sqlTypes(o, key)
		wantRows(t, o,
			`{"born":"1969-12-31","d":0.1,"doc":"null","id":1,"instant":"1970-01-01T00:00:02Z","name":"é","ok":true,"parts":[{"seen":"1970-01-01T00:00:03Z","size":"2"},null,{"seen":null,"size":null}],"price":"1.5","r":0.5,"small":7,"wall":"1970-01-01T00:00:01","wide":"-12345678901.5"}`,
			`{"born":null,"d":null,"doc":null,"id":2,"instant":null,"name":null,"ok":null,"parts":null,"price":null,"r":null,"small":null,"wall":null,"wide":null}`)
	}
}

func TestSQLMistakesAndTheirRemedies(t *testing.T) {
	const valid = `CREATE TABLE t (shelf text PRIMARY KEY, n numeric(38,2)) WITH (connector = 'iceberg', ownership = 'shared', table = 'shop.items');
INSERT INTO t SELECT shelf, count(*) FROM latest GROUP BY shelf`
	o := newOptions(t)
	for want, edit := range map[string][2]string{
		"declare its PRIMARY KEY":              {"PRIMARY KEY", ""},
		"declare a type such as numeric(38,2)": {"numeric(38,2)", "numeric"},
		"interval, which Iceberg lacks":        {"38,2)", "38,2), i interval"},
		"needs the option table":               {", table = 'shop.items'", ""},
		"needs a namespace":                    {"shop.", ""},
		`PartitionBy field "day(n)"`:           {"items'", "items', partition_by = 'day(n)'"},
		`property "x" has no value`:            {"items'", "items', properties = 'x'"},
		"cannot read":                          {"FROM latest", "FROM t"},
	} {
		sql := strings.Replace(strings.Replace(valid, edit[0], edit[1], 1), "INTO t", "INTO t (shelf, n)", 1)
		wantError(t, runSQL(o, sql), want)
	}
	check(runSQL(o, strings.Replace(valid, "38,2", "19,2", 1), item{1, "a"}))
	wantError(t, runSQL(o, strings.Replace(valid, "count(*)", "count(*) * 1e20", 1), item{1, "a"}), "exceeds decimal(19, 2)")
	wider := strings.NewReplacer("38,2)", "38,2), note text", "count(*)", "count(*), 'new'").Replace(valid)
	wantError(t, runSQL(o, wider), "AddColumns")
	check(runSQL(o, strings.Replace(wider, "items'", "items', add_columns = true", 1), item{1, "b"}))
	wantRows(t, o, `{"n":"1","note":"new","shelf":"b"}`, `{"n":"1","note":null,"shelf":"a"}`)
}
