package main

import (
	"bytes"
	"compress/gzip"
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/examples/flights/data"
	"github.com/millrace/millrace/examples/flights/internal/expect"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// Each result for the year must match the result of a plain loop over the tables.
func TestResultsOfTheYear(t *testing.T) {
	in := inputFlagValue(t)
	all := rows(t, in)
	found, _ := runWith(t, direct.Runner{Parallelism: 2}, Settings{Input: in, Window: time.Hour, Bound: time.Hour, Lateness: 24 * time.Hour}, Build)
	for _, tc := range []struct {
		name      string
		got, want []Delays
	}{
		{"rain", found.Rain, delaysByName(all, rainOf(t))},
		{"airlines", found.Airlines, delaysByName(all, airlineOf(t))},
		{"routes", found.Routes, worstRoutes(all)},
	} {
		slices.SortFunc(tc.got, func(a, b Delays) int { return compareByMeanDelay(b, a) })
		if diff := cmp.Diff(tc.want, tc.got); diff != "" {
			t.Errorf("%s: the results differ from the plain computation's (-want +got):\n%s", tc.name, diff)
		}
	}
}

// delaysByName aggregates the delays of rows by name, and returns them in descending order of mean delay.
func delaysByName(rows []expect.Row, name func(expect.Row) string) (delays []Delays) {
	for name, d := range expect.By(rows, name) {
		delays = append(delays, model.KVOf(name, Delay(d)))
	}
	slices.SortFunc(delays, func(a, b Delays) int { return compareByMeanDelay(b, a) })
	return delays
}

func worstRoutes(rows []expect.Row) []Delays {
	routes := delaysByName(rows, func(r expect.Row) string { return r.Origin + " to " + r.Dest })
	return slices.DeleteFunc(routes, func(d Delays) bool { return d.Value.Flights < 100 })[:10]
}

// rainOf returns a function that looks up the rainfall for a flight's departure hour, falling back to the previous
// hour.
func rainOf(t *testing.T) func(expect.Row) string {
	zr, err := gzip.NewReader(bytes.NewReader(data.Weather()))
	if err != nil {
		t.Fatal(err)
	}
	table, err := csv.NewReader(zr).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	inches := make(map[string]string) // by hour and airport
	for _, r := range table {
		inches[r[0]+r[1]] = r[2]
	}
	return func(r expect.Row) string {
		hour := r.Departed().Truncate(time.Hour)
		text, found := inches[hour.Format(time.RFC3339)+r.Origin]
		if !found {
			text, found = inches[hour.Add(-time.Hour).Format(time.RFC3339)+r.Origin]
		}
		if !found {
			return "not known"
		}
		fell, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatal(err)
		}
		return rainCategory(fell)
	}
}

func airlineOf(t *testing.T) func(expect.Row) string {
	table, err := csv.NewReader(bytes.NewReader(data.Airlines())).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	names := make(map[string]string)
	for _, r := range table {
		names[r[0]] = r[1]
	}
	return func(r expect.Row) string { return names[r.Carrier] }
}

func TestRain(t *testing.T) {
	for inches, want := range map[float64]string{0: "none", 0.01: "light", 0.1: "light", 0.11: "moderate", 0.3: "moderate", 0.31: "heavy"} {
		if got := rainCategory(inches); got != want {
			t.Errorf("%v inches: %s, want %s", inches, got, want)
		}
	}
}

// A rainfall reading is valid for its own hour and the next.
func TestAFlightGetsTheRainOfTheHourInWhichItLeft(t *testing.T) {
	at := func(hours, minutes int) time.Time {
		return streamtest.At(time.Duration(hours)*time.Hour + time.Duration(minutes)*time.Minute).Time()
	}
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	flights, weather := streamtest.Input[Flight](s, "flights").Bounded(), streamtest.Input[Weather](s, "weather").Bounded()
	for _, f := range []struct {
		scheduled time.Time
		delay     int
	}{{at(1, 0), 0}, {at(1, 30), 45}, {at(3, 10), -15}, {at(3, 59), 0}, {at(4, 0), 0}} {
		flights.Add(model.TimestampOf(f.scheduled), Flight{Scheduled: f.scheduled, Origin: "JFK", Delay: &f.delay})
	}
	weather.Add(model.TimestampOf(at(1, 0)), Weather{at(1, 0), "JFK", 1}, Weather{at(1, 0), "EWR", 0})
	weather.Add(model.TimestampOf(at(2, 0)), Weather{at(2, 0), "JFK", 0})
	s.End()
	streamtest.Collect(t, ByRain(flights.Collection(), weather.Collection())).Want(t,
		model.KVOf("heavy", Delay{1, 0, 0}),
		model.KVOf("none", Delay{3, 30, 45}),
		model.KVOf("not known", Delay{1, 0, 0}))
}

func TestWorstRoutesMatchTheInput(t *testing.T) {
	var p model.Pipeline
	flights := streamtest.NewStream[Flight](&p)
	for i, f := range []struct {
		dest  string
		delay int
	}{{"TYS", 30}, {"SFO", 20}, {"SFO", 22}, {"TYS", 60}, {"SFO", 90}} {
		ten := slices.Repeat([]Flight{{Origin: "EWR", Dest: f.dest, Delay: &f.delay}}, 10)
		flights.Add(streamtest.At(time.Duration(i)*time.Hour), ten...)
	}
	worst := streamtest.Capture(transforms.Changes(WorstRoutes(flights.End(), 20)))
	streamtest.Run(t, &p, streamtest.CheckContracts(), streamtest.CheckVariations())
	var got []string
	for _, e := range worst.Elements() {
		var routes []string
		for _, r := range e.Value.New {
			routes = append(routes, fmt.Sprint(r.Key, " ", r.Value.Mean()))
		}
		got = append(got, strings.Join(routes, ", "))
	}
	want := []string{
		"EWR to SFO 21",
		"EWR to TYS 45, EWR to SFO 21",
		"EWR to TYS 45, EWR to SFO 44",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("successive lists of the ten worst differ (-want +got):\n%s", diff)
	}
}
