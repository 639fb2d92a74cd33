package dbcatalog

import (
	"context"
	"fmt"
	"strings"
)

// RowSecurity describes the row-level security of a table for the current user.
type RowSecurity struct {
	IsActive bool
	commands string // the polcmd of each policy that permits rows
}

// The commands of policies.
const (
	Select = "r"
	Insert = "a"
	Update = "w"
	Delete = "d"
)

// DeniesAll reports whether no policy permits a command, so that the database refuses or skips every row.
func (s RowSecurity) DeniesAll(command string) bool {
	return s.IsActive && !strings.ContainsAny(s.commands, "*"+command)
}

// RowSecurity returns the row-level security of a table, which only PostgreSQL has.
func (d Dialect) RowSecurity(ctx context.Context, q Executor, table string) (s RowSecurity, _ error) {
	if d != Postgres {
		return s, nil
	}
	const query = `SELECT row_security_active($1::text), COALESCE(string_agg(polcmd::text, ''), '') FROM pg_policy
		WHERE polrelid = $1::text::regclass AND polpermissive AND EXISTS (SELECT FROM unnest(polroles) r WHERE r = 0 OR pg_has_role(NULLIF(r, 0), 'USAGE'))`
	if err := q.QueryRowContext(ctx, query, d.QuoteTable(table)).Scan(&s.IsActive, &s.commands); err != nil {
		return s, fmt.Errorf("listing the policies: %w", err)
	}
	return s, nil
}
