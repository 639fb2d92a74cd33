package csvio

import (
	"context"
	"reflect"
	"strconv"
	"time"

	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// ShortFloat is the fast path for parsing numbers.
var ShortFloat = parseShortFloat

// An Outcome is a parsed row or a bad row.
type Outcome[T any] = outcome[T]

// OutcomeSource returns the source that Read uses when BadRows is set.
func OutcomeSource[T any](pattern string, opts Options[T]) source.Source[Outcome[T]] {
	return sourceWithBadRows(pattern, opts)
}

// UntypedOutcomeSource is like OutcomeSource, but returns rows as values of type any and does not support EventTime. It instantiates
// little generic code per row type, which shortens the compilation of tests with many types.
func UntypedOutcomeSource[T any](pattern string, opts Options[T]) source.Source[Outcome[any]] {
	if opts.EventTime != nil {
		panic("EventTime is set; use Source or OutcomeSource")
	}
	return untypedSource(readPlanOf(pattern, &opts), reflect.TypeFor[T](), true)
}

// Rows returns the rows that Source would read, up to the first error. Like Untyped, it is cheap to compile.
func Rows[T any](pattern string, opts Options[T], hint int) ([]T, error) {
	var rows []T
	err := appendRows(&rows, readPlanOf(pattern, &opts), hint)
	return rows, err
}

func appendRows(to any, p *readPlan, hint int) error {
	rows := reflect.ValueOf(to).Elem()
	all, err := readtest.TryReadAll(untypedSource(p, rows.Type().Elem(), false), hint)
	for _, o := range all {
		rows.Set(reflect.Append(rows, reflect.ValueOf(o.Row)))
	}
	return err
}

//go:noinline
func untypedSource(p *readPlan, typ reflect.Type, withBad bool) source.Source[Outcome[any]] {
	return filesource.New(p.files, func(ctx context.Context, in *filesource.Input) (filesource.Decoder[Outcome[any]], error) {
		row := reflect.New(typ).Elem()
		dec, _, err := p.newDecoder(ctx, in, row.Addr().Interface(), nil)
		return func(max int, emit func(*Outcome[any], model.Timestamp)) error {
			for range max {
				row.SetZero()
				err := dec.next()
				o := Outcome[any]{Row: row.Interface()}
				if bad, ok := err.(*RowError); ok && withBad {
					o = Outcome[any]{Bad: badRowOf(bad)}
				} else if err != nil {
					return withRowAdvice(err)
				}
				emit(&o, model.NoTimestamp)
			}
			return nil
		}, err
	})
}

// UntypedSink is like Sink, but accepts rows as values of type any, to shorten compilation.
func UntypedSink(typ reflect.Type, path string, opts WriteOptions) sink.Sink[any] {
	files, bind := planOutput(typ, path, opts)
	return filesink.New(files, func() filesink.Encoder[any] {
		row := reflect.New(typ).Elem()
		r := bind(row)
		return func(dst []byte, from *any) ([]byte, error) {
			row.Set(reflect.ValueOf(*from))
			return r.append(dst)
		}
	})
}

// LayoutErrorText returns the error message for a time field with the given layout, or "" if the layout is valid.
func LayoutErrorText(layout string) string {
	var f field
	tag := "at"
	if layout != "" {
		tag += ",layout=" + layout
	}
	got, err := f.parseTag(reflect.StructTag("csv:" + strconv.Quote(tag)).Get("csv"))
	if err == nil {
		_, err = codecFor(reflect.TypeFor[time.Time](), got, timeDefaults{})
	}
	if err == nil {
		return ""
	}
	return err.Error()
}
