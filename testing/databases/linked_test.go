package databases_test

import (
	"fmt"
	"log/slog"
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
		wantError(t, s.run(t), `would cascade to the row with the key ["5"] of table orders`)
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
