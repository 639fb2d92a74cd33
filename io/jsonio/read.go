package jsonio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/internal/timetext"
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
// [github.com/millrace/millrace/io/textio.Source]. The [Layout] may differ between files.
//
// A row without an event time is timestamped with its split's watermark, so it is never late. If rows have event
// times, files are read in order of their initial event times.
//
// Uncompressed files in the Lines layout are split and read in parallel; any other file is one split. A reader holds
// one row in memory and can resume after any row. Rows do not share memory.
func Source[T any](pattern string, opts Options[T]) source.Source[T] {
	p := readPlanOf(pattern, &opts)
	return newSource(p, eventTimeFunc(p, opts.EventTime), func(row *T) any { return row }, func(_ *T, bad *RowError) error { return withRowErrorRemedy(bad) })
}

// withRowErrorRemedy appends a remedy to a row error. In this package, go:noinline avoids compiling a copy of a function for
// each row type.
//
//go:noinline
func withRowErrorRemedy(bad *RowError) error {
	return fmt.Errorf("%w; correct the row, or collect such rows with a jsonio.BadRows", bad)
}

// An outcome is either a row or a bad row.
type outcome[T any] struct {
	Row T `scripted:"row"`
	Bad *BadRow
}

// sourceWithBadRows is like [Source] but also emits bad rows.
func sourceWithBadRows[T any](pattern string, opts Options[T]) source.Source[outcome[T]] {
	p := readPlanOf(pattern, &opts)
	var at func(outcome[T]) model.Timestamp
	if ofRow := eventTimeFunc(p, opts.EventTime); ofRow != nil {
		at = func(o outcome[T]) model.Timestamp {
			if o.Bad != nil {
				return model.NoTimestamp
			}
			return ofRow(o.Row)
		}
	}
	return newSource(p, at, func(o *outcome[T]) any { return &o.Row }, func(o *outcome[T], bad *RowError) error {
		*o = outcome[T]{Bad: bad.badRow()}
		return nil
	})
}

// eventTimeFunc returns the function that extracts a row's event time, or nil if rows have none. The second argument is
// Options.EventTime.
//
//go:noinline
func eventTimeFunc[T any](p *readPlan, at func(T) model.Timestamp) func(T) model.Timestamp {
	if field := p.eventTimeField; field != nil {
		return func(row T) model.Timestamp { return field.validatedTimestamp(unsafe.Pointer(&row)) }
	}
	return at
}

// newSource returns a source of elements of type E. rowOf returns a pointer to the row within an element. onBad
// converts a bad row to an element or returns an error.
func newSource[E any](p *readPlan, at func(E) model.Timestamp, rowOf func(*E) any, onBad func(*E, *RowError) error) source.Source[E] {
	src := filesource.New(p.files, func(ctx context.Context, in *filesource.Input) (filesource.Decoder[E], error) {
		e, zero := new(E), *new(E)
		d, err := p.newDecoder(ctx, in, rowOf(e))
		if err != nil {
			return nil, err
		}
		return func(max int, emit func(*E, model.Timestamp)) error {
			for range max {
				*e = zero
				err := d.next()
				if bad, ok := err.(*RowError); ok {
					err = onBad(e, bad)
					if err == nil {
						err = in.SkipRefusedLine()
					}
				}
				if err != nil {
					return err
				}
				emit(e, model.NoTimestamp)
			}
			return nil
		}, nil
	})
	if at == nil {
		return src
	}
	return filesource.WithEventTimes(src, at, p.outOfOrderness)
}

// readPlanOf erases the row type from the options, so that the planning code is compiled only once.
func readPlanOf[T any](pattern string, o *Options[T]) *readPlan {
	return newReadPlan(reflect.TypeFor[T](), pattern, o.EventTime != nil, Options[any]{
		Layout: o.Layout, RefuseUnknown: o.RefuseUnknown, RefuseMissing: o.RefuseMissing, TimeField: o.TimeField, TimeUnit: o.TimeUnit,
		OutOfOrderness: o.OutOfOrderness, Encoding: o.Encoding, Compression: o.Compression, AllowNoFiles: o.AllowNoFiles,
		MaxRecordBytes: o.MaxRecordBytes, MinSplitBytes: o.MinSplitBytes, Follow: o.Follow,
		TimeLayout: o.TimeLayout, Zone: o.Zone, MaxDecodedBytes: o.MaxDecodedBytes,
	})
}

func newReadPlan(row reflect.Type, pattern string, hasEventTime bool, o Options[any]) *readPlan {
	p := &readPlan{
		layout: o.Layout, encoding: o.Encoding, strictChecks: strictFieldChecks{o.RefuseUnknown, o.RefuseMissing}, outOfOrderness: o.OutOfOrderness,
		maxRecordBytes: cmp.Or(o.MaxRecordBytes, filesource.DefaultMaxLineBytes), cursorChecksUTF8: o.Encoding != charset.Bytes,
	}
	var shapeErr, timeErr, layoutErr error
	p.shape, shapeErr = jsondecode.ShapeOf(row, false)
	times := timetext.Parser{Layout: o.TimeLayout, Zone: o.Zone}
	p.jsonDecoder = jsondecode.New(row, jsondecode.Options{
		Times: times, MaxDecodedBytes: cmp.Or(o.MaxDecodedBytes, max(jsondecode.DefaultMaxDecodedBytes, 4*min(p.maxRecordBytes, math.MaxInt/4))),
	})
	if p.strictChecks == (strictFieldChecks{rejectMissing: true}) {
		p.requiredRanges, _ = requiredFieldRanges(p.shape, 0)
	}
	switch {
	case o.TimeField != "" && hasEventTime:
		timeErr = errors.New("both TimeField and EventTime are set; set only one")
	case o.TimeField != "":
		p.eventTimeField, timeErr = timeFieldOf(row, p.shape, o.TimeField, o.TimeUnit, times)
	case o.TimeUnit != 0:
		timeErr = errors.New("TimeUnit is set and TimeField is not; set TimeField, too")
	case o.OutOfOrderness != 0 && !hasEventTime:
		timeErr = errors.New("OutOfOrderness is set, but rows have no event time; set TimeField or EventTime, too")
	}
	if o.Layout > Sequence {
		layoutErr = fmt.Errorf("Layout is %v; use a jsonio constant, such as jsonio.Lines", o.Layout)
	}
	p.files = &filesource.Files{
		Name: "jsonio", ZeroTimeIsMissing: hasEventTime, Pattern: pattern, Format: p.describeFormat(), Err: errors.Join(shapeErr, p.jsonDecoder.Err(), timeErr, layoutErr), Check: p.detectUnsplittableFiles, AnyUnsplittable: p.unsplittable.Load,
		Options: filesource.Options{
			Compression: o.Compression, AllowNoFiles: o.AllowNoFiles, MaxLineBytes: o.MaxRecordBytes, MinSplitBytes: o.MinSplitBytes,
			Unsplittable: o.Layout > Lines, SelfDelimited: true, Follow: o.Follow, Text: filesource.Text{Encoding: o.Encoding, Sniff: p.rejectNonJSON, CheckUTF8: true},
		},
	}
	return p
}
