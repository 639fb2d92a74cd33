package sqltables_test

import (
	"fmt"
	"strings"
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

func TestADoubtfulDebeziumValueStopsTheJobUntilAnOptionSettlesIt(t *testing.T) {
	t.Parallel()
	const lenient = ", lenient_columns = 'v'"
	for name, test := range map[string]struct{ column, member, options, cause, remedy, want string }{
		"Base64":  {"numeric(10,2)", `"v":"1234"`, "", "both as digits and as Base64", ", decimal_handling = 'precise'", "-26588.24"},
		"digits":  {"numeric(10,2)", `"v":"1234"`, "", "both as digits and as Base64", ", decimal_handling = 'string'", "1234.00"},
		"renamed": {"int", `"renamed":1`, "", "the event lacks the column", lenient, ""},
		"months":  {"interval", `"v":2629800000000`, "", "interval.handling.mode", lenient, "730:30:00"},
		"null":    {"jsonb", `"v":"null"`, "", "the JSON document null", lenient, ""},
		"unit":    {"timestamp", `"v":1767225600000`, ", time_unit = 'microseconds'", "early in 1970", ", time_unit = 'v milliseconds'", "2026-01-01 00:00:00"},
		"1970":    {"timestamp", `"v":1767225600000`, ", time_unit = 'microseconds'", "early in 1970", ", time_unit = 'v microseconds'", "1970-01-21 10:53:45.6"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.produce(`{"id":1}|{"op":"c","after":{"id":1,` + test.member + `}}`)
			script := func(options string) string {
				return c.table("t", "id int PRIMARY KEY, v "+test.column, ", format = 'debezium'"+skipsToEnd+options) + "SELECT * FROM t"
			}
			option, _, _ := strings.Cut(test.remedy[2:], " ")
			sqljob.Start(t, script(test.options)).Fails("offset 0", "column v", test.cause, option)
			sqljob.Equal(t, sqljob.Run(t, script(test.remedy)), "id,v\n1,"+test.want+"\n")
		})
	}
}

func TestAStoredJobResumesAfterItsSourceDropsAColumn(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	script := func(options string) string {
		return c.table("t", "id int PRIMARY KEY, v int, unused int", ", format = 'debezium'"+options) + "CREATE MATERIALIZED VIEW v AS SELECT id, v FROM t"
	}
	c.produce(`{"id":1}|{"op":"c","after":{"id":1,"v":7}}`)
	job := sqljob.Serve(t, script(""), dir)
	job.AwaitRow("v/1", `{"id":1,"v":7}`)
	job.Stop()

	c.produce(`{"id":2}|{"op":"c","after":{"id":2}}`)
	sqljob.Serve(t, script(""), dir).Fails("lenient_columns = 'v'")
	job = sqljob.Serve(t, script(", lenient_columns = 'v'"), dir)
	job.AwaitRow("v/2", `{"id":2,"v":null}`)
	job.AwaitRow("v/1", `{"id":1,"v":7}`)
}

func TestDeclaredTypesAndOptionalFieldsAreQuiet(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"id":1}|{"op":"c","after":{"id":1,"v":0.126,"doc":"{\"a\": 1}"}}`)
	table := c.table("t", "id int PRIMARY KEY, v numeric(6,2), doc jsonb", ", format = 'debezium', to_end = true")
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT v, doc->>'a' AS a FROM t"), "v,a\n0.13,1\n")

	c = newCluster(t)
	c.produce(`{"name": "a"}`, `{"name": "b", "note": "x"}`)
	sqljob.Equal(t, sqljob.Run(t, c.table("t", "note text", ", to_end = true")+"SELECT count(note) FROM t"), "count\n1\n")
}
