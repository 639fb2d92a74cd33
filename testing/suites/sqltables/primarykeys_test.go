package sqltables_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// This file tests Debezium tables whose declared key is the primary key of the source and the key of the records.

// primaryKeyEvents returns the records of one key for a history such as "1:>a 2:a>b 2:b> tombstone". The number is the
// transaction, and primes after it tell a change from an equal one.
//
// A row is a value of v, with an optional further column after "+". The former row "r" marks a snapshot,
// "?" is an omitted row, and "0" has only the key.
func primaryKeyEvents(connector string, id int, history string) (records []string) {
	image := func(row string) string {
		v, extra, hasExtra := strings.Cut(row, "+")
		switch {
		case row == "" || row == "r" || row == "?":
			return "null"
		case row == "0":
			return fmt.Sprintf(`{"id":%d,"v":null}`, id)
		case extra == "toast":
			extra = "__debezium_unavailable_value"
		case !hasExtra:
			return fmt.Sprintf(`{"id":%d,"v":%q}`, id, v)
		}
		return fmt.Sprintf(`{"id":%d,"v":%q,"extra":%q}`, id, v, extra)
	}

	key := fmt.Sprintf(`{"id":%d}|`, id)
	for change := range strings.FieldsSeq(history) {
		if change == "tombstone" {
			records = append(records, key)
			continue
		}
		transaction, rows, _ := strings.Cut(change, ":")
		transaction = strings.TrimRight(transaction, "'")
		before, after, _ := strings.Cut(rows, ">")
		op := "u"
		switch {
		case before == "":
			op = "c"
		case before == "r":
			op = "r"
		case after == "":
			op = "d"
		}
		position := strings.Index(history, change) // an equal change is a repetition
		source := fmt.Sprintf(`{"connector":%q,"ts_ms":%s000,"gtid":null,"pos":%d}`, connector, transaction, position)
		if connector == "postgresql" {
			source = fmt.Sprintf(`{"connector":%q,"ts_ms":%s000,"txId":%[2]s,"lsn":%d}`, connector, transaction, position)
		}
		records = append(records, fmt.Sprintf(`%s{"before":%s,"after":%s,"source":%s,"op":%q}`, key, image(before), image(after), source, op))
	}
	return records
}

// primaryKeyHistories end with the row "z", or with a deletion.
var primaryKeyHistories = []string{
	// An update of the primary key, with and without tombstones.
	"1:>a 2:a> tombstone 2:>z", "1:>a 2:a> 2:>z", "1:>a 1:a> 1':>a 2:a>",
	// Snapshots that are repeated, or overlap the log.
	"1:r>a 2:r>b 3:r>z", "1:r>a 2:r>a 3:a>", "3:r>b 1:>a 2:a>b 4:b>", "1:>a 2:r>b 2:a>b 3:b>z", "2:r>a 1:>a 3:a>", "1:>a 2:a> 2:r>a 2:a>",
	// REPLICA IDENTITY DEFAULT and NOTHING.
	"1:>a 1:?>b 1:0>", "1:>a 2:?>b 1:>a 2:?>b 3:0> tombstone", "1:>a 2:0>z", "1:>a 2:?>", "1:?>a 2:0>",
	// Large values.
	"1:>a+x 1:a+x>b+toast 1:b+x>", "1:>a+x 2:?>b+toast 3:0>", "1:>a+x 2:a+toast>z+toast",
	// A column is added, dropped or converted.
	"1:>a 1:a+x>", "1:>a+x 1:a>", "1:>a 2:a+x>b+x 3:b>",
	// Repeated events, also with other columns than before.
	"1:>a 1:>a 1:a>", "1:>a 1:a>b 1:>a 1:a>b 1:b>", "1:>a 2:a> 1:>a 2:a>", "1:>a 2:a> 3:>z 2:a> tombstone 3:>z",
	"1:>a 1:a>b 1:>a+x 1:a+x>b+x 2:b+x> tombstone", "1:>a+x 1:a+x>b+x 1:>a 1:a>b 2:b>c 3:c>",
	// A compacted topic.
	"1:>a tombstone", "1:>a 3:b>z", "1:>a 3:>b 4:b>", "1:>a 3:>b 3:b>c tombstone",
	// An omitted TRUNCATE.
	"1:>a 2:>b 2:b>c 3:c> tombstone", "1:>a 2:>b 2:b>c 3:0>", "1:>a 2:>b 2:b>c 3:c>d 3:d>", "1:>a 2:>b+x 2:b+x>c+x 3:c+y>", "1:>a 2:>a 3:>a 4:a>",
}

func TestTheLastEventOfAPrimaryKeyWins(t *testing.T) {
	t.Parallel()
	for connector, histories := range map[string][]string{
		// On MySQL, a conversion within one second cannot be told from a shared key.
		"postgresql": append(slices.Clip(primaryKeyHistories), "1:>a+x 1:a+y>"),
		// On PostgreSQL, these may be the events of a deferred key.
		"mysql": append(slices.Clip(primaryKeyHistories), "1:>a 2:>b 2:b> tombstone", "1:>a 2:>a 2:a>"),
	} {
		t.Run(connector, func(t *testing.T) {
			c := newCluster(t)
			var want []string
			for id, history := range histories {
				c.produce(primaryKeyEvents(connector, id, history)...)
				if strings.Contains(history, ">z") {
					want = append(want, fmt.Sprint(id, ",z"))
				}
			}

			for i, flags := range [][]string{nil, {"-runner", "kafka", "-brokers", c.brokers, "-app", "keys", "-key-groups", "2"}} {
				topic := fmt.Sprint("copy", i)
				c.createTopic(topic)
				const columns = "id int PRIMARY KEY, v text"
				sink := strings.Replace(c.table("o", columns, ""), "'out'", "'"+topic+"'", 1)
				sqljob.Run(t, c.table("t", columns, ", format = 'debezium', to_end = true")+sink+"INSERT INTO o SELECT * FROM t", flags...)
				sqljob.Equal(t, c.rowsOf(topic, columns)(), strings.Join(want, " "))
			}
		})
	}
}

func TestRowsOfMySQLMayShareRecordKeysOnRequest(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(primaryKeyEvents("mysql", 1, "1:>a 2:>b 2:b> tombstone")...)
	table := c.table("t", "id int PRIMARY KEY, v text", ", format = 'debezium', to_end = true, unique_record_keys = false, assume_complete_events = true")
	sqljob.Contains(t, sqljob.Run(t, table+"SELECT * FROM t"), "id,v\n1,a\n")
}

func TestARowThatRemainsUnderItsRecordKeyNeedsAnOption(t *testing.T) {
	t.Parallel()
	for _, history := range []string{"1:>a 2:>b 2:b> tombstone", "1:>a 2:>a 2:a>"} {
		c := newCluster(t)
		c.produce(primaryKeyEvents("postgresql", 1, history)...)
		script := func(options string) string {
			return c.table("t", "id int PRIMARY KEY, v text", ", format = 'debezium', to_end = true"+options) + "SELECT count(*) FROM t"
		}
		sqljob.Start(t, script("")).Fails("leaves an older row", "unique_record_keys = true", "assume_complete_events = true")
		sqljob.Equal(t, sqljob.Run(t, script(", assume_complete_events = true")), "count\n1\n")
		sqljob.Equal(t, sqljob.Run(t, script(", unique_record_keys = true")), "count\n0\n")
	}
}

func TestTheColumnsOfADebeziumTableAreEdited(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	dir := t.TempDir()
	run := func(columns, options, want string, flags ...string) {
		const view = "CREATE MATERIALIZED VIEW v AS SELECT id / 100 AS k, string_agg(v, '_' ORDER BY id) AS seats FROM t GROUP BY 1"
		job := sqljob.Serve(t, c.table("t", columns, ", format = 'debezium'"+options)+view, dir, flags...)
		awaitSeats(job, want)
		job.Stop()
	}
	produce := func(histories ...string) {
		for id, history := range histories {
			c.produce(primaryKeyEvents("postgresql", id, history)...)
		}
	}

	produce("1:>a+x", "1:>b+x", "1:>c+x")
	run("id int PRIMARY KEY, v text", "", "a b c")
	produce("2:a+x>", "2:b+x>d+x")
	run("extra text, id int PRIMARY KEY, v text", "", "d c", "-allow-dropped-state")
	produce("3:>e+x", "3:d+x>")
	run("extra text, id int PRIMARY KEY, v text", ", unique_record_keys = true", "e c")
	produce("4:e+x>", "4:>f+x", "4:c+x>g+x")
	run("extra text, id int PRIMARY KEY, v text", "", "f g")
}

func TestATableWithoutHoldersIsNotPartial(t *testing.T) {
	t.Parallel()
	c := newClusterWithoutTopicIDs(t)
	dir := t.TempDir()
	sqljob.Must(t, os.CopyFS(dir, os.DirFS("testdata/debezium/rows")))
	c.produce(seatEvents("", storedChanges["rows"]...)...)
	script := c.seats("") + seatsView
	sqljob.Lacks(t, sqljob.Run(t, script, "-state-dir", dir, "-allow-changed-io", "-plan-diff"), "partial")

	job := sqljob.Serve(t, script, dir, "-allow-changed-io")
	awaitSeats(job, "a1 b1 c3 d4")
	job.Stop()
	sqljob.Lacks(t, job.Output(), "partial")
}

func TestUniqueRecordKeysAreSwitchedOnTheKafkaRunner(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	const columns = "id int PRIMARY KEY, v text"
	run := func(options, want string, histories ...string) {
		for id, history := range histories {
			c.produce(primaryKeyEvents("postgresql", id, history)...)
		}
		script := c.table("t", columns, ", format = 'debezium'"+options) + c.table("o", columns, "") + "INSERT INTO o SELECT * FROM t"
		job := sqljob.Start(t, script, "-runner", "kafka", "-brokers", c.brokers, "-app", "keys", "-key-groups", "2", "-transaction-every", "20ms")
		job.Await(want, c.rowsOf("out", columns))
		job.Stop()
	}
	run("", "0,a 1,b 2,c", "1:>a", "1:>b", "1:>c")
	run(", unique_record_keys = true", "1,d 2,c", "2:a>", "2:b>d")
	run("", "0,e", "3:>f 3:f> 3:>e", "3:d>", "3:c>")
}

func TestARepeatedInsertDoesNotTakeTheVersionOfADeletedRow(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	const history = "5:>2026-01-04 5:2026-01-04>2026-01-01 5:2026-01-01>2026-01-03 5:2026-01-03> 5:>2026-01-01 "
	c.produce(primaryKeyEvents("postgresql", 1, history+history)...)
	table := c.table("t", "id int PRIMARY KEY, v timestamp, WATERMARK FOR v AS v - INTERVAL '7' DAY", ", format = 'debezium', to_end = true")
	sqljob.Contains(t, sqljob.Run(t, table+"SELECT * FROM t"), "id,v\n1,2026-01-01 00:00:00\n")
}
