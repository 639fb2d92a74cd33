package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/transforms/reloads"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// LookupOptions configure a lookup table. Set exactly one of Table and Query.
type LookupOptions struct {
	// Table and Query are as in [ReadOptions].
	Table, Query string
	// Every is the time from the end of one load to the next; 0 means one minute.
	Every time.Duration
	// MaxRows is the number of rows above which a load fails, to bound memory; 0 means 100,000.
	MaxRows int
}

// Lookup returns a side input with the rows of a table or query by key, for [transforms.MapWith] and similar
// transforms. It loads the rows with one query at each start of the job, and then periodically. Each load is a snapshot,
// and atomically replaces the previous one, so deleted rows disappear. Main elements wait for the first load.
//
// The version that an element sees depends on processing time. The side input is unbounded, so the job does not end
// by itself; in a batch job, apply [transforms.AsMap] to [Read] instead. A failed load or a duplicate key fails the
// job.
//
// A test with streamtest.RunJob replaces the table by its name, and adds rows of type T.
//
// State: all rows, in memory and in checkpoints. A load saves only the rows that have changed.
func Lookup[K comparable, T any](p *model.Pipeline, db *sql.DB, key func(T) K, opts LookupOptions, transformOpts ...model.Option) transforms.Side[map[K]T] {
	loads := transforms.Read(p, newLookupSource(db, opts, key), transformOpts...)
	return transforms.AsSingleton(reloads.Mark(transforms.Window(loads, model.WindowingStrategy{
		Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Discarding,
	})))
}

// A lookupSource emits one element each time that it loads the table. Unlike [source.Periodic], it does not catch up on
// the intervals that passed while the job was down, because those loads would all return the same rows.
type lookupSource[K comparable, T any] struct {
	sourceInput
	opts LookupOptions
	key  func(position int, row T) K // nil if the caller's function is
	// tooManyRows is the remedy for a table that exceeds MaxRows.
	tooManyRows string
}

func newLookupSource[K comparable, T any](db *sql.DB, opts LookupOptions, key func(T) K) *lookupSource[K, T] {
	s := &lookupSource[K, T]{sourceInput: newSourceInput[T](db, opts.Table, opts.Query), opts: opts}
	s.tooManyRows = "raise MaxRows, or select fewer rows with Query"
	if key != nil {
		s.key = func(_ int, row T) K { return key(row) }
	}
	return s
}

// TextLookupSource returns the source of [Lookup] for columns that are known only at run time. Each element is one load:
// the rows of [TextSource] by their position, from 0. Messages name the options of the SQL connector.
func TextLookupSource(db *sql.DB, opts LookupOptions, columns []string) source.Source[map[int][]sql.NullString] {
	s := newLookupSource[int, []sql.NullString](db, opts, nil)
	s.row.columns = append([]string{}, columns...)
	s.key = func(position int, _ []sql.NullString) int { return position }
	s.tooManyRows = "raise the option lookup_max_rows, or add lookup = 'by_key' to query only the keys that the stream has"
	return s
}

// Validate implements [source.Validator].
func (s *lookupSource[K, T]) Validate() error {
	var noKey error
	if s.key == nil {
		noKey = errors.New("the function that returns the key is nil")
	}
	return s.validate(noKey, checkNotNegative("Every", s.opts.Every), checkNotNegative("MaxRows", s.opts.MaxRows))
}

func (s *lookupSource[K, T]) Bounded() bool { return false }

// Splits returns a single split without a position. The source does not implement [source.Described], so that its table
// or query can be changed between job starts without failing the compatibility check.
func (s *lookupSource[K, T]) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "loads"}}, nil
}

func (s *lookupSource[K, T]) Open(_ context.Context, split source.Split) (source.Reader[map[K]T], error) {
	return &lookupReader[K, T]{source: s, split: split, now: model.MinTimestamp, nextRefresh: model.MinTimestamp}, nil
}

// maxLookupRows returns the limit that the option MaxRows stands for.
func maxLookupRows(option int) int { return min(cmp.Or(option, 100_000), 1<<30) }

func (s *lookupSource[K, T]) maxRows() int { return maxLookupRows(s.opts.MaxRows) }

func (s *lookupSource[K, T]) checkRowCount(count int) error {
	if count > s.maxRows() {
		return fmt.Errorf("the lookup table has more than %d rows; %s", s.maxRows(), s.tooManyRows)
	}
	return nil
}

// load returns the current rows of the table.
func (s *lookupSource[K, T]) load(ctx context.Context) (rows map[K]T, err error) {
	if fetch := scripted.FetchOf(ctx, s); fetch != nil {
		return s.loadScripted(ctx, fetch)
	}
	err = s.run(ctx, func(ctx context.Context) (err error) {
		rows, err = s.loadRows(ctx)
		return err
	})
	return rows, err
}

func (s *lookupSource[K, T]) loadRows(ctx context.Context) (map[K]T, error) {
	r, err := inspectRelation(ctx, s.db, s.table, s.query, s.row)
	if err != nil {
		return nil, err
	}
	rows, err := queryAfterMigrations(ctx, s.db, fmt.Sprintf("SELECT %s FROM %s t LIMIT %d", strings.Join(r.quotedFieldColumns, ", "), r.fromClause, s.maxRows()+1))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var row, zero T
	byKey, destinations := map[K]T{}, r.scanDestinations(&row)
	for rows.Next() {
		if err := s.checkRowCount(len(byKey) + 1); err != nil {
			return nil, err
		}
		row = zero
		if err := rows.Scan(destinations...); err != nil {
			return nil, scanError(err)
		}
		key := s.key(len(byKey), row)
		if _, duplicate := byKey[key]; duplicate {
			return nil, duplicateKeyError(key)
		}
		byKey[key] = row
	}
	return byKey, rows.Err()
}

func duplicateKeyError(key any) error {
	return fmt.Errorf("several rows have the lookup key %v; use a unique key, or select one row per key with Query", key)
}

type lookupReader[K comparable, T any] struct {
	source           *lookupSource[K, T]
	split            source.Split
	now, nextRefresh model.Timestamp
	justLoaded       bool // the last Read loaded the rows, so the next Read starts the refresh interval
}

// AdvanceProcessingTime implements [source.Clocked].
func (r *lookupReader[K, T]) AdvanceProcessingTime(now model.Timestamp) { r.now = now }

func (r *lookupReader[K, T]) Read(ctx context.Context, limit int, emit func(*map[K]T, model.Timestamp)) (source.Status, error) {
	if r.justLoaded {
		r.justLoaded, r.nextRefresh = false, r.now.Add(cmp.Or(r.source.opts.Every, time.Minute))
	}
	if r.now >= r.nextRefresh && limit > 0 {
		rows, err := r.source.load(ctx)
		if err != nil {
			return source.Status{}, err
		}
		r.justLoaded = true
		emit(&rows, r.now)
	}
	return source.Status{ResumeAfter: max(max(r.nextRefresh, r.now).Sub(r.now), time.Millisecond)}, nil
}

func (r *lookupReader[K, T]) Position() source.Split     { return r.split }
func (r *lookupReader[K, T]) Watermark() model.Timestamp { return r.now }
func (r *lookupReader[K, T]) Progress() source.Progress  { return source.Progress{} }
func (r *lookupReader[K, T]) Close() error               { return nil }
