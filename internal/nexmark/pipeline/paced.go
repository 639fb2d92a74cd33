package pipeline

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/nexmark"
)

// pacedPollInterval is how long a paced reader waits when no event is due. The wait counts as latency.
const pacedPollInterval = time.Millisecond

// A schedule determines when events are due. It starts at the first read and is unaffected by the job's progress.
// Events in the same millisecond of event time are due together, so a result's event time determines when it was
// due.
type schedule struct {
	events, rate int64 // rate is in events per second

	startOnce sync.Once
	start     time.Time
}

func (s *schedule) elapsed() time.Duration {
	s.startOnce.Do(func() { s.start = time.Now() })
	return time.Since(s.start)
}

// lastEventTime returns the event time of the last event, in milliseconds.
func (s *schedule) lastEventTime() int64 { return nexmark.TimeAt(s.events - 1) }

// dueAt returns how long after the start an event time, in milliseconds, is due.
func (s *schedule) dueAt(millis int64) time.Duration {
	return time.Duration(float64(millis) * nexmark.EventsPerMilli * float64(time.Second) / float64(s.rate))
}

// latestDueEventTime returns the latest event time that is due, in milliseconds.
func (s *schedule) latestDueEventTime() int64 {
	elapsed := s.elapsed()
	millis := int64(min(float64(s.lastEventTime()), float64(elapsed)*float64(s.rate)/(nexmark.EventsPerMilli*float64(time.Second))))
	for s.dueAt(millis) > elapsed { // correct for rounding
		millis--
	}
	return millis
}

// paced is a source with the same splits as [Events] that emits no event before it is due.
type paced struct{ schedule *schedule }

// Bounded returns false so that the runner uses streaming mode, although the splits end.
func (paced) Bounded() bool { return false }

func (p paced) String() string {
	return fmt.Sprintf("%d generated events, %d a second", p.schedule.events, p.schedule.rate)
}

func (p paced) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	return Events(p.schedule.events).Splits(ctx, hint)
}

func (p paced) Open(ctx context.Context, s source.Split) (source.Reader[nexmark.Event], error) {
	r := &pacedReader{schedule: p.schedule}
	var first int64
	if _, err := fmt.Sscan(string(s.Position), &first, &r.next, &r.stride); err != nil {
		return nil, fmt.Errorf("invalid event generator position %q", s.Position)
	}
	var err error
	if r.Reader, err = Events(p.schedule.events).Open(ctx, s); err != nil {
		return nil, err
	}
	return r, nil
}

// A pacedReader limits a reader of [Events] to the events that are due.
type pacedReader struct {
	source.Reader[nexmark.Event]
	schedule          *schedule
	next, stride      int64 // index of the next event, and the stride
	lastReadEventTime int64 // the schedule's event time at the last read
}

func (r *pacedReader) Read(ctx context.Context, limit int, emit func(*nexmark.Event, model.Timestamp)) (source.Status, error) {
	due := r.dueEventCount()
	n := min(due, limit)
	status, err := r.Reader.Read(ctx, n, emit)
	return r.recordEventsRead(n, due, status), err
}

// Fill reads the due events into a buffer. It implements [source.Filler], as the reader of [Events] does.
func (r *pacedReader) Fill(ctx context.Context, vs []nexmark.Event, times []model.Timestamp) (int, source.Status, error) {
	due := r.dueEventCount()
	limit := min(due, len(vs))
	n, status, err := r.Reader.(source.Filler[nexmark.Event]).Fill(ctx, vs[:limit], times[:limit])
	return n, r.recordEventsRead(n, due, status), err
}

func (r *pacedReader) dueEventCount() int {
	r.lastReadEventTime = r.schedule.latestDueEventTime()
	end := min(r.schedule.events, (r.lastReadEventTime+1)*nexmark.EventsPerMilli)
	return int(max(0, (end-r.next+r.stride-1)/r.stride))
}

// recordEventsRead records that n of the due events were read. It returns status, with a delay if no more events are due.
func (r *pacedReader) recordEventsRead(n, due int, status source.Status) source.Status {
	if r.next += int64(n) * r.stride; n == due && !status.Done {
		status.ResumeAfter = pacedPollInterval
	}
	return status
}

// Watermark is capped by the schedule, because a real source cannot predict the time of its next event.
func (r *pacedReader) Watermark() model.Timestamp {
	return min(r.Reader.Watermark(), model.Timestamp(r.lastReadEventTime*1000))
}
