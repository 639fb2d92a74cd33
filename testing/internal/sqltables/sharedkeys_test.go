package sqltables_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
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

func inTransaction(id int) string { return fmt.Sprintf(`"source":{"txId":%d},`, id) }

func (c *cluster) seats(options string) string {
	return c.table("t", "seat text PRIMARY KEY, id int", ", format = 'debezium'"+options)
}

const (
	allSeats = "SELECT coalesce(string_agg(seat || id, ' ' ORDER BY seat), '-') AS seats FROM t"
	seatView = "CREATE MATERIALIZED VIEW v AS SELECT * FROM t"
)

func TestRowsShareADeclaredKeyWithinATransaction(t *testing.T) {
	for changes, want := range map[string]string{
		"1:a>b 2:b>":              "b1",
		"3:>a 1:a>c":              "a3 b2 c1",
		"0:>b 2:b>":               "a1 b0",
		"1:a>b 2:b>b 2:b>c":       "b1 c2",
		"1:a>c 2:b>c 2:c>a":       "a2 c1",
		"3:>c 3:c>d 3:d>":         "a1 b2",
		"1:a>b 2:b> 1:b>":         "-",
		"1:a>b 2:b>a 1:a>b 2:b>a": "a2 b1", // Debezium repeats events after a failure
	} {
		t.Run(changes, func(t *testing.T) {
			for _, sources := range [][2]string{{inTransaction(1), inTransaction(2)}, {}} {
				c := newCluster(t)
				c.produce(seatEvents(sources[0], "1:>a", "2:>b")...)
				c.produce(seatEvents(sources[1], strings.Fields(changes)...)...)
				sqljob.Equal(t, sqljob.Run(t, c.seats(", to_end = true")+allSeats), "seats\n"+want+"\n")

				timed := c.table("t", "seat text PRIMARY KEY, id int, at timestamp, WATERMARK FOR at AS at", ", format = 'debezium', to_end = true")
				sqljob.Equal(t, sqljob.Run(t, timed+allSeats), "seats\n"+want+"\n")
			}
		})
	}
}

func TestADeclaredKeyIsPartOfTheRecordsKey(t *testing.T) {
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
	insert := seatEvents(inTransaction(1), "1:>a")[0]
	for name, records := range map[string][]string{
		"a default in a partial row": {`{"seat":"a"}|` + insert, `{"seat":"a"}|` + seatEvents(inTransaction(1), "9:a>")[0]},
		"a partial row":              {insert, `{"op":"d","source":{"txId":1},"before":{"seat":"a","id":0,"at":null}}`},
		"an omitted update":          {insert, seatEvents(inTransaction(2), "9:a>")[0]},
		"an omitted TRUNCATE":        seatEvents("", "1:>a", "2:>a", "2:a>"),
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

// stoppedAfterMove returns the state of a job that has read the first update of transaction 2.
func stoppedAfterMove(t *testing.T) (c *cluster, dir string) {
	c = newCluster(t)
	dir = t.TempDir()
	c.produce(seatEvents(inTransaction(1), "1:>a", "2:>b", "5:>e")...)
	c.produce(seatEvents(inTransaction(2), "1:a>b")...)
	job := sqljob.Serve(t, c.seats("")+seatView, dir)
	job.AwaitRow("v/b", `{"seat":"b","id":1}`)
	job.Stop()
	return c, dir
}

func (c *cluster) deleteRecordsBefore(offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("in", 0, offset, -1)
	deleted, err := kadm.NewClient(c.client).DeleteRecords(context.Background(), offsets)
	sqljob.Must(c.t, err)
	sqljob.Must(c.t, deleted.Error())
}

func TestADeletionAfterARestartKeepsTheRowThatHasTakenItsKey(t *testing.T) {
	c, dir := stoppedAfterMove(t)
	c.deleteRecordsBefore(2)
	c.produce(seatEvents(inTransaction(2), "2:b>", "3:>c")...)
	job := sqljob.Serve(t, c.seats("")+seatView, dir)
	job.AwaitRow("v/c", `{"seat":"c","id":3}`)
	job.Stop()
	sqljob.Serve(t, c.seats("")+seatView, dir).AwaitRow("v/b", `{"seat":"b","id":1}`)
}

func TestTheStartOfATransactionHasBeenDeleted(t *testing.T) {
	c, dir := stoppedAfterMove(t)
	c.deleteRecordsBefore(4)
	c.produce(seatEvents(inTransaction(3), "5:e>", "1:b>c")...)
	sqljob.Serve(t, c.seats("")+seatView, dir).Fails("the start of the transaction is not available", "offset 5", "has been deleted from the topic", "former_keys = 'delete'")

	sqljob.Serve(t, c.seats(", former_keys = 'delete'")+seatView, dir).AwaitRow("v/c", `{"seat":"c","id":1}`)
}

func TestAnExchangeOfKeysInSeveralPartitionsContinuesWithItsState(t *testing.T) {
	c, dir := stoppedAfterMove(t)
	c.deleteRecordsBefore(4)
	c.produce(seatEvents(inTransaction(2), "2:b>a")...)
	_, err := kadm.NewClient(c.client).UpdatePartitions(context.Background(), 2, "in")
	sqljob.Must(t, err)
	sqljob.Serve(t, c.seats("")+seatView, dir).Fails("has 2 partitions", "former_keys = 'keep'")

	job := sqljob.Serve(t, c.seats(", former_keys = 'keep'")+seatView, dir)
	job.AwaitRow("v/a", `{"seat":"a","id":2}`)
	job.AwaitRow("v/b", `{"seat":"b","id":1}`)
	job.AwaitRow("v/e", `{"seat":"e","id":5}`)
}

func TestTopicsWithSeparateKeysHaveSeparateMoves(t *testing.T) {
	c := newCluster(t)
	c.produce(seatEvents("", "1:>a", "1:a>b")...)
	table := c.table("t", "seat text, id int, topic text METADATA, PRIMARY KEY (topic, seat)", ", format = 'debezium', to_end = true")
	sqljob.Equal(t, sqljob.Run(t, strings.Replace(table, "'in'", "'in,out'", 1)+allSeats), "seats\nb1\n")
}

func TestDistantUpdatesWithoutATransactionID(t *testing.T) {
	for source, want := range map[string]string{
		`"source":{"gtid":null},"transaction":{"id":"file=bin.1,pos=4"},`: "seats\na2 b1\n",
		`"source":{"gtid":null,"ts_ms":1000},`:                            "seats\na2 b1\n",
		"":                                                                "the events have no transaction ID",
	} {
		changes := []string{"1:>a", "2:>b", "1:a>b"}
		for i := range 21_000 {
			changes = append(changes, fmt.Sprintf("3:>x%d", i))
		}
		var records []*kgo.Record
		for _, event := range seatEvents(source, append(changes, "2:b>a")...) {
			records = append(records, &kgo.Record{Topic: "in", Value: []byte(event)})
		}
		c := newCluster(t)
		sqljob.Must(t, c.client.ProduceSync(context.Background(), records...).FirstErr())
		sqljob.Contains(t, sqljob.Run(t, c.seats(", to_end = true")+allSeats+" WHERE id < 3"), want)
	}
}

func TestTheOptionForFormerKeysKeepsTheStateOfAKafkaJob(t *testing.T) {
	a := application{cluster: newCluster(t)}
	run := func(options, want string) {
		script := a.seats(options) + a.table("o", totalColumns, "") + "INSERT INTO o SELECT 'all', sum(id) FROM t"
		job := sqljob.Start(t, script, "-runner", "kafka", "-brokers", a.brokers, "-app", "shops", "-key-groups", "2")
		job.Await("shop,total\nall,"+want+"\n", a.totals)
		job.Stop()
	}
	a.produce(seatEvents(inTransaction(1), "1:>a", "2:>b", "4:>d", "1:a>b", "2:b>")...)
	run("", "5")
	a.deleteRecordsBefore(5)
	a.produce(seatEvents(inTransaction(2), "1:b>c", "3:>e")...)
	run(", former_keys = 'delete'", "8")
}
