package csvio

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/hive"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// Read reads the rows of the files that match pattern; see [Source]. An invalid row fails the job with a [RowError],
// unless a [BadRows] option is given.
func Read[T any](p *model.Pipeline, pattern string, opts Options[T], transformOpts ...model.Option) model.PCollection[T] {
	if requests, transformOpts := model.PartRequests[badRowsRequest](transformOpts); len(requests) > 0 {
		return readWithBadRows(p, pattern, opts, requests, transformOpts)
	}
	return transforms.Read(p, Source(pattern, opts), transformOpts...)
}

// Source returns a source of the rows of the files that match pattern. For patterns, see
// [github.com/millrace/millrace/io/textio.Source].
//
// Every file must have a header unless opts name the columns. All headers are checked before any row is read. Each
// must have exactly one column for each required field. Columns without a field in T are ignored and may differ
// between files. An empty file has no rows.
//
// A field without a column takes its value from a Hive partition directory above the file, such as day=2024-03-01,
// if there is one with its name.
//
// A row without an event time is timestamped with its split's watermark: the latest preceding event time in the split,
// minus OutOfOrderness. Such a row is therefore never late. Rows that precede the first row with an event time are
// timestamped with the watermark after that row.
//
// If rows have event times and OutOfOrderness is set, files are read in order of their initial event times, so that
// windows fire incrementally.
//
// Each file is one split, unless SingleLineRecords is set and the file is uncompressed. Even as one split, a large
// local file in UTF-8 is parsed on several cores, and its rows keep their order. Parallel parsing is disabled if a
// field has an UnmarshalText method. Resuming in a compressed file decompresses it again from the start.
//
// Reading allocates memory only for text fields, and rows share short strings that repeat. If a split covers only part
// of a file, computing the line number for an error takes an extra pass over the file.
//
// Partition values are parsed like cells, but without Decimal, Thousands and Null. Do not list partition columns in
// Columns.
func Source[T any](pattern string, opts Options[T]) source.Source[T] {
	return newSource(readPlanOf(pattern, &opts), opts.EventTime, opts.OutOfOrderness, nil, nil)
}

// newSource returns a source of elements that each hold a row, to which rowOf returns a pointer, or a bad row, which
// fromBadRow converts. If both functions are nil, the elements are the rows, and a bad row is an error. In this
// file, go:noinline keeps the compiler from inlining a copy of a function for each row type.
//
//go:noinline
func newSource[E any](p *readPlan, at func(E) model.Timestamp, outOfOrderness time.Duration, rowOf func(*E) any, fromBadRow func(*RowError) E) source.Source[E] {
	src := filesource.NewParallel(p.files, p.allowsParallelDecoding(), func(ctx context.Context, in *filesource.Input) (filesource.Decoder[E], error) {
		e, zero := new(E), *new(E)
		row := any(e)
		if rowOf != nil {
			row = rowOf(e)
		}
		dec, year, err := p.newDecoder(ctx, in, row, func() model.Timestamp { return stamping.PeekEventTime(at, e) })
		if err != nil {
			return nil, err
		}
		return func(max int, emit func(*E, model.Timestamp)) error {
			for range max {
				*e = zero
				err := dec.next()
				if bad, ok := err.(*RowError); ok && fromBadRow != nil {
					*e = fromBadRow(bad)
					err = in.SkipRefusedLine()
				} else if err == nil && year != nil {
					err = year()
				}
				if err != nil {
					return withRowAdvice(err)
				}
				emit(e, model.NoTimestamp)
			}
			return nil
		}, nil
	})
	if at == nil {
		return src
	}
	return filesource.WithEventTimes(src, at, outOfOrderness)
}

// withRowAdvice appends the remedy to a *RowError.
//
//go:noinline
func withRowAdvice(err error) error {
	if bad, ok := err.(*RowError); ok {
		return fmt.Errorf("%w; correct the row, or collect such rows with a csvio.BadRows", bad)
	}
	return err
}

// An outcome is either a row or a bad row.
type outcome[T any] struct {
	Row T `scripted:"row"`
	Bad *BadRow
}

//go:noinline
func badRowOf(bad *RowError) *BadRow {
	row := bad.badRow()
	return &row
}

// sourceWithBadRows is like [Source] but also emits bad rows.
func sourceWithBadRows[T any](pattern string, opts Options[T]) source.Source[outcome[T]] {
	var at func(outcome[T]) model.Timestamp
	if ofRow := opts.EventTime; ofRow != nil {
		at = func(o outcome[T]) model.Timestamp {
			if o.Bad != nil {
				return model.NoTimestamp
			}
			return ofRow(o.Row)
		}
	}
	return newSource(readPlanOf(pattern, &opts), at, opts.OutOfOrderness, func(o *outcome[T]) any { return &o.Row }, func(bad *RowError) outcome[T] {
		return outcome[T]{Bad: badRowOf(bad)}
	})
}

// A readPlan describes the input files and the conversion of their records to rows.
type readPlan struct {
	files   *filesource.Files
	schema  *schema
	dialect dialect
	// checksYear is set if event times must be checked for a missing year. It is not set for followed files, which infer
	// the year from the file's modification time.
	checksYear bool
}

// allowsParallelDecoding reports whether ranges of a file may be decoded out of order, and more than once. They may not
// if event times are checked for a missing year, or if a field has an UnmarshalText method, which could have side
// effects.
func (p *readPlan) allowsParallelDecoding() bool {
	return p.files.Err == nil && !p.checksYear && !slices.ContainsFunc(p.schema.fields, func(f field) bool { return f.codec.usesTextMethods })
}

// newDecoder returns a decoder that reads records from the input into *row. The last argument returns the event time of
// *row, if any. If newDecoder also returns a non-nil check function, the caller must call that function after each
// valid row; see newYearChecker.
func (p *readPlan) newDecoder(ctx context.Context, in *filesource.Input, row any, at func() model.Timestamp) (dec *decoder, year func() error, err error) {
	dec, err = newDecoder(ctx, p.schema, p.dialect, in, reflect.ValueOf(row).Elem())
	if p.checksYear {
		year = newYearChecker(in.File, at)
	}
	return dec, year, err
}

func newReadPlan(row reflect.Type, pattern string, opts Options[any]) *readPlan {
	s, err := schemaOf(row, timeDefaults{zone: opts.Zone, yearReferenceDate: opts.LastDay})
	if err == nil {
		err = errors.Join(s.checkReadable(), s.checkTimeDefaults())
	}
	d, dialectErr := dialectOf(opts, wording.Go)
	if err == nil {
		d.adaptTo(s)
	}
	if err == nil && d.columns != nil {
		_, err = s.matchColumns(d.columns, s.possiblePartitions(pattern))
	}
	files := &filesource.Files{
		Name: "csvio", Pattern: pattern, Options: fileSourceOptions(opts, d.textOptions), Format: d.String(), Err: errors.Join(err, dialectErr),
		DatesByFile: opts.LastDay.IsZero(), ZeroTimeIsMissing: true,
		Check: func(ctx context.Context, files []filesource.File) error { return d.checkHeaders(ctx, s, files) },
	}
	return &readPlan{files, s, d, err == nil && opts.EventTime != nil && opts.Follow == nil && s.hasLayoutWithoutYear() && s.yearReferenceDate.IsZero()}
}

// adaptTo lets the fields of s identify the header of a file.
func (d *dialect) adaptTo(s *schema) {
	d.isHeader = func(names []string, path string) bool {
		_, err := s.matchColumns(names, hive.PartitionsOf(path))
		return err == nil
	}

	// A tag that includes the space after a separator asks to keep it.
	if slices.ContainsFunc(s.fields, func(f field) bool { return strings.HasPrefix(f.name, " ") }) {
		d.detectsSpacing = false
	}
}
