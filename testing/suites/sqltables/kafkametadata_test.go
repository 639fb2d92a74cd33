package sqltables_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestMetadataIsRead(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	headers := []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte("2")}, {Key: "b"}, {Key: "c", Value: []byte{0xff}}}
	c.sendRecord(&kgo.Record{Key: []byte("k"), Value: []byte(`{"metadata": 1, "topic": "content"}`), Timestamp: time.UnixMilli(1500), Headers: headers})
	c.sendRecord(&kgo.Record{Value: []byte(`{"metadata": 2}`), Timestamp: time.UnixMilli(61_000)})
	table := c.table("t", `metadata int, topic text METADATA, p int METADATA FROM 'partition' VIRTUAL, o bigint METADATA FROM 'offset',
		k text METADATA FROM 'key', headers jsonb METADATA, at timestamptz METADATA FROM 'timestamp', WATERMARK FOR at AS at`, ", to_end = true")
	sqljob.Equal(t, rowsOf(t, table+"SELECT metadata, topic, p, o, k, headers->>'a' AS a, headers->>'b' AS b, headers->>'c' AS c, at FROM t ORDER BY o"),
		"metadata,topic,p,o,k,a,b,c,at\n1,in,0,0,k,2,,\\xff,1970-01-01 00:00:01.5+00\n2,in,0,1,,,,,1970-01-01 00:01:01+00\n")
	sqljob.Equal(t, rowsOf(t, table+"SELECT window_start, count(*) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY 1 ORDER BY 1"),
		"window_start,count\n1970-01-01 00:00:00+00,1\n1970-01-01 00:01:00+00,1\n")
}

func TestMetadataInThePrimaryKey(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`a|{"n": 1}`, `b|{"n": 2}`, `a|`, `b|{"n": 3}`)
	for _, key := range []string{"k text METADATA FROM 'key' PRIMARY KEY", "topic text METADATA, k text, PRIMARY KEY (topic, k)"} {
		sqljob.Equal(t, sqljob.Run(t, c.table("t", "n int, "+key, ", to_end = true")+"SELECT k, n FROM t"), "k,n\nb,3\n")
	}
}

func TestMetadataIsWritten(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	script := func(options string) string {
		return c.table("o", "o bigint METADATA FROM 'offset' VIRTUAL NOT NULL, k text METADATA FROM 'key', n int, headers jsonb METADATA, at timestamptz METADATA FROM 'timestamp'", options) +
			`INSERT INTO o VALUES ('k', 1, '{"a": "x", "b": 2}', '2026-01-01 00:00:00.001')`
	}
	sqljob.Start(t, script("")).Fails("older than the retention of topic out", "allow_expired_timestamps = true")
	sqljob.Run(t, script(", allow_expired_timestamps = true"))
	r := c.firstOutput()
	sqljob.Equal(t, fmt.Sprintf("%s %s %s %v", r.Key, r.Value, r.Headers, r.Timestamp.UTC()), `k {"n":1} [{a x} {b 2}] 2026-01-01 00:00:00.001 +0000 UTC`)
}

func TestABinaryKeyIsCopied(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.send([]byte(`\x41`), []byte(`{"n": 1}`))
	const columns = "k bytea METADATA FROM 'key', n int"
	sqljob.Run(t, c.table("t", columns, ", to_end = true")+c.table("o", columns, "")+"INSERT INTO o SELECT * FROM t")
	sqljob.Equal(t, string(c.firstOutput().Key), `\x41`)
}

func TestBinaryDataInTextIsCopied(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.sendRecord(&kgo.Record{Key: []byte{0, 1}, Value: []byte(`{"n": 1}`), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte{0xff}}, {Key: "b", Value: []byte(`\x41`)}}})
	const columns = "k text METADATA FROM 'key', headers jsonb METADATA, n int"
	sqljob.Lacks(t, sqljob.Run(t, c.table("t", columns, ", to_end = true")+c.table("o", columns, "")+"INSERT INTO o SELECT * FROM t"), "WARN")
	r := c.firstOutput()
	sqljob.Equal(t, fmt.Sprintf("%s %s", r.Key, r.Headers), "\x00\x01 [{a \xff} {b \\x41}]")
}

func TestABackfillSurvivesTheRetention(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"at": "2020-01-01 00:00:01"}`)
	began := time.Now().Truncate(time.Millisecond)
	backfill := c.table("t", "at timestamptz, WATERMARK FOR at AS at", ", to_end = true") + c.table("o", "at timestamptz", "") + "INSERT INTO o SELECT * FROM t"
	sqljob.Lacks(t, sqljob.Run(t, backfill), "WARN")
	if r := c.firstOutput(); r.Timestamp.Before(began) {
		t.Errorf("the timestamp is %v", r.Timestamp)
	}

	downstream := c.table("o", "at timestamptz, sent timestamptz METADATA FROM 'timestamp', headers jsonb METADATA", ", to_end = true")
	sqljob.Equal(t, sqljob.Run(t, downstream+"SELECT sent, headers FROM o"), "sent,headers\n2020-01-01 00:00:01+00,{}\n")
}

func TestInvalidMetadata(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for columns, want := range map[string]string{
		"n int, m bigint METADATA":                       "has no metadata m",
		"n int, m timestamp METADATA FROM 'timestamp'":   "declare the column as timestamptz",
		"n int, m bigint METADATA FROM 'offset'":         "add VIRTUAL to column m",
		"n int PRIMARY KEY, m text METADATA FROM 'key'":  "is written as the record's key",
		"n int, m bigint METADATA FROM 'offset' VIRTUAL": "column m is VIRTUAL",
	} {
		sqljob.Start(t, c.table("o", columns, "")+"INSERT INTO o (n, m) VALUES (1, NULL)").Fails(want)
	}
}
