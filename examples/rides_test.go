package examples_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/examples/recipes"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

func startOf(ride string) recipes.RideEvent { return recipes.RideEvent{Ride: ride, Driver: "ann"} }

func endOf(ride string) recipes.RideEvent {
	return recipes.RideEvent{Ride: ride, Driver: "ann", IsEnd: true}
}

func TestLongRides(t *testing.T) {
	var p model.Pipeline
	events := streamtest.NewStream[recipes.RideEvent](&p).
		Add(at(hour), endOf("short, end first")).
		Add(at(3*hour), endOf("long, end first")).
		Add(at(0), startOf("short"), startOf("short, end first"), startOf("long"), startOf("long, end first")).
		Add(at(0), startOf("at the limit"), startOf("no end")).
		Add(at(0), endOf("instant"), startOf("instant")).
		Add(at(hour), endOf("short"), endOf("no start")).
		Add(at(recipes.MaxRide), endOf("at the limit")).
		Add(at(recipes.MaxRide+time.Microsecond), endOf("long")).
		End()

	collect(t, recipes.LongRides(events)).Want(t, "long", "long, end first", "no end")
}

func TestLongRidesAlertsWhileTheRideContinues(t *testing.T) {
	var p model.Pipeline
	events := streamtest.NewStream[recipes.RideEvent](&p).
		Add(at(0), startOf("r1")).
		Watermark(at(recipes.MaxRide)).
		Watermark(at(recipes.MaxRide+minute)).
		Add(at(3*hour), endOf("r1")).
		End()

	collect(t, recipes.LongRides(events)).WantPanes(t, streamtest.Unfired(model.GlobalWindow, "r1").AtStep(3))
}

func TestLongRidesWithLateStarts(t *testing.T) {
	var p model.Pipeline
	events := streamtest.NewStream[recipes.RideEvent](&p).
		Add(at(3*hour), endOf("short"), endOf("long")).
		Watermark(at(4*hour)).
		Add(at(2*hour), startOf("short")).
		Add(at(0), startOf("long"), startOf("no end")).
		End()

	streamtest.Collect(t, recipes.LongRides(events)).Want(t, "long", "no end")
}

func TestRidesAndFares(t *testing.T) {
	fareOf := func(ride string, cents int) recipes.Fare { return recipes.Fare{Ride: ride, Cents: cents} }
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	events := streamtest.Input[recipes.RideEvent](s, "events")
	fares := streamtest.Input[recipes.Fare](s, "fares")
	fares.Add(at(2*hour), fareOf("fare arrives first", 100))
	events.Add(at(hour), startOf("fare arrives first"), startOf("prepaid"), startOf("same time"), startOf("no fare"))
	events.Add(at(hour), startOf("paid too late"), startOf("paid twice"))
	fares.Add(at(0), fareOf("prepaid", 200), fareOf("no start", 300), fareOf("paid twice", 400))
	fares.Add(at(minute), fareOf("paid twice", 500))
	fares.Add(at(hour), fareOf("same time", 600))
	fares.Add(at(hour+recipes.FareWait), fareOf("paid too late", 700))
	events.Add(at(2*hour), endOf("no start"), endOf("no fare"))
	s.Watermark(at(24 * hour))
	s.End()

	paid, unpaid, stray := recipes.RidesAndFares(events.Collection(), fares.Collection())
	gotUnpaid := streamtest.Capture(unpaid)
	gotStray := streamtest.Capture(stray)
	collect(t, paid).Want(t,
		recipes.PaidRide{Ride: "fare arrives first", Driver: "ann", Cents: 100},
		recipes.PaidRide{Ride: "prepaid", Driver: "ann", Cents: 200},
		recipes.PaidRide{Ride: "paid twice", Driver: "ann", Cents: 500},
		recipes.PaidRide{Ride: "same time", Driver: "ann", Cents: 600},
	)
	gotUnpaid.Want(t, startOf("no fare"), startOf("paid too late"))
	gotStray.Want(t, fareOf("no start", 300), fareOf("paid twice", 400), fareOf("paid too late", 700))
}
