package sqlio

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file finds the foreign keys between the tables of sinks. A migration can add one at any time, so nothing is cached.

// A foreignKey refers to a known table, the parent.
type foreignKey struct {
	childSchema, childTable string
	columns, parentColumns  []string // quoted
	// cascades is set if the deletion of a parent deletes or modifies its children.
	cascades bool
}

// foreignKeysTo returns the foreign keys that refer to a table. A table that does not exist has none.
func (d dialect) foreignKeysTo(ctx context.Context, q executor, table string) (keys []foreignKey, err error) {
	schema, name := splitTableName(table)
	var rows [][]string
	switch d {
	case postgres:
		rows, err = queryTexts(ctx, q, `SELECT conname, relnamespace::text, relname, c.attname, p.attname, (confdeltype IN ('c', 'n', 'd'))::int
			FROM pg_constraint k JOIN pg_class t ON t.oid = conrelid CROSS JOIN unnest(conkey, confkey) pair (child, parent)
			JOIN pg_attribute c ON c.attrelid = conrelid AND c.attnum = child JOIN pg_attribute p ON p.attrelid = confrelid AND p.attnum = parent
			WHERE confrelid = (SELECT to_regclass($1::text)) AND contype = 'f' ORDER BY 2, 3, 1`, d.quoteTable(table))
	case mysql:
		rows, err = queryTexts(ctx, q, `SELECT c.constraint_name, c.table_schema, c.table_name, column_name, referenced_column_name, delete_rule NOT IN ('RESTRICT', 'NO ACTION')
			FROM information_schema.key_column_usage c JOIN information_schema.referential_constraints k
			ON k.constraint_schema = c.constraint_schema AND k.table_name = c.table_name AND k.constraint_name = c.constraint_name
			WHERE referenced_table_schema = COALESCE(?, DATABASE()) AND c.referenced_table_name = ? ORDER BY 2, 3, 1`, schema, name)
	default: // a connection enforces foreign keys only on request
		rows, err = queryTexts(ctx, q, `SELECT k.id, '', t.name, k."from", COALESCE(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1)),
			on_delete NOT IN ('RESTRICT', 'NO ACTION') FROM sqlite_master t, pragma_foreign_key_list(t.name) k
			WHERE t.type = 'table' AND k."table" = ? COLLATE NOCASE AND (SELECT foreign_keys FROM pragma_foreign_keys) ORDER BY 3, 1`, name)
	}

	// Each row has one pair of columns, after the three values that identify its foreign key.
	for i, r := range rows {
		if i == 0 || !slices.Equal(r[:3], rows[i-1][:3]) {
			keys = append(keys, foreignKey{childSchema: r[1], childTable: r[2], cascades: r[5] == "1"})
		}
		k := &keys[len(keys)-1]
		k.columns = append(k.columns, d.quote(r[3]))
		k.parentColumns = append(k.parentColumns, d.quote(r[4]))
	}
	return keys, err
}

// queryTexts returns the rows of a query, with "" for NULL.
func queryTexts(ctx context.Context, q executor, query string, args ...any) (all [][]string, _ error) {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}

	values := make([]sql.NullString, len(columns))
	destinations := make([]any, len(columns))
	for i := range values {
		destinations[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(destinations...); err != nil {
			return nil, err
		}
		all = append(all, lists.Map(values, func(v sql.NullString) string { return v.String }))
	}
	return all, rows.Err()
}

// A tableLocation identifies the place of a sink's table. A server has many addresses, so it comes from the server.
type tableLocation struct {
	database string
	schema   string // as in foreignKey
	// session has the settings that determine privileges and resolve the names of tables.
	session string
}

func (d *database) locateTable(ctx context.Context) (at tableLocation, _ error) {
	dialect, err := d.upserter.loadDialect(ctx, d.db)
	if err != nil {
		return at, err
	}
	var row *sql.Row
	switch dialect {
	case postgres:
		row = d.db.QueryRowContext(ctx, `SELECT concat_ws(' ', current_database(), extract(epoch FROM pg_postmaster_start_time())),
			COALESCE((SELECT relnamespace::text FROM pg_class WHERE oid = to_regclass($1::text)), ''),
			concat_ws(' ', current_user, current_schemas(false))`, dialect.quoteTable(d.upserter.table))
	case mysql:
		schema, _ := splitTableName(d.upserter.table)
		row = d.db.QueryRowContext(ctx, "SELECT CONCAT_WS(' ', @@hostname, @@port), COALESCE(?, DATABASE(), ''), CONCAT_WS(' ', CURRENT_USER(), DATABASE())", schema)
	default:
		row = d.db.QueryRowContext(ctx, "SELECT file, '', '' FROM pragma_database_list WHERE name = 'main'")
	}
	err = row.Scan(&at.database, &at.schema, &at.session)
	if at.database == "" { // SQLite in memory
		at.database = fmt.Sprintf("%p", d.db)
	}
	return at, err
}

// A sinkReference is a foreign key from the table of a sink.
type sinkReference struct {
	foreignKey
	sinkIndex     int
	sharesSession bool
}

// referencesFrom returns the foreign keys from the tables of the given sinks, which may be nil, to the table of d.
func (d *database) referencesFrom(ctx context.Context, sinks []*database) (found []sinkReference, _ error) {
	if d.upserter == nil {
		return nil, nil
	}
	err := retry(ctx, func() (err error) {
		found, err = d.queryReferences(ctx, sinks)
		return err
	})
	if err != nil {
		return nil, d.wrap(fmt.Errorf("listing the foreign keys to %s: %w", d.upserter.table, err))
	}
	return found, nil
}

func (d *database) queryReferences(ctx context.Context, sinks []*database) (found []sinkReference, _ error) {
	dialect, err := d.upserter.loadDialect(ctx, d.db)
	if err != nil {
		return nil, err
	}
	keys, err := dialect.foreignKeysTo(ctx, d.db, d.upserter.table)
	if err != nil || keys == nil {
		return nil, err
	}
	parent, err := d.locateTable(ctx)
	if err != nil {
		return nil, err
	}

	for _, k := range keys {
		for i, s := range sinks {
			// The names are compared first, so that the outage of an unrelated database has no effect.
			if s == nil || !dialect.mayName(s.WrittenTable(), k.childTable) {
				continue
			}
			child, err := s.locateTable(ctx)
			if err != nil {
				return nil, err
			}
			if child.database == parent.database && strings.EqualFold(child.schema, k.childSchema) {
				found = append(found, sinkReference{k, i, child.session == parent.session})
			}
		}
	}
	return found, nil
}

// mayName reports whether a name, which may be qualified, matches the name of a table in the catalog.
func (d dialect) mayName(qualified, table string) bool {
	_, name := splitTableName(qualified)
	return name == table || d != postgres && strings.EqualFold(name, table)
}

// databaseOf returns nil unless s is a sink of this package.
func databaseOf(s linked.Sink) *database {
	if own, ok := s.(interface{ untyped() *database }); ok {
		return own.untyped()
	}
	return nil
}

func (d *database) untyped() *database { return d }

// Links implements [linked.Sink].
func (d *database) Links(ctx context.Context, sinks []linked.Sink) (links []linked.Link, _ error) {
	databases := lists.Map(sinks, databaseOf)
	references, err := d.referencesFrom(ctx, databases)
	for _, r := range references {
		if child := databases[r.sinkIndex]; child != d {
			links = append(links, linked.Link{
				Child: r.sinkIndex, ChildTable: child.upserter.table, ParentTable: d.upserter.table,
				Cascades: r.cascades && d.isChangelog && child.deletesOwnRows(), SharesSession: r.sharesSession,
			})
		}
	}
	return links, err
}

// A referrer is a foreign key from a table of the same commit.
type referrer struct {
	foreignKey
	child *tableCommit
}

// orderTables finds the referrers of each table, and puts parents before their children. In a cycle, the order is arbitrary.
func (c *commit) orderTables(ctx context.Context) error {
	databases := lists.Map(c.tables, func(t *tableCommit) *database { return t.database })
	for _, t := range c.tables {
		if len(t.chunks) == 0 || !t.isLinked && !t.isChangelog {
			continue
		}
		references, err := t.referencesFrom(ctx, databases)
		if err != nil {
			return err
		}
		for _, r := range references {
			t.referrers = append(t.referrers, referrer{r.foreignKey, c.tables[r.sinkIndex]})
		}
	}

	var childrenFirst []*tableCommit
	isVisited := map[*tableCommit]bool{}
	var visit func(t *tableCommit)
	visit = func(t *tableCommit) {
		if isVisited[t] {
			return
		}
		isVisited[t] = true
		for _, r := range t.referrers {
			visit(r.child)
		}
		childrenFirst = append(childrenFirst, t)
	}
	for _, t := range slices.Backward(c.tables) {
		visit(t)
	}
	slices.Reverse(childrenFirst)
	c.tables = childrenFirst
	return nil
}
