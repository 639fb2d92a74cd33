package sqltables_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

// seatEvents returns Debezium events for changes such as "1:>a" (an insert), "1:a>b" and "1:b>" (a deletion). A row with a
// higher ID has a later time.
func seatEvents(source string, changes ...string) (events []string) {
	for _, change := range changes {
		id, seats, _ := strings.Cut(change, ":")
		from, to, _ := strings.Cut(seats, ">")
		image := func(seat string) string {
			if seat == "" {
				return "null"
			}
			return fmt.Sprintf(`{"id":%s,"seat":%q,"at":"2026-01-01 00:00:0%.1[1]s"}`, id, seat)
		}
		op := "u"
		if from == "" {
			op = "c"
		} else if to == "" {
			op = "d"
		}
		events = append(events, fmt.Sprintf(`{"op":%q,%s"before":%s,"after":%s}`, op, source, image(from), image(to)))
	}
	return events
}

// keyedBySeat is like seatEvents for inserts and deletions whose record key is the seat. A tombstone follows each deletion.
func keyedBySeat(source string, changes ...string) (records []string) {
	for _, change := range changes {
		key := fmt.Sprintf(`{"seat":%q}|`, strings.Trim(change[2:], ">"))
		records = append(records, key+seatEvents(source, change)[0])
		if strings.HasSuffix(change, ">") {
			records = append(records, key)
		}
	}
	return records
}

func inTransaction(id int) string { return fmt.Sprintf(`"source":{"txId":%d},`, id) }

func (c *cluster) seats(options string) string {
	return c.table("t", "seat text PRIMARY KEY, id int", ", format = 'debezium'"+options)
}

const (
	completeEvents = ", assume_complete_events = true"
	allSeats       = "SELECT coalesce(string_agg(seat || id, ' ' ORDER BY seat), '-') AS seats FROM t"
	seatsView      = "CREATE MATERIALIZED VIEW v AS SELECT id / 100 AS k, string_agg(seat || id, '_' ORDER BY seat) AS seats FROM t GROUP BY 1"
)

func awaitSeats(job *sqljob.Job, want string) {
	job.AwaitRow("v/0", fmt.Sprintf(`"seats":%q`, strings.ReplaceAll(want, " ", "_")))
}

func TestRowsShareADeclaredKeyWithinATransaction(t *testing.T) {
	thorough.SkipUnlessFull(t, "it starts many processes")
	t.Parallel()
	for changes, want := range map[string]string{
		"1:a>b 2:b>":              "b1",
		"3:>a 1:a>c":              "a3 b2 c1",
		"0:>b 2:b>":               "a1 b0",
		"1:a>b 2:b>b 2:b>c":       "b1 c2",
		"1:a>c 2:b>c 2:c>a":       "a2 c1",
		"3:>c 3:c>d 3:d>":         "a1 b2",
		"1:a>b 2:b> 1:b>":         "-",
		"1:a>b 1:b>c":             "b2 c1",
		"0:>b 0:b>":               "a1 b2",
		"3:>b 3:b>b 3:b>c":        "a1 b2 c3",
		"1:a>b 2:b>a 1:a>b 2:b>a": "a2 b1", // Debezium repeats events after a failure
	} {
		t.Run(changes, func(t *testing.T) {
			for _, sources := range [][2]string{{inTransaction(1), inTransaction(2)}, {}} {
				c := newCluster(t)
				c.produce(seatEvents(sources[0], "1:>a", "2:>b")...)
				c.produce(seatEvents(sources[1], strings.Fields(changes)...)...)
				options := ", to_end = true"
				if sources[0] == "" { // without transaction IDs, a TRUNCATE could explain the events
					options += completeEvents
				}
				sqljob.Contains(t, sqljob.Run(t, c.seats(options)+allSeats), "seats\n"+want+"\n")

				timed := c.table("t", "seat text PRIMARY KEY, id int, at timestamp, WATERMARK FOR at AS at", ", format = 'debezium'"+options)
				sqljob.Contains(t, sqljob.Run(t, timed+allSeats), "seats\n"+want+"\n")
			}
		})
	}
}

func TestADeclaredKeyIsPartOfTheRecordsKey(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, change := range []string{"1:>a", "2:>b", "1:a>", "1:>b", "2:b>", "2:>a"} {
		key := fmt.Sprintf(`{"id":%s,"seat":%q}|`, change[:1], strings.Trim(change[2:], ">"))
		c.produce(key + seatEvents(inTransaction(1), change)[0])
		if strings.HasSuffix(change, ">") {
			c.produce(key)
		}
	}
	sqljob.Equal(t, sqljob.Run(t, c.seats(", to_end = true")+allSeats), "seats\na2 b1\n")
}

func TestADeletionThatDiffersFromTheStoredRowDeletesIt(t *testing.T) {
	t.Parallel()
	insert := seatEvents(inTransaction(1), "1:>a")[0]
	for name, records := range map[string][]string{
		"a default in a partial row": {`{"seat":"a"}|` + insert, `{"seat":"a"}|` + seatEvents(inTransaction(1), "9:a>")[0]},
		"a partial row":              {insert, `{"op":"d","source":{"txId":1},"before":{"seat":"a","id":0,"at":null}}`},
		"an omitted update":          {insert, seatEvents(inTransaction(2), "9:a>")[0]},
		"an omitted TRUNCATE":        slices.Concat([]string{insert}, seatEvents(inTransaction(2), "2:>a"), seatEvents(inTransaction(3), "2:a>")),
		"a TRUNCATE without transaction IDs": slices.Concat(
			keyedBySeat(`"source":{"ts_ms":1},`, "1:>a"), keyedBySeat(`"source":{"ts_ms":2},`, "2:>a"), keyedBySeat(`"source":{"ts_ms":3},`, "2:a>")),
		"a row that is loaded again": slices.Concat(keyedBySeat(`"source":{"pos":1},`, "1:>a"), keyedBySeat(`"source":{"pos":2},`, "1:>a", "1:a>")),
		"an added column":            {insert, `{"op":"d","before":{"id":1,"seat":"a","price":5}}`},
		"a placeholder": {
			`{"op":"c","after":{"id":1,"seat":"a","note":"__debezium_unavailable_value"}}`, `{"op":"d","before":{"id":1,"seat":"a","note":"long"}}`,
		},
		"a skipped update": {
			insert, `{"op":"u","source":{"txId":1},"before":{"seat":"a","id":1},"after":{"seat":"a","id":"x"}}`,
			`{"op":"d","source":{"txId":1},"before":{"seat":"a","id":"x"}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.produce(records...)
			sqljob.Contains(t, sqljob.Run(t, c.seats(", to_end = true, on_error = 'skip'")+allSeats), "seats\n-\n")
		})
	}
}

func TestRowsShareTheRecordsKey(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(keyedBySeat("", "1:>a", "2:>b", "3:>c", "1:a>", "1:>b", "2:b>", "2:>a", "4:>c", "4:c>")...)
	sqljob.Contains(t, sqljob.Run(t, c.seats(", to_end = true"+completeEvents)+allSeats), "seats\na2 b1 c3\n")
}

func TestEqualRowsShiftTheirKeys(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(seatEvents("", "1:>a", "1:>b", "1:a>b", "1:b>c")...)
	sqljob.Equal(t, sqljob.Run(t, c.seats(", to_end = true")+allSeats), "seats\nb1 c1\n")
}

func TestASnapshotCorrectsUndecidableEvents(t *testing.T) {
	t.Parallel()
	const snapshot = `{"op":"r","after":{"id":1,"seat":"a"}}`
	for name, records := range map[string][]string{
		"a row is discarded": slices.Concat(
			keyedBySeat(`"source":{"ts_ms":1},`, "1:>a"), keyedBySeat(`"source":{"ts_ms":2},`, "2:>a"), keyedBySeat(`"source":{"ts_ms":3},`, "2:a>")),
		"a row is replaced or deleted": keyedBySeat(inTransaction(1), "1:>a", "2:a>"),
		"a row is kept":                seatEvents("", "3:>a", "2:a>"),
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.produce(append(records, snapshot)...)
			sqljob.Equal(t, sqljob.Run(t, c.seats(", to_end = true"+completeEvents)+allSeats), "seats\na1\n")
		})
	}
}

func TestUniqueRecordKeysCanBeDeclaredForAStoredJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	dir := t.TempDir()
	run := func(options, want string, changes ...string) {
		c.produce(keyedBySeat(inTransaction(1), changes...)...)
		job := sqljob.Serve(t, c.seats(options)+seatsView, dir)
		awaitSeats(job, want)
		job.Stop()
		sqljob.Lacks(t, job.Output(), "another row")
	}
	run("", "a1 b2", "1:>a", "2:>b")
	run(", unique_record_keys = true", "b2 c3 d4", "9:a>", "3:>c", "4:>d")
	run("", "d4 e5", "2:b>", "3:c>", "5:>e")
}

func TestATemporalJoinFindsTheRemainingRow(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(seatEvents("", "1:>a", "3:>a", "5:>z", "3:a>c")...)
	for _, second := range []int{2, 4, 6} {
		c.produceInPartition("out", 0, fmt.Sprintf(`{"seat": "a", "at": "2026-01-01 00:00:0%d"}`, second))
	}
	const watermark = ", at timestamp, WATERMARK FOR at AS at - INTERVAL '1' MINUTE"
	script := c.table("t", "seat text PRIMARY KEY, id int"+watermark, ", format = 'debezium', to_end = true"+completeEvents) + c.table("e", "seat text"+watermark, ", to_end = true") +
		"SELECT string_agg(t.id::text, ' ' ORDER BY e.at) AS ids FROM e JOIN t FOR SYSTEM_TIME AS OF e.at ON t.seat = e.seat"
	sqljob.Equal(t, rowsOf(t, script), "ids\n1 3 1\n")
}

func TestANewTemporalJoinIsFilledWithoutVacantRows(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	dir := t.TempDir()
	const watermark = ", at timestamp, WATERMARK FOR at AS at"
	script := c.table("t", "seat text PRIMARY KEY, id int"+watermark, ", format = 'debezium'") + seatsView
	c.produce(seatEvents("", "1:>a", "2:x>b")...)
	job := sqljob.Serve(t, script, dir)
	awaitSeats(job, "a1 b2")
	job.Stop()

	c.produce(seatEvents("", "9:>z")...)
	for i, seat := range []string{"a", "x", "b", "z"} {
		c.produceInPartition("out", 0, fmt.Sprintf(`{"seat": %q, "at": "2026-01-01 00:00:0%d"}`, seat, 3+i))
	}
	script += ";" + c.table("e", "seat text"+watermark, "") + "CREATE MATERIALIZED VIEW w AS SELECT length(e.seat) AS k, count(t.id) AS found, count(*) AS n " +
		"FROM e LEFT JOIN t FOR SYSTEM_TIME AS OF e.at ON t.seat = e.seat GROUP BY 1"
	sqljob.Serve(t, script, dir).AwaitRow("w/1", `"found":2,"n":3`)
}

// Kafka spreads records without keys over the partitions.
func TestTheEventsOfARowAreInSeveralPartitions(t *testing.T) {
	t.Parallel()
	for first := range 2 {
		c := newCluster(t)
		c.setPartitions(2)
		for i, event := range seatEvents("", "1:>a", "1:a>b", "2:>c", "2:c>", "1:b>d") {
			c.produceInPartition("in", (first+i)%2, event)
		}
		sqljob.Start(t, c.seats(", to_end = true")+allSeats).Fails("in several partitions", "assume_ordered_timestamps = true")
		sqljob.Equal(t, sqljob.Run(t, c.seats(", to_end = true, assume_ordered_timestamps = true"+completeEvents)+allSeats), "seats\nd1\n")
	}
}

// testdata/debezium has checkpoints of seatsView after these changes. Every later version must continue from both, so never
// write them again.
var storedChanges = map[string][]string{
	// Release eaefd6e8 stored no holders. Row 1 has taken the seat of row 2.
	"rows": {"1:>a", "2:>b", "3:>c", "4:>d", "1:a>b"},
	// Rows 1 and 2 hold seat b, seat e has equal rows, and an unknown row has left seat x.
	"holders": {"1:>a", "2:>b", "3:>c", "4:>d", "1:a>b", "9:x>y", "5:>e", "5:>f", "5:f>e"},
}

// newClusterWithoutTopicIDs returns a cluster whose topics a stored job takes for those that it has read.
func newClusterWithoutTopicIDs(t *testing.T) *cluster {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"), kfake.MaxVersions(kversion.V2_7_0()))
	sqljob.Must(t, err)
	t.Cleanup(fake.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...))
	sqljob.Must(t, err)
	t.Cleanup(client.Close)
	return &cluster{t, fake.ListenAddrs()[0], client}
}

func TestStoredDebeziumTablesOpen(t *testing.T) {
	t.Parallel()
	for form, test := range map[string]struct{ changes, want, later, wantLater string }{
		"rows":    {"2:b>a 3:c>e 4:d>", "a2 b1 e3", "5:>c 1:b>f", "a2 c5 e3 f1"},
		"holders": {"1:b>a 5:e>f", "a1 b2 c3 d4 e5 f5 y9", "3:c>x 4:d>", "a1 b2 e5 f5 x3 y9"},
	} {
		t.Run(form, func(t *testing.T) {
			c := newClusterWithoutTopicIDs(t)
			dir := t.TempDir()
			sqljob.Must(t, os.CopyFS(dir, os.DirFS("testdata/debezium/"+form)))
			c.produce(seatEvents("", storedChanges[form]...)...)
			c.deleteRecordsBefore(int64(len(storedChanges[form])))

			// The broker has another port than when the checkpoint was written.
			c.produce(seatEvents("", strings.Fields(test.changes)...)...)
			job := sqljob.Serve(t, c.seats(completeEvents)+seatsView, dir, "-allow-changed-io")
			awaitSeats(job, test.want)
			job.Stop()

			c.produce(seatEvents("", strings.Fields(test.later)...)...)
			awaitSeats(sqljob.Serve(t, c.seats(completeEvents)+seatsView, dir), test.wantLater)
		})
	}
}

func (c *cluster) deleteRecordsBefore(offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("in", 0, offset, -1)
	deleted, err := kadm.NewClient(c.client).DeleteRecords(context.Background(), offsets)
	sqljob.Must(c.t, err)
	sqljob.Must(c.t, deleted.Error())
}

func TestTopicsWithSeparateKeysHaveSeparateMoves(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(seatEvents("", "1:>a", "1:a>b")...)
	table := c.table("t", "seat text, id int, topic text METADATA, PRIMARY KEY (topic, seat)", ", format = 'debezium', to_end = true")
	sqljob.Equal(t, sqljob.Run(t, strings.Replace(table, "'in'", "'in,out'", 1)+allSeats), "seats\nb1\n")
}

func TestAKafkaJobKeepsTheHoldersOfAKey(t *testing.T) {
	t.Parallel()
	a := application{cluster: newCluster(t)}
	run := func(options, want string) {
		script := a.seats(options) + a.table("o", totalColumns, "") + "INSERT INTO o SELECT 'all', sum(id) FROM t"
		job := sqljob.Start(t, script, "-runner", "kafka", "-brokers", a.brokers, "-app", "shops", "-key-groups", "2")
		job.Await("shop,total\nall,"+want+"\n", a.totals)
		job.Stop()
	}
	a.produce(seatEvents("", "1:>a", "2:>b", "4:>d", "1:a>b")...)
	run("", "5")
	a.deleteRecordsBefore(4)
	a.produce(seatEvents("", "1:b>c", "3:>e")...)
	run(completeEvents, "10")
}
