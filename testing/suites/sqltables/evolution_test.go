package sqltables_test

import (
	"fmt"
	"math/big"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

const (
	centsField    = `{"name": "cents", "type": "int"}`
	quantityField = `{"name": "quantity", "type": "int", "default": 1}`
	skipsToEnd    = ", to_end = true, on_error = 'skip'"
)

func TestALaterVersionDoesNotChangeADefault(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	c.send(nil, r.avro("in-value", avroRecord("Sale", centsField))(fields{"cents": 100}))
	r.avro("in-value", avroRecord("Refund", centsField+`, {"name": "quantity", "type": "int", "default": -1}`))
	c.send(nil, r.avro("in-value", avroRecord("Sale", centsField+","+quantityField))(fields{"cents": 10, "quantity": 2}))
	script := c.table("t", "cents int, quantity int", r.options("avro")+skipsToEnd) + "SELECT sum(cents * quantity) FROM t"
	sqljob.Equal(t, sqljob.Run(t, script), "sum\n120\n")

	r.avro("in-value", avroRecord("Sale", centsField+`, {"name": "quantity", "type": "int", "default": 5}`))
	sqljob.Equal(t, sqljob.Run(t, script), "sum\n120\n")

	var status atomic.Int32
	r.Intercept(func(w http.ResponseWriter, request *http.Request) bool {
		isList := strings.HasSuffix(request.URL.Path, "/versions")
		if isList {
			w.WriteHeader(int(status.Load()))
		}
		return isList
	})
	status.Store(http.StatusServiceUnavailable)
	sqljob.Start(t, script).AwaitOutput("the versions of schema 1: schema registry request failed")
	status.Store(http.StatusForbidden)
	sqljob.Start(t, script).Fails("column quantity", "does not list the versions")
	sqljob.Equal(t, sqljob.Run(t, strings.Replace(script, "* quantity", "", 1)), "sum\n110\n")
}

func TestASchemaErrorIsNotSkipped(t *testing.T) {
	t.Parallel()
	decimal := func(scale int) string {
		return fmt.Sprintf(`{"name": "x", "type": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": %d}}`, scale)
	}
	const integer = `{"name": "x", "type": "int"}`
	for name, test := range map[string]struct {
		before, after, column string
		value                 any
		wider, want           string
	}{
		"removed":      {integer, quantityField, "int", nil, "", ""},
		"long":         {integer, `{"name": "x", "type": "long"}`, "int", int64(1 << 40), "bigint", "1099511627776"},
		"string":       {integer, `{"name": "x", "type": "string"}`, "int", "a", "text", "a"},
		"larger scale": {decimal(2), decimal(4), "numeric(10,2)", big.NewRat(49, 10000), "numeric(12,4)", "0.0049"},
		"never fits":   {quantityField, integer, "timestamp", 1, "int", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			c, r := newCluster(t), newRegistry(t)
			r.avro("in-value", avroRecord("Sale", centsField+","+test.before))
			c.send([]byte("1"), r.avro("in-value", avroRecord("Sale", centsField+","+test.after))(fields{"cents": 7, "x": test.value}))
			for _, key := range []string{"", "id int PRIMARY KEY, "} {
				table := "SET on_error = 'skip';" + c.table("t", key+"cents int, x "+test.column, r.options("avro")+skipsToEnd)
				sqljob.Start(t, table+"SELECT x FROM t").Fails("schema 2 does not match the table", "column x")
				sqljob.Start(t, table+"SELECT cents::text FROM t UNION ALL SELECT x::text FROM t").Fails("column x")
				sqljob.Equal(t, sqljob.Run(t, table+"SELECT cents FROM t"), "cents\n7\n")
			}

			if test.wider == "" {
				r.avro("in-value", avroRecord("Sale", centsField+`, {"name": "x", "type": "int", "default": 3}`))
				test.wider = test.column
				test.want = "3"
			}
			sqljob.Equal(t, sqljob.Run(t, c.table("t", "x "+test.wider, r.options("avro")+skipsToEnd)+"SELECT x FROM t"), "x\n"+test.want+"\n")
		})
	}
}

func TestTheEventTimeIsAlwaysUsed(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	r.avro("in-value", avroRecord("Sale", centsField+`, {"name": "at", "type": "string"}`))
	c.send(nil, r.avro("in-value", avroRecord("Sale", centsField))(fields{"cents": 1}))
	table := c.table("t", "cents int, at timestamp, WATERMARK FOR at AS at", r.options("avro")+skipsToEnd)
	sqljob.Start(t, table+"SELECT cents FROM t").Fails("column at: its field was removed")
}

func TestARunningJobSurvivesTheRemovalOfAnUnusedField(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	c.send([]byte("1"), r.avro("in-value", avroRecord("Sale", centsField+`, {"name": "x", "type": "int"}`))(fields{"cents": 1, "x": 1}))
	table := c.table("t", "id int PRIMARY KEY, cents int, x int", r.options("avro")+", on_error = 'skip'")
	job := sqljob.Serve(t, table+"CREATE MATERIALIZED VIEW v AS SELECT id / 100 AS k, sum(cents) AS n FROM t GROUP BY 1", t.TempDir())
	job.AwaitRow("v/0", `{"k":0,"n":1}`)
	c.send([]byte("2"), r.avro("in-value", avroRecord("Sale", centsField))(fields{"cents": 2}))
	job.AwaitRow("v/0", `{"k":0,"n":3}`)
	c.send([]byte("3"), r.avro("in-value", avroRecord("Sale", quantityField))(fields{}))
	job.Fails("column cents: its field was removed")
}

func TestDebeziumRowsAndKeysAreResolved(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	envelope := func(row string) func(any) []byte {
		return r.avro("in-value", avroRecord("Envelope", `{"name": "before", "type": ["null", `+avroRecord("Value", row)+`], "default": null},
			{"name": "after", "type": ["null", "Value"], "default": null}, {"name": "op", "type": "string"}`))
	}
	const id, renamed, paid = `{"name": "id", "type": "int"}`, `{"name": "sale", "aliases": ["id"], "type": "int"}`, `, {"name": "paid", "type": "int"}`
	key := r.avro("in-key", avroRecord("Key", id))
	event := envelope(id + paid)
	for n := range 3 {
		c.send(key(fields{"id": n}), event(fields{"op": "c", "after": fields{"id": n, "paid": n}}))
	}
	c.send(key(fields{"id": 2}), event(fields{"op": "d", "before": fields{"id": 2, "paid": 2}}))
	r.avro("in-key", avroRecord("Key", renamed))
	envelope(renamed + paid + "," + quantityField)
	table := c.table("t", "sale int PRIMARY KEY, paid boolean, quantity int", r.options("debezium-avro")+skipsToEnd)
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT * FROM t ORDER BY 1"), "sale,paid,quantity\n0,false,1\n1,true,1\n")
}

func TestProtobufNamesChange(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	file := func(symbol, fields string) string {
		return r.protobuf("in-value", `syntax: "proto3" enum_type {name: "State" value {name: "`+symbol+`" number: 0}}
			message_type {name: "Sale" field {name: "state" number: 3 type_name: "State"} `+fields+`}`) + "\x00"
	}
	c.send(nil, []byte(file("NEW", `field {name: "price" number: 1 type: TYPE_INT32}`)+"\x08\x01"))
	c.send(nil, []byte(file("OPEN", `field {name: "old" number: 1 type: TYPE_INT32} field {name: "price" number: 2 type: TYPE_INT32}`)+"\x08\x02\x10\x03"))
	script := func(columns, options string) string {
		return c.table("t", columns, r.options("protobuf")+skipsToEnd+options) + "SELECT * FROM t ORDER BY 1"
	}
	sqljob.Start(t, script("price int", "")).Fails("mixes two fields", "such as old", "lenient_columns = 'price'")
	sqljob.Start(t, script("state text", "")).Fails(`named "NEW" or "OPEN"`, "declare the column as int")
	sqljob.Equal(t, sqljob.Run(t, script("old int, price int, state int", "")), "old,price,state\n1,0,0\n2,3,0\n")
	sqljob.Equal(t, sqljob.Run(t, script("price int, state text", ", lenient_columns = 'price, state'")), "price,state\n1,NEW\n3,OPEN\n")
}

func TestASourceReadsOnlyItsMessage(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	const price = `field {name: "price" number: 1 type_name: ".google.type.Money"}`
	header := r.protobuf("in-value", `syntax: "proto3" dependency: "google/type/money.proto" message_type {name: "Refund" `+price+`} message_type {name: "Sale" `+price+`}`)
	c.send(nil, []byte(header+"\x02\x02\x0a\x07\x0a\x03EUR\x10\x05"))
	c.send(nil, []byte(header+"\x00\x0a\x07\x0a\x03EUR\x10\x03"))
	script := func(options string) string {
		return c.table("t", "price struct(currency_code text, units bigint)", r.options("protobuf")+", message = 'Sale'"+options) +
			"SELECT price.currency_code, sum(price.units) FROM t GROUP BY 1"
	}
	sqljob.Start(t, script(", to_end = true")).Fails("Refund instead of Sale", "on_error = 'skip'")
	sqljob.Contains(t, sqljob.Run(t, script(skipsToEnd)), "EUR,5\n")
}

func TestFieldsOfStructsMatchLikeColumns(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	c.send(nil, r.avro("in-value", avroRecord("R", `{"name": "shipTo", "type": `+avroRecord("A", `{"name": "zipCode", "type": "string"}`)+`}`))(fields{"shipTo": fields{"zipCode": "z"}}))
	sqljob.Equal(t, sqljob.Run(t, c.table("t", "ship_to struct(zip_code text)", r.options("avro")+skipsToEnd)+"SELECT ship_to.zip_code FROM t"), "zip_code\nz\n")

	c = newCluster(t)
	c.produce(`{"shipTo": {"allStops": [{"zipCode": "a"}, null, {"zipCode": "x", "zip_code": "b"}]}}`)
	script := c.table("t", "ship_to struct(all_stops struct(zip_code text)[])", ", to_end = true") + "SELECT * FROM t"
	sqljob.Contains(t, sqljob.Run(t, script), `[{""zip_code"": ""a""}, null, {""zip_code"": ""b""}]`)
	c.produce(`{"shipTo": {"allStops": [{"zipCode": "a", "zipcode": "b"}]}}`)
	sqljob.Start(t, script).Fails("several keys match field zip_code")
}

func TestACopiedUnionKeepsItsBranch(t *testing.T) {
	t.Parallel()
	branches := []string{avroRecord("Order", centsField+","+quantityField), avroRecord("shop.Sale", centsField), avroRecord("shop.Refund", centsField)}
	for _, column := range []string{"event jsonb", `event struct(cents int, "@type" text)`} {
		c, r := newCluster(t), newRegistry(t)
		refund := r.add("out-value", sr.Schema{Schema: avroRecord("R", `{"name": "event", "type": [`+strings.Join(branches, ",")+`]}`)}) + "\x04\x0e"
		c.send(nil, []byte(refund))
		script := func(column string) string {
			return c.table("t", column, r.options("avro")+", to_end = true") + c.table("o", column, r.options("avro")) + "INSERT INTO o SELECT * FROM t"
		}
		sqljob.Start(t, script("event struct(cents int)")).Fails("fits both", "shop.Refund", "@type")
		sqljob.Run(t, script(column))
		sqljob.Equal(t, string(c.firstOutput().Value), refund)

		// Each branch has its own versions.
		later := avroRecord("shop.Sale", centsField+`, {"name": "quantity", "type": "int", "default": 9}`) + "," + avroRecord("shop.Refund", centsField+","+quantityField)
		r.avro("out-value", avroRecord("R", `{"name": "event", "type": [`+later+`]}`))
		sqljob.Equal(t, sqljob.Run(t, c.table("t", "event struct(quantity int)", r.options("avro")+skipsToEnd)+"SELECT event.quantity FROM t"), "quantity\n1\n")
	}
}

func TestAColumnThatASchemaLacksStopsTheJob(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	r.avro("in-value", avroRecord("Sale", centsField+`, {"name": "note", "type": ["null", "string"], "default": null}`))
	c.send(nil, r.avro("in-value", avroRecord("Sale", centsField))(fields{"cents": 1}))
	r.avro("in-value", avroRecord("Sale", centsField+`, {"name": "added", "type": "string"}`))
	script := func(column, options string) string {
		return c.table("t", "cents int, "+column+" text", r.options("avro")+skipsToEnd+options) + "SELECT * FROM t"
	}
	for column, cause := range map[string]string{"note": "its field was removed", "unknown": "no version of the schema"} {
		option := "lenient_columns = '" + column + "'"
		sqljob.Start(t, script(column, "")).Fails(cause, option)
		sqljob.Equal(t, sqljob.Run(t, script(column, ", "+option)), "cents,"+column+"\n1,\n")
	}
	sqljob.Equal(t, sqljob.Run(t, script("added", "")), "cents,added\n1,\n")
}

func TestALossyValueOfDebeziumAvroStopsTheJob(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	row := avroRecord("Value", `{"name": "id", "type": "int"}, {"name": "term", "type": {"type": "long", "connect.name": "io.debezium.time.MicroDuration"}}`)
	event := r.avro("in-value", avroRecord("Envelope", `{"name": "after", "type": `+row+`}, {"name": "op", "type": "string"}`))
	c.send([]byte("1"), event(fields{"op": "c", "after": fields{"id": 1, "term": int64(2629800000000)}}))
	table := func(options string) string {
		return c.table("t", "id int PRIMARY KEY, term interval", r.options("debezium-avro")+skipsToEnd+options)
	}
	sqljob.Start(t, table("")+"SELECT * FROM t").Fails("interval.handling.mode", "lenient_columns = 'term'")
	sqljob.Equal(t, sqljob.Run(t, table("")+"SELECT id FROM t"), "id\n1\n")
	sqljob.Equal(t, sqljob.Run(t, table(", lenient_columns = 'term'")+"SELECT term FROM t"), "term\n730:30:00\n")
}

func TestNullIsNotWrittenAsZero(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	r.protobuf("out-value", `syntax: "proto3" message_type {name: "R" field {name: "n" number: 1 type: TYPE_INT32}}`)
	table := func(options string) string {
		return c.table("o", "n int", r.options("protobuf")+", to_end = true"+options)
	}
	sqljob.Start(t, table("")+"INSERT INTO o VALUES (NULL)").Fails("NULL is written to field n", "lenient_columns = 'n'")
	sqljob.Run(t, table(", lenient_columns = 'n'")+"INSERT INTO o VALUES (NULL)")
	sqljob.Equal(t, sqljob.Run(t, table("")+"SELECT n FROM o"), "n\n0\n")
}
