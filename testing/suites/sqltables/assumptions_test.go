package sqltables_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestAnAmbiguousDebeziumEventStopsTheJobUntilAnOptionSettlesIt(t *testing.T) {
	t.Parallel()
	event := func(op, rows string) string {
		return fmt.Sprintf(`{"seat":"a"}|{"op":%q,"source":{"connector":"mysql","gtid":"g"},%s}`, op, rows)
	}
	onMySQL := []string{event("c", `"after":{"seat":"a","id":1}`), event("c", `"after":{"seat":"a","id":2}`), event("d", `"before":{"seat":"a","id":1}`)}
	const complete = "assume_complete_events = true"
	for name, test := range map[string]struct {
		records             []string
		cause, remedy, want string
	}{
		"another row":   {seatEvents("", "3:>a", "2:a>"), "table t: seat = a", complete, "a3"},
		"an older row":  {seatEvents("", "1:>a", "2:>a", "2:a>", "3:x>y"), "left its key to an older one", complete, "a1 y3"},
		"no former row": {[]string{`{"op":"u","after":{"seat":"a","id":1}}`}, "neither a record key nor its former row", "assume_stable_keys = true", "a1"},
		"shared, MySQL": {onMySQL, "seem to share a record key", "unique_record_keys = false", "a2"},
		"unique, MySQL": {onMySQL, "seem to share a record key", "unique_record_keys = true", "-"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.produce(test.records...)
			sqljob.Start(t, c.seats(skipsToEnd)+allSeats).Fails(test.cause, test.remedy)
			sqljob.Equal(t, sqljob.Run(t, c.seats(skipsToEnd+", "+test.remedy)+allSeats), "seats\n"+test.want+"\n")
		})
	}
}

func TestSignsOfATruncateRaiseAWarning(t *testing.T) {
	t.Parallel()
	event := func(op string, transaction int, row string) string {
		return fmt.Sprintf(`{"id":1}|{"op":%q,%s%s}`, op, inTransaction(transaction), row)
	}
	c := newCluster(t)
	c.produce(event("c", 1, `"after":{"id":1,"v":1}`), event("c", 2, `"after":{"id":1,"v":2}`), event("d", 3, `"before":{"id":1,"v":2}`))
	read := func(options string) string {
		return sqljob.Run(t, c.table("t", "id int PRIMARY KEY, v int", ", format = 'debezium', to_end = true"+options)+"SELECT * FROM t")
	}
	sqljob.Contains(t, read(""), "the other rows of that TRUNCATE", "changes-ambiguous")
	sqljob.Lacks(t, read(completeEvents), "WARN")
}

func TestAStoredJobResumesWithAnAssumption(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	c.produce(seatEvents("", "1:>a")...)
	job := sqljob.Serve(t, c.seats("")+seatsView, dir)
	awaitSeats(job, "a1")
	job.Stop()

	c.produce(seatEvents("", "2:>a", "2:a>", "3:>c")...)
	sqljob.Serve(t, c.seats("")+seatsView, dir).Fails("assume_complete_events = true")
	const all = ", assume_complete_events = true, assume_ordered_timestamps = true, assume_stable_keys = true"
	awaitSeats(sqljob.Serve(t, c.seats(all)+seatsView, dir), "a1 c3")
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
