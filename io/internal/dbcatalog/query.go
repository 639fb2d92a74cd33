package dbcatalog

import (
	"context"
	"database/sql"

	"github.com/millrace/millrace/internal/util/lists"
)

// EachRow runs a query, and visits the values of each row.
func EachRow(ctx context.Context, q Executor, query string, args []any, visit func(values []any)) error {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return err
	}

	destinations := make([]any, len(columns))
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			destinations[i] = &values[i]
		}
		if err := rows.Scan(destinations...); err != nil {
			return err
		}
		visit(values)
	}
	return rows.Err()
}

// QueryTexts returns the rows of a query, with "" for NULL.
func QueryTexts(ctx context.Context, q Executor, query string, args ...any) (all [][]string, err error) {
	err = EachRow(ctx, q, query, args, func(values []any) { all = append(all, lists.Map(values, AsText)) })
	return all, err
}

// AsText returns the text of a value of [EachRow], or "" for NULL.
func AsText(v any) string {
	var text sql.NullString
	_ = text.Scan(v) // every value of a driver has a text
	return text.String
}
