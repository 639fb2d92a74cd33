// Package queries provides queryable state: it publishes results under a name and reads them while the pipeline
// runs:
//
//	prices := queries.Publish(transforms.Table(quotes), "prices")
//	job, err := millrace.Start(ctx, &p, millrace.Options{StateDir: "state"})
//	row, found, err := prices.Get(ctx, job, "ACME")
//
// The status server serves the same rows as JSON, and the millrace command prints them; see docs/guide/queries.md.
//
// The package builds on the transforms, and accesses runners only through [runners.Querier]. Invariant: a query does
// not modify the job's state, and its result shares no memory with it.
package queries

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A Table reads the rows published by [Publish]. It is safe for concurrent use, with any job whose pipeline has the
// table.
//
// Queries read uncommitted state: after a failure, rows revert to the last checkpoint and are recomputed. While a
// job starts or restarts, a query waits until the state is restored. After a job has succeeded, queries return its
// final rows.
type Table[K comparable, V any] struct{ name string }

// Named returns the table with that name, for code that does not build the pipeline.
func Named[K comparable, V any](name string) Table[K, V] { return Table[K, V]{name} }

// Name returns the name of the table.
func (t Table[K, V]) Name() string { return t.name }

// A Row is the latest result of a key.
type Row[K comparable, V any] struct {
	Key       K
	Value     V
	Timestamp model.Timestamp
	Window    model.Window
	// Watermark indicates completeness: the row reflects all on-time results with earlier timestamps.
	Watermark model.Timestamp
}

// A Page holds rows in key order. Numbers are compared by value, strings bytewise, and structs field by field.
//
// Each task is read at a different instant, so a page is not a consistent snapshot of the table.
type Page[K comparable, V any] struct {
	Rows []Row[K, V]
	// Watermark indicates completeness: the rows reflect all on-time results with earlier timestamps.
	Watermark model.Timestamp
	// More reports that the page was truncated at the limit. Next is then the first key not returned.
	More bool
	Next K
}

// Get returns the row of a key. If there is none, the row has only the key and the watermark.
func (t Table[K, V]) Get(ctx context.Context, job runners.Job, key K) (row Row[K, V], found bool, err error) {
	page, err := t.query(ctx, job, runners.Query{Key: key})
	if err != nil || len(page.Rows) == 0 {
		return Row[K, V]{Key: key, Watermark: page.Watermark}, false, err
	}
	return page.Rows[0], true, nil
}

// First returns the n rows with the lowest keys. In all methods, n is at most [runners.MaxRows], and 0 means
// [runners.DefaultRows].
func (t Table[K, V]) First(ctx context.Context, job runners.Job, n int) (Page[K, V], error) {
	return t.query(ctx, job, runners.Query{Limit: n})
}

// From returns up to n rows, starting at the given key. Pass the Next of a page to get the following page.
func (t Table[K, V]) From(ctx context.Context, job runners.Job, from K, n int) (Page[K, V], error) {
	return t.query(ctx, job, runners.Query{From: from, Limit: n})
}

// Range returns up to n rows whose keys are in the interval [from, to).
func (t Table[K, V]) Range(ctx context.Context, job runners.Job, from, to K, n int) (Page[K, V], error) {
	return t.query(ctx, job, runners.Query{From: from, To: to, Limit: n})
}

// Prefix returns up to n rows whose keys begin with prefix. K must be a string, or a struct whose first field is one.
func (t Table[K, V]) Prefix(ctx context.Context, job runners.Job, prefix string, n int) (Page[K, V], error) {
	return t.query(ctx, job, runners.Query{Prefix: prefix, Limit: n})
}

func (t Table[K, V]) query(ctx context.Context, job runners.Job, q runners.Query) (page Page[K, V], err error) {
	querier, ok := job.(runners.Querier)
	if !ok {
		return page, errors.New("queries: this job does not support queries; only the direct runner and the Kafka runner do")
	}
	q.Table = t.name
	a, err := querier.Query(ctx, q)
	if err != nil {
		return page, err
	}
	page = Page[K, V]{Rows: make([]Row[K, V], len(a.Rows)), Watermark: a.Watermark}
	page.Next, page.More = a.NextKey.(K)
	for i, r := range a.Rows {
		key, isKey := r.Key.(K)
		value, isValue := r.Value.(V)
		if !isKey || !isValue {
			return Page[K, V]{}, fmt.Errorf("%w to the table %s: it has keys %T and values %T, not %T and %T", runners.ErrBadQuery, t.name, r.Key, r.Value, key, value)
		}
		page.Rows[i] = Row[K, V]{key, value, r.Timestamp, r.Window, a.Watermark}
	}
	return page, nil
}
