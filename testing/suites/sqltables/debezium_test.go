package sqltables_test

import (
	"fmt"
	"math/big"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestDebeziumTypesWithASchema(t *testing.T) {
	t.Parallel()
	const decimal = `"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "4"}`
	named := func(name string) string { return `"type": "int64", "name": "io.debezium.time.` + name + `"` }
	cases := []typeCase[string]{
		{named("Date"), "date PRIMARY KEY", "20000", "2024-10-04"},
		{named("Timestamp"), "timestamp", "1529507596945", "2018-06-20 15:13:16.945"},
		{named("MicroTimestamp"), "timestamp", "-1", "1969-12-31 23:59:59.999999"},
		{named("NanoTimestamp"), "timestamp", "1529507596945104100", "2018-06-20 15:13:16.945104"},
		{named("MicroTimestamp"), "bigint", "5", "5"},
		{named("MicroTime"), "interval", "-3600000001", "-01:00:00.000001"},
		{named("Time"), "time", "3600001", "01:00:00.001"},
		{named("MicroTime"), "time", "86400000000", "24:00:00"},
		{`"type": "int16"`, "boolean", "1", "true"},
		{`"type": "int16"`, "boolean", "0", "false"},
		{`"type": "bytes"`, "bytea", `"AP8="`, `\x00ff`},
		{named("MicroDuration"), "interval", "90000000000", "25:00:00"},
		{named("Interval"), "interval", `"P1Y2M3DT4H5M6.78S"`, "1 year 2 mons 3 days 04:05:06.78"},
		{named("ZonedTimestamp"), "timestamptz", `"0001-01-01T00:00:00.000000Z"`, "0001-01-01 00:00:00+00"},
		{decimal, "numeric", `"BAg="`, "0.1032"},
		{decimal, "numeric(10,2)", `"1234"`, "-265.88"},
		{decimal, "numeric", "1.5", "1.5"},
		{decimal, "text", `"BAg="`, "BAg="},
		{`"type": "string"`, "numeric", `"1234"`, "1234"},
		{`"type": "struct"`, "numeric", `{"scale": -2, "value": "/w=="}`, "-100"},
		{`"type": "string", "name": "io.debezium.data.Json"`, "jsonb", `"{\"a\": 1}"`, `{"a": 1}`},
		{`"type": "array", "items": {` + decimal + `}`, "numeric[]", `["AQ==", null]`, "{0.0001,NULL}"},
	}
	var schemaFields, members []string
	for i, c := range cases {
		schemaFields = append(schemaFields, fmt.Sprintf(`{"field": "c%d", %s}`, i, c.schema))
		members = append(members, fmt.Sprintf(`"c%d": %s`, i, c.value))
	}
	key := func(day string) string {
		return `{"schema": {"fields": [` + schemaFields[0] + `]}, "payload": {"c0": ` + day + `}}|`
	}
	event := `{"schema": {"fields": [{"field": "after", "fields": [` + strings.Join(schemaFields, ",") + `]}]},
		"payload": {"op": "c", "after": {` + strings.Join(members, ",") + `}}}`

	c := newCluster(t)
	c.produce(key("20000")+event, key("1")+strings.Replace(event, "20000", "1", 1), key("1"))
	columns, want := columnsOf(cases)
	sqljob.Equal(t, rowsOf(t, c.table("t", columns, ", format = 'debezium', to_end = true")+"SELECT * FROM t"), want)
}

func TestDebeziumTypesWithoutASchema(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"id": 1}|{"op": "c", "after": {"id": 1, "day": 1, "at": 1000000, "seen": 1000, "tax": "BAg=", "digits": "1234", "old": -79063200000000000, "free": {"scale": 1, "value": "Dw=="}}}`)
	query := func(columns, options string) string {
		return c.table("t", "id int PRIMARY KEY, "+columns, ", format = 'debezium', to_end = true"+options) + "SELECT * FROM t"
	}
	sqljob.Start(t, query("at timestamp", "")).Fails("column at", "time_unit = 'microseconds'")
	sqljob.Start(t, query("at timestamp", ", time_unit = 'ta milliseconds'")).Fails("names column ta")
	sqljob.Start(t, query("tax numeric(4,4)", "")).Fails("column tax", "decimal_handling = 'precise'")
	sqljob.Start(t, query("tax numeric", ", decimal_handling = 'precise'")).Fails("does not give the scale", "numeric(precision, scale)")
	sqljob.Equal(t, sqljob.Run(t, query("digits numeric", ", decimal_handling = 'string'")), "id,digits\n1,1234\n")

	sqljob.Start(t, query("seen time", "")).Fails("column seen", "time_unit")
	sqljob.Equal(t, sqljob.Run(t, query("old timestamp, seen time, at interval", ", time_unit = 'nanoseconds'")), "id,old,seen,at\n1,1967-06-30 22:00:00,00:00:00.000001,00:00:01\n")

	all := query("day date, at timestamp, seen timestamp, tax numeric(4,4), free numeric", ", decimal_handling = 'precise', time_unit = 'microseconds, seen milliseconds'")
	sqljob.Equal(t, rowsOf(t, all), "id,day,at,seen,tax,free\n1,1970-01-02,1970-01-01 00:00:01,1970-01-01 00:00:01,0.1032,1.5\n")
}

func TestDebeziumInAvro(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	key := r.avro("in-key", avroRecord("db.Key", `{"name": "id", "type": "int"}`))
	row := avroRecord("Value", `{"name": "id", "type": "int"},
		{"name": "at", "type": {"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}},
		{"name": "infinite", "type": {"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}, "default": 9223372036825200000},
		{"name": "seen", "type": {"type": "long", "connect.name": "org.apache.kafka.connect.data.Timestamp", "logicalType": "timestamp-millis"}, "default": 1000},
		{"name": "day", "type": [{"type": "int", "connect.default": 0, "connect.name": "org.apache.kafka.connect.data.Date", "logicalType": "date"}, "null"], "default": 0},
		{"name": "tax", "type": {"type": "bytes", "scale": 2, "precision": 5, "connect.name": "org.apache.kafka.connect.data.Decimal", "logicalType": "decimal"}},
		{"name": "free", "type": {"type": "record", "name": "VariableScaleDecimal", "namespace": "io.debezium.data", "connect.name": "io.debezium.data.VariableScaleDecimal",
			"fields": [{"name": "scale", "type": "int"}, {"name": "value", "type": "bytes"}]}},
		{"name": "ancient", "type": {"type": "string", "connect.name": "io.debezium.time.ZonedTimestamp"}, "default": "0001-01-01T00:00:00.000000Z"},
		{"name": "doc", "type": {"type": "string", "connect.name": "io.debezium.data.Json"}}`)
	event := r.avro("in-value", avroRecord("db.Envelope", `{"name": "before", "type": ["null", `+row+`], "default": null},
		{"name": "after", "type": ["null", "Value"], "default": null}, {"name": "op", "type": "string"}`))
	change := func(op, side string, id int, doc string) {
		image := fields{"id": id, "at": 1, "tax": big.NewRat(1, 4), "free": fields{"scale": 1, "value": []byte{15}}, "doc": doc}
		c.send(key(fields{"id": id}), event(fields{"op": op, side: image}))
	}
	change("r", "after", 1, "[1]")
	change("c", "after", 2, "[2]")
	change("d", "before", 1, "")

	columns := "id int PRIMARY KEY, at timestamp, seen timestamp, day date, tax numeric, free numeric, doc jsonb, position bigint METADATA FROM 'offset'"
	script := c.table("t", columns, r.options("debezium-avro")+", to_end = true") + "SELECT * FROM t"
	sqljob.Equal(t, sqljob.Run(t, script), "id,at,seen,day,tax,free,doc,position\n2,1970-01-01 00:00:00.000001,1970-01-01 00:00:01,1970-01-01,0.25,1.5,[2],1\n")
	other := c.table("t", "id int PRIMARY KEY, ancient timestamptz, sent timestamptz METADATA FROM 'timestamp'", r.options("debezium-avro")+", to_end = true")
	sqljob.Equal(t, sqljob.Run(t, other+"SELECT ancient FROM t WHERE sent > '2020-01-01'"), "ancient\n0001-01-01 00:00:00+00\n")
	sqljob.Start(t, strings.Replace(script, "seen", "infinite", 1)).Fails("column infinite")
	change("u", "after", 2, "__debezium_unavailable_value")
	sqljob.Start(t, script).Fails("column doc has Debezium's placeholder")
}

func TestRowsExchangeTheirDeclaredKeys(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	move := func(id int, from, to string) string {
		return fmt.Sprintf(`{"op":"u","before":{"id":%d,"seat":%q},"after":{"id":%[1]d,"seat":%[3]q}}`, id, from, to)
	}
	c.produce(`{"op":"c","after":{"id":1,"seat":"a"}}`, `{"op":"c","after":{"id":2,"seat":"b"}}`, `{"op":"c","after":{"id":3,"seat":"c"}}`)
	script := c.table("t", "seat text PRIMARY KEY, id int", ", format = 'debezium', to_end = true") + "SELECT * FROM t ORDER BY 1"
	c.produce(move(1, "a", "b"), move(2, "b", "a"))
	sqljob.Equal(t, sqljob.Run(t, script), "seat,id\na,2\nb,1\nc,3\n")
	c.produce(move(2, "a", "b"), move(1, "b", "c"), move(3, "c", "d"))
	sqljob.Equal(t, sqljob.Run(t, script), "seat,id\nb,2\nc,1\nd,3\n")

	// The row before the change is partial.
	c.produce(`{"op":"u","before":{"id":0,"seat":"d"},"after":{"id":3,"seat":"e"}}`)
	sqljob.Equal(t, sqljob.Run(t, script), "seat,id\nb,2\nc,1\ne,3\n")
}
