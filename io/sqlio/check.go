package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// checkTable checks the table of a [Target] that has a CreateStatement, until it has succeeded once. It reports only what
// would fail the first commit.
func (d *database) checkTable(ctx context.Context) error {
	u := d.upserter
	if u == nil || u.createStatement == "" || u.isChecked.Load() {
		return nil
	}
	tx, err := d.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	defer tx.Rollback()

	plan, err := u.buildPlan(ctx, tx)
	if err == nil && plan.lacksUniqueKey(ctx, tx) {
		err = fmt.Errorf("no primary key or unique index consists of %s; create one", strings.Join(u.keyColumns, ", "))
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("checking the table %s: %w; this table would fit:\n%s", u.table, err, u.createStatement)
	}
	u.isChecked.Store(err == nil)
	return err
}

// lacksUniqueKey reports whether the database finds no index for the upsert statement. It only plans that statement.
func (p *upsertPlan) lacksUniqueKey(ctx context.Context, tx *sql.Tx) bool {
	if p.onConflict == "" || p.dialect == mysql { // see checkKeyIsUnique
		return false
	}
	nulls := "VALUES (NULL" + strings.Repeat(", NULL", len(p.fields)-1) + ")"
	rows, err := tx.QueryContext(ctx, "EXPLAIN "+p.insertStatement(nulls))
	if err == nil {
		err = rows.Close()
	}
	if state := sqlStateOf(err); state != "" {
		return state == "42P10" // invalid_column_reference
	}
	return err != nil && strings.Contains(err.Error(), "ON CONFLICT clause does not match")
}
