package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/io/internal/rowvar"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// ReadOptions configure a bounded SQL source. Set Key, and exactly one of Table and Query.
type ReadOptions struct {
	// Table is a table or view, optionally qualified as "schema.table". It is quoted, so its case matters.
	Table string
	// Query is a SELECT statement without parameters. It is executed as a subquery, once per page, so it should not
	// aggregate.
	Query string
	// Key lists columns that are unique together, NOT NULL and indexed in this order, such as the primary key.
	//
	// In MySQL, the columns cannot be ENUM, SET, BIT or FLOAT. In PostgreSQL, dates, times, floats and citext are valid
	// under any session settings.
	Key []string
	// PageRows is the maximum number of rows per query; 0 means 5000.
	PageRows int
}

// Read reads a table or query once, as [Source] describes.
func Read[T any](p *model.Pipeline, db *sql.DB, opts ReadOptions, transformOpts ...model.Option) model.PCollection[T] {
	return transforms.Read(p, Source[T](db, opts), transformOpts...)
}

// Source returns a bounded source of the rows of a table or query. It divides the keys that exist at the job's first
// start into ranges with equal numbers of rows, and reads the ranges in parallel. A restored job resumes each range
// after its last checkpointed key.
//
// The rows are not a snapshot. A row that exists throughout the read and keeps its key is emitted exactly once, with
// the values that it has when its page is read. A duplicate or NULL key is an error.
//
// Rows have no event time; assign one with [source.WithEventTime].
func Source[T any](db *sql.DB, opts ReadOptions) source.Source[T] {
	return &rangeSource[T]{rangeInput{sourceInput{db, opts.Table, opts.Query, layoutOf[T]()}, slices.Clone(opts.Key), opts.PageRows}}
}

type rangeSource[T any] struct{ rangeInput }

// A rangeInput is the part of a rangeSource that does not depend on the row type.
type rangeInput struct {
	sourceInput
	keyColumns []string
	pageRows   int
}

// Validate implements [source.Validator].
func (s *rangeInput) Validate() error {
	var noKey error
	if len(s.keyColumns) == 0 {
		noKey = errors.New("the option Key is empty; set it to the columns of the primary key")
	}
	return s.validate(noKey, checkNotNegative("PageRows", s.pageRows))
}

// Describe implements [source.Described].
func (s *rangeInput) Describe() string {
	return fmt.Sprintf("sql: %v by %s", s.sourceInput, strings.Join(s.keyColumns, ", "))
}

func (s *rangeInput) Bounded() bool { return true }

func (s *rangeInput) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	k, err := s.newPaginator(ctx, s.keyColumns)
	if err != nil {
		return nil, s.wrapError(err)
	}
	splits, err := splitIntoKeyRanges(ctx, k, int64(max(hint, 1)), int64(cmp.Or(s.pageRows, defaultPageRows)))
	return splits, s.wrapError(err)
}

// splitIntoKeyRanges divides the rows into at most n ranges of at least minRows rows. Its bounds are quantiles, which suit
// every key type and distribution.
func splitIntoKeyRanges(ctx context.Context, k *keysetPaginator, n, minRows int64) (splits []source.Split, err error) {
	var left, nulls int64
	query, _ := k.rangeQuery("COUNT(*), COUNT(CASE WHEN "+strings.Join(k.orderColumnsSQL, " IS NULL OR ")+" IS NULL THEN 1 END)", nil, nil)
	if err := k.db.QueryRowContext(ctx, query).Scan(&left, &nulls); err != nil {
		return nil, err
	}
	if nulls > 0 {
		return nil, k.nullKeyError()
	}
	end, err := k.lastCursor(ctx, nil)
	if err != nil || end == nil {
		return nil, err
	}
	var after cursor
	for size := max((left+n-1)/n, minRows); left > size; left -= size {
		through, err := k.nthCursor(ctx, after, end, size)
		if err != nil {
			return nil, err
		}
		if through == nil { // rows were deleted since the count
			break
		}
		splits = append(splits, position{After: after, Through: through}.toSplit(strconv.Itoa(len(splits)), size))
		after = through
	}
	return append(splits, position{After: after, Through: end}.toSplit(strconv.Itoa(len(splits)), left)), nil
}

func (s *rangeSource[T]) Open(ctx context.Context, split source.Split) (source.Reader[T], error) {
	r, err := openPageReader(ctx, s.sourceInput, rowvar.New[T], s.keyColumns, s.pageRows, split)
	if err != nil {
		return nil, err
	}
	r.progress.Total = split.Size
	return &rangeReader[T]{*r}, nil
}

type rangeReader[T any] struct{ pageReader }

func (r *rangeReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	err := r.emitRows(ctx, limit, func(row any) { emit(row.(*T), model.NoTimestamp) })
	if r.isExhausted() {
		r.progress.Total = r.progress.Done
	}
	return source.Status{Done: r.isExhausted()}, err
}
