package databases_test

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

func enforceForeignKeys(t *testing.T, db testDatabase) {
	db.SetMaxOpenConns(1)
	db.exec(t, db.pick("PRAGMA foreign_keys = ON", "SELECT 1", "SELECT 1"))
}

// A shop mirrors three tables. The code of an order is its customer, and that of an item its order.
type shop struct {
	db                       testDatabase
	dir                      string
	customers, orders, items []lockerChange
	ownership                sqlio.Ownership
	quarantineAfter          int
}

// newShop has customer 1 with order 5, which has item 8.
func newShop(t *testing.T, db testDatabase, action string) *shop {
	enforceForeignKeys(t, db)
	const child = "CREATE TABLE %s (id int PRIMARY KEY, code int, FOREIGN KEY (code) REFERENCES %s (id) ON DELETE %s)"
	db.exec(t, "CREATE TABLE customers (id int PRIMARY KEY, code int UNIQUE)", fmt.Sprintf(child, "orders", "customers", action), fmt.Sprintf(child, "items", "orders", action),
		"CREATE VIEW codes AS SELECT * FROM customers UNION ALL SELECT * FROM orders UNION ALL SELECT * FROM items",
		"INSERT INTO customers VALUES (1, 1)", "INSERT INTO orders VALUES (5, 1)", "INSERT INTO items VALUES (8, 5)")
	return &shop{db: db, dir: t.TempDir()}
}

func (s *shop) pipeline() *model.Pipeline {
	var p model.Pipeline
	write := func(table string, changes []lockerChange) {
		target := codesTarget(table)
		target.Ownership = s.ownership
		transforms.Write(transforms.Create(&p, changes...), target.MirrorSink(s.db.DB, table), model.Name(table))
	}
	write("items", s.items)
	write("customers", s.customers)
	write("orders", s.orders)
	return &p
}

// run runs or resumes the job.
func (s *shop) run(t *testing.T) error {
	r := direct.Runner{Parallelism: 1, Checkpoints: direct.Checkpoints{Dir: s.dir}, Restart: restart.None{}, Logger: slog.New(slog.DiscardHandler)}
	r.QuarantineAfter = s.quarantineAfter
	_, err := r.Run(t.Context(), s.pipeline())
	return err
}

func TestAnOrderMovesToANewCustomerWithItsItems(t *testing.T) {
	for _, action := range []string{"CASCADE", "SET NULL", "RESTRICT"} {
		t.Run(action, func(t *testing.T) {
			everyDialect(t, func(t *testing.T, db testDatabase) {
				s := newShop(t, db, action)
				s.customers = []lockerChange{recode(1, 1, 0), recode(2, 0, 2)}
				s.orders = []lockerChange{recode(5, 1, 2)}
				check(t, s.run(t))
				wantCodes(t, db.DB, "22 52 85")

				// A job without a state directory links its sinks too.
				s.dir = ""
				s.customers = []lockerChange{recode(2, 2, 0), recode(3, 0, 2)}
				s.orders = []lockerChange{recode(5, 2, 0), recode(6, 0, 3)}
				s.items = []lockerChange{recode(8, 5, 0), recode(9, 0, 6)}
				check(t, s.run(t))
				wantCodes(t, db.DB, "32 63 96")
			})
		})
	}
}

func TestADeletionCascadesOnlyToASharedTable(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		s := newShop(t, db, "CASCADE")
		s.customers = []lockerChange{recode(1, 1, 0)}
		wantError(t, s.run(t), "would cascade to the row with the key "+db.pick(`5`, `"5"`, `"5"`)+" of table orders")
		wantCodes(t, db.DB, "11 51 85")

		s.ownership = sqlio.Shared
		check(t, s.run(t))
		wantCodes(t, db.DB, "")
	})
}

func TestANewCustomerTakesTheUniqueValueAndTheOrdersOfAnother(t *testing.T) {
	for _, ownership := range []sqlio.Ownership{sqlio.Undeclared, sqlio.Shared} {
		db := newDatabase(t, "pgx")
		s := newShop(t, db, "CASCADE")
		s.ownership = ownership
		s.customers = []lockerChange{recode(1, 1, 0), recode(2, 0, 1)}
		s.orders = []lockerChange{recode(5, 1, 2)}
		wantError(t, s.run(t), "DEFERRABLE")

		db.exec(t, "ALTER TABLE customers DROP CONSTRAINT customers_code_key, ADD UNIQUE (code) DEFERRABLE")
		check(t, s.run(t))
		wantCodes(t, db.DB, "21 52 85")

		// An intermediate value needs no deferrable constraint.
		db.exec(t, "ALTER TABLE customers DROP CONSTRAINT customers_code_key, ADD UNIQUE (code)")
		s.dir = ""
		s.customers = []lockerChange{recode(2, 1, 9), recode(3, 0, 1), recode(2, 9, 0)}
		s.orders = []lockerChange{recode(5, 2, 3)}
		check(t, s.run(t))
		wantCodes(t, db.DB, "31 53 85")
	}
}

func TestRowsThatReferToEachOtherAreDeletedTogether(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		enforceForeignKeys(t, db)
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int, FOREIGN KEY (code) REFERENCES codes (id) ON DELETE CASCADE)",
			"INSERT INTO codes VALUES (1, 1), (2, 1), (3, 2)", "UPDATE codes SET code = 3 WHERE id = 1")
		s := codesTarget("codes").MirrorSink(db.DB, "codes")
		wantError(t, s.Commit(t.Context(), prepareRows(t, s, recode(1, 3, 0), recode(2, 1, 0))), "would cascade")
		check(t, s.Commit(t.Context(), prepareRows(t, s, recode(1, 3, 0), recode(2, 1, 0), recode(3, 2, 0))))
		wantCodes(t, db.DB, "")
	})
}

func TestARunnerWithSeparateCommitsReportsLinksBeforeItsLaunch(t *testing.T) {
	launch := func(t *testing.T, db testDatabase, action string) (string, error) {
		var log strings.Builder
		err := linked.CheckSeparateCommits(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), newShop(t, db, action).pipeline(), "Flink")
		return log.String(), err
	}
	everyDialect(t, func(t *testing.T, db testDatabase) {
		_, err := launch(t, db, "CASCADE")
		wantError(t, err, "table orders has a foreign key to table customers with an ON DELETE action, and Flink commits each sink separately")

		log, err := launch(t, newDatabase(t, db.driver), "RESTRICT")
		if err != nil || !strings.Contains(log, "child=items parent=orders") {
			t.Errorf("got %v, and the log %q", err, log)
		}
	})
}

func TestLinkedSinksOfUnusualSchemas(t *testing.T) {
	type changes = []lockerChange
	const dropKeyOfOrders = "ALTER TABLE orders DROP CONSTRAINT orders_code_fkey, "
	const cycle = "INSERT INTO orders VALUES (1, 1), (2, 1); ALTER TABLE customers ADD FOREIGN KEY (code) REFERENCES orders"
	for name, c := range map[string]struct {
		action, alter     string
		ownership         sqlio.Ownership
		customers, orders changes
		want              string
		quarantined       int
	}{
		"views": {
			action: "CASCADE", alter: "ALTER TABLE customers RENAME TO c; CREATE VIEW customers AS TABLE c; ALTER TABLE orders RENAME TO o; CREATE VIEW orders AS TABLE o",
			customers: changes{recode(1, 1, 0), recode(2, 0, 2)}, orders: changes{recode(5, 1, 2)}, want: "22 52 85",
		},
		"a cascade through a table without a sink": {
			action: "CASCADE", alter: "ALTER TABLE orders RENAME TO o; CREATE TABLE orders (LIKE o INCLUDING ALL)",
			customers: changes{recode(1, 1, 0)}, want: "11 51 85", quarantined: 1,
		},
		"a parent changes its key": {
			action:    "CASCADE ON UPDATE CASCADE",
			customers: changes{recode(1, 1, 0), recode(2, 0, 1)}, orders: changes{recode(5, 1, 2)}, want: "21 52 85",
		},
		"a parent changes its key, and children refer to another column": {
			action: "CASCADE", alter: dropKeyOfOrders + "ADD FOREIGN KEY (code) REFERENCES customers (code) ON DELETE CASCADE",
			customers: changes{recode(1, 1, 0), recode(2, 0, 1)}, want: "21 51 85",
		},
		"the new parent is a duplicate": {
			action: "RESTRICT", alter: "INSERT INTO customers VALUES (3, 3)",
			customers: changes{recode(1, 1, 0), recode(2, 0, 3)}, orders: changes{recode(5, 1, 2)}, want: "11 33 51 85", quarantined: 3,
		},
		"an exchange and a duplicate among parents": {
			action: "RESTRICT", alter: "INSERT INTO customers VALUES (2, 2), (3, 3), (4, 4); ALTER TABLE customers DROP CONSTRAINT customers_code_key, ADD UNIQUE (code) DEFERRABLE",
			customers: changes{recode(1, 1, 2), recode(2, 2, 1), recode(3, 3, 4)}, want: "12 21 33 44 51 85", quarantined: 1,
		},
		"a cycle of tables, in steps": {
			action: "RESTRICT", alter: cycle,
			customers: changes{recode(3, 0, 2), recode(3, 2, 6)}, orders: changes{recode(6, 0, 3)}, want: "11 11 21 36 51 63 85",
		},
		"a cycle of tables, with a deferrable key to the children": {
			action: "RESTRICT", alter: cycle + " DEFERRABLE",
			customers: changes{recode(3, 0, 6)}, orders: changes{recode(6, 0, 3)}, want: "11 11 21 36 51 63 85",
		},
		"a cycle of tables, with a deferrable key to the parents": {
			action: "NO ACTION DEFERRABLE", alter: cycle,
			customers: changes{recode(3, 0, 6)}, orders: changes{recode(6, 0, 3)}, want: "11 11 21 36 51 63 85",
		},
		"an orphan does not block an intended cascade": {
			action: "CASCADE", ownership: sqlio.Shared,
			customers: changes{recode(1, 1, 0)}, orders: changes{recode(6, 0, 9)}, quarantined: 1,
		},
		"SET NULL in the column of another writer": {
			action: "CASCADE", alter: dropKeyOfOrders + "ADD agent int DEFAULT 1 REFERENCES customers ON DELETE SET NULL",
			customers: changes{recode(1, 1, 0)}, want: "51 85",
		},
		"an orphan under a deferred key": {
			action: "NO ACTION DEFERRABLE INITIALLY DEFERRED",
			orders: changes{recode(6, 0, 9), recode(7, 0, 1)}, want: "11 51 71 85", quarantined: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := newDatabase(t, "pgx")
			dir := newShop(t, db, c.action).dir
			db.exec(t, cmp.Or(c.alter, "SELECT 1"))
			s := &shop{db: db, dir: dir, customers: c.customers, orders: c.orders, ownership: c.ownership, quarantineAfter: 1}
			check(t, s.run(t))
			wantCodes(t, db.DB, c.want)
			if got := quarantinedElements(t, filepath.Join(dir, "set-aside")); len(got) != c.quarantined {
				t.Errorf("%q are quarantined, want %d rows", got, c.quarantined)
			}
		})
	}
}

// A sequence counts the statements, also those that are rolled back.
func TestAChainOfRowsNeedsFewStatementsPerRow(t *testing.T) {
	const rows = 200
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int REFERENCES codes)", "INSERT INTO codes VALUES (1, 1)", "CREATE SEQUENCE statements",
		"CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('statements'); RETURN NULL; END $$",
		"CREATE TRIGGER record BEFORE INSERT OR DELETE ON codes EXECUTE FUNCTION record()")
	var insertions, deletions []lockerChange
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(rows) {
		insertions = append(insertions, recode(i+2, 0, i+1))
		deletions = append(deletions, recode(i+2, i+1, 0))
	}
	s := sqlio.Sink(db.DB, "codes", codesTarget("codes").ApplyChanges(), sqlio.WriteOptions{MaxRows: 10})
	check(t, s.Commit(t.Context(), prepareRows(t, s, insertions...)))
	check(t, s.Commit(t.Context(), prepareRows(t, s, deletions...)))
	wantCodes(t, db.DB, "11")

	var statements int
	check(t, db.QueryRow("SELECT last_value FROM statements").Scan(&statements))
	if statements > 5*rows {
		t.Errorf("inserting and deleting %d rows took %d statements", rows, statements)
	}
}
