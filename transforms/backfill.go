package transforms

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Backfill reads the events before a cut-over time from a bounded source, and all later events from a live source:
// source.Source[H], source.Source[L] -> PCollection[H], PCollection[L]. It serves the purpose of Flink's HybridSource.
// Merge the results with [Flatten], after converting them if their types differ, as table rows and Kafka records do:
//
//	orders := transforms.Flatten(transforms.Backfill(p, archive, stream, cutover))
//
// An element of the history source is kept if its event time is before the cut-over time, and an element of the live
// source is kept if its event time is at or after the cut-over time. The sources may therefore overlap. No event is
// lost if the history source has all events before the cut-over time and the live source has all remaining events. The
// cut-over time must be fixed: a checkpoint taken with a different cut-over time is rejected. A live element without an
// event time is an error. So is discarding a live element that the history source cannot have: an event that occurred
// while the job was running, because the cut-over time was in the future, or a snapshot row of a PostgreSQL change source.
//
// Until the history source is exhausted, the merged watermark is that source's watermark, capped at the cut-over time.
// The merged watermark then advances to the cut-over time, even if the live source has no elements, and follows the
// live source's watermark from there. No element becomes late because of the switch.
//
// The switch happens in event time, not in arrival order. Both sources are read from the start of the job, so that the
// history source is read like any bounded source, and the live source's retention limit does not delete unread records.
// Live elements may therefore arrive before historical elements, and their windows stay open until the history source
// is exhausted. Use [OrderByTime] upstream of a transform that depends on arrival order.
//
// State: the read position of each split.
func Backfill[H, L any](p *model.Pipeline, history source.Source[H], live source.Source[L], cutover time.Time, opts ...model.Option) (before model.PCollection[H], after model.PCollection[L]) {
	p.InScope(p.ScopeName("Backfill", opts), func() {
		before = readPeriod(p, history, period{history, cutover, false})
		after = readPeriod(p, live, period{live, cutover, true})
	})
	return before, after
}

// readPeriod reads one source of a Backfill, and discards the elements on the wrong side of the cut-over time. The
// filter is a separate transform, so that its metrics show how many elements were discarded.
func readPeriod[T any](p *model.Pipeline, src source.Source[T], span period) model.PCollection[T] {
	name, filter := "History", "BeforeCutover"
	if span.afterCutover {
		name, filter = "Live", "SinceCutover"
	}
	cutover := model.TimestampOf(span.cutover)
	all := read[T](p, name, &periodSource[T]{span, src}, nil)
	started := model.TimestampOf(time.Now())
	return Do(all, func(_ context.Context, e model.Element[T], out Output[T]) error {
		if span.afterCutover && e.Timestamp == model.NoTimestamp {
			return errors.New("an element of the live source has no event time, so it cannot be compared with the cut-over time; assign event times with source.WithEventTime")
		}
		if (e.Timestamp >= cutover) == span.afterCutover {
			out.Emit(e.Value)
		} else if span.afterCutover {
			return span.checkDiscarded(e.Timestamp, started)
		}
		return nil
	}, model.Name(filter))
}

// A period wraps one source of a [Backfill], and records whether that source supplies the events before or after the
// cut-over time. It is the non-generic part of a periodSource. Splits and read positions are not modified, so runners
// can use all optional interfaces of the wrapped source directly.
type period struct {
	inner interface {
		Bounded() bool
		Splits(ctx context.Context, hint int) ([]source.Split, error)
	}
	cutover      time.Time
	afterCutover bool
}

// checkDiscarded returns an error if discarding a live element with the event time t loses data. Event times in the
// future are accepted, because a history of generated or planned events may contain them.
func (s *period) checkDiscarded(t, started model.Timestamp) error {
	if t > started && t <= model.TimestampOf(time.Now()) {
		return fmt.Errorf("the cut-over time %v was in the future when the job started, so the history source lacks the live event at %v; start without the checkpoint, and with a cut-over time in the past", model.TimestampOf(s.cutover), t)
	}
	if t == 0 && model.TimestampOf(s.cutover) < started { // pgio stamps snapshot rows with the Unix epoch
		if d, ok := source.As[source.Described](s.inner); ok && strings.HasPrefix(d.Describe(), "PostgreSQL table ") {
			return errors.New("the live source starts with a snapshot, whose rows have no time of their own and would be discarded with all changes since the cut-over time; read that source without Backfill, or assign event times from a column with source.WithEventTime")
		}
	}
	return nil
}

// Unwrap lets [source.As] find the optional interfaces of the wrapped source.
func (s *period) Unwrap() any { return s.inner }

func (s *period) Bounded() bool { return s.inner.Bounded() }

func (s *period) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	return s.inner.Splits(ctx, hint)
}

// Validate implements [source.Validator].
func (s *period) Validate() error {
	if s.inner == nil {
		return errors.New("the source is nil")
	}
	if v, ok := source.As[source.Validator](s.inner); ok {
		if err := v.Validate(); err != nil {
			return err
		}
	}
	switch {
	case s.afterCutover:
	case !s.inner.Bounded():
		return errors.New("the history source is unbounded, so the watermark would never pass the cut-over time; pass a bounded source first and the live source second")
	case s.cutover.IsZero():
		return errors.New("the cut-over time is not set; pass a fixed time that both sources cover, or use transforms.Flatten if they do not overlap")
	}
	return nil
}

func (s *period) String() string {
	if n, ok := s.inner.(fmt.Stringer); ok {
		return n.String() + ", " + s.describeCutover()
	}
	return s.describeCutover()
}

func (s *period) describeCutover() string {
	if s.afterCutover {
		return "since " + s.cutover.UTC().Format(time.RFC3339Nano)
	}
	return "before " + s.cutover.UTC().Format(time.RFC3339Nano)
}

// Describe implements [source.Described]. It includes the cut-over time, because changing it in a restored job would
// lose or duplicate events.
func (s *period) Describe() string {
	if d, ok := source.As[source.Described](s.inner); ok {
		return s.describeCutover() + ": " + d.Describe()
	}
	return s.describeCutover()
}

// Continues reports whether the read positions in a checkpoint remain valid. Its argument is the source description
// that was saved in that checkpoint.
func (s *period) Continues(saved string) (bool, error) {
	bound, inner, _ := strings.Cut(saved, ": ")
	if bound != s.describeCutover() {
		return false, errors.New("the cut-over time differs from the one in the checkpoint, which would lose or duplicate events; pass the same fixed time at every start, or start without the checkpoint")
	}
	if c, ok := source.As[interface{ Continues(string) (bool, error) }](s.inner); ok {
		return c.Continues(inner)
	}
	return false, nil
}

// IdleAfter implements [source.Idling]. The history source is never marked idle, because the watermark could then
// advance past its unread elements.
func (s *period) IdleAfter() time.Duration {
	if i, ok := source.As[source.Idling](s.inner); ok && s.afterCutover {
		return i.IdleAfter()
	}
	return 0
}

// A periodSource limits the watermark of a source to its side of the cut-over time.
type periodSource[T any] struct {
	period
	src source.Source[T]
}

func (s *periodSource[T]) Open(ctx context.Context, split source.Split) (source.Reader[T], error) {
	r, err := s.src.Open(ctx, split)
	if err != nil || r == nil {
		return nil, err
	}
	return &periodReader[T]{r, model.TimestampOf(s.cutover), s.afterCutover}, nil
}

type periodReader[T any] struct {
	source.Reader[T]
	cutover      model.Timestamp
	afterCutover bool
}

// Unwrap lets [source.As] find the optional interfaces of the wrapped reader.
func (r *periodReader[T]) Unwrap() any { return r.Reader }

func (r *periodReader[T]) Watermark() model.Timestamp {
	if r.afterCutover {
		return max(r.Reader.Watermark(), r.cutover)
	}
	return min(r.Reader.Watermark(), r.cutover)
}
