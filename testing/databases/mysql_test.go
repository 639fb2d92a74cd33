package databases_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestUpsertNeverUpdatesTheRowOfAnotherKey(t *testing.T) {
	db := newDatabase(t, "mysql")
	for _, column := range []string{"BIGINT AS (cents % 10) STORED", "BIGINT AS (cents % 10) VIRTUAL", "BIGINT DEFAULT 0"} {
		db.exec(t, "DROP TABLE IF EXISTS prices", createPrices, "ALTER TABLE prices ADD other "+column, "CREATE UNIQUE INDEX second ON prices (other)")
		apply := sqlio.Upsert[price]("prices", "product")
		check(t, applyRows(t, db, apply, price{"tea", 2}, price{"tea", 1}))
		wantError(t, applyRows(t, db, apply, price{"jam", 11}), "drop the index")
		wantPrices(t, db, "tea 1 none")
		db.exec(t, "DROP INDEX second ON prices")
		check(t, applyRows(t, db, apply, price{"jam", 11}))
		wantPrices(t, db, "jam 11 none", "tea 1 none")
	}
}

func TestATableWithoutTransactionsIsRefused(t *testing.T) {
	db := newDatabase(t, "mysql")
	dir := t.TempDir()
	write := func(apply sqlio.Apply[item]) error {
		var p model.Pipeline
		sqlio.Write(transforms.Create(&p, items(1)...), db.DB, "numbers", apply, sqlio.WriteOptions{})
		_, err := direct.Runner{Checkpoints: direct.Checkpoints{Dir: dir}}.Run(t.Context(), &p)
		return err
	}
	db.exec(t, "CREATE TABLE numbers (id INT PRIMARY KEY) ENGINE=MyISAM")
	wantError(t, write(sqlio.Upsert[item]("numbers", "id")), "ALTER TABLE numbers ENGINE=InnoDB")
	wantRows(t, db, "SELECT id FROM numbers", "")

	// The table of a user's function is unknown until it has written.
	insert := func(ctx context.Context, tx *sql.Tx, _ []item) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO numbers VALUES (1)")
		return err
	}
	wantError(t, write(insert), "ENGINE=InnoDB")
	db.exec(t, "ALTER TABLE numbers ENGINE=InnoDB")
	wantError(t, write(insert), "DELETE FROM millrace_commits")
	db.exec(t, "DELETE FROM numbers", "DELETE FROM millrace_commits")
	check(t, write(insert))
	wantRows(t, db, "SELECT id FROM numbers", "1")
}
