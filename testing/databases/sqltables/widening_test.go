package sqltables_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func TestAWidenedNumberIsNotRounded(t *testing.T) {
	const declared = "items (id int PRIMARY KEY, price numeric(10,2))"
	for _, c := range []struct{ name, table, options, remedy string }{
		{"declared and captured", declared, viaCDC, "declare the column"},
		{"declared and polled", declared, viaDatabase + polledByN, "declare the column"},
		{"inferred and polled", "items", viaDatabase + polledByN, "start the job again"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, result := newSales(t)
			dir := t.TempDir()
			script := inferredTable(c.table, c.options+", on_error = 'skip'") + inferredTable("result", viaDatabase) + "INSERT INTO result SELECT id, price FROM items"
			job := sqljob.Serve(t, script, dir, "-restart=none")
			job.Await("1:10", result)
			d.exec("ALTER TABLE items ALTER price TYPE numeric(12,4)", "UPDATE items SET price = 0.0049, n = 2")
			job.Fails("column price has the value 0.0049", c.remedy)
			sqljob.Equal(t, result(), "1:10")
			runUntil(t, strings.Replace(script, "(10,2)", "(12,4)", 1), dir, "1:0.0049", result, "-allow-dropped-state")
		})
	}
}

func TestOnlyTheErrorOfADoubleIsRounded(t *testing.T) {
	d := newSQLite(t)
	d.exec("CREATE TABLE t (id int PRIMARY KEY, total real, tiny real, list text)", "INSERT INTO t VALUES (1, 0.1 + 0.2, 1e-7, '{1.50,0.0049}')")
	table := d.table("t", "id int PRIMARY KEY, total numeric(10,2), tiny numeric(10,2), list numeric(10,2)[]", "")
	sqljob.Equal(t, sqljob.Run(t, table+"SELECT total FROM t"), "total\n0.30\n")
	sqljob.Start(t, table+"SELECT tiny FROM t").Fails("column tiny", "would round")
	sqljob.Start(t, table+"SELECT list FROM t").Fails("column list", "would round")
}

func TestAnUnusedWidenedNumberIsNotStoredRounded(t *testing.T) {
	for _, price := range []string{"0.0049", "123456789012"} {
		d, result := newSales(t)
		dir := t.TempDir()
		tables := inferredTable("items (id int PRIMARY KEY, price numeric(10,2))", viaDatabase+polledByN) + inferredTable("result", viaDatabase)
		d.exec("ALTER TABLE items ALTER price TYPE numeric(16,4)", "UPDATE items SET price = "+price)
		runUntil(t, tables+"INSERT INTO result SELECT id, 7 FROM items", dir, "1:7", result)

		edited := tables + "INSERT INTO result SELECT id, price FROM items"
		sqljob.Serve(t, edited, dir, "-restart=none").Fails("column price", "declare the column")
		sqljob.Equal(t, result(), "1:7")
		runUntil(t, strings.Replace(edited, "(10,2)", "(16,4)", 1), dir, "1:"+price, result, "-allow-dropped-state")
	}
}
