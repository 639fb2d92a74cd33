package sqltables_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestRecordsOfFailedRowsHaveTheUnusedColumns(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"note": "fine", "n": 2}`, `{"note": "zero", "n": 0}`)
	table := c.table("t", "note text, n int", ", to_end = true")
	insert := c.table("o", "n int", "") + "INSERT INTO o SELECT 10 / n FROM t;"
	sqljob.Start(t, table+insert).Fails("division by zero", "(unused, 0)")

	collecting := "CREATE TABLE rejected WITH (connector = 'rejected-rows'); SET on_error = 'skip';"
	sqljob.Contains(t, sqljob.Run(t, collecting+table+insert+"SELECT input FROM rejected"), "row (note='zero', n=0) of table t")

	dir := t.TempDir()
	sqljob.Run(t, table+insert, "-state-dir", dir, "-quarantine-after", "1")
	files, err := filepath.Glob(filepath.Join(dir, "set-aside", "*.jsonl"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the quarantine has the files %v: %v", files, err)
	}
	record, err := os.ReadFile(files[0])
	sqljob.Must(t, err)
	sqljob.Contains(t, string(record), "zero'")
}

func TestALaterStatementUsesAnotherColumn(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"a": 1, "b": 2, "c": 3}`, `{"a": 1, "b": 2, "c": "invalid"}`)
	script := c.table("t", "a int, b int, c int, twice AS 2 * b", ", to_end = true, on_error = 'skip'") +
		c.table("o", "a int", "") + "INSERT INTO o SELECT a FROM t; SELECT twice FROM t"
	sqljob.Contains(t, sqljob.Run(t, script), "a row is skipped", "twice\n4\n")
}

// The first record of a schema is converted through JSON, and the others directly.
func TestARejectedAvroRecordHasAllItsFields(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	r := newRegistry(t)
	encode := r.avro("in-value", avroRecord("R", `{"name": "n", "type": ["null", "long"]}, {"name": "extra", "type": "string"},
		{"name": "tags", "type": {"type": "array", "items": "string"}}`))
	for _, n := range []any{1, nil, 1 << 40, 2} {
		c.send(nil, encode(fields{"n": n, "extra": "x", "tags": []any{"a"}}))
	}
	table := c.table("t", "at bigint METADATA FROM 'offset' VIRTUAL, tags text[], n int NOT NULL", r.options("avro")+", to_end = true, on_error = 'skip'")
	sqljob.Contains(t, sqljob.Run(t, table+"SELECT at, n, tags FROM t ORDER BY at"), "at,n,tags\n0,1,{a}\n3,2,{a}\n")

	script := "CREATE TABLE rejected WITH (connector = 'rejected-rows');" + table + c.table("o", "at bigint", "") +
		"INSERT INTO o SELECT at FROM t; SELECT replace(input, '\"', '') AS input FROM rejected"
	sqljob.Contains(t, sqljob.Run(t, script), "{n:null,extra:x,tags:[a]}", "{n:1099511627776,extra:x,tags:[a]}")
}
