package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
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

func TestATableWithoutTransactionsNeverGetsARowTwice(t *testing.T) {
	db := newDatabase(t, "mysql")
	// The first attempt fails after it has written the row.
	write := func(statement string) error {
		var p model.Pipeline
		failure := errors.New("injected")
		sqlio.Write(transforms.Create(&p, 1), db.DB, "numbers", func(ctx context.Context, tx *sql.Tx, rows []int) error {
			_, err := tx.ExecContext(ctx, statement, rows[0])
			err, failure = errors.Join(err, failure), nil
			return err
		}, sqlio.WriteOptions{})
		_, err := direct.Runner{}.Run(t.Context(), &p)
		if got, _ := texts(db.DB, "SELECT n FROM numbers"); !slices.Equal(got, []string{"1"}) {
			t.Errorf("%s: got rows %v", statement, got)
		}
		return err
	}
	db.exec(t, "CREATE TABLE numbers (n INT PRIMARY KEY) ENGINE=MyISAM")
	check(t, write("REPLACE INTO numbers VALUES (?)"))
	for _, columns := range []string{"n INT", "n INT, id INT AUTO_INCREMENT PRIMARY KEY"} {
		db.exec(t, "DROP TABLE numbers", "CREATE TABLE numbers ("+columns+") ENGINE=MyISAM")
		wantError(t, write("INSERT INTO numbers (n) VALUES (?)"), "ENGINE=InnoDB")
		db.exec(t, "ALTER TABLE numbers ENGINE=InnoDB", "DELETE FROM numbers", "DELETE FROM millrace_commits")
		check(t, write("INSERT INTO numbers (n) VALUES (?)"))
	}
}
