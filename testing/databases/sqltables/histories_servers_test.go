package sqltables_test

import (
	"fmt"
	"slices"
	"strings"
)

// This file has the workloads whose right writes depend on the destination's server: on its collations, types, policies,
// partitions and constraints. See histories_workloads_test.go.

// collatedKeys writes names to a key that ignores case.
func (h *writeHistory) collatedKeys() workload {
	if !h.destination.isMySQL() { // whose default collation ignores case
		h.destination.migrate("CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
	}
	return h.respelledKeys(h.destination.inDialect("text COLLATE caseless", "varchar(20)"), "'Ann' || i", "text")
}

// convertedKeys writes texts to a key of the type uuid.
func (h *writeHistory) convertedKeys() workload {
	return h.respelledKeys("uuid", "md5(i::text)::uuid::text", "uuid")
}

// respelledKeys changes the case of keys to which another sink refers. name computes the key of person i, and a cast to
// storedAs gives its spelling in the sink.
func (h *writeHistory) respelledKeys(keyType, name, storedAs string) workload {
	const newPeople = "SELECT i, %s, 0 FROM generate_series(%d, %d) i"
	h.addSource("people", "name text NOT NULL UNIQUE, score int", fmt.Sprintf(newPeople, name, 0, 5))
	if h.IntN(2) == 0 {
		h.logAndExec("ALTER TABLE people DROP CONSTRAINT people_pkey, ADD PRIMARY KEY (name)")
	}

	// People with odd numbers have no visits, so that a change of theirs can be a commit of one row.
	h.addSource("visits", "person text REFERENCES people (name) ON DELETE CASCADE ON UPDATE CASCADE",
		"SELECT i, name FROM generate_series(0, 5) i JOIN people ON id = i / 2 * 2")
	guests := &watchedSink{
		name: "guests", columns: "k, v", keyType: keyType,
		declared:  " (k text PRIMARY KEY, v int)", // with an inferred type, the job would convert the key itself
		query:     "SELECT name, score FROM people",
		reference: "SELECT name::" + storedAs + ", score FROM people",
	}
	h.addSink(guests, "v int")

	// Without a cascade, MySQL refuses even a change of case.
	onUpdate := h.destination.inDialect(pick(h.Rand, "CASCADE", "NO ACTION"), "CASCADE")
	h.addSink(&watchedSink{
		name: "stays", columns: "k, guest",
		query:     "SELECT id, person FROM visits",
		reference: "SELECT id, person::" + storedAs + " FROM visits",
	}, fmt.Sprintf("guest %s, FOREIGN KEY (guest) REFERENCES guests (k) ON DELETE CASCADE ON UPDATE %s", keyType, onUpdate))

	oldest := 0
	respell := func() []string {
		update := fmt.Sprintf("UPDATE people SET name = CASE name WHEN upper(name) THEN lower(name) ELSE upper(name) END, score = score + %d", h.IntN(2))
		if h.IntN(2) == 0 {
			return []string{fmt.Sprint(update, " WHERE id = ", oldest+h.IntN(6))}
		}

		// A real deletion and a new key come between the changes of case.
		oldest++
		return []string{
			fmt.Sprint(update, " WHERE id % 3 <> ", h.IntN(3)),
			"INSERT INTO people " + fmt.Sprintf(newPeople, name, oldest+5, oldest+5),
			fmt.Sprintf("UPDATE visits SET person = (SELECT name FROM people WHERE id = %d) WHERE id = %d", oldest+h.IntN(6), h.IntN(6)),
			fmt.Sprint("DELETE FROM people WHERE id < ", oldest),
			fmt.Sprint(update, " WHERE id = ", oldest+h.IntN(6)),
		}
	}
	doubleScores := func() {
		guests.query = strings.Replace(guests.query, "score", "2 * score", 1)
		guests.reference = strings.Replace(guests.reference, "score", "2 * score", 1)
	}
	return workload{respell, []func(){doubleScores}}
}

// missingPolicy deletes rows of a table whose row-level security at first lacks a policy for deletions.
func (h *writeHistory) missingPolicy() workload {
	h.addSource("tasks", "state int", "SELECT i, 0 FROM generate_series(0, 99) i")
	h.addSink(&watchedSink{name: "board", columns: "k, v", query: "SELECT id, state FROM tasks"}, "v int")
	h.destination.restrictJob()
	h.destination.migrate(`ALTER TABLE board ENABLE ROW LEVEL SECURITY;
		CREATE POLICY reads ON board FOR SELECT USING (true);
		CREATE POLICY inserts ON board FOR INSERT WITH CHECK (true);
		CREATE POLICY updates ON board FOR UPDATE USING (true)`)

	round := 0
	firstDeletion := 1 + h.IntN(3)
	change := func() []string {
		round++
		update := fmt.Sprint("UPDATE tasks SET state = state + 1 WHERE id >= ", 100-pick(h.Rand, 1, 60))
		if round < firstDeletion {
			return []string{update}
		}
		if round == firstDeletion {
			h.obstacle = &obstacle{[]string{"board", "row-level security", "policy"}, "CREATE POLICY deletions ON board FOR DELETE USING (true)"}
		}
		deletion := fmt.Sprintf("DELETE FROM tasks WHERE id IN (SELECT id FROM tasks ORDER BY id LIMIT %d)", pick(h.Rand, 1, 20))
		return pick(h.Rand, []string{deletion}, []string{update, deletion})
	}
	return workload{nextTransaction: change}
}

// widenedColumn migrates the sink under the running job. Its commits have one row or many.
func (h *writeHistory) widenedColumn() workload {
	const sensors = 60
	h.addSource("sensors", "level double precision", fmt.Sprintf("SELECT i, i FROM generate_series(1, %d) i", sensors))
	h.addSink(&watchedSink{name: "levels", columns: "k, v", declared: " (k int PRIMARY KEY, v double precision)", query: "SELECT id, level FROM sensors"}, "v bigint")

	round := 0
	raise := func() []string {
		round++
		oneRow := fmt.Sprint("id = ", 1+h.IntN(sensors))
		switch round {
		case 1: // the job prepares its statement for the old type
			return []string{"UPDATE sensors SET level = level + 1 WHERE " + oneRow}
		case 2:
			h.destination.migrate("ALTER TABLE levels " + h.destination.inDialect("ALTER v TYPE", "MODIFY v") + " double precision")
			return []string{"UPDATE sensors SET level = level + 0.75 WHERE " + oneRow}
		}
		if h.IntN(2) == 0 {
			h.destination.migrate(fmt.Sprintf("ALTER TABLE levels ADD extra%d int NOT NULL DEFAULT 0", round))
		}
		return []string{"UPDATE sensors SET level = level + 0.125 WHERE " + pick(h.Rand, oneRow, "true")}
	}
	return workload{nextTransaction: raise}
}

// missingPartitions inserts valid rows before their partition exists. A quarantined row would never reach the sink.
func (h *writeHistory) missingPartitions() workload {
	const width = 100 // of a partition
	d := h.destination
	addPartition := func(n int) string {
		return d.inDialect(
			fmt.Sprintf("CREATE TABLE archive_%d PARTITION OF archive FOR VALUES FROM (%d) TO (%d)", n, n*width, (n+1)*width),
			fmt.Sprintf("ALTER TABLE archive ADD PARTITION (PARTITION p%d VALUES LESS THAN (%d))", n, (n+1)*width))
	}
	h.addSource("events", "size int", "SELECT i, 0 FROM generate_series(0, 9) i")
	h.addSink(&watchedSink{
		name: "archive", columns: "k, v", query: "SELECT id, size FROM events",
		partitioning: "PARTITION BY RANGE (k)" + d.inDialect("", " (PARTITION negative VALUES LESS THAN (0))"),
	}, "v int")
	d.migrate(addPartition(0))
	d.speakGerman()
	h.flags = append(h.flags, "-quarantine-after=1")

	last := 0
	insert := func() []string {
		update := fmt.Sprint("UPDATE events SET size = size + 1 WHERE id <= ", h.IntN(10))
		if last > 0 && h.IntN(2) == 0 {
			return []string{update}
		}
		last++

		// The server's message is translated, but its code is not.
		h.obstacle = &obstacle{[]string{"archive", d.inDialect("23514", "1526")}, addPartition(last)}
		insertion := fmt.Sprintf("INSERT INTO events SELECT %d + i, 0 FROM generate_series(1, %d) i", last*width, pick(h.Rand, 1, 60))
		return pick(h.Rand, []string{insertion}, []string{update, insertion})
	}
	return workload{nextTransaction: insert}
}

// exchangingReloads replaces all rows of a source, and rotates the unique values of some. No order of updates can follow,
// so the job may reinsert those of the rotated rows that have no child row. If all have one, it must refuse.
func (h *writeHistory) exchangingReloads() workload {
	const (
		accounts  = 8
		withNotes = 4 // the first accounts
	)
	h.addSource("accounts", "email text", fmt.Sprintf("SELECT i, 'e' || i FROM generate_series(0, %d) i", accounts-1))
	logins := &watchedSink{name: "logins", columns: "k, email", query: "SELECT id, email FROM accounts", hasNote: fmt.Sprint("k < ", withNotes)}
	h.addSink(logins, "email varchar(20) NOT NULL, CONSTRAINT one_email UNIQUE (email)")
	remedy := "ALTER TABLE logins " + h.destination.inDialect(
		"DROP CONSTRAINT one_email, ADD UNIQUE (email) DEFERRABLE INITIALLY DEFERRED",
		"DROP INDEX one_email")

	round := 0
	refusedRound := 3 + h.IntN(2)
	reload := func() []string {
		round++
		cycle := h.Perm(accounts)[:2+h.IntN(4)]
		if round == refusedRound {
			cycle = h.Perm(withNotes)[:2+h.IntN(withNotes-1)]
			h.obstacle = &obstacle{[]string{"logins", "DEFERRABLE"}, remedy}
		}
		if round < refusedRound {
			if slices.Max(cycle) < withNotes {
				cycle = append(cycle, withNotes)
			}
			for _, id := range cycle {
				if id >= withNotes {
					logins.reinsertable = append(logins.reinsertable, fmt.Sprint(id))
				}
			}
		}

		emails := strings.Fields(h.text("SELECT email FROM accounts ORDER BY id")())
		for _, id := range cycle[1:] {
			emails[cycle[0]], emails[id] = emails[id], emails[cycle[0]]
		}
		return []string{
			pick(h.Rand, "TRUNCATE accounts", "DELETE FROM accounts"),
			fmt.Sprintf("INSERT INTO accounts SELECT n - 1, email FROM unnest('{%s}'::text[]) WITH ORDINALITY e (email, n)", strings.Join(emails, ",")),
		}
	}
	return workload{nextTransaction: reload}
}
