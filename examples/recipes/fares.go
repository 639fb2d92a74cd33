package recipes

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// A Fare is the payment for a taxi ride.
type Fare struct {
	Ride  string
	Cents int
}

// A PaidRide is a ride with its fare.
type PaidRide struct {
	Ride   string
	Driver string
	Cents  int
}

// FareWait is the time for which a ride waits for its fare, and a fare for its ride.
const FareWait = 6 * time.Hour

// RidesAndFares pairs the start of each ride with its fare, whichever comes first. It solves the exercise "rides and fares" of
// Apache Flink's training.
//
// Events may arrive out of order. A start or fare without a partner less than FareWait away goes to unpaid or stray, and leaves no
// state. So does one that is followed by a duplicate while it waits.
func RidesAndFares(events model.PCollection[RideEvent], fares model.PCollection[Fare]) (paid model.PCollection[PaidRide], unpaid model.PCollection[RideEvent], stray model.PCollection[Fare]) {
	starts := transforms.Filter(events, func(e RideEvent) bool { return !e.IsEnd })
	startsByRide := transforms.KeyBy(starts, func(e RideEvent) string { return e.Ride })
	faresByRide := transforms.KeyBy(fares, func(f Fare) string { return f.Ride })

	match := &fareMatch{
		start:    state.NewValue[RideEvent]("start"),
		fare:     state.NewValue[Fare]("fare"),
		deadline: state.NewEventTimer("deadline"),
	}
	paid = transforms.CoParDoKeyed(transforms.OrderByTime(startsByRide, nil), transforms.OrderByTime(faresByRide, nil), match,
		match.unpaid.To(), match.stray.To(), model.Name("rides and fares"))
	return paid, match.unpaid.Collection(), match.stray.Collection()
}

// A fareMatch keeps either the start or the fare of a ride, until the other one or the deadline.
type fareMatch struct {
	start    state.Value[RideEvent]
	fare     state.Value[Fare]
	deadline state.EventTimer
	unpaid   transforms.SideOutput[RideEvent]
	stray    transforms.SideOutput[Fare]
}

func (m *fareMatch) Cells() []state.Cell { return []state.Cell{m.start, m.fare, m.deadline} }

func (m *fareMatch) ProcessLeft(_ context.Context, e *transforms.Keyed[string, RideEvent], out transforms.Output[PaidRide]) error {
	if fare, ok := m.fare.Lookup(e); ok {
		out.Emit(PaidRide{Ride: e.Key, Driver: e.Value.Driver, Cents: fare.Cents})
		m.forget(e)
		return nil
	}
	m.releaseUnmatched(e)
	m.start.Set(e, e.Value)
	m.deadline.Set(e, e.Timestamp.Add(FareWait))
	return nil
}

func (m *fareMatch) ProcessRight(_ context.Context, e *transforms.Keyed[string, Fare], out transforms.Output[PaidRide]) error {
	if start, ok := m.start.Lookup(e); ok {
		out.Emit(PaidRide{Ride: e.Key, Driver: start.Driver, Cents: e.Value.Cents})
		m.forget(e)
		return nil
	}
	m.releaseUnmatched(e)
	m.fare.Set(e, e.Value)
	m.deadline.Set(e, e.Timestamp.Add(FareWait))
	return nil
}

func (m *fareMatch) OnTimer(_ context.Context, f *transforms.Firing[string], _ transforms.Output[PaidRide]) error {
	m.releaseUnmatched(f)
	return nil
}

// releaseUnmatched emits the waiting start or fare, if there is one.
func (m *fareMatch) releaseUnmatched(s state.Scope) {
	if start, ok := m.start.Lookup(s); ok {
		m.unpaid.Emit(s, start)
	}
	if fare, ok := m.fare.Lookup(s); ok {
		m.stray.Emit(s, fare)
	}
	m.forget(s)
}

func (m *fareMatch) forget(s state.Scope) {
	m.start.Clear(s)
	m.fare.Clear(s)
	m.deadline.Clear(s)
}
