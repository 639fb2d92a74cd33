package main

import (
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// Weather is a row of the weather table: an airport's hourly precipitation, in inches.
type Weather struct {
	Hour   time.Time
	Origin string
	Precip float64
}

// ReadWeather reads the weather table.
func ReadWeather(p *model.Pipeline, path string) model.PCollection[Weather] {
	return csvio.Read(p, path, csvio.Options[Weather]{
		EventTime: func(w Weather) model.Timestamp { return model.TimestampOf(w.Hour) },
	}, model.Name("Weather"))
}

// ByRain aggregates the delays by the rainfall at the airport at departure time.
func ByRain(departed model.PCollection[Flight], weather model.PCollection[Weather]) model.PCollection[Delays] {
	// Flights arrive in order of actual departure, so with that timestamp none is late for the join.
	left := transforms.WithTimestamps(departed, func(f Flight) model.Timestamp { return model.TimestampOf(f.departureTime()) })
	flights := transforms.KeyBy(left, func(f Flight) string { return f.Origin })
	hours := transforms.KeyBy(weather, func(w Weather) string { return w.Origin })
	delays := transforms.JoinAsOf(flights, hours, func(_ string, f Flight, w Weather, found bool) model.KV[string, int] {
		if !found {
			return model.KVOf("not known", *f.Delay)
		}
		return model.KVOf(rainCategory(w.Precip), *f.Delay)
	}, transforms.ValidFor(2*time.Hour)) // the table has gaps
	return transforms.CombinePerKey(delays, Stats)
}

// rainCategory returns the meteorological category for an hour's rainfall.
func rainCategory(inches float64) string {
	switch {
	case inches == 0:
		return "none"
	case inches <= 0.1:
		return "light"
	case inches <= 0.3:
		return "moderate"
	}
	return "heavy"
}
