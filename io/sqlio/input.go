package sqlio

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/io/internal/dbtx"
)

// A sourceInput is the table or query of a source.
type sourceInput struct {
	db           *sql.DB
	table, query string
	row          rowLayout
	watchdog     *dbtx.Watchdog
}

func newSourceInput[T any](db *sql.DB, table, query string) sourceInput {
	return sourceInput{db, table, query, layoutOf[T](), new(dbtx.Watchdog)}
}

// String returns the table name or a hash of the query. It omits the query's text, which may contain secrets.
func (in sourceInput) String() string {
	if in.table != "" {
		return "table " + in.table
	}
	sum := sha256.Sum256([]byte(strings.Join(strings.Fields(in.query), " ")))
	return fmt.Sprintf("query %x", sum[:6])
}

// validate checks the input's configuration, and returns any errors joined with the given errors.
func (in sourceInput) validate(errs ...error) error {
	if in.db == nil {
		errs = append(errs, errors.New("the database is nil; open it with sql.Open"))
	}
	if (in.table == "") == (in.query == "") {
		errs = append(errs, errors.New("set exactly one of Table and Query"))
	}
	_, err := in.row.fields()
	if err := errors.Join(append(errs, err)...); err != nil {
		return fmt.Errorf("sqlio: %w", err)
	}
	return nil
}

func (in sourceInput) newPaginator(ctx context.Context, order []string) (*keysetPaginator, error) {
	r, err := inspectRelation(ctx, in.db, in.table, in.query, in.row)
	if err != nil {
		return nil, err
	}
	return newKeysetPaginator(ctx, in.db, r, order)
}

// run runs queries, and cancels them with an outage if the server stops answering. It adds the input's name to an error.
func (in sourceInput) run(ctx context.Context, queries func(context.Context) error) error {
	if err := in.watchdog.Run(ctx, in.db, "the database of "+in.String(), queries); err != nil {
		return fmt.Errorf("sqlio: %v: %w", in, err)
	}
	return nil
}

func checkNotNegative[N ~int | ~int64](option string, n N) error {
	if n < 0 {
		return fmt.Errorf("%s is %v; it must not be negative, and 0 selects the default", option, n)
	}
	return nil
}
