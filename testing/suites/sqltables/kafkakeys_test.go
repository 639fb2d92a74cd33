package sqltables_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestARecordAfterATombstoneInsertsItsRow(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`a|{"at": "2026-01-01 00:00:01"}`, `b|{"at": "2026-01-01 00:00:09"}`, `a|`, `a|{"at": "2026-01-01 00:00:05"}`, `b|{"at": "2026-01-01 00:00:02"}`)
	const (
		columns = "id text PRIMARY KEY, at timestamp, WATERMARK FOR at AS at"
		query   = "SELECT id, extract(second FROM at)::int AS second FROM t"
	)
	for _, batch := range []string{"-source-batch=1", "-source-batch=100"} {
		sqljob.Equal(t, sqljob.Run(t, c.table("t", columns, ", to_end = true")+query, batch), "id,second\na,5\nb,9\n")
		sqljob.Equal(t, sqljob.Run(t, c.table("t", columns, ", to_end = true, keep_deletions = '1 hour'")+query, batch), "id,second\nb,9\n")
	}
}

func TestARecordInAnAddedPartitionIsNotLate(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	script := c.table("t", "id text PRIMARY KEY, n int", "") + "CREATE MATERIALIZED VIEW v AS SELECT * FROM t"
	c.produce(`a|{"n": 1}`)
	job := sqljob.Serve(t, script, dir)
	job.AwaitRow("v/a", `{"id":"a","n":1}`)
	job.Stop()

	_, err := kadm.NewClient(c.client).UpdatePartitions(context.Background(), 2, "in")
	sqljob.Must(t, err)
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	sqljob.Must(t, err)
	defer producer.Close()
	older := &kgo.Record{Topic: "in", Partition: 1, Key: []byte("b"), Value: []byte(`{"n": 2}`), Timestamp: time.UnixMilli(1000)}
	sqljob.Must(t, producer.ProduceSync(context.Background(), older).FirstErr())
	sqljob.Serve(t, script, dir).AwaitRow("v/b", `{"id":"b","n":2}`)
}

func TestADebeziumUpdateOfTheDeclaredKeyDeletesTheFormerRow(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(
		`{"op":"c","after":{"id":1,"email":"a"}}`,
		`{"op":"c","after":{"id":2,"email":"b"}}`,
		`{"op":"u","before":{"id":1,"email":"a"},"after":{"id":1,"email":"c"}}`,
		`{"schema":{},"payload":{"op":"u","before":{"id":1,"email":"c"},"after":{"id":1,"email":"d"}}}`,
		`{"op":"u","before":{"id":2,"email":"b"},"after":{"id":3,"email":"b"}}`,
	)
	script := c.table("t", "email text PRIMARY KEY, id int", ", format = 'debezium', to_end = true") + "SELECT * FROM t"
	sqljob.Equal(t, sqljob.Run(t, script), "email,id\nb,3\nd,1\n")
}

// The event is at 10:30 in Berlin, which is before the change at 10:00 UTC.
func TestATemporalJoinWithALocalTime(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"id": 1, "ts": "2026-01-01 10:30:00"}`)
	for _, version := range []string{`{"id": 1, "rate": 7, "at": "2026-01-01T08:00:00Z"}`, `{"id": 1, "rate": 8, "at": "2026-01-01T10:00:00Z"}`} {
		sqljob.Must(t, c.client.ProduceSync(context.Background(), &kgo.Record{Topic: "out", Value: []byte(version)}).FirstErr())
	}
	script := func(eventTime string) string {
		return "SET timezone = 'Europe/Berlin';" +
			c.table("t", "id int, ts timestamp, at AS ts AT TIME ZONE 'Europe/Berlin', WATERMARK FOR "+eventTime+" AS "+eventTime, ", to_end = true") +
			c.table("rates", "id int PRIMARY KEY, rate int, at timestamptz, WATERMARK FOR at AS at", ", to_end = true") +
			"SELECT r.rate FROM t JOIN rates FOR SYSTEM_TIME AS OF t." + eventTime + " r ON r.id = t.id"
	}
	sqljob.Start(t, script("ts")).Fails("at AS ts AT TIME ZONE 'Europe/Berlin'")
	sqljob.Equal(t, sqljob.Run(t, script("at")), "rate\n7\n")
}

// The tombstone's own timestamp is years before its row, so it has the time of the record before it, which is 9 s.
func TestATemporalJoinAfterATombstone(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ second, want string }{
		"a later version": {"12", "1 1 - - 2 2"},
		"an equal time":   {"09", "1 1 2 2 2 2"},
		"an earlier time": {"05", "1 2 2 2 2 2"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			version := func(key, second string, n int) string {
				return fmt.Sprintf(`%s|{"at": "2026-01-01 00:00:%s", "n": %d}`, key, second, n)
			}
			c.produce(version("a", "01", 1), version("b", "09", 0))
			c.produceAll(&kgo.Record{Topic: "in", Key: []byte("a"), Timestamp: time.Unix(1, 0)})
			c.produce(version("a", test.second, 2))
			for _, second := range []int{2, 6, 9, 10, 12, 20} {
				event := fmt.Appendf(nil, `{"id": "a", "at": "2026-01-01 00:00:%02d"}`, second)
				sqljob.Must(t, c.client.ProduceSync(context.Background(), &kgo.Record{Topic: "out", Value: event}).FirstErr())
			}
			const watermark = ", WATERMARK FOR at AS at - INTERVAL '1' MINUTE"
			script := c.table("t", "id text PRIMARY KEY, n int, at timestamp"+watermark, ", to_end = true") + c.table("events", "id text, at timestamp"+watermark, ", to_end = true") +
				"SELECT string_agg(coalesce(t.n::text, '-'), ' ' ORDER BY e.at) AS n FROM events e LEFT JOIN t FOR SYSTEM_TIME AS OF e.at ON t.id = e.id"
			sqljob.Equal(t, sqljob.Run(t, script), "n\n"+test.want+"\n")
		})
	}
}

func TestAPlainKeyIsTextAndNeedsNoFieldInTheValue(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]string{"a": "a", "{a": `{"id":"{a"}`, `"a"`: `{"id":"\"a\""}`, "": `{"id":""}`} {
		c, r := newCluster(t), newRegistry(t)
		r.avro("out-value", avroRecord("Sale", centsField))
		table := c.table("o", "id text PRIMARY KEY, cents int", r.options("avro")+", key_format = 'plain', to_end = true")
		sqljob.Run(t, table+"INSERT INTO o VALUES ('"+id+"', 7)")
		sqljob.Equal(t, string(c.firstOutput().Key), want)
		sqljob.Equal(t, sqljob.Run(t, table+"SELECT cents FROM o WHERE id = '"+id+"'"), "cents\n7\n")
	}
}

func TestKeysOfJavasIntegerSerializers(t *testing.T) {
	t.Parallel()
	c, r := newCluster(t), newRegistry(t)
	long := func(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }
	sale := r.avro("in-value", avroRecord("Sale", centsField))(fields{"cents": 1})
	for _, key := range [][]byte{long(1), long(2), long(-3), long(-4)[4:], []byte("12345678")} {
		c.send(key, sale)
	}
	c.send(long(2), nil)
	script := func(column, options string) string {
		return c.table("t", column+" PRIMARY KEY, cents int", r.options("avro")+skipsToEnd+options) + "SELECT id FROM t ORDER BY 1"
	}
	const want = "id\n-4\n-3\n1\n12345678\n"
	sqljob.Equal(t, sqljob.Run(t, script("id bigint", "")), want)
	sqljob.Equal(t, sqljob.Run(t, script("id bigint METADATA FROM 'key'", "")), want)

	c.send(long(1<<24), sale)
	sqljob.Start(t, script("id bigint", "")).Fails("key_format = 'plain'")
	sqljob.Equal(t, sqljob.Run(t, script("id bigint", ", key_format = 'plain'")), want+"16777216\n")
}

func TestATombstoneWithAWiderKey(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	table := func(options string) string { return c.table("t", "seat text PRIMARY KEY, id int", options) }
	c.produce(`{"seat":"z","n":9}|{"id":9}`, `{"seat":"y","n":8}|{"id":8}`)
	job := sqljob.Serve(t, table(", unique_record_keys = true")+seatsView, dir)
	awaitSeats(job, "y8 z9")
	job.Stop()

	c.produce(`{"seat":"a","n":1}|{"id":1}`, `{"seat":"a","n":2}|{"id":2}`, `{"n":1,"seat":"a"}|`, `{"seat":"a","n":7}|`,
		`{"seat":"b","n":3}|{"id":3}`, `{"seat":"b","n":4}|{"id":4}`, `{"seat":"b","n":4}|{"id":5}`, `{"seat":"b","n":4}|`, `{"seat":"y","n":8}|`)
	sqljob.Serve(t, table("")+seatsView, dir).Fails("more columns than the PRIMARY KEY", "unique_record_keys = true")
	sqljob.Equal(t, sqljob.Run(t, table(", to_end = true, unique_record_keys = false")+allSeats), "seats\na2 b3 z9\n")
	awaitSeats(sqljob.Serve(t, table(", unique_record_keys = false")+seatsView, dir), "a2 b3 z9")
}

func TestATombstoneDoesNotDeleteTheRowOfAnotherShop(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"shop":"a","id":1}|{"shop":"a"}`, `{"shop":"b","id":1}|{"shop":"b"}`, `{"shop":"a","id":1}|`)
	script := func(key, options string) string {
		return c.table("t", "shop text, id int, PRIMARY KEY ("+key+")", skipsToEnd+options) + "SELECT * FROM t"
	}
	sqljob.Start(t, script("id", "")).Fails("offset 0", "add those columns to the PRIMARY KEY", "unique_record_keys = false")
	sqljob.Equal(t, sqljob.Run(t, script("shop, id", "")), "shop,id\nb,1\n")
	sqljob.Equal(t, sqljob.Run(t, script("id", ", unique_record_keys = false")), "shop,id\nb,1\n")
}
