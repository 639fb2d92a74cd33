package dbtable

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file stops a job before it checkpoints a row that was converted for a column's former type. The old program of an
// upgrade on Kafka must still be able to save such a job.

// hasServerTypes reports whether the table has the types that the server enforced at the job's start. SQLite enforces none.
func hasServerTypes(t *script.Table) bool {
	return t.Inferred && !strings.Contains(t.Required("driver"), "sqlite")
}

// writtenTypeCheck returns [sqlio.Target.Check] for t.
func writtenTypeCheck(t *script.Table, out script.Output, db *sql.DB) func(context.Context) error {
	if job, _ := resolved.JobOf(out.Rows.Pipeline()); job.IsFrozen || !hasServerTypes(t) {
		return nil
	}
	c := catalogOf(t, db)
	return func(ctx context.Context) error {
		columns, err := c.columns(ctx)
		if err != nil { // the commit waits for the database, and reports what is wrong with it
			return nil
		}
		return service.CheckWrittenTypes(t, out.Omitted, service.ServerFields(columns, c.typeOf))
	}
}

// readTypeCheck returns the function that compares the types of t with the server's.
func readTypeCheck(t *script.Table, db *sql.DB) func(context.Context) error {
	if !hasServerTypes(t) {
		return func(context.Context) error { return nil }
	}
	c := catalogOf(t, db)
	return func(ctx context.Context) error {
		columns, err := c.columns(ctx)
		if err != nil {
			return fmt.Errorf("listing the columns of %s: %w", t.Name, err)
		}
		return service.CheckReadTypes(t, service.ServerFields(columns, c.typeOf))
	}
}

// A checkedSource compares the types of its table with the server's, after each read that has found rows.
type checkedSource[T any] struct {
	source.Source[T]
	check func(context.Context) error // nil unless the table has the server's types
}

func checked[T any](src source.Source[T], t *script.Table, db *sql.DB) source.Source[T] {
	s := &checkedSource[T]{Source: src}
	if hasServerTypes(t) {
		s.check = readTypeCheck(t, db)
	}
	return s
}

func (s *checkedSource[T]) Unwrap() any { return s.Source }

func (s *checkedSource[T]) String() string { return fmt.Sprint(s.Source) }

// Open postpones its error, because an upgrade opens each split without reading it, and a column may be missing by then.
func (s *checkedSource[T]) Open(ctx context.Context, split source.Split) (source.Reader[T], error) {
	r, err := s.Source.Open(ctx, split)
	switch {
	case err != nil:
		return failedReader[T]{split, err}, nil
	case s.check == nil || scripted.FetchOf(ctx, s.Source) != nil: // a replaced table has no catalog
		return r, nil
	}
	return &checkedReader[T]{r, s}, nil
}

type checkedReader[T any] struct {
	source.Reader[T]
	source *checkedSource[T]
}

func (r *checkedReader[T]) Unwrap() any { return r.Reader }

func (r *checkedReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	hasRows := false
	status, err := r.Reader.Read(ctx, limit, func(row *T, at model.Timestamp) {
		hasRows = true
		emit(row, at)
	})
	if err != nil || !hasRows {
		return status, err
	}
	return status, r.source.check(ctx)
}

type failedReader[T any] struct {
	split source.Split
	err   error
}

func (r failedReader[T]) Read(context.Context, int, func(*T, model.Timestamp)) (source.Status, error) {
	return source.Status{}, r.err
}

func (r failedReader[T]) Position() source.Split   { return r.split }
func (failedReader[T]) Watermark() model.Timestamp { return model.MinTimestamp }
func (failedReader[T]) Progress() source.Progress  { return source.Progress{Total: 1} }
func (failedReader[T]) Close() error               { return nil }
