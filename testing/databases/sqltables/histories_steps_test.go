package sqltables_test

import (
	"fmt"
	"slices"
	"strings"
)

// This file has the random steps of a history.

func (h *history) changeRows() {
	for range 2 {
		h.upsert(h.orders, h.IntN(6), fmt.Sprintf(", shop = %d, quantity = %d", h.IntN(4), 1+h.IntN(4)))
	}
	h.upsert(h.shops, h.IntN(4), "")

	// Polling does not see deletions. Shop 0 stays, so that no query has a lasting count of 0.
	if t := pick(h.Rand, h.orders, h.shops); strings.HasPrefix(t.options, viaCDC) {
		h.exec(fmt.Sprintf("DELETE FROM %s WHERE id = %d", t.name, 1+h.IntN(4)))
	}
	if h.queries["priced"] != "" {
		// The other statements advance both watermarks past the sale.
		h.exec("INSERT INTO sales (item) VALUES (1)", "INSERT INTO sales (item) SELECT 0 FROM pg_sleep(0.002)", "UPDATE rates SET version = DEFAULT")
	}
}

func (h *history) migrate() {
	t := pick(h.Rand, h.tables...)
	if t.isSink { // sources have more cases
		t = pick(h.Rand, h.tables...)
	}
	i := h.IntN(len(t.server.columns))
	old := t.server.columns[i]
	isUsed := old.name == t.server.used
	next := h.newColumn(t)
	alter := "ALTER TABLE " + t.name

	switch pick(h.Rand, "add", "drop", "rename", "widen", "widen") {
	case "add":
		h.logAndExec(fmt.Sprintf("%s ADD %v DEFAULT 1", alter, next))
		t.server.columns = append(t.server.columns, next)
		return
	case "drop":
		if !isUsed {
			h.logAndExec(alter + " DROP " + old.name)
			t.server.columns = slices.Delete(t.server.columns, i, i+1)
			break
		}

		// The queries need a replacement.
		t.server.columns[i].name = next.name
		h.logAndExec(fmt.Sprintf("%s ADD %v; UPDATE %s SET %s = %s; %[1]s DROP %[5]s", alter, t.server.columns[i], t.name, next.name, old.name))
	case "rename":
		t.server.columns[i].name = next.name
		h.logAndExec(fmt.Sprintf("%s RENAME %s TO %s", alter, old.name, next.name))
	case "widen":
		t.server.columns[i] = numberColumn{old.name, old.precision + 2, old.scale + 1}
		h.logAndExec(fmt.Sprintf("%s ALTER %s TYPE %s", alter, old.name, t.server.columns[i].typ()))
	}
	if isUsed {
		t.server.used = t.server.columns[i].name
	}
	t.migrated = append(t.migrated, old.name, next.name)
	h.isEdited = true
}

func (h *history) migrateWhileStopped() {
	h.stop()
	h.migrate()
}

// edit changes the join, or uses a column whose values the job has only stored.
func (h *history) edit() {
	h.stop()
	h.isEdited = true
	t := pick(h.Rand, h.orders, h.shops)
	column := pick(h.Rand, t.server.columns...).name
	if column == t.server.used {
		h.queries["totals"] = pick(h.Rand, tableJoins...)
		h.t.Log("edit:", h.queries["totals"])
		return
	}

	h.t.Log("edit: use", column)
	if h.policy == skipInvalid { // the column may be newer than an invalid row
		h.correctBadRows()
	}
	t.server.used = column
	t.script.used = column
	if !t.script.has(column) {
		t.followServer()
	}
}

// kill crashes the job while it processes changes.
func (h *history) kill() {
	h.t.Log("kill")
	h.changeRows()
	h.job.Kill()
	h.job = nil
}

func (h *history) addBadRow() {
	h.badRowCount++
	columns := "id, shop, quantity"
	numbers := ""
	for _, c := range h.orders.server.columns {
		columns += ", " + c.name
		numbers += ", 1"
	}

	values := fmt.Sprint(firstFailingID+h.badRowCount, ", 0, 0", numbers)
	switch {
	case h.policy == skipInvalid:
		values = fmt.Sprint(firstInvalidID+h.badRowCount, ", 0, 1", strings.ReplaceAll(numbers, "1", "'NaN'"))
	case h.policy == quarantineRows && h.IntN(2) == 0:
		values = fmt.Sprint(firstRejectedID+h.badRowCount, ", 0, 1", numbers)
	}
	h.logAndExec(fmt.Sprintf("INSERT INTO orders (%s) VALUES (%s)", columns, values))
}

func (h *history) correctBadRows() {
	assignments := "version = DEFAULT, quantity = 1"
	for _, c := range h.orders.server.columns {
		assignments += ", " + c.name + " = 1"
	}
	h.logAndExec(fmt.Sprintf("UPDATE orders SET %s WHERE id >= %d", assignments, firstFailingID))
}

func (h *setting) logAndExec(statement string) {
	h.t.Helper()
	h.t.Log(statement)
	h.exec(statement)
}
