package csvio

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// Read reads the rows of the files that match pattern, as [Source] describes. A
// row that cannot be read ends the run with a [RowError], unless Read has a [BadRows].
func Read[T any](p *model.Pipeline, pattern string, opts Options[T], more ...model.Option) model.PCollection[T] {
	if asked, more := model.PartRequests[badRowsRequest](more); len(asked) > 0 {
		return readWithBadRows(p, pattern, opts, asked, more)
	}
	return transforms.Read(p, Source(pattern, opts), more...)
}

// Source returns a source of the rows of the files that match pattern. For patterns, see
// [github.com/millrace/millrace/io/textio.Source].
//
// Every file has a header unless opts name the columns. The headers of all files are read
// before anything else. Each must have exactly one column for each field that is not
// optional. Beyond that they may differ: columns without a field in T are skipped, whatever
// their names, and may be missing in some files. A file without a line has no rows.
//
// A row without an event time is stamped with the watermark of its split: the latest event
// time of the rows before it in its split, less OutOfOrderness. So it is not late, and
// belongs to the windows of that time. Before the first row with an event time, it gets the watermark
// that this row brings.
//
// If rows have event times, files are read in their order, as far as the beginnings of the
// files tell it: windows fire while the rest is still to be read.
//
// One reader reads a whole file, unless opts say SingleLineRecords and the file is not
// compressed. To resume in a compressed file, it decompresses again what it has read. Rows
// cost an allocation for each text in them, and none otherwise. The line number of an error
// in a piece of a file costs a pass over the file.
func Source[T any](pattern string, opts Options[T]) source.Source[T] {
	src := untimedRows(pattern, opts)
	if opts.EventTime == nil {
		return src
	}
	return filesource.Timed(src, func(row T) model.Timestamp { return orNone(opts.EventTime(row)) }, opts.OutOfOrderness)
}

// untimedRows is [Source] before its rows get their event times.
func untimedRows[T any](pattern string, opts Options[T]) *filesource.Source[T] {
	return newSource(pattern, opts, func(ctx context.Context, s *schema, d dialect, in *filesource.Input) (filesource.Decoder[T], error) {
		row, zero := new(T), *new(T)
		dec, err := newDecoder(ctx, s, d, in, reflect.ValueOf(row).Elem())
		if err != nil {
			return nil, err
		}
		year := yearCheck(s, in.File, opts)
		return func(max int, emit func(*T, model.Timestamp)) error {
			for range max {
				*row = zero
				if err := dec.next(); err != nil {
					return advised(err)
				}
				if year != nil {
					if err := year(row); err != nil {
						return err
					}
				}
				emit(row, model.NoTimestamp)
			}
			return nil
		}, nil
	})
}

// zeroTime is the event time of a [time.Time] that was never set.
var zeroTime = model.TimestampOf(time.Time{})

// orNone returns t, or NoTimestamp for the zero time.
func orNone(t model.Timestamp) model.Timestamp {
	if t == zeroTime {
		return model.NoTimestamp
	}
	return t
}

// advised adds to a *RowError what to do about it.
func advised(err error) error {
	if bad, ok := err.(*RowError); ok {
		return fmt.Errorf("%w; correct the row, or have such rows set aside with a csvio.BadRows", bad)
	}
	return err
}

// An outcome is a row, or the report of one that could not be read.
type outcome[T any] struct {
	Row T
	Bad *BadRow
}

// outcomeSource is like [Source], with the bad rows among the good ones.
func outcomeSource[T any](pattern string, opts Options[T]) source.Source[outcome[T]] {
	src := untimedOutcomes(pattern, opts)
	if opts.EventTime == nil {
		return src
	}
	return filesource.Timed(src, func(o outcome[T]) model.Timestamp {
		if o.Bad != nil {
			return model.NoTimestamp
		}
		return orNone(opts.EventTime(o.Row))
	}, opts.OutOfOrderness)
}

// untimedOutcomes is outcomeSource before its rows get their event times.
func untimedOutcomes[T any](pattern string, opts Options[T]) *filesource.Source[outcome[T]] {
	return newSource(pattern, opts, func(ctx context.Context, s *schema, d dialect, in *filesource.Input) (filesource.Decoder[outcome[T]], error) {
		o, zero := new(outcome[T]), *new(outcome[T])
		dec, err := newDecoder(ctx, s, d, in, reflect.ValueOf(&o.Row).Elem())
		if err != nil {
			return nil, err
		}
		year := yearCheck(s, in.File, opts)
		return func(max int, emit func(*outcome[T], model.Timestamp)) error {
			for range max {
				*o = zero
				if err := dec.next(); err != nil {
					bad, ok := err.(*RowError)
					if !ok {
						return err
					}
					row := bad.badRow()
					*o = outcome[T]{Bad: &row}
				} else if year != nil {
					if err := year(&o.Row); err != nil {
						return err
					}
				}
				emit(o, model.NoTimestamp)
			}
			return nil
		}, nil
	})
}

// newSource returns a source of the elements that open's decoders make of rows T.
func newSource[T, E any](pattern string, opts Options[T], open func(context.Context, *schema, dialect, *filesource.Input) (filesource.Decoder[E], error)) *filesource.Source[E] {
	files, s, d := plan(reflect.TypeFor[T](), pattern, opts.untyped())
	return filesource.New(files, func(ctx context.Context, in *filesource.Input) (filesource.Decoder[E], error) {
		return open(ctx, s, d, in)
	})
}

// plan says which files are read, and how their records become rows.
func plan(row reflect.Type, pattern string, opts Options[any]) (*filesource.Files, *schema, dialect) {
	s, err := schemaOf(row, calendar{zone: opts.Zone, lastDay: opts.LastDay})
	if err == nil {
		err = errors.Join(s.readable(), s.placeable())
	}
	d, dialectErr := dialectOf(opts)
	if err == nil && d.columns != nil {
		_, err = s.match(d.columns)
	}
	return &filesource.Files{
		Name: "csvio", Pattern: pattern, Options: filesOf(opts, d.text), Format: d.String(), Err: errors.Join(err, dialectErr),
		DatesByFile: opts.LastDay.IsZero(),
		Check:       func(ctx context.Context, files []filesource.File) error { return d.check(ctx, s, files) },
	}, s, d
}
