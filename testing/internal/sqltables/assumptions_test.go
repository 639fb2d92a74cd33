package sqltables_test

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestDoubtfulDebeziumEventsAreLogged(t *testing.T) {
	t.Parallel()
	event := func(op string, transaction int, rows string) string {
		return fmt.Sprintf(`{"id":1}|{"op":%q,%s%s}`, op, inTransaction(transaction), rows)
	}
	insert := func(transaction int, v string) string { return event("c", transaction, `"after":{"id":1,"v":`+v+`}`) }
	remove := func(transaction int, v string) string { return event("d", transaction, `"before":{"id":1,"v":`+v+`}`) }
	type input struct {
		column, options string
		records         []string
	}
	shared := []string{insert(1, "1"), insert(2, "2"), remove(2, "1")}
	for warning, c := range map[string]struct{ doubtful, right input }{
		"the other rows of that TRUNCATE": {input{"int", "", []string{insert(1, "1"), insert(2, "2"), remove(3, "2")}}, input{"int", "", shared}},
		"REPLICA IDENTITY FULL":           {input{"int", "", []string{insert(1, "1"), insert(2, "2"), remove(2, "null")}}, input{"int", "", shared}},
		"unique_record_keys = false": {
			input{"int", ", unique_record_keys = true", shared},
			input{"int", ", unique_record_keys = true", []string{insert(1, "1"), remove(1, "1")}},
		},
		"neither a record key nor its former row": {
			input{"int", "", []string{`{"op":"u","after":{"id":1,"v":1}}`}},
			input{"int", "", []string{event("u", 1, `"after":{"id":1,"v":1}`)}},
		},
		"an event lacks a column": {
			input{"int", "", []string{insert(1, "1"), event("u", 2, `"after":{"id":1,"renamed":1}`)}},
			input{"int", "", []string{insert(1, "null")}},
		},
		"a decimal has no scale": {
			input{"numeric(6,2)", ", decimal_handling = 'precise'", []string{insert(1, `"BAg="`)}},
			input{"numeric(6,2)", ", decimal_handling = 'string'", []string{insert(1, `"10.32"`)}},
		},
		"a number is rounded": {input{"numeric(6,2)", "", []string{insert(1, "0.0049")}}, input{"numeric(6,4)", "", []string{insert(1, "0.0049")}}},
		"early in 1970": {
			input{"timestamp", ", time_unit = 'microseconds'", []string{insert(1, "1767225600000")}},
			input{"timestamp", ", time_unit = 'milliseconds'", []string{insert(1, "1767225600000")}},
		},
	} {
		read := func(in input) string {
			c := newCluster(t)
			c.produce(in.records...)
			return sqljob.Run(t, c.table("t", "id int PRIMARY KEY, v "+in.column, ", format = 'debezium', to_end = true"+in.options)+"SELECT * FROM t")
		}
		sqljob.Contains(t, read(c.doubtful), warning)
		sqljob.Lacks(t, read(c.right), "WARN")
	}
}

func TestDoubtfulRecordsAreLoggedWhenWritten(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	insert := c.table("o", "n int, at timestamptz METADATA FROM 'timestamp'", "") + "INSERT INTO o VALUES "
	sqljob.Contains(t, sqljob.Run(t, insert+"(1, '2026-01-01 00:00:00.0011')"), "rounded down", "column=at")
	sqljob.Lacks(t, sqljob.Run(t, insert+"(1, '2026-01-01 00:00:00.001')"), "rounded down")

	r.avro("out-value", avroRecord("R", `{"name": "n", "type": ["null", "string", "int", "long"]}`))
	insert = c.table("o", "n bigint", r.options("avro")) + "INSERT INTO o VALUES "
	sqljob.Contains(t, sqljob.Run(t, insert+"(1)"), "several branches", "column=n")
	sqljob.Lacks(t, sqljob.Run(t, insert+"(5000000000), (NULL)"), "several branches")
}
