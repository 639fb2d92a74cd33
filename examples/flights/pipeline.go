package main

import (
	"time"

	"github.com/millrace/millrace/examples/flights/internal/report"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A Flight is a row of the flights table. Delay is the departure delay in minutes, or nil if the flight was
// cancelled.
type Flight struct {
	Scheduled time.Time
	Origin    string
	Dest      string
	Carrier   string
	Delay     *int
}

func (f Flight) eventTime() model.Timestamp { return model.TimestampOf(f.Scheduled) }

// departureTime returns the actual departure time.
func (f Flight) departureTime() time.Time {
	return f.Scheduled.Add(time.Duration(*f.Delay) * time.Minute)
}

// Settings are the values of the flags.
type Settings struct {
	Input    string        // CSV file of flights, optionally compressed
	Weather  string        // CSV file of airport weather
	Airlines string        // CSV file of airline names
	Window   time.Duration // window size
	Bound    time.Duration // watermark lag behind the latest scheduled departure
	Lateness time.Duration // allowed lateness
}

// Build adds the example's pipeline to p. Each result is defined in its own source file.
func Build(p *model.Pipeline, s Settings) model.PCollection[Results] {
	departed, cancelled, bad := Read(p, s)
	rain := ByRain(departed, ReadWeather(p, s.Weather))
	airlines := ByAirline(departed, ReadAirlines(p, s.Airlines))
	return mergePartialResults(append(
		partialResultsForAllRows(Hourly(departed, s), cancelled, bad),
		toPartialResults(rain, func(e model.Element[Delays]) Results { return Results{Rain: []Delays{e.Value}} }),
		toPartialResults(airlines, func(e model.Element[Delays]) Results { return Results{Airlines: []Delays{e.Value}} }),
		toPartialResults(transforms.Changes(WorstRoutes(departed, 100)), func(e model.Element[transforms.Change[[]Delays]]) Results {
			return Results{Routes: e.Value.New, Ranking: e.Pane.Index + 1}
		}),
	)...)
}

// partialResultsForAllRows returns the partial results that account for every input row: hourly delays, cancellations and bad rows.
func partialResultsForAllRows(hours model.PCollection[report.Hour], cancelled model.PCollection[Flight], bad model.PCollection[csvio.BadRow]) []model.PCollection[Results] {
	return []model.PCollection[Results]{
		toPartialResults(hours, func(e model.Element[report.Hour]) Results { return Results{Hours: []report.Hour{e.Value}} }),
		toPartialResults(cancelled, func(model.Element[Flight]) Results { return Results{Cancelled: 1} }),
		toPartialResults(bad, func(e model.Element[csvio.BadRow]) Results { return Results{BadRows: []csvio.BadRow{e.Value}} }),
	}
}

// Read returns the departed flights, the cancelled flights and the rows that could not be parsed.
func Read(p *model.Pipeline, s Settings) (departed, cancelled model.PCollection[Flight], bad model.PCollection[csvio.BadRow]) {
	var rejected csvio.BadRows
	flights := csvio.Read(p, s.Input, csvio.Options[Flight]{
		EventTime:      Flight.eventTime,
		OutOfOrderness: s.Bound,
	}, model.Name("Flights"), rejected.To())
	parts := transforms.Partition(flights, 2, func(f Flight) int {
		if f.Delay == nil {
			return 0
		}
		return 1
	})
	return parts[1], parts[0], rejected.Collection()
}
