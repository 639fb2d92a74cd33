package dbcatalog

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file reads foreign keys from a database's catalog.

// A Name is the name of a table as the catalog has it. The schema is "" in SQLite.
type Name struct{ Schema, Table string }

// QuoteName quotes a name with its schema.
func (d Dialect) QuoteName(n Name) string {
	if n.Schema == "" {
		return d.Quote(n.Table)
	}
	return d.Quote(n.Schema) + "." + d.Quote(n.Table)
}

// IsSameName reports whether two names of tables or schemas may be the same.
func (d Dialect) IsSameName(a, b string) bool {
	return a == b || d != Postgres && strings.EqualFold(a, b)
}

// A ForeignKey refers to a known table, the parent.
type ForeignKey struct {
	Child                  Name
	Columns, ParentColumns []string
	// The deletion of a parent may delete its children, or set their columns to NULL or their defaults.
	DeletesChildren, UpdatesChildren bool
}

// ForeignKeysTo returns the foreign keys that refer to a table. A table that does not exist has none.
func (d Dialect) ForeignKeysTo(ctx context.Context, q Executor, parent Name) (keys []ForeignKey, err error) {
	var rows [][]string
	switch d {
	case Postgres:
		rows, err = QueryTexts(ctx, q, `SELECT conname, (SELECT nspname FROM pg_namespace WHERE oid = relnamespace), relname,
				(SELECT attname FROM pg_attribute WHERE attrelid = conrelid AND attnum = child), (SELECT attname FROM pg_attribute WHERE attrelid = confrelid AND attnum = parent),
				CASE confdeltype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT' END
			FROM pg_constraint k JOIN pg_class t ON t.oid = conrelid CROSS JOIN unnest(conkey, confkey) pair (child, parent)
			WHERE contype = 'f' AND confrelid = (SELECT oid FROM pg_class WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1) AND relname = $2)
			ORDER BY 2, 3, 1`, parent.Schema, parent.Table)
	case MySQL:
		rows, err = QueryTexts(ctx, q, `SELECT c.constraint_name, c.table_schema, c.table_name, column_name, referenced_column_name, delete_rule
			FROM information_schema.key_column_usage c JOIN information_schema.referential_constraints k
			ON k.constraint_schema = c.constraint_schema AND k.table_name = c.table_name AND k.constraint_name = c.constraint_name
			WHERE referenced_table_schema = ? AND c.referenced_table_name = ? ORDER BY 2, 3, 1`, parent.Schema, parent.Table)
	default: // a connection enforces foreign keys only on request
		rows, err = QueryTexts(ctx, q, `SELECT k.id, '', t.name, k."from", COALESCE(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1)),
			on_delete FROM sqlite_master t, pragma_foreign_key_list(t.name) k
			WHERE t.type = 'table' AND k."table" = ? COLLATE NOCASE AND (SELECT foreign_keys FROM pragma_foreign_keys) ORDER BY 3, 1`, parent.Table)
	}

	// Each row has one pair of columns, after the three values that identify its foreign key.
	for i, r := range rows {
		if i == 0 || !slices.Equal(r[:3], rows[i-1][:3]) {
			keys = append(keys, ForeignKey{Child: Name{r[1], r[2]}, DeletesChildren: r[5] == "CASCADE", UpdatesChildren: strings.HasPrefix(r[5], "SET ")})
		}
		k := &keys[len(keys)-1]
		k.Columns = append(k.Columns, r[3])
		k.ParentColumns = append(k.ParentColumns, r[4])
	}
	return keys, err
}

// SlowLookups limits the share of time that commits spend in the catalog of MariaDB or MySQL, which may open every table of
// the server to find the foreign keys to one.
type SlowLookups struct {
	mu      sync.Mutex
	byTable map[Name]slowLookup
}

type slowLookup struct {
	keys    []ForeignKey
	expires time.Time
}

const (
	minSlowLookup = 100 * time.Millisecond
	// lookupReuseFactor is the time for which a slow lookup is reused, as a multiple of its duration.
	lookupReuseFactor = 100
)

// ForeignKeysTo is [Dialect.ForeignKeysTo], but may reuse a result.
func (s *SlowLookups) ForeignKeysTo(ctx context.Context, d Dialect, db *sql.DB, table Name) ([]ForeignKey, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := time.Now()
	if known := s.byTable[table]; start.Before(known.expires) {
		return known.keys, nil
	}
	keys, err := d.ForeignKeysTo(ctx, db, table)
	if took := time.Since(start); err == nil && d == MySQL && took >= minSlowLookup {
		if s.byTable == nil {
			s.byTable = map[Name]slowLookup{}
		}
		s.byTable[table] = slowLookup{keys, start.Add(lookupReuseFactor * took)}
	}
	return keys, err
}
