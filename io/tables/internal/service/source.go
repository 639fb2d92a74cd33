// Package service contains the code that the SQL connectors of services share: the conversion of messages to rows, event
// times, and the options that they have in common.
//
// Invariant: a message that contradicts the declared columns fails the job, or is skipped and counted.
package service

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/tables/internal/keyholders"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// Options returns the given options of a connector, and those that [Read] uses.
func Options(own ...string) []string {
	return append(own, "on_error", "idle_timeout", "follow_clock", "max_ahead")
}

// An Element is a row of a table, or the deletion of the row with its primary key.
type Element struct {
	Row     value.Row
	Deleted bool
	// EventTime is the value of the table's event-time column, or NoTimestamp.
	EventTime model.Timestamp
	// ChangedAt is the time at which a deletion or a change of the key has happened, or 0 if that is unknown.
	ChangedAt model.Timestamp
	// MovedAt is set in the deletion of a FormerRow, to the event time of the row that has replaced it. It is otherwise 0.
	MovedAt model.Timestamp
	// Event is set for [SharedKeyInput].
	Event keyholders.Event
	// FormerRow, if not empty, is the row that an update has removed from its primary key. [Read] emits its deletion first,
	// even if the message is skipped.
	FormerRow value.Row
	// Rejected is set for a message that was skipped. Row is then a [plan.RejectedRow].
	Rejected bool
}

// String returns the row, which is all that an error or a trace should show to the author of a script.
func (e Element) String() string {
	if e.Deleted {
		return "deletion of " + e.Row.String()
	}
	return e.Row.String()
}

func columnsOf(t *script.Table) []expr.Eval { return columnsAt(t, unsafe.Offsetof(Element{}.Row)) }

// columnsAt returns the columns of the row at the given offset in an element.
func columnsAt(t *script.Table, offset uintptr) []expr.Eval {
	evals := make([]expr.Eval, len(t.Columns))
	for i, c := range t.Columns {
		evals[i] = plan.RowColumn(offset, i, c.Type.Kind)
	}
	return evals
}

// Input returns the elements of a table as an input of queries.
func Input(t *script.Table, c model.PCollection[Element], hasDeletions bool) plan.Input {
	c, rejected := splitRejected(t, c)
	input := plan.InputOf(c, columnsOf(t))
	input.Rejected = rejected
	if hasDeletions {
		input.Deleted = func(p unsafe.Pointer) value.Value { return value.OfBool((*Element)(p).Deleted) }
	}
	return input
}

// splitRejected separates the skipped messages, if the script collects them.
func splitRejected(t *script.Table, c model.PCollection[Element]) (valid model.PCollection[Element], rejected model.PCollection[plan.Pair]) {
	if !t.CollectsRejected || !Skips(t) {
		return c, rejected
	}
	rejected = transforms.FilterMap(c, func(e *Element, out *plan.Pair) bool {
		*out = plan.Pair{Value: e.Row}
		return e.Rejected
	}, model.Name(t.Name+"/invalid rows"))
	valid = transforms.FilterMap(c, func(e, out *Element) bool {
		*out = *e
		return !e.Rejected
	}, model.Name(t.Name+"/valid rows"))
	return valid, rejected
}

// KeyNames returns the names of the columns of the primary key.
func KeyNames(t *script.Table) (names []string) {
	for _, i := range t.Key {
		names = append(names, t.Columns[i].Name)
	}
	return names
}

// Names returns the names of all stored columns.
func Names(t *script.Table) (names []string) {
	for _, c := range t.Columns {
		names = append(names, c.Name)
	}
	return names
}

// A Format converts the messages of a source.
type Format[M any] struct {
	// Decode sets the Row and Deleted fields of an element. It is called concurrently.
	Decode func(context.Context, *M, *Element) error
	// DecodeUsed, if not nil, is like Decode and has the same errors, but may omit the columns that no query uses. It replaces
	// Decode unless the job needs whole rows.
	DecodeUsed func(context.Context, *M, *Element) error
	// CheckSchema, if not nil, is called before Decode. Its error ends the job, whatever the option on_error.
	CheckSchema func(*M) error
	// Skipped, if not nil, sets the Event and FormerRow fields for an invalid message.
	Skipped func(context.Context, *M, *Element)
	// Locate describes a message in an error.
	Locate func(*M) string
	// Input returns the content of a message, for the table of rejected rows. It may be nil.
	Input func(*M) string
	// Untimed is set if the messages have no timestamps, and are not ordered by event time unless they are unbounded.
	Untimed bool
}

// Read adds a source of the table's rows. Without an event time, a row has the latest timestamp so far among the
// messages of its split, so that the last message of a key wins. A deletion likewise has the latest event time so far,
// except in a table that a temporal join reads; see deletionTimer.
func Read[M any](p *model.Pipeline, t *script.Table, src source.Source[M], f Format[M], name model.Option) model.PCollection[Element] {
	if s, ok := source.As[interface{ DeclareMetrics(*model.Pipeline) }](src); ok {
		s.DeclareMetrics(p)
	}
	var eventTime expr.Eval
	if t.EventTime != nil {
		eventTime = t.EventTime(columnsOf(t))
	}
	decode := func(ctx context.Context, m *M, e *Element, mayOmit bool) (err error) {
		defer value.Catch(&err)
		*e = Element{EventTime: model.NoTimestamp}
		if mayOmit {
			err = f.DecodeUsed(ctx, m, e)
		} else {
			err = f.Decode(ctx, m, e)
		}
		if err == nil && eventTime != nil && !e.Deleted {
			e.EventTime = model.Timestamp(eventTime(unsafe.Pointer(e)).N)
		}
		return err
	}
	reject := Rejecter(p, t)
	collects := t.CollectsRejected

	// A table with a key stores whole rows, because an edit may use more columns. The table of rejected rows shows them.
	mayOmit := f.DecodeUsed != nil && t.Key == nil && !collects
	var rows source.Source[Element] = &decodingSource[M]{src, mayOmit, func(ctx context.Context, m *M, e *Element, mayOmit bool) (bool, error) {
		if f.CheckSchema != nil {
			if err := f.CheckSchema(m); err != nil {
				return false, err
			}
		}
		invalid := decode(ctx, m, e, mayOmit)
		if invalid == nil {
			return true, nil
		}
		if errors.As(invalid, new(DeclarationError)) {
			return false, transforms.Permanent(fmt.Errorf("table %s: %s: %w", t.Name, f.Locate(m), invalid))
		}
		if f.Skipped != nil {
			f.Skipped(ctx, m, e)
		}
		if err := reject(ctx, fmt.Errorf("table %s: %s: %w", t.Name, f.Locate(m), invalid)); err != nil || !collects {
			return false, err
		}
		input := ""
		if f.Input != nil {
			input = f.Input(m)
		}
		rejected := RejectedElement(t, f.Locate(m), input, invalid)
		rejected.Event = e.Event
		rejected.FormerRow = e.FormerRow
		*e = rejected
		return true, nil
	}}
	w := source.BoundedOutOfOrderness(t.Delay).IdleAfter(t.Duration("idle_timeout")).FollowClock(t.Duration("follow_clock"))
	if t.Has("max_ahead") {
		w = w.MaxAhead(t.Duration("max_ahead"))
	}
	if f.Untimed && src.Bounded() {
		w = source.AtEnd()
	}
	switch {
	case eventTime != nil:
		rows = source.WithEventTime(rows, func(e Element) model.Timestamp { return e.EventTime }, w)
	case !f.Untimed || !src.Bounded():
		rows = source.WithWatermarks(rows, w)
	}
	elements := transforms.Read(p, source.Source[Element](&orderingSource{rows, t}), name)
	scripted.DescribeInput(elements.Collection(), scriptedElements(t, eventTime))
	return elements
}

// RejectedElement returns the element for a message that is skipped.
func RejectedElement(t *script.Table, location, input string, reason error) Element {
	row := plan.RejectedRow("invalid", "table "+t.Name+": "+location, input, reason.Error())
	return Element{Row: row, EventTime: model.NoTimestamp, Rejected: true}
}

// Skips reports whether the table has the option on_error = 'skip'.
func Skips(t *script.Table) bool { return t.Choice("on_error", "fail", "skip") == "skip" }

// Rejecter returns the function that applies the option on_error to the error of one message. It returns nil if the
// message is skipped.
func Rejecter(p *model.Pipeline, t *script.Table) func(context.Context, error) error {
	if !Skips(t) {
		return func(_ context.Context, err error) error {
			return transforms.Permanent(fmt.Errorf("%w; to continue without such rows, add on_error = 'skip' to the table", err))
		}
	}
	skipped := metric.NewCounter(p, "sql_skipped_rows")
	return func(ctx context.Context, err error) error {
		skipped.Inc()
		warncode.RowSkipped.Report(ctx, t.Name, err.Error()).Warn("a row is skipped", "error", err)
		return nil
	}
}

// RejectUpdates returns an error if a result is updating, for a table that can only append.
func RejectUpdates(t *script.Table, out script.Output, remedy string) error {
	if !out.Updating {
		return nil
	}
	return fmt.Errorf("the result is updating, and table %s can only append rows; %s, or group by a window so that each row is final", t.Name, remedy)
}

// Records returns the rows of a result as JSON objects. Unlike rows, they keep their meaning in a checkpoint when the
// columns change.
func Records(t *script.Table, out script.Output) model.PCollection[string] {
	encode := script.Encoder(t.Columns, t.Zone)
	return transforms.Map(out.Rows, func(kv plan.Pair) string { return string(encode(kv.Value)) }, model.Name(out.Name+"/records"))
}

// RejectOptions fails if the table has one of the options, which would have no effect for the given reason.
func RejectOptions(t *script.Table, reason string, names ...string) {
	if i := slices.IndexFunc(names, t.Has); i >= 0 {
		t.Fail(names[i], "option %s has no effect %s; remove it", names[i], reason)
	}
}

// describe never prints the fields of a source, which may have secrets.
func describe(src any) string {
	if s, ok := source.As[fmt.Stringer](src); ok {
		return s.String()
	}
	return "messages"
}

// A decodingSource converts the messages of another source, whose splits and positions it keeps.
type decodingSource[M any] struct {
	source.Source[M]
	// mayOmit is set if the script needs only the used columns.
	mayOmit bool
	decode  func(ctx context.Context, m *M, e *Element, mayOmit bool) (keep bool, err error)
}

func (s *decodingSource[M]) Unwrap() any    { return s.Source }
func (s *decodingSource[M]) String() string { return describe(s.Source) }

func (s *decodingSource[M]) Open(ctx context.Context, split source.Split) (source.Reader[Element], error) {
	r, err := s.Source.Open(ctx, split)
	if err != nil {
		return nil, err
	}

	// The record of a quarantined row must have all columns, because the job does not read its message again.
	mayQuarantine := stamping.GateFromContext(ctx) != nil
	return &decodingReader[M]{Reader: r, source: s, mayOmit: s.mayOmit && !mayQuarantine}, nil
}

type decodingReader[M any] struct {
	source.Reader[M]
	source         *decodingSource[M]
	mayOmit        bool
	element, extra Element
	err            error // ends all reading, because the wrapped reader has passed the message
}

func (r *decodingReader[M]) Unwrap() any { return r.Reader }

func (r *decodingReader[M]) Read(ctx context.Context, limit int, emit func(*Element, model.Timestamp)) (source.Status, error) {
	status, err := r.Reader.Read(ctx, limit, func(m *M, at model.Timestamp) {
		if r.err != nil {
			return
		}
		var keep bool
		keep, r.err = r.source.decode(ctx, m, &r.element, r.mayOmit)
		if r.err == nil && r.element.FormerRow != "" {
			r.extra = Element{Row: r.element.FormerRow, Deleted: true, EventTime: model.NoTimestamp, Event: r.element.Event}
			r.extra.ChangedAt = r.element.ChangedAt
			if r.element.EventTime != model.NoTimestamp {
				r.extra.MovedAt = r.element.EventTime
			}
			emit(&r.extra, at)
		}
		if keep {
			emit(&r.element, at)
		}
	})
	if r.err != nil {
		return source.Status{}, r.err
	}
	return status, err
}

// An orderingSource gives each element without an event time the latest timestamp of its split.
type orderingSource struct {
	source.Source[Element]
	table *script.Table
}

func (s *orderingSource) Unwrap() any    { return s.Source }
func (s *orderingSource) String() string { return describe(s.Source) }

func (s *orderingSource) Open(ctx context.Context, split source.Split) (source.Reader[Element], error) {
	r, err := s.Source.Open(ctx, split)
	if err != nil {
		return nil, err
	}
	latest := r.Watermark() // it is restored with the position, and trails the latest timestamp by the delay
	if latest != model.MinTimestamp {
		latest = latest.Add(s.table.Delay)
	}
	return &orderingReader{r, latest, newDeletionTimer(s.table, latest)}, nil
}

type orderingReader struct {
	source.Reader[Element]
	latest model.Timestamp
	// deletions is nil if a deletion has the latest timestamp.
	deletions *deletionTimer
}

func (r *orderingReader) Unwrap() any { return r.Reader }

func (r *orderingReader) Read(ctx context.Context, limit int, emit func(*Element, model.Timestamp)) (source.Status, error) {
	return r.Reader.Read(ctx, limit, func(e *Element, at model.Timestamp) {
		r.latest = max(r.latest, at)
		if r.deletions != nil && !e.Rejected {
			at = r.deletions.timestampOf(e, at, r.latest)
		} else if e.EventTime == model.NoTimestamp {
			at = r.latest
		}
		emit(e, at)
	})
}

var unsafeCharacters = regexp.MustCompile(`[^a-z0-9_-]+`)

// StorageName returns a name for the table that an inbox or a database sink accepts.
func StorageName(t *script.Table) string {
	name := unsafeCharacters.ReplaceAllString(t.Name, "_")
	if name != t.Name || len(name) > 64 {
		name = fmt.Sprintf("%.50s-%s", name, naming.Digest(t.Name))
	}
	return name
}
