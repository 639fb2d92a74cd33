package sqltables_test

import (
	"fmt"
	"slices"
	"strings"
)

// This file has the tables, transactions and edits of a history of writes; see histories_writes_test.go.

// A workload changes the sources, the destination and the script of a history.
type workload struct {
	// nextTransaction returns the statements of a random source transaction. It may first migrate the destination, or
	// announce an obstacle.
	nextTransaction func() []string
	// edits has the edits that the history has not made yet.
	edits []func()
}

const (
	// largeCommitRows exceeds every chunk, batch and buffer on the way to a sink.
	largeCommitRows = 120_000
	// seedsPerLargeHistory is high, because such a history costs as much as dozens of others.
	seedsPerLargeHistory = 100
)

// workloadCount is the largest number of workloads that suit a runner and a destination.
const workloadCount = 10

// chooseWorkload creates the tables. Any workloadCount consecutive seeds cover all workloads.
func (h *writeHistory) chooseWorkload() workload {
	reloads := func() workload { return h.reloads(pick(h.Rand, 10, 50, 1500)) }
	workloads := []func() workload{reloads, h.sums, h.uniqueEmails, h.widenedColumn, h.missingPartitions}
	if !h.isOnKafka { // these need whole transactions
		workloads = append(workloads, h.linkedCopies, h.collatedKeys, h.exchangingReloads)
	}
	if !h.destination.isMySQL() {
		workloads = append(workloads, h.missingPolicy)
	}
	if !h.destination.isMySQL() && !h.isOnKafka {
		workloads = append(workloads, h.convertedKeys)
	}

	if h.seed%seedsPerLargeHistory == 0 {
		h.steps = 2
		h.timeout *= 4
		return h.reloads(largeCommitRows)
	}
	return workloads[h.seed%uint64(len(workloads))]()
}

// reloads replaces all rows of a source in each transaction. Some keys come and go.
func (h *writeHistory) reloads(rows int) workload {
	h.addSource("products", "price int, weight int", fmt.Sprintf("SELECT i, 0, i %% 2 FROM generate_series(1, %d) i", rows))
	catalog := &watchedSink{name: "catalog", columns: "k, v", query: "SELECT id, price FROM products"}
	h.addSink(catalog, "v int")

	round := 0
	reload := func() []string {
		round++

		// All prices change in every second round, and a few in the others.
		price := fmt.Sprintf("%d + (i %% 7 = %d)::int", round/2*10, h.IntN(7))
		return []string{
			pick(h.Rand, "TRUNCATE products", "DELETE FROM products"),
			fmt.Sprintf("INSERT INTO products SELECT i, %s, i %% 2 FROM generate_series(1, %d) i WHERE i %% 50 <> %d", price, rows, h.IntN(10)),
		}
	}
	return workload{reload, []func(){
		func() { catalog.query += " WHERE id % 20 <> 3" },
		func() { catalog.query = strings.Replace(catalog.query, "price", "price + weight", 1) },
	}}
}

// uniqueEmails passes the values of a unique column between the rows of a join.
func (h *writeHistory) uniqueEmails() workload {
	const users = 10
	h.addSource("teams", "name text, city text", "SELECT i, 'team' || i, 'city' || i FROM generate_series(0, 2) i")
	h.addSource("users", "email text, team int", fmt.Sprintf("SELECT i, 'first' || i, i %% 3 FROM generate_series(0, %d) i", users-1))
	members := &watchedSink{name: "members", columns: "k, email, team", query: "SELECT u.id, email, t.name FROM users u JOIN teams t ON t.id = u.team"}
	deferral := h.destination.inDialect(pick(h.Rand, "", "", "DEFERRABLE INITIALLY DEFERRED"), "")
	h.addSink(members, "team text, email varchar(20) NOT NULL UNIQUE "+deferral)

	round := 0
	pass := func() []string {
		round++
		chain := h.Perm(users)[:2+h.IntN(4)]
		if h.isOnKafka { // in a longer chain, two key groups could wait for each other
			chain = chain[:2]
		}

		// Each user takes the email of the previous one. Only a deferred constraint allows updates in a cycle.
		emailOf := func(id int) string { return h.text(fmt.Sprint("SELECT email FROM users WHERE id = ", id))() }
		email := fmt.Sprint("new", round)
		if deferral != "" && !h.isOnKafka && h.IntN(2) == 0 {
			email = emailOf(chain[len(chain)-1])
		}
		var statements []string
		for _, id := range chain {
			statements = append(statements, fmt.Sprintf("UPDATE users SET email = '%s' WHERE id = %d", email, id))
			email = emailOf(id)
		}
		if h.IntN(4) == 0 { // the source has no constraint, so its order need not suit the sink
			slices.Reverse(statements)
		}

		// Team 3 does not exist, so its users leave the result.
		return append(statements,
			fmt.Sprintf("UPDATE users SET team = (team + 1) %% %d WHERE id >= %d", 3+h.IntN(2), h.IntN(users)),
			fmt.Sprintf("UPDATE teams SET name = name || '+' WHERE id = %d", h.IntN(6)))
	}
	useCity := func() { members.query = strings.Replace(members.query, "t.name", "t.name || t.city", 1) }
	return workload{pass, []func(){useCity}}
}

// linkedCopies copies three tables into sinks with the same cascading foreign keys.
func (h *writeHistory) linkedCopies() workload {
	tables := []string{"customers", "orders", "items"}
	for level, name := range tables {
		source := "parent int"
		sink := "parent int"
		if level > 0 {
			source += " NOT NULL REFERENCES " + tables[level-1] + " ON DELETE CASCADE"
			sink += " NOT NULL, FOREIGN KEY (parent) REFERENCES copied_" + tables[level-1] + " (k) ON DELETE CASCADE"
		}
		h.addSource(name, source, fmt.Sprintf("SELECT i, i / 2 FROM generate_series(0, %d) i", 4<<level-1))
		h.addSink(&watchedSink{name: "copied_" + name, columns: "k, parent", query: "SELECT id, parent FROM " + name}, sink)
	}

	newID := 100
	move := func() (statements []string) {
		newID++
		for _, name := range tables {
			statements = append(statements, fmt.Sprintf("INSERT INTO %s VALUES (%d, %[2]d)", name, newID))
		}

		// Some children of the oldest parent move to an old or a new one. The others are deleted with their parent.
		level := h.IntN(2)
		parents := tables[level]
		oldest := "(SELECT min(id) FROM " + parents + ")"
		target := fmt.Sprintf("(SELECT max(id) FROM %s WHERE id <= %d)", parents, newID-h.IntN(2))
		return append(statements,
			fmt.Sprintf("UPDATE %s SET parent = %s WHERE parent = %s AND id %% 2 <> %d", tables[level+1], target, oldest, h.IntN(4)),
			fmt.Sprintf("DELETE FROM %s WHERE id = %s", parents, oldest))
	}
	addCounts := func() {
		h.addSink(&watchedSink{name: "counts", columns: "k, v", query: "SELECT parent, count(*) FROM items GROUP BY parent"}, "v bigint")
	}
	return workload{move, []func(){addCounts}}
}

// sums aggregates one column of a table. Its edits add statements that need other columns.
func (h *writeHistory) sums() workload {
	h.addSource("goods", "shop int, cents int, tax int", "SELECT i, i % 3, 10 * i, i FROM generate_series(0, 8) i")
	const plain = "SELECT shop, sum(cents) FROM goods GROUP BY shop"
	totals := pick(h.Rand,
		watchedSink{query: plain},
		watchedSink{query: plain + " UNION ALL SELECT -1, 0"},
		watchedSink{query: plain + " EMIT AFTER DELAY INTERVAL '300 milliseconds'", reference: plain, isDelayed: true})
	totals.name = "totals"
	totals.columns = "k, v"
	h.addSink(&totals, "v bigint")

	hasSales := false
	update := func() []string {
		// The first three goods never change, so that no part of a transaction leaves a shop empty.
		id := 3 + h.IntN(6)
		if hasSales {
			// A sale records the price that the join must find. The second row advances the watermark.
			h.logAndExec(fmt.Sprint("INSERT INTO sales (item, expected) SELECT id, cents FROM goods, pg_sleep(0.002) WHERE id = ", id))
			h.exec("INSERT INTO sales (item) SELECT -1 FROM pg_sleep(0.002)")
		}
		return []string{fmt.Sprintf("UPDATE goods SET cents = cents + 1, tax = %d, shop = %d WHERE id = %d", h.IntN(9), h.IntN(3), id)}
	}
	addTaxes := func() {
		h.addSink(&watchedSink{name: "taxes", columns: "k, v", query: "SELECT shop, sum(tax) FROM goods GROUP BY shop"}, "v bigint")
	}
	addTemporalJoin := func() {
		hasSales = true
		h.exec("CREATE TABLE sales (n serial PRIMARY KEY, item int, expected int, at timestamptz DEFAULT clock_timestamp())")
		h.declarations += declaration("sales (n int, item int, at timestamptz, WATERMARK FOR at AS at)", viaDatabase+polledByN, h.urlFile)
		h.addSink(&watchedSink{
			name: "priced", columns: "k, v",
			query:     "SELECT n, cents FROM sales JOIN goods FOR SYSTEM_TIME AS OF sales.at g ON g.id = item",
			reference: "SELECT n, expected FROM sales WHERE item >= 0",
		}, "v int")
	}
	if h.isOnKafka { // a new temporal join would lack the versions that the workers have read
		return workload{update, []func(){addTaxes}}
	}
	return workload{update, []func(){addTaxes, addTemporalJoin}}
}
