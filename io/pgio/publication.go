package pgio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// createPublication creates the publication if it is missing, or else adds the tables that it lacks.
func (c *capture) createPublication(ctx context.Context, db conn, tables []*table) error {
	exists, err := db.queryRow(ctx, `SELECT 1 FROM pg_publication WHERE pubname = $1`, c.Publication)
	if err != nil {
		return err
	}
	if exists != nil {
		return c.addToPublication(ctx, db, tables)
	}
	var names []string
	for _, t := range tables {
		names = append(names, t.name)
	}
	create := "CREATE PUBLICATION " + quoteIdentifier(c.Publication) + " FOR TABLE ONLY " + strings.Join(names, ", ONLY ")
	if db.majorVersion() >= 18 { // also without generated columns, because the table may get one later
		create += " WITH (publish_generated_columns = stored)"
	}
	if err := db.exec(ctx, "BEGIN; "+create); err != nil {
		return fmt.Errorf("creating publication %s, which requires the CREATE privilege on the database and owning the table: %w; grant what is missing, or have an administrator run %s", c.Publication, err, create)
	}
	return commitPublication(ctx, db, tables)
}

// addToPublication adds tables that are new to a shared slot, or that have replaced a published table by taking its
// name. It alters only a publication with the slot's name, because another may have other subscribers.
func (c *capture) addToPublication(ctx context.Context, db conn, tables []*table) error {
	var missing []*table
	var names []string
	for _, t := range tables {
		r, err := db.queryRow(ctx, catalogVersionQuery, c.Publication, fmt.Sprint(t.oid), t.name)
		if err != nil {
			return err
		}
		if r != nil && r[3] == "" { // no memberships
			missing = append(missing, t)
			names = append(names, t.name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	add := "ALTER PUBLICATION " + quoteIdentifier(c.Publication) + " ADD TABLE ONLY " + strings.Join(names, ", ONLY ")
	if c.Publication != c.Slot {
		return fmt.Errorf("publication %s does not include %s; restart the job after running %s", c.Publication, strings.Join(names, ", "), add)
	}
	if err := db.exec(ctx, "BEGIN; "+add); err != nil {
		return fmt.Errorf("adding to publication %s, which requires owning it and the table: %w; grant what is missing, or have an administrator run %s", c.Publication, err, add)
	}
	return commitPublication(ctx, db, missing)
}

// commitPublication commits the transaction that has published the tables. PostgreSQL rejects updates and deletes of a
// table whose publication lacks part of its replica identity, so it commits only if the server can still plan one.
func commitPublication(ctx context.Context, db conn, tables []*table) error {
	if err := db.exec(ctx, "SAVEPOINT created"); err != nil {
		return err
	}
	for _, t := range tables {
		trial := "EXPLAIN DELETE FROM " + t.captured()
		err := db.exec(ctx, trial)
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" { // the owner has revoked its own privilege
			err = db.exec(ctx, "ROLLBACK TO created; GRANT DELETE ON "+t.name+" TO CURRENT_USER; "+trial)
		}
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == "42P10" || e.Code == "55000") {
			if t.isPartitioned {
				return fmt.Errorf("a publication would make updates and deletes of a partition fail, so the table was not published (%s: %s); give the partition REPLICA IDENTITY DEFAULT", e.Message, e.Detail)
			}
			return fmt.Errorf("a publication would make updates and deletes of the table fail, so the table was not published (%s); run ALTER TABLE %s REPLICA IDENTITY DEFAULT, or replace its virtual generated columns with stored ones", cmp.Or(e.Detail, e.Message), t.name)
		}
		if err := db.exec(ctx, "ROLLBACK TO created"); err != nil {
			return err
		}
	}
	return db.exec(ctx, "COMMIT")
}

// checkPublication verifies that the publication currently includes every change of the table, and every needed column.
func (c *capture) checkPublication(ctx context.Context, db conn, t *table) error {
	if t.isPartitioned {
		return c.checkPartitionedPublication(ctx, db)
	}
	rows, err := db.queryRows(ctx, `SELECT attname, NOT to_jsonb(t)->'attnames' ? attname FROM pg_publication JOIN pg_publication_tables t USING (pubname)
		JOIN pg_attribute ON attrelid = $2 AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
		WHERE pubname = $1 AND pubinsert AND pubupdate AND pubdelete AND pubtruncate AND to_jsonb(t)->>'rowfilter' IS NULL
		AND (schemaname, tablename) = (SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = $2)`,
		c.Publication, fmt.Sprint(t.oid))
	if err == nil && rows == nil {
		return c.unpublishedError()
	}
	var columns []string
	for _, r := range rows {
		columns = append(columns, r[0])
	}
	for i, name := range columns {
		if rows[i][1] == "t" && (t.hasKeyColumn(name) || slices.ContainsFunc(c.fields, func(f field) bool { return f.columnIndex(columns) == i })) {
			return changesLost("the column list of publication %s lacks column %s; set Options.Publication to a new name", c.Publication, name)
		}
	}
	return err
}

func (c *capture) unpublishedError() error {
	return changesLost("publication %s does not publish all changes of the table, or the publication or table was dropped; set Options.Publication to a new name", c.Publication)
}
