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

	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dbtx"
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
	// PageRows is the maximum number of rows per query; 0 means 5000. A page also ends at 16 MiB.
	PageRows int
	// AssumeStatic declares that the rows do not change during the read. The source then needs no snapshot, and reads ranges
	// of Key in parallel. If rows do change, each row that keeps its key is emitted once, as it is when its page is read.
	AssumeStatic bool
}

// Read reads a table or query once, as [Source] describes.
func Read[T any](p *model.Pipeline, db *sql.DB, opts ReadOptions, transformOpts ...model.Option) model.PCollection[T] {
	return transforms.Read(p, Source[T](db, opts), transformOpts...)
}

// Source returns a bounded source of one snapshot of a table or query. It has one split, and holds a read-only transaction
// while it reads. A duplicate or NULL key is an error.
//
// A snapshot does not survive a restart. A restored job takes a new one, and fails if that disagrees with the rows that
// the job has emitted. Without a snapshot, the source reads all rows a second time, and fails if they have changed.
// That applies to MyISAM, to SQLite without WAL, and if the pool has no connection to spare.
//
// Rows have no event time; assign one with [source.WithEventTime].
func Source[T any](db *sql.DB, opts ReadOptions) source.Source[T] {
	return &rangeSource[T]{rangeInput{newSourceInput[T](db, opts.Table, opts.Query), slices.Clone(opts.Key), opts.PageRows, opts.AssumeStatic}}
}

type rangeSource[T any] struct{ rangeInput }

// A rangeInput is the part of a rangeSource that does not depend on the row type.
type rangeInput struct {
	sourceInput
	keyColumns []string
	pageRows   int
	isStatic   bool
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

func (s *rangeInput) Splits(ctx context.Context, hint int) (splits []source.Split, err error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	err = s.run(ctx, func(ctx context.Context) (err error) {
		splits, err = s.splitIntoKeyRanges(ctx, int64(max(hint, 1)))
		return err
	})
	return splits, err
}

// splitIntoKeyRanges divides the rows into at most n ranges of at least a page. Its bounds are quantiles, which suit
// every key type and distribution. A snapshot is one range, because workers cannot share a transaction.
func (s *rangeInput) splitIntoKeyRanges(ctx context.Context, n int64) (splits []source.Split, err error) {
	k, err := s.newPaginator(ctx, s.keyColumns)
	if err != nil {
		return nil, err
	}
	if err := k.checkNoNullKeys(ctx); err != nil {
		return nil, err
	}
	left, err := k.countRows(ctx, nil, nil)
	if err != nil {
		return nil, err
	}
	end, err := k.lastCursor(ctx, nil)
	if err != nil || end == nil {
		return nil, err
	}
	if !s.isStatic {
		return []source.Split{position{Through: end, Digest: new(dbtx.Digest)}.toSplit("0", left)}, nil
	}
	var after cursor
	for size := max((left+n-1)/n, int64(cmp.Or(s.pageRows, defaultPageRows))); left > size; left -= size {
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
	r := new(rangeReader[T])
	if err := r.rows.open(ctx, s.sourceInput, rowvar.New[T], s.keyColumns, s.pageRows, split); err != nil {
		return nil, err
	}
	r.rows.progress.Total = split.Size
	if s.isStatic {
		r.rows.Digest = nil
	}
	return r, nil
}

// A rangeReader forwards to a field, because Go would compile all embedded methods again for each row type.
type rangeReader[T any] struct{ rows snapshotReader }

func (r *rangeReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	return r.rows.read(ctx, limit, func(row any) { emit(row.(*T), model.NoTimestamp) })
}

func (r *rangeReader[T]) Position() source.Split     { return r.rows.Position() }
func (r *rangeReader[T]) Watermark() model.Timestamp { return r.rows.Watermark() }
func (r *rangeReader[T]) Progress() source.Progress  { return r.rows.Progress() }
func (r *rangeReader[T]) Close() error               { return r.rows.Close() }

// A snapshotReader emits the rows that a table had at one moment, if its position has a Digest.
type snapshotReader struct {
	pageReader
	hasBegun bool
	snapshot *dbtx.Snapshot // nil if none can be held
}

func (r *snapshotReader) read(ctx context.Context, limit int, emit func(row any)) (source.Status, error) {
	err := r.emitRows(ctx, limit, r.fetch, emit)
	if r.isExhausted() {
		r.progress.Total = r.progress.Done
	}
	return source.Status{Done: r.isExhausted()}, err
}

func (r *snapshotReader) fetch(ctx context.Context) error {
	if r.Digest != nil && !r.hasBegun {
		if r.After == nil { // a table of one page needs no transaction
			if err := r.fetchPage(ctx); err != nil || r.isLastPage {
				return err
			}
		}
		if err := r.begin(ctx); err != nil {
			return err
		}
	}
	if err := r.fetchPage(ctx); err != nil || r.Digest == nil || !r.isLastPage {
		return err
	}
	if r.snapshot != nil {
		return r.Close()
	}
	digests := append([]dbtx.Digest{*r.Digest}, r.digests...)
	return r.verify(ctx, nil, digests[len(r.digests)], "no snapshot can be held; use InnoDB, SQLite's WAL mode or a larger pool, and start without the checkpoint")
}

// begin takes a snapshot. It continues an earlier one if both have the rows that were emitted.
func (r *snapshotReader) begin(ctx context.Context) (err error) {
	k := r.paginator
	schema, table := dbcatalog.SplitTableName(r.input.table)
	r.hasBegun = true
	if r.snapshot, err = dbtx.Begin(ctx, r.input.db, k.dialect, schema, table); r.snapshot == nil {
		return err
	}
	k.db = r.snapshot
	if err := k.checkNoNullKeys(ctx); err != nil || r.After == nil {
		return err
	}
	return r.verify(ctx, r.After, *r.Digest, "a restart has ended the snapshot; start without the checkpoint")
}

// verify compares the rows up to a cursor with a digest. It uses one statement, which is a snapshot in every database.
func (r *snapshotReader) verify(ctx context.Context, through cursor, want dbtx.Digest, causeAndRemedy string) error {
	got, err := dbtx.DigestOf(r.query(ctx, nil, through, ""))
	if err != nil || got == want {
		return err
	}
	return misuseError{fmt.Errorf("rows have changed since the job read them, and %s. To continue with rows of different moments, declare AssumeStatic (in SQL, assume_static = true)", causeAndRemedy)}
}

func (r *snapshotReader) Close() error {
	r.snapshot.End()
	return nil
}
