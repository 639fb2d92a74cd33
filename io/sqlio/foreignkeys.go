package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file reads foreign keys from a database's catalog.

// A catalogName is the name of a table as the catalog has it. The schema is "" in SQLite.
type catalogName struct{ schema, table string }

func (d dialect) quoteCatalogName(n catalogName) string {
	if n.schema == "" {
		return d.quote(n.table)
	}
	return d.quote(n.schema) + "." + d.quote(n.table)
}

func (d dialect) isSameName(a, b string) bool {
	return a == b || d != postgres && strings.EqualFold(a, b)
}

// A foreignKey refers to a known table, the parent.
type foreignKey struct {
	child                  catalogName
	columns, parentColumns []string
	// The deletion of a parent may delete its children, or set their columns to NULL or their defaults.
	deletesChildren, updatesChildren bool
}

// foreignKeysTo returns the foreign keys that refer to a table. A table that does not exist has none.
func (d dialect) foreignKeysTo(ctx context.Context, q executor, parent catalogName) (keys []foreignKey, err error) {
	var rows [][]string
	switch d {
	case postgres:
		rows, err = queryTexts(ctx, q, `SELECT conname, (SELECT nspname FROM pg_namespace WHERE oid = relnamespace), relname,
				(SELECT attname FROM pg_attribute WHERE attrelid = conrelid AND attnum = child), (SELECT attname FROM pg_attribute WHERE attrelid = confrelid AND attnum = parent),
				CASE confdeltype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT' END
			FROM pg_constraint k JOIN pg_class t ON t.oid = conrelid CROSS JOIN unnest(conkey, confkey) pair (child, parent)
			WHERE contype = 'f' AND confrelid = (SELECT oid FROM pg_class WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1) AND relname = $2)
			ORDER BY 2, 3, 1`, parent.schema, parent.table)
	case mysql:
		rows, err = queryTexts(ctx, q, `SELECT c.constraint_name, c.table_schema, c.table_name, column_name, referenced_column_name, delete_rule
			FROM information_schema.key_column_usage c JOIN information_schema.referential_constraints k
			ON k.constraint_schema = c.constraint_schema AND k.table_name = c.table_name AND k.constraint_name = c.constraint_name
			WHERE referenced_table_schema = ? AND c.referenced_table_name = ? ORDER BY 2, 3, 1`, parent.schema, parent.table)
	default: // a connection enforces foreign keys only on request
		rows, err = queryTexts(ctx, q, `SELECT k.id, '', t.name, k."from", COALESCE(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1)),
			on_delete FROM sqlite_master t, pragma_foreign_key_list(t.name) k
			WHERE t.type = 'table' AND k."table" = ? COLLATE NOCASE AND (SELECT foreign_keys FROM pragma_foreign_keys) ORDER BY 3, 1`, parent.table)
	}

	// Each row has one pair of columns, after the three values that identify its foreign key.
	for i, r := range rows {
		if i == 0 || !slices.Equal(r[:3], rows[i-1][:3]) {
			keys = append(keys, foreignKey{child: catalogName{r[1], r[2]}, deletesChildren: r[5] == "CASCADE", updatesChildren: strings.HasPrefix(r[5], "SET ")})
		}
		k := &keys[len(keys)-1]
		k.columns = append(k.columns, r[3])
		k.parentColumns = append(k.parentColumns, r[4])
	}
	return keys, err
}

// slowLookups limits the share of time that commits spend in the catalog of MariaDB or MySQL, which may open every table of
// the server to find the foreign keys to one.
type slowLookups struct {
	mu      sync.Mutex
	byTable map[catalogName]slowLookup
}

type slowLookup struct {
	keys    []foreignKey
	expires time.Time
}

const (
	minSlowLookup = 100 * time.Millisecond
	// lookupReuseFactor is the time for which a slow lookup is reused, as a multiple of its duration.
	lookupReuseFactor = 100
)

func (s *slowLookups) foreignKeysTo(ctx context.Context, d dialect, db *sql.DB, table catalogName) ([]foreignKey, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := time.Now()
	if known := s.byTable[table]; start.Before(known.expires) {
		return known.keys, nil
	}
	keys, err := d.foreignKeysTo(ctx, db, table)
	if took := time.Since(start); err == nil && d == mysql && took >= minSlowLookup {
		if s.byTable == nil {
			s.byTable = map[catalogName]slowLookup{}
		}
		s.byTable[table] = slowLookup{keys, start.Add(lookupReuseFactor * took)}
	}
	return keys, err
}

// A tableLocation identifies the place of a sink's table. A server has many addresses, so it comes from the server.
type tableLocation struct {
	database string
	// name is that of the underlying table, if the sink writes to a view of one table.
	name    catalogName
	isView  bool
	dialect dialect
	// session has the settings that determine privileges and resolve the names of tables.
	session string
}

func (d *database) locateTable(ctx context.Context, q executor) (at tableLocation, err error) {
	if at.dialect, err = d.upserter.loadDialect(ctx, q); err != nil {
		return at, err
	}
	schema, table := splitTableName(d.upserter.table)
	var row *sql.Row
	switch at.dialect {
	case postgres:
		row = q.QueryRowContext(ctx, `WITH RECURSIVE chain (id, depth) AS (SELECT to_regclass($1::text)::oid, 0
				UNION ALL SELECT (SELECT min(refobjid) FROM pg_depend WHERE classid = 'pg_rewrite'::regclass AND objid = r.oid
					AND refclassid = 'pg_class'::regclass AND refobjid <> id HAVING count(DISTINCT refobjid) = 1), depth + 1
				FROM chain JOIN pg_rewrite r ON ev_class = id AND ev_type = '1' AND depth < 16)
			SELECT concat_ws(' ', current_database(), extract(epoch FROM pg_postmaster_start_time())), concat_ws(' ', current_user, current_schemas(false)),
				COALESCE((SELECT nspname FROM pg_namespace WHERE oid = relnamespace), ''), COALESCE(relname, ''), depth > 0
			FROM (SELECT * FROM chain ORDER BY depth DESC LIMIT 1) last LEFT JOIN pg_class t ON t.oid = id`, postgres.quoteTable(d.upserter.table))
	case mysql:
		row = q.QueryRowContext(ctx, "SELECT CONCAT_WS(' ', @@hostname, @@port), CONCAT_WS(' ', CURRENT_USER(), DATABASE()), COALESCE(?, DATABASE(), ''), CONCAT(?), 0", schema, table)
	default:
		row = q.QueryRowContext(ctx, "SELECT file, '', '', ?, 0 FROM pragma_database_list WHERE name = 'main'", table)
	}
	if err := row.Scan(&at.database, &at.session, &at.name.schema, &at.name.table, &at.isView); err != nil {
		return at, err
	}
	if at.database == "" { // SQLite in memory
		at.database = fmt.Sprintf("%p", d.db)
	}
	if at.name.table != "" {
		d.location.Store(new(at))
	}
	return at, nil
}
