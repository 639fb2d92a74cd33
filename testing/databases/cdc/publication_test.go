package cdc_test

import (
	"testing"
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
