package recipes

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// A RideEvent is the start or the end of a taxi ride.
type RideEvent struct {
	Ride   string
	Driver string
	IsEnd  bool
}

// MaxRide is the duration of the longest ride that causes no alert.
const MaxRide = 2 * time.Hour

// LongRides emits the ID of each ride that has not ended MaxRide after its start, as soon as that time has passed. It solves
// the exercise "long ride alerts" of Apache Flink's training.
//
// Events may arrive out of order. A ride whose end is missing causes an alert, and one whose start is missing does not. An end
// without a start is kept for MaxRide, so that no state remains. A late start that arrives after that causes an alert.
func LongRides(events model.PCollection[RideEvent]) model.PCollection[string] {
	byRide := transforms.KeyBy(events, func(e RideEvent) string { return e.Ride })
	return transforms.ParDoKeyed(transforms.OrderByTime(byRide, nil), rideWatch{
		started:  state.NewValue[bool]("started"),
		endedAt:  state.NewValue[model.Timestamp]("ended at"),
		deadline: state.NewEventTimer("deadline"),
	}, model.Name("long rides"))
}

// A rideWatch remembers the first event of a ride until the second one or the deadline.
type rideWatch struct {
	started  state.Value[bool]
	endedAt  state.Value[model.Timestamp]
	deadline state.EventTimer
}

func (w rideWatch) Cells() []state.Cell { return []state.Cell{w.started, w.endedAt, w.deadline} }

func (w rideWatch) Process(_ context.Context, e *transforms.Keyed[string, RideEvent], out transforms.Output[string]) error {
	// A timer fires before an element with the same timestamp, but a ride of exactly MaxRide is allowed.
	deadline := e.Timestamp.Add(MaxRide + time.Microsecond)
	endedAt, hasEnded := w.endedAt.Lookup(e)

	switch {
	case e.Value.IsEnd && w.started.Get(e): // in time, or the timer would have fired first
		w.forget(e)
	case e.Value.IsEnd: // the start may be late, or have the same timestamp
		w.endedAt.Set(e, e.Timestamp)
		w.deadline.Set(e, deadline)
	case hasEnded:
		if endedAt >= deadline {
			out.Emit(e.Key)
		}
		w.forget(e)
	default:
		w.started.Set(e, true)
		w.deadline.Set(e, deadline)
	}
	return nil
}

func (w rideWatch) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	if w.started.Get(f) {
		out.Emit(f.Key)
	}
	w.forget(f)
	return nil
}

func (w rideWatch) forget(s state.Scope) {
	w.started.Clear(s)
	w.endedAt.Clear(s)
	w.deadline.Clear(s)
}
