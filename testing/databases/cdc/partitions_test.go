package cdc_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/pgio"
)

// partitionedItems has two levels, and a partition with another order of columns.
const partitionedItems = `CREATE TABLE items (id bigint PRIMARY KEY, n int NOT NULL DEFAULT 0, note text NOT NULL DEFAULT '') PARTITION BY RANGE (id);
	CREATE TABLE low PARTITION OF items FOR VALUES FROM (0) TO (2);
	CREATE TABLE middle PARTITION OF items FOR VALUES FROM (2) TO (100) PARTITION BY RANGE (id);
	CREATE TABLE leaf (note text NOT NULL, n int NOT NULL, id bigint NOT NULL);
	ALTER TABLE middle ATTACH PARTITION leaf DEFAULT`

const (
	createHigh = "CREATE TABLE high PARTITION OF items FOR VALUES FROM (100) TO (200);"
	looseHigh  = "CREATE TABLE high (LIKE items INCLUDING ALL);"
	attachHigh = "ALTER TABLE items ATTACH PARTITION high FOR VALUES FROM (100) TO (200);"
	fillHigh   = "INSERT INTO high VALUES (100, 7, '');"
	detachLow  = "ALTER TABLE items DETACH PARTITION low;"
)

func TestChangesOfAPartitionedTable(t *testing.T) {
	for _, publication := range []string{"", "ALL TABLES"} {
		d := newDatabase(t, partitionedItems, two, "ALTER TABLE leaf REPLICA IDENTITY FULL", "CREATE TABLE twin (LIKE items INCLUDING ALL)")
		if publication != "" {
			d.publish(publication)
		}
		c := consume[item](d)
		c.expect("snapshot {1 0 a}", "snapshot {2 0 b}")
		d.exec("INSERT INTO twin VALUES (1)", "UPDATE items SET n = 1", "UPDATE items SET id = 3 WHERE id = 1")
		c.expect("update {1 1 a}", "update {2 1 b} from {2 0 b}", "delete {1 0 } without [N Note]", "insert {3 1 a}")

		d.exec(createHigh + fillHigh)
		c.expect("insert {100 7 }")
		d.exec("CREATE TABLE rest (LIKE items); ALTER TABLE items ATTACH PARTITION rest DEFAULT")
		c.restart()
		c.expect()
		d.exec("INSERT INTO items VALUES (500)", "TRUNCATE twin", "TRUNCATE items")
		c.expect("insert {500 0 }", "truncate {0 0 }")
	}
}

func TestChangesFailsIfPartitionsChangeRowsSilently(t *testing.T) {
	for want, statements := range map[string][]string{
		"a partition was truncated":      {"TRUNCATE low"},
		"detached or dropped":            {detachLow},
		"high was attached":              {looseHigh + fillHigh + attachHigh},
		"may have had rows":              {looseHigh + fillHigh + attachHigh, "DELETE FROM high", "VACUUM FULL high"},
		"high may have been a partition": {createHigh + fillHigh, "DROP TABLE high"},
		"SET UNLOGGED":                   {"ALTER TABLE low SET UNLOGGED", updateFirst, "ALTER TABLE low SET LOGGED"},
		"were rewritten":                 {"ALTER TABLE items ALTER n TYPE int USING 5"},
	} {
		t.Run(want, func(t *testing.T) {
			d := newDatabase(t, partitionedItems, two)
			c := consume[item](d)
			c.take(all)
			c.restart() // the reader connects at its next read
			d.exec(statements...)
			c.expectError(want)
		})
	}
}

func TestTheSnapshotOfAPartitionedTableResumes(t *testing.T) {
	for sql, want := range map[string][]string{
		createHigh + fillHigh + updateFirst: {"snapshot {2 0 b}", "snapshot {100 7 }", "update {1 1 a}"},
		"TRUNCATE low":                      {"truncate {0 0 }", "snapshot {2 0 b}"},
	} {
		d := newDatabase(t, partitionedItems, two)
		c := consume[item](d)
		c.take(1)
		c.restart()
		d.exec(sql)
		c.expect(want...)
	}
}

func TestAStoredTableFollowsItsPartitions(t *testing.T) {
	const nestedHigh = "CREATE TABLE high (LIKE items) PARTITION BY RANGE (id); CREATE TABLE inner_high PARTITION OF high DEFAULT;"
	steps := []struct{ sql, want string }{
		{createHigh + fillHigh, "100=7"},
		{"UPDATE items SET id = 101 WHERE id = 100", "100 deleted,101=7"},
		{"DROP TABLE high", "101 deleted"},
		{looseHigh + fillHigh + attachHigh, "100=7"},
		{"TRUNCATE high; INSERT INTO items VALUES (100, 8)", "100=8"},
		{"ALTER TABLE items DETACH PARTITION high; UPDATE high SET n = 9;" + attachHigh, "100=9"},
		{"DROP TABLE high;" + createHigh + fillHigh, "100=7"},
		{"ALTER TABLE high SET UNLOGGED; DELETE FROM high; ALTER TABLE high SET LOGGED", "100 deleted"},
		{"ALTER TABLE items ALTER n TYPE bigint USING id - 1", "2=1"},
		{"DROP TABLE high;" + detachLow + "UPDATE low SET n = 5", "1 deleted"},
		{nestedHigh + fillHigh + attachHigh, "100=7"},
		{"ALTER TABLE items DETACH PARTITION high CONCURRENTLY", "100 deleted"},
	}
	for _, name := range []string{"own/running", "own/stopped", "shared/running", "shared/stopped"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kind, when, _ := strings.Cut(name, "/")
			j := &itemJob{database: newDatabase(t, partitionedItems, two, otherTable), sharesSlot: kind == "shared", key: idOf, dir: t.TempDir()}
			j.requireVersion(14)
			j.start()
			j.expect("1=0", "2=0")
			for _, step := range steps {
				t.Log(step.sql)
				if when == "stopped" {
					j.stop()
				}
				j.exec(step.sql)
				if when == "stopped" {
					j.start()
				}
				j.expect(strings.Split(step.want, ",")...)
			}
			j.expectStreaming()
		})
	}
}

func TestUnsuitablePartitionsHaveRemedies(t *testing.T) {
	for _, sql := range []string{"ALTER TABLE leaf REPLICA IDENTITY NOTHING", "ALTER TABLE leaf SET UNLOGGED"} {
		d := newDatabase(t, partitionedItems, two, sql)
		_, err := pgio.NewSource[item](d.Options).Splits(ctx, 1)
		wantError(t, err, "partition leaf")
		d.exec("UPDATE items SET n = 1", regexp.MustCompile(`ALTER .*`).FindString(err.Error()))
		c := consume[item](d)
		c.expect("snapshot {1 1 a}", "snapshot {2 1 b}")
		d.exec(sql)
		c.expectError("partition leaf")
	}
	for _, publication := range []string{"TABLE items WITH (publish_via_partition_root)", "TABLE items, low WHERE (id > 5)"} {
		d := newDatabase(t, partitionedItems, two)
		d.requireVersion(15)
		d.publish(publication)
		d.expectRejection("set Options.Publication to a new name")
		d.Publication = "another"
		consume[item](d).expect("snapshot {1 0 a}", "snapshot {2 0 b}")
	}
}
