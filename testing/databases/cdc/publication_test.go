package cdc_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
)

const (
	storedColumn = "ALTER TABLE items ADD twice int GENERATED ALWAYS AS (n * 2) STORED"
	updateFirst  = "UPDATE items SET n = n + 1 WHERE id = 1"
)

func TestPublicationDoesNotBreakWrites(t *testing.T) {
	t.Run("stored column", func(t *testing.T) {
		d := newDatabase(t, items, two, full, storedColumn)
		c := consume[item](d)
		c.take(all)
		d.exec(updateFirst, "DELETE FROM items WHERE id = 2")
		c.expect("update {1 1 a} from {1 0 a}", "delete {2 0 b}")
	})
	t.Run("stored column added later", func(t *testing.T) {
		d := newDatabase(t, items, two)
		c := consume[item](d)
		c.take(all)
		d.exec(full, storedColumn, updateFirst)
		c.expect("update {1 1 a} from {1 0 a}")
	})
	t.Run("virtual column", func(t *testing.T) {
		d := newDatabase(t, items, two, full)
		d.requireVersion(18)
		d.exec("ALTER TABLE items ADD twice int GENERATED ALWAYS AS (n * 2) VIRTUAL")
		d.expectRejection("REPLICA IDENTITY DEFAULT")
		d.exec(updateFirst, "ALTER TABLE items REPLICA IDENTITY DEFAULT")
		c := consume[item](d)
		c.take(all)
		d.exec(updateFirst)
		c.expect("update {1 2 a}")
	})
}

// publish creates the test's publication as an administrator would.
func (d database) publish(what string) { d.exec("CREATE PUBLICATION " + d.Slot + " FOR " + what) }

func TestTemporaryGapInPublishingIsNoticed(t *testing.T) {
	const remove = "DELETE FROM items WHERE id = 1"
	for name, test := range map[string]struct {
		version           int64
		publication, want string
		statements        []string
	}{
		"membership": {13, "TABLE items", "added again", []string{"ALTER PUBLICATION @ DROP TABLE items", remove, "ALTER PUBLICATION @ ADD TABLE items"}},
		"publish": {13, "TABLE items", "were set again", []string{"ALTER PUBLICATION @ SET (publish = 'insert')", remove,
			"ALTER PUBLICATION @ SET (publish = 'insert, update, delete, truncate')"}},
		"publish and owner": {13, "TABLE items", "were set again", []string{"ALTER PUBLICATION @ SET (publish = 'insert')", remove,
			"ALTER PUBLICATION @ SET (publish = 'insert, update, delete, truncate')", "ALTER PUBLICATION @ OWNER TO pg_monitor"}},
		"unlogged and emptied": {13, "ALL TABLES", "SET UNLOGGED", []string{"ALTER TABLE items SET UNLOGGED", "TRUNCATE items", "ALTER TABLE items SET LOGGED"}},
		"recreated":            {13, "ALL TABLES", "added again", []string{"DROP PUBLICATION @", "CREATE PUBLICATION @ FOR ALL TABLES"}},
		"row filter":           {15, "TABLE items", "added again", []string{"ALTER PUBLICATION @ SET TABLE items WHERE (id > 1)", remove, "ALTER PUBLICATION @ SET TABLE items"}},
		"schema": {15, "TABLES IN SCHEMA public", "added again", []string{"CREATE SCHEMA away; ALTER TABLE items SET SCHEMA away", "DELETE FROM away.items",
			"ALTER TABLE away.items SET SCHEMA public"}},
		"unlogged": {13, "ALL TABLES", "SET UNLOGGED", []string{"ALTER TABLE items SET UNLOGGED", remove, "ALTER TABLE items SET LOGGED"}},
		"replaced": {13, "TABLE items", "the table was recreated", []string{"ALTER TABLE items RENAME TO old", "CREATE TABLE items (LIKE old INCLUDING ALL)"}},
	} {
		for _, when := range []string{"running", "stopped"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				t.Parallel()
				d := newDatabase(t, items, two)
				d.requireVersion(test.version)
				d.publish(test.publication)
				c := consume[item](d)
				c.take(all)
				if when == "stopped" {
					c.restart()
				}
				// In one transaction, so that no check can see the intermediate state.
				d.exec(strings.ReplaceAll(strings.Join(test.statements, "; "), "@", d.Slot))
				c.expectError(test.want)
				c.restart()
				c.expectError(test.want)
				must(t, c.Close())
				d.Publication = "another"
				if got, want := len(consume[item](d).take(all)), d.int("SELECT count(*) FROM items"); int64(got) != want {
					t.Errorf("the new snapshot has %d rows, want %d", got, want)
				}
			})
		}
	}
}

func TestReplacedTableStopsAnIdleReader(t *testing.T) {
	d := newDatabase(t, items)
	c := consume[item](d)
	c.take(all)
	d.exec("ALTER TABLE items RENAME TO old; CREATE TABLE items (LIKE old INCLUDING ALL)")
	replaced := model.TimestampOf(time.Now())
	var err error
	eventually(t, "reading fails", func() bool { _, err = c.Read(ctx, 1, nil); return err != nil || c.Watermark() > replaced })
	wantError(t, err, "replaced by another table")
}

func TestMaintenanceDoesNotStopTheReader(t *testing.T) {
	for _, publication := range []string{"TABLE items", "ALL TABLES"} {
		d := newDatabase(t, items, two, "CREATE TABLE other (id int PRIMARY KEY)")
		d.publish(publication)
		c := consume[item](d)
		c.take(all)
		statements := []string{"VACUUM FULL", "VACUUM FREEZE", "CLUSTER items USING items_pkey", "REINDEX TABLE items", "GRANT SELECT ON items TO PUBLIC",
			"TRUNCATE items; " + two, "TRUNCATE items; " + two + "; GRANT INSERT ON items TO PUBLIC",
			"ALTER PUBLICATION @ OWNER TO CURRENT_USER"}
		if publication == "TABLE items" {
			statements = append(statements, "ALTER TABLE items ADD noise float8 DEFAULT random()", "ALTER PUBLICATION @ ADD TABLE other", "ALTER PUBLICATION @ SET TABLE items", "ALTER PUBLICATION @ OWNER TO pg_monitor")
		}
		for _, sql := range statements {
			d.exec(strings.ReplaceAll(sql, "@", d.Slot), "UPDATE items SET n = n + 1 WHERE id = 2")
			if changes, err := c.read(all); err != nil || len(changes) == 0 {
				t.Fatalf("publication for %s, after %s: got %v, %v", publication, sql, changes, err)
			}
		}
	}
}

func TestAnEventThatCouldHideAGapCanBeAccepted(t *testing.T) {
	for _, table := range []string{items, partitionedItems} {
		d := newDatabase(t, table, two)
		d.publish("ALL TABLES")
		c := consume[item](d)
		c.take(all)
		d.exec("VACUUM FULL items", "ALTER PUBLICATION "+d.Slot+" SET (publish = 'insert, update, delete, truncate')")
		c.expect()

		c.restart()
		d.exec("ALTER TABLE items ADD noise float8 DEFAULT random()", updateFirst)
		c.accept(&d.Options, "If it was never unlogged")
		c.expect("update {1 1 a}")

		c.restart()
		d.exec("ALTER PUBLICATION "+d.Slot+" RENAME TO away; ALTER PUBLICATION away RENAME TO "+d.Slot, updateFirst)
		c.accept(&d.Options, "If its publish option was never restricted")
		c.expect("update {1 2 a}")
	}
}

func TestPublicationNewerThanTheCheckpoint(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	c.restart()
	d.exec(updateFirst, "CREATE PUBLICATION another FOR TABLE items")
	d.Publication = "another"
	c.src = pgio.NewSource[item](d.Options)
	c.restart()
	c.expectError("not exist")
}
