package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// A Periodic is a source of processing-time instants, from Start up to but excluding End, one per Interval. Each
// element's value and event time are the instant at which it is due. There is one split, whose watermark is the next
// instant.
//
// Use it to trigger recurring work downstream, such as fetching rates or listing files. After an interruption, it
// emits the missed instants.
type Periodic struct {
	Interval time.Duration
	// Start is the first instant, which may be in the past. The zero Time means the time of
	// the first Read.
	Start time.Time
	// End makes the source bounded. The zero Time means that it never ends.
	End time.Time
}

// Validate returns an error if p is invalid.
func (p Periodic) Validate() error {
	switch {
	case p.Interval <= 0:
		return fmt.Errorf("source.Periodic: Interval is %v; it must be positive", p.Interval)
	case p.Interval%time.Microsecond != 0:
		return fmt.Errorf("source.Periodic: Interval is %v; it must be whole microseconds", p.Interval)
	case !p.End.IsZero() && p.End.Before(p.Start):
		return errors.New("source.Periodic: End is before Start")
	}
	return nil
}

// Describe implements [Described].
func (p Periodic) Describe() string { return p.String() }

func (p Periodic) String() string { return fmt.Sprintf("every %v", p.Interval) }

// Bounded implements [Source].
func (p Periodic) Bounded() bool { return !p.End.IsZero() }

// Splits implements [Source].
func (p Periodic) Splits(context.Context, int) ([]Split, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	r := &periodicReader{Periodic: p, nextTick: model.MinTimestamp, firstTick: model.MinTimestamp, id: "instants"}
	if !p.Start.IsZero() {
		r.nextTick = model.TimestampOf(p.Start)
		r.firstTick = r.nextTick
	}
	return []Split{r.Position()}, nil
}

// Open implements [Source].
func (p Periodic) Open(_ context.Context, s Split) (Reader[model.Timestamp], error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	r := &periodicReader{Periodic: p, id: s.ID, now: model.MinTimestamp}
	if _, err := fmt.Sscanf(string(s.Position), periodicPositionFormat, &r.firstTick, &r.nextTick); err != nil || r.nextTick < r.firstTick {
		return nil, fmt.Errorf("split %q: the position %s was not written by source.Periodic: use the source that wrote it, or start without the checkpoint", s.ID, quotePositionPrefix(s.Position))
	}
	return r, nil
}

// periodicPositionFormat is the format of a Periodic split's position, which holds the first instant and the next one to
// emit. Both are MinTimestamp until they are known.
const periodicPositionFormat = "periodic 1 %d %d"

type periodicReader struct {
	Periodic
	id                       string
	firstTick, nextTick, now model.Timestamp
	clock                    rewindTolerantClock
}

// AdvanceProcessingTime implements [Clocked].
func (r *periodicReader) AdvanceProcessingTime(now model.Timestamp) {
	last := model.MinTimestamp // the last instant known to have passed
	switch {
	case r.nextTick > r.firstTick:
		last = r.nextTick.Add(-r.Interval)
	case r.Start.IsZero():
		last = r.firstTick
	}
	r.now = max(r.now, r.clock.readerTime(now, last))
	if r.nextTick == model.MinTimestamp {
		r.firstTick, r.nextTick = now, now
	}
}

func (r *periodicReader) endTimestamp() model.Timestamp {
	if r.End.IsZero() {
		return model.MaxTimestamp
	}
	return model.TimestampOf(r.End)
}

func (r *periodicReader) Read(_ context.Context, max int, emit func(*model.Timestamp, model.Timestamp)) (Status, error) {
	var v model.Timestamp
	for ; max > 0 && r.nextTick < r.endTimestamp() && r.nextTick > model.MinTimestamp && r.nextTick <= r.now; max-- {
		v = r.nextTick
		r.nextTick = r.nextTick.Add(r.Interval)
		emit(&v, v)
	}
	switch {
	case r.nextTick >= r.endTimestamp():
		return Status{Done: true}, nil
	case r.nextTick == model.MinTimestamp: // processing time is not set yet
		return Status{ResumeAfter: r.Interval}, nil
	case r.nextTick > r.now:
		return Status{ResumeAfter: r.nextTick.Sub(r.now)}, nil
	}
	return Status{}, nil
}

func (r *periodicReader) Position() Split {
	s := Split{ID: r.id, Position: fmt.Appendf(nil, periodicPositionFormat, r.firstTick, r.nextTick)}
	if r.Bounded() {
		s.Size = r.countTicks(r.nextTick, r.endTimestamp())
	}
	return s
}

func (r *periodicReader) countTicks(from, to model.Timestamp) int64 {
	if from == model.MinTimestamp || from >= to {
		return 0
	}
	every := int64(r.Interval / time.Microsecond)
	return (int64(to)-int64(from)-1)/every + 1
}

func (r *periodicReader) Watermark() model.Timestamp { return r.nextTick }

func (r *periodicReader) Progress() Progress {
	p := Progress{Done: r.countTicks(r.firstTick, r.nextTick)}
	if r.Bounded() {
		p.Total = r.countTicks(r.firstTick, r.endTimestamp())
	}
	return p
}

func (r *periodicReader) Close() error { return nil }
