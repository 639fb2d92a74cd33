package examples_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/examples/recipes"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

var noon = time.Date(2025, time.January, 1, 12, 0, 0, 0, time.UTC)

// placeholder adds a source that the test replaces.
func placeholder[T any](p *model.Pipeline, name string) model.PCollection[T] {
	return streamtest.NewStream[T](p, model.Name(name)).End()
}

func TestTheStateOfLongRides(t *testing.T) {
	build := func(p *model.Pipeline) error {
		transforms.Print(recipes.LongRides(placeholder[recipes.RideEvent](p, "events")), model.Name("alerts"))
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		events := streamtest.ReplaceSource[recipes.RideEvent](job, "events")
		alerts := streamtest.ReplaceSink[string](job, "alerts")
		deadline := noon.Add(recipes.MaxRide + time.Microsecond)

		started := state.NewValue[bool]("started")
		rides := streamtest.StateOf[string](job, "long rides", started)

		events.AddAt(noon, startOf("short"), startOf("long"), endOf("no start"))
		events.Watermark(noon.Add(minute))
		rides.WantKeys(t, "short", "long", "no start")
		streamtest.ValueCell(rides, started).Want(t, "long", true)
		rides.WantTimers(t, "long", streamtest.Timer{Name: "deadline", At: deadline})

		events.AddAt(noon.Add(hour), endOf("short"))
		events.Watermark(noon.Add(hour + minute))
		rides.WantKeys(t, "long", "no start")

		events.Watermark(noon.Add(24 * hour))
		alerts.Want(t, "long")
		job.WantNoState(t)
	}, streamtest.StartAt(noon))
}

func TestTheStateOfRidesAndFares(t *testing.T) {
	build := func(p *model.Pipeline) error {
		paid, _, _ := recipes.RidesAndFares(placeholder[recipes.RideEvent](p, "events"), placeholder[recipes.Fare](p, "fares"))
		transforms.Print(paid, model.Name("paid"))
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		events := streamtest.ReplaceSource[recipes.RideEvent](job, "events")
		fares := streamtest.ReplaceSource[recipes.Fare](job, "fares")
		paid := streamtest.ReplaceSink[recipes.PaidRide](job, "paid")
		advanceTo := func(at time.Time) {
			events.Watermark(at)
			fares.Watermark(at)
		}

		startCell := state.NewValue[recipes.RideEvent]("start")
		fareCell := state.NewValue[recipes.Fare]("fare")
		rides := streamtest.StateOf[string](job, "rides and fares", startCell, fareCell)
		start := streamtest.ValueCell(rides, startCell)
		fare := streamtest.ValueCell(rides, fareCell)

		events.AddAt(noon, startOf("paid"), startOf("no fare"))
		fares.AddAt(noon, recipes.Fare{Ride: "no start", Cents: 300})
		advanceTo(noon.Add(minute))
		start.Want(t, "paid", startOf("paid"))
		fare.Want(t, "paid")
		fare.Want(t, "no start", recipes.Fare{Ride: "no start", Cents: 300})
		rides.WantTimers(t, "paid", streamtest.Timer{Name: "deadline", At: noon.Add(recipes.FareWait)})

		fares.AddAt(noon.Add(hour), recipes.Fare{Ride: "paid", Cents: 100})
		advanceTo(noon.Add(2 * hour))
		paid.Want(t, recipes.PaidRide{Ride: "paid", Driver: "ann", Cents: 100})
		rides.WantKeys(t, "no fare", "no start")

		advanceTo(noon.Add(24 * hour))
		job.WantNoState(t)
	}, streamtest.StartAt(noon))
}
