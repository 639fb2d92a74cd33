package databases_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

type balance struct{ ID, Cents int64 }

// An audit sums six balances, whose true sum is always 0, in pages of two rows.
type audit struct {
	source.Reader[balance]
	t         *testing.T
	opts      sqlio.ReadOptions
	db        testDatabase
	rows, sum int64
}

func startAudit(t *testing.T, db testDatabase, tableOptions string) *audit {
	db.exec(t, "CREATE TABLE balances (id INT PRIMARY KEY, cents INT) "+tableOptions, "INSERT INTO balances VALUES (1, 0), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0)")
	a := &audit{t: t, db: db, opts: sqlio.ReadOptions{Table: "balances", Key: []string{"id"}, PageRows: 2}}
	splits, err := sqlio.Source[balance](db.DB, a.opts).Splits(t.Context(), 4)
	check(t, err)
	if len(splits) != 1 {
		t.Fatalf("a snapshot has %d splits", len(splits))
	}
	a.open(splits[0])
	t.Cleanup(func() { a.Close() })
	check(t, a.read(1))
	return a
}

func (a *audit) open(s source.Split) {
	if a.Reader != nil {
		check(a.t, a.Close())
	}
	var err error
	a.Reader, err = sqlio.Source[balance](a.db.DB, a.opts).Open(a.t.Context(), s)
	check(a.t, err)
}

// read reads up to n rows.
func (a *audit) read(n int) error {
	for range n {
		status, err := a.Read(a.t.Context(), 1, func(b *balance, _ model.Timestamp) {
			a.rows++
			a.sum += b.Cents
		})
		if err != nil || status.Done {
			return err
		}
	}
	return nil
}

func (a *audit) transfer(from, to int) {
	a.db.exec(a.t, fmt.Sprintf("UPDATE balances SET cents = cents + CASE id WHEN %d THEN -68 WHEN %d THEN 68 ELSE 0 END", from, to))
}

func (a *audit) finish(rows, sum int64) {
	a.t.Helper()
	check(a.t, a.read(100))
	if a.rows != rows || a.sum != sum {
		a.t.Errorf("got %d rows with the sum %d, want %d with the sum %d", a.rows, a.sum, rows, sum)
	}
}

func TestReadIsOneSnapshot(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		a := startAudit(t, db, "")
		a.transfer(1, 6)
		db.exec(t, "DELETE FROM balances WHERE id = 4", "INSERT INTO balances VALUES (7, 5), (0, -5)")
		a.finish(6, 0)
		if n := db.Stats().InUse; n > 0 {
			t.Errorf("the finished read holds %d connections", n)
		}
	})
}

func TestRestartedReadContinuesWithASnapshotThatHasTheEmittedRows(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		a := startAudit(t, db, "")
		a.transfer(2, 6)
		db.exec(t, "INSERT INTO balances VALUES (7, 5), (8, -5)")
		a.open(a.Position())
		check(t, a.read(2))
		a.transfer(1, 5)
		a.finish(8, 0)
	})
}

func TestRestartedReadFailsIfEmittedRowsHaveChanged(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		a := startAudit(t, db, "")
		a.transfer(1, 6)
		checkpoint := a.Position()
		a.open(checkpoint)
		wantError(t, a.read(1), "declare AssumeStatic")

		a.opts.AssumeStatic = true
		a.open(checkpoint)
		a.finish(6, 68)
	})
}

func TestReadThatCannotHoldASnapshotChecksItsRows(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *audit{
		"MyISAM": func(t *testing.T) *audit { return startAudit(t, newDatabase(t, "mysql"), "ENGINE=MyISAM") },
		"SQLite without WAL": func(t *testing.T) *audit {
			return startAudit(t, connect(t, "sqlite", strings.Replace(newDatabase(t, "sqlite").dsn, "(WAL)", "(DELETE)", 1)), "")
		},
		"one connection": func(t *testing.T) *audit {
			db := newDatabase(t, "sqlite")
			db.SetMaxOpenConns(1)
			return startAudit(t, db, "")
		},
	} {
		t.Run(name+"/unchanged", func(t *testing.T) { start(t).finish(6, 0) })
		t.Run(name+"/changed", func(t *testing.T) {
			a := start(t)
			a.transfer(1, 6)
			wantError(t, a.read(100), "no snapshot can be held")
		})
	}
}

// Checkpoints contain these texts.
func TestStoredPositionsOfAReadResume(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		a := startAudit(t, db, "")
		key := func(id int) string {
			return fmt.Sprintf(db.pick(`[{"int":%d}]`, `[{"text":"\"%d\""}]`, `[{"int":%d}]`), id)
		}
		want := `{"sqlio":1,"after":` + key(1) + `,"through":` + key(6) + `,"digest":1692288893043969413}`
		if got := string(a.Position().Position); got != want {
			t.Errorf("got position %s, want %s", got, want)
		}

		// A range without a digest is one of several, which were never a snapshot.
		a.open(source.Split{ID: "0", Position: []byte(`{"sqlio":1,"after":` + key(1) + `,"through":` + key(4) + `}`)})
		a.finish(4, 0)
	})
}
