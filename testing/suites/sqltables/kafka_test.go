// Package sqltables_test tests the SQL connectors 'kafka' and 'http' through the command line.
package sqltables_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/waiting"
	"github.com/millrace/millrace/io/tables/avroformat"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/httptable"
	"github.com/millrace/millrace/io/tables/kafkatable"
	"github.com/millrace/millrace/io/tables/protoformat"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestMain(m *testing.M) {
	waiting.Overlap(4)
	sqljob.Main(m, func() {
		sqlcommand.Main(kafkatable.ConnectorWith(avroformat.Format(), protoformat.Format()), httptable.Connector(), filetable.Connector())
	})
}

const secret = "hunter2hunter2"

type cluster struct {
	t       *testing.T
	brokers string
	client  *kgo.Client
}

func newCluster(t *testing.T, opts ...kfake.Opt) *cluster {
	fake, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "in", "out", "moved"))...)
	sqljob.Must(t, err)
	t.Cleanup(fake.Close)
	clientOpts := []kgo.Opt{kgo.SeedBrokers(fake.ListenAddrs()...)}
	if opts != nil {
		clientOpts = append(clientOpts, kgo.SASL(plain.Auth{User: "job", Pass: secret}.AsMechanism()))
	}
	client, err := kgo.NewClient(clientOpts...)
	sqljob.Must(t, err)
	t.Cleanup(client.Close)
	return &cluster{t, fake.ListenAddrs()[0], client}
}

// produce writes records of the form "key|value" or "value". Their timestamps decrease, which must not affect any result.
func (c *cluster) produce(records ...string) {
	for _, text := range records {
		r := &kgo.Record{Topic: "in", Value: []byte(text), Timestamp: time.UnixMilli(3.5e12 - time.Now().UnixMilli())}
		if key, value, ok := strings.Cut(text, "|"); ok {
			if r.Key, r.Value = []byte(key), []byte(value); value == "" {
				r.Value = nil
			}
		}
		sqljob.Must(c.t, c.client.ProduceSync(context.Background(), r).FirstErr())
		time.Sleep(time.Millisecond)
	}
}

// table declares a table. The topic is "in" for the table t, and otherwise "out".
func (c *cluster) table(name, columns, options string) string {
	topic := map[bool]string{true: "in", false: "out"}[name == "t"]
	return fmt.Sprintf("CREATE TABLE %s (%s) WITH (connector = 'kafka', brokers = '%s', topic = '%s'%s);\n", name, columns, c.brokers, topic, options)
}

func TestKeysMatchColumnsIgnoringCase(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"userId": 1, "At": "2026-01-01 09:00:00", "amount": 1.50}`, ` {"USER_ID": 9, "user_id": 2, "at": "2026-01-01T09:00:00Z", "amount": null} `)
	table := "SET timezone = 'Europe/Berlin';" + c.table("t", "user_id int, at timestamptz, amount numeric", ", to_end = true")
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT * FROM t ORDER BY 1"), "user_id,at,amount\n1,2026-01-01 09:00:00+01,1.50\n2,2026-01-01 10:00:00+01,\n")
	misspelled := strings.Replace(table, "amount", "amuont", 1)
	sqljob.Start(t, misspelled+"SELECT * FROM t").Fails("column amuont", "has the key amount", "lenient_columns = 'amuont'")
	accepted := strings.Replace(misspelled, "to_end", "lenient_columns = 'amuont', to_end", 1)
	sqljob.Equal(t, sqljob.Run(t, accepted+"SELECT count(amuont) FROM t"), "count\n0\n")
}

func TestBadRecordsFailOrAreSkipped(t *testing.T) {
	t.Parallel()
	for record, want := range map[string]string{
		`{"n": "x", "at": "2026-01-01"}`:       `is not a valid integer`,
		`{"m": 1, "at": "2026-01-01"}`:         "lacks column n",
		`{"n": null, "at": "2026-01-01"}`:      "column n is NULL",
		`{"n": 1}`:                             "the event time at is NULL",
		`{"n": 1, "AT": "2026-01-01", "At":1}`: "several keys match column at",
		`{"n": 1`:                              "invalid JSON",
		`[1]`:                                  "not a JSON object",
		"\x00\x00\x00\x00\x01{}":               "schema registry",
		"k|":                                   "tombstone",
	} {
		t.Run(want, func(t *testing.T) {
			c := newCluster(t)
			c.produce(`{"n": 1, "at": "2026-01-01"}`, record, `{"n": 2, "at": "2026-01-01"}`)
			const columns, query = "n int NOT NULL, at timestamp, WATERMARK FOR at AS at", "SELECT sum(n) FROM t"
			sqljob.Start(t, c.table("t", columns, ", to_end = true")+query).Fails("table t: topic in, partition 0, offset 1", want, "on_error = 'skip'")
			sqljob.Contains(t, sqljob.Run(t, c.table("t", columns, ", to_end = true, on_error = 'skip'")+query), "a row is skipped", "sum\n3\n")
		})
	}
}

func TestTheLastRecordOfAKeyWins(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`1|{"id": 1, "v": "a"}`, `{"id": 2}|{"v": "b"}`, `"3"|{"id": 3.0, "v": "c"}`, `1|{"id": 1, "v": "d"}`, `{"id":2}|`, `3|null`, `3|{"v": "e"}`)
	script := c.table("t", "id int PRIMARY KEY, v text", ", to_end = true") + "SELECT * FROM t ORDER BY id"
	sqljob.Equal(t, sqljob.Run(t, script), "id,v\n1,d\n3,e\n")
	c.produce(`user-4|{"id": 4}`)
	sqljob.Start(t, script).Fails("offset 7", "does not have the value of column id")
}

func TestATombstoneDeletesARowWithinTheDelay(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`a|{"at": "2026-01-01 12:00:00"}`, `a|`, `b|{"at": "2020-01-01 12:00:00"}`)
	table := c.table("t", "id text PRIMARY KEY, at timestamp, WATERMARK FOR at AS at - INTERVAL '1' HOUR", ", to_end = true")
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT id FROM t", "-source-batch=1"), "id\nb\n")
}

func TestDebezium(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"id":1}|{"op":"r","after":{"id":1,"v":"a"}}`, `{"id":2}|{"op":"c","after":{"id":2,"v":"b"}}`,
		`{"schema":{},"payload":{"id":1}}|{"schema":{},"payload":{"op":"u","before":null,"after":{"id":1,"v":"c"}}}`,
		`{"id":2}|{"op":"d","before":{"id":2,"v":null},"after":null}`, `{"id":2}|`)
	script := c.table("t", "id int PRIMARY KEY, v text NOT NULL", ", format = 'debezium', to_end = true") + "SELECT * FROM t"
	sqljob.Equal(t, sqljob.Run(t, script), "id,v\n1,c\n")
	c.produce(`{"id":1}|{"op":"u","after":{"id":1,"v":"__debezium_unavailable_value"}}`)
	sqljob.Start(t, script).Fails("column v has Debezium's placeholder", "REPLICA IDENTITY FULL")
}

func TestAnUpdatingResultSurvivesARestart(t *testing.T) {
	t.Parallel()
	c, dir, saslFile := newCluster(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "job", secret)), t.TempDir(), filepath.Join(t.TempDir(), "sasl")
	sqljob.Must(t, os.WriteFile(saslFile, []byte("PLAIN\njob\n"+secret+"\n"), 0o600))
	login := fmt.Sprintf(", sasl_file = '%s'", saslFile)
	const query = "CREATE MATERIALIZED VIEW totals AS SELECT shop, sum(n) AS n FROM t GROUP BY shop; INSERT INTO o SELECT * FROM totals"
	input := c.table("t", "id int PRIMARY KEY, shop text, n int", login)
	sqljob.Start(t, input+c.table("o", "shop text, n bigint", login)+query).Fails("the result is updating", "declare its PRIMARY KEY")
	script := input + c.table("o", "shop text PRIMARY KEY, n bigint", login) + query
	sqljob.Lacks(t, sqljob.Run(t, script, "-explain"), secret)

	c.produce(`1|{"shop": "a", "n": 1}`, `2|{"shop": "a", "n": 2}`, `3|{"shop": "b", "n": 4}`)
	job := sqljob.Serve(t, script, dir)
	job.AwaitRow("totals/b", `{"shop":"b","n":4}`)
	job.StopAndCheckSecret(secret, dir)
	c.produce(`3|`, `1|{"shop": "a", "n": 10}`)
	job = sqljob.Serve(t, script, dir)
	job.AwaitRow("totals/a", `{"shop":"a","n":12}`)
	job.Stop()
	sqljob.Equal(t, sqljob.Run(t, c.table("o", "shop text PRIMARY KEY, n bigint", login+", to_end = true")+"SELECT * FROM o"), "shop,n\na,12\n")

	// With other columns, the stored rows are not restored, and the topic is read again.
	script = strings.Replace(script, "id int PRIMARY KEY, shop text, n int", "n int, id int PRIMARY KEY, shop text", 1)
	sqljob.Serve(t, script, dir).Fails("-allow-dropped-state")
	job = sqljob.Serve(t, script, dir, "-allow-dropped-state")
	c.produce(`4|{"shop": "a", "n": 100}`)
	job.AwaitRow("totals/a", `{"shop":"a","n":112}`)
}

func TestWindowsOnTheKafkaRunner(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, at := range []string{"00:10", "01:05", "00:50", "01:30"} {
		c.produce(`{"at": "2026-01-01 12:` + at + `"}`)
	}
	const columns = "minute timestamp, n bigint"
	sqljob.Run(t, c.table("t", "at timestamp, WATERMARK FOR at AS at - INTERVAL '20' SECOND", ", to_end = true")+c.table("o", columns, "")+
		"INSERT INTO o SELECT window_start, count(*) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY window_start",
		"-runner", "kafka", "-brokers", c.brokers, "-app", "windows", "-key-groups", "2")
	sqljob.Equal(t, sqljob.Run(t, c.table("o", columns, ", to_end = true")+"SELECT * FROM o ORDER BY 1"), "minute,n\n2026-01-01 12:00:00,2\n2026-01-01 12:01:00,2\n")
}

func TestUpsertsOnTheKafkaRunner(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`1|{"v": 1}`, `2|{"v": 2}`, `1|`, `2|{"v": 3}`)
	const columns = "id int PRIMARY KEY, v int"
	sqljob.Run(t, c.table("t", columns, ", to_end = true")+c.table("o", columns, "")+"INSERT INTO o SELECT id, 2 * v FROM t",
		"-runner", "kafka", "-brokers", c.brokers, "-app", "upserts", "-key-groups", "2")
	sqljob.Equal(t, sqljob.Run(t, c.table("o", columns, ", to_end = true")+"SELECT * FROM o"), "id,v\n2,6\n")
}

func TestAnEditThatNeedsABoundedInputAgainOnTheKafkaRunner(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	const columns = "id int, region text"
	start := func(target, region string, flags ...string) *sqljob.Job {
		return sqljob.Start(t, c.table("t", "id int, shop text", "")+c.table(target, columns, "")+
			"INSERT INTO "+target+" SELECT id, region FROM t JOIN (VALUES ('a', '"+region+"')) v(shop, region) USING (shop)",
			append(flags, "-runner", "kafka", "-brokers", c.brokers, "-app", "edits", "-key-groups", "2")...)
	}
	results := func() string {
		return sqljob.Run(t, c.table("o", columns, ", to_end = true")+"SELECT * FROM o ORDER BY 1")
	}
	c.produce(`{"id": 1, "shop": "a"}`)
	job := start("o", "x")
	job.Await("id,region\n1,x\n", results)
	job.Stop()

	start("o", "y", "-allow-dropped-state").Fails("bounded input", "give new names to the query")
	c.produce(`{"id": 2, "shop": "a"}`)

	// The workers cannot rule out that rows are in flight to the former join.
	refusal := start("renamed", "y", "-allow-dropped-state").Fails("millrace upgrade", "/waiting").Output()
	_, advice, _ := strings.Cut(refusal, `-allow-partial "`)
	waiting, _, _ := strings.Cut(advice, `"`)
	start("renamed", "y", "-allow-dropped-state", "-allow-partial", waiting).Await("id,region\n1,x\n2,y\n", results)
}

func TestKafkaOptions(t *testing.T) {
	c := newCluster(t)
	c.produce(`{"n": 1}`)
	sqljob.Equal(t, sqljob.Run(t, c.table("t", "n int", ", to_end = true, start = '2100-01-01'")+"SELECT count(*) FROM t"), "count\n0\n")
	for options, want := range map[string]string{
		"start = 'first'": "option start must be", "start = 'committed'": "needs the option group_id", "format = 'debezium'": "declare the PRIMARY KEY",
		"tls_ca = 'missing.pem'": "option tls_ca: open missing.pem", "keep_deletions = '1 day'": "has no effect", "idle_timeout = 'soon'": "must be a valid interval",
	} {
		sqljob.Start(t, c.table("t", "n int", ", "+options)+"SELECT * FROM t").Fails(want)
	}
}

func TestKafkaWithTLS(t *testing.T) {
	t.Parallel()
	config, ca, cert := sqljob.TLS(t)
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "out"), kfake.TLS(config))
	sqljob.Must(t, err)
	defer fake.Close()
	c := &cluster{brokers: fake.ListenAddrs()[0]}
	table := c.table("o", "n int", fmt.Sprintf(", to_end = true, tls_ca = '%s', tls_cert = '%s'", ca, cert))
	sqljob.Run(t, table+"INSERT INTO o VALUES (7)")
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT * FROM o"), "n\n7\n")
	sqljob.Start(t, strings.Replace(table, ca, "system", 1)+"SELECT * FROM o").Fails("unknown authority")
}

func TestAnIdlePartitionDoesNotHoldTheWatermark(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
	sqljob.Must(t, err)
	defer fake.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	sqljob.Must(t, err)
	defer client.Close()
	c := &cluster{t, fake.ListenAddrs()[0], client}
	c.produce(`{"at": "2026-01-01 12:00:00"}`, `{"at": "2026-01-01 12:00:30"}`, `{"at": "2026-01-01 12:01:30"}`)
	job := sqljob.Start(t, c.table("t", "at timestamp, WATERMARK FOR at AS at", ", idle_timeout = INTERVAL '1' SECOND")+
		"SELECT count(*) FROM TUMBLE(t, at, INTERVAL '1' MINUTE) GROUP BY window_start", "-format", "csv")
	job.AwaitOutput("count\n2\n")
}

func TestADeclaredStructHasOnlyItsFields(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(`{"d": {"os": "a", "id": 1}}`, `{"d": {"OS": "a", "id": 2}}`)
	sqljob.Equal(t, sqljob.Run(t, c.table("t", "d struct(os text)", ", to_end = true")+"SELECT d, count(*) FROM t GROUP BY d"), "d,count\n"+`"{""os"": ""a""}",2`+"\n")
}

// The second record makes the query fail, and the third removes the cause. That correction suffices, and so does
// the edit that the error suggests, each on the state of the failed job.
func TestAnErrorInATransientRowAndItsRemedy(t *testing.T) {
	t.Parallel()
	const columns, large = "id int PRIMARY KEY, n int", "(SELECT n FROM t WHERE abs(n) < 3)"
	for _, tt := range []struct{ columns, failing, message, remedy, before, after string }{
		{columns, "SELECT 12 / sum(n) AS x FROM t", "nullif(divisor, 0)", "SELECT 12 / nullif(sum(n), 0) AS x FROM t", "6", "2"},
		{"n int", "SELECT 12 / sum(n) AS x FROM t", "nullif(divisor, 0)", "SELECT 12 / nullif(sum(n), 0) AS x FROM t", "6", "3"},
		{columns, "SELECT " + large + " AS x", "an aggregate such as max", "SELECT (SELECT max(n) FROM t WHERE abs(n) < 3) AS x", "2", "2"},
		{columns, "SELECT " + large + " AS x", "LIMIT 1", "SELECT (SELECT n FROM t WHERE abs(n) < 3 LIMIT 1) AS x", "2", "2"},
		{columns, "SELECT sum(" + large + " + id) AS x FROM t", "an aggregate such as max", "SELECT sum((SELECT max(n) FROM t WHERE abs(n) < 3) + id) AS x FROM t", "3", "7"},
		{columns, "SELECT sum(" + large + " + id) AS x FROM t", "LIMIT 1", "SELECT sum((SELECT n FROM t WHERE abs(n) < 3 LIMIT 1) + id) AS x FROM t", "3", "7"},
	} {
		t.Run(tt.remedy, func(t *testing.T) {
			t.Parallel()
			c, dir := newCluster(t), t.TempDir()
			view := c.table("t", tt.columns, "") + "CREATE MATERIALIZED VIEW v AS "
			c.produce(`{"id": 1, "n": 2}`)
			job := sqljob.Serve(t, view+tt.failing, dir)
			job.AwaitRow("v", `"x":`+tt.before)
			job.Stop()
			c.produce(`{"id": 2, "n": -2}`)
			sqljob.Serve(t, view+tt.failing, dir).Fails(tt.message)
			c.produce(`{"id": 2, "n": 4}`)

			copied := t.TempDir()
			sqljob.Must(t, os.CopyFS(copied, os.DirFS(dir)))
			sqljob.Serve(t, view+tt.failing, dir, "-source-batch=1").AwaitRow("v", `"x":`+tt.after)
			sqljob.Serve(t, view+tt.remedy, copied, "-source-batch=1").AwaitRow("v", `"x":`+tt.after)
		})
	}
}
