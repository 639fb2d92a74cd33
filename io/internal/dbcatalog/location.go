package dbcatalog

import (
	"context"
	"database/sql"
)

// A Location identifies the place of a table. A server has many addresses, so it comes from the server.
type Location struct {
	Database string
	// Name is that of the underlying table, for a view of one table.
	Name    Name
	IsView  bool
	Dialect Dialect
	// Session has the settings that determine privileges and resolve the names of tables.
	Session string
}

// Locate returns the location of a table. In PostgreSQL, its name is empty if the table does not exist.
func (d Dialect) Locate(ctx context.Context, q Executor, name string) (at Location, err error) {
	at.Dialect = d
	schema, table := SplitTableName(name)
	var row *sql.Row
	switch d {
	case Postgres:
		row = q.QueryRowContext(ctx, `WITH RECURSIVE chain (id, depth) AS (SELECT to_regclass($1::text)::oid, 0
				UNION ALL SELECT (SELECT min(refobjid) FROM pg_depend WHERE classid = 'pg_rewrite'::regclass AND objid = r.oid
					AND refclassid = 'pg_class'::regclass AND refobjid <> id HAVING count(DISTINCT refobjid) = 1), depth + 1
				FROM chain JOIN pg_rewrite r ON ev_class = id AND ev_type = '1' AND depth < 16)
			SELECT concat_ws(' ', current_database(), extract(epoch FROM pg_postmaster_start_time())), concat_ws(' ', current_user, current_schemas(false)),
				COALESCE((SELECT nspname FROM pg_namespace WHERE oid = relnamespace), ''), COALESCE(relname, ''), depth > 0
			FROM (SELECT * FROM chain ORDER BY depth DESC LIMIT 1) last LEFT JOIN pg_class t ON t.oid = id`, d.QuoteTable(name))
	case MySQL:
		row = q.QueryRowContext(ctx, "SELECT CONCAT_WS(' ', @@hostname, @@port), CONCAT_WS(' ', CURRENT_USER(), DATABASE()), COALESCE(?, DATABASE(), ''), CONCAT(?), 0", schema, table)
	default:
		row = q.QueryRowContext(ctx, "SELECT file, '', '', ?, 0 FROM pragma_database_list WHERE name = 'main'", table)
	}
	err = row.Scan(&at.Database, &at.Session, &at.Name.Schema, &at.Name.Table, &at.IsView)
	return at, err
}
