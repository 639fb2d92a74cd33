package main

import (
	"fmt"
	"slices"
	"strings"
)

// This file generates the edits of stored jobs, which read and write tables of PostgreSQL.

// sinkTables has the tables that a job may write. Their columns are k and v.
var sinkTables = []string{"result", "extra"}

// A jobVersion is a command line of the program, and the reference query of each of its sinkTables.
type jobVersion struct{ args, references []string }

// A jobEdit is the history of a job that the old release has stored.
type jobEdit struct {
	stored, edited jobVersion
	// These transactions run before the first start, between the versions, and after the edited version has caught up.
	setup, whileStopped, afterEdit string
}

const (
	sumOfCents   = "SELECT shop, sum(cents) FROM orders GROUP BY shop"
	sumOfTaxes   = "SELECT shop, sum(tax) FROM orders GROUP BY shop"
	maxOfCents   = "SELECT shop, max(cents) FROM orders GROUP BY shop"
	sumOfLarge   = "SELECT shop, sum(cents) FROM orders WHERE cents > 500 GROUP BY shop"
	copyOfCents  = "SELECT id, cents FROM orders"
	joinedOrders = "SELECT o.id, cents * rate FROM orders o JOIN shops s ON s.id = o.shop"
	withDelay    = " EMIT AFTER DELAY INTERVAL '300 milliseconds'"
	withConstant = " UNION ALL SELECT -1, 0"
)

func (g *generator) addEdits() {
	for _, q := range []struct{ name, text string }{{"copy", copyOfCents}, {"sum", sumOfCents}, {"join", joinedOrders}} {
		stored := sqlJob(q.text)
		replace := func(from, to string) jobVersion { return sqlJob(strings.Replace(q.text, from, to, 1)) }
		g.addEdit(q.name+"/unedited", stored, stored)
		g.addEdit(q.name+"/expression", stored, replace("cents", "(cents / 2)"))
		g.addEdit(q.name+"/other-column", stored, replace("cents", "tax"))
		g.addEdit(q.name+"/new-statement", stored, sqlJob(q.text, maxOfCents))
		g.addEdit(q.name+"/new-statement-and-column", stored, sqlJob(q.text, sumOfTaxes))
	}
	g.addEdit("delayed/new-statement-and-column", sqlJob(sumOfCents+withDelay), sqlJob(sumOfCents+withDelay, sumOfTaxes))
	g.addEdit("union/new-statement-and-column", sqlJob(sumOfCents+withConstant), sqlJob(sumOfCents+withConstant, sumOfTaxes))
	g.addEdit("sum/filter", sqlJob(sumOfCents), sqlJob(sumOfLarge))
	g.addEdit("copy/filter", sqlJob(copyOfCents), sqlJob(copyOfCents+" WHERE cents > 500"))
	g.addEdit("copy/new-table", sqlJob(copyOfCents), sqlJob(joinedOrders))
	g.addEdit("join/outer", sqlJob(joinedOrders), sqlJob(strings.Replace(joinedOrders, "JOIN", "LEFT JOIN", 1)))

	stored := goJob("-above=0", sumOfCents)
	g.addEdit("go/unedited", stored, stored)
	g.addEdit("go/filter", stored, goJob("-above=500", sumOfLarge))
	g.addEdit("go/function", stored, goJob("-factor=3", strings.Replace(sumOfCents, "cents", "3 * cents", 1)))
	g.addEdit("go/new-sink", stored, goJob("-maxima", sumOfCents, maxOfCents))
}

var jobFlags = []string{"-state-dir=" + scratchDir, "-checkpoint-every=100ms", "-restart=none", "-progress=0"}

func goJob(flag string, references ...string) jobVersion {
	return jobVersion{slices.Concat([]string{"mirror", flag}, jobFlags), references}
}

func sqlJob(queries ...string) (v jobVersion) {
	script := ""
	for _, table := range []string{"orders", "shops"} {
		script += fmt.Sprintf("CREATE TABLE %s WITH (connector = 'postgres-cdc', url = env('DB')); ", table)
	}
	for i, query := range queries {
		script += fmt.Sprintf("CREATE TABLE %s WITH (connector = 'database', driver = 'pgx', url = env('DB')); INSERT INTO %[1]s %s; ", sinkTables[i], query)
		v.references = append(v.references, strings.TrimSuffix(query, withDelay))
	}
	v.args = slices.Concat([]string{"sql"}, jobFlags, []string{script})
	return v
}

func (g *generator) addEdit(name string, stored, edited jobVersion) {
	insert := func(from, count int) string {
		return fmt.Sprintf("INSERT INTO orders SELECT i, i %% 12, 1 + i * %d %% 997, i %% %d FROM generate_series(%d, %d) i;", g.about(300), g.about(50), from, from+count)
	}

	// Each change affects every result. No key returns after it has left a result, so a deleted key must stay deleted.
	change := func(round int) string {
		return insert(1000*round, 20) + fmt.Sprintf(`UPDATE orders SET cents = cents + 1000, tax = tax + 1 WHERE cents > 500 AND id %% 7 = %d;
			DELETE FROM orders WHERE id %% 11 = %d; UPDATE shops SET rate = rate + 1 WHERE id = %d`, g.IntN(7), g.IntN(11), g.IntN(10))
	}
	setup := `CREATE TABLE orders (id bigint PRIMARY KEY, shop bigint, cents bigint, tax bigint);
		CREATE TABLE shops (id bigint PRIMARY KEY, rate bigint); INSERT INTO shops SELECT i, 1 + i FROM generate_series(0, 9) i;` + insert(0, g.about(500))
	g.cases = append(g.cases, testCase{name: "edit/" + name, args: edited.args, edit: &jobEdit{stored, edited, setup, change(1), change(2)}})
}
