package csvio

import (
	"reflect"
	"strconv"
	"time"

	"github.com/millrace/millrace/model/source"
)

// ShortFloat is what numbers are tried with first.
var ShortFloat = shortFloat

// An Outcome is a row or the report of a bad one.
type Outcome[T any] = outcome[T]

// OutcomeSource is the source of a Read with a BadRows.
func OutcomeSource[T any](pattern string, opts Options[T]) source.Source[Outcome[T]] {
	return outcomeSource(pattern, opts)
}

// Untimed is Source for options without EventTime. Go compiles half as much for it, which counts
// in tests of many types of rows.
func Untimed[T any](pattern string, opts Options[T]) source.Source[T] {
	refuseTimes(opts.EventTime != nil)
	return untimedRows(pattern, opts)
}

// UntimedOutcomes is the same for OutcomeSource.
func UntimedOutcomes[T any](pattern string, opts Options[T]) source.Source[Outcome[T]] {
	refuseTimes(opts.EventTime != nil)
	return untimedOutcomes(pattern, opts)
}

func refuseTimes(timed bool) {
	if timed {
		panic("EventTime is set; use Source or OutcomeSource")
	}
}

// LayoutMistake says what is wrong with a field of this layout, or returns "".
func LayoutMistake(layout string) string {
	var f field
	tag := "at"
	if layout != "" {
		tag += ",layout=" + layout
	}
	got, err := f.parseTag(reflect.StructTag("csv:" + strconv.Quote(tag)).Get("csv"))
	if err == nil {
		_, err = codecFor(reflect.TypeFor[time.Time](), got, calendar{})
	}
	if err == nil {
		return ""
	}
	return err.Error()
}
