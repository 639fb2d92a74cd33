package main

import (
	"cmp"

	"github.com/millrace/millrace/model"
)

// Delays holds the delay statistics of an airline, route or rain category, keyed by its name.
type Delays = model.KV[string, Delay]

// compareByMeanDelay compares by mean delay, breaking ties by name.
func compareByMeanDelay(a, b Delays) int {
	return cmp.Or(cmp.Compare(a.Value.Mean(), b.Value.Mean()), cmp.Compare(b.Key, a.Key))
}

// A Delay summarizes the departure delays of a set of flights, in minutes.
type Delay struct{ Flights, Sum, Worst int }

// Mean returns the mean delay of a flight.
func (d Delay) Mean() float64 { return float64(d.Sum) / float64(d.Flights) }

// Stats returns a combiner that summarizes delays.
func Stats() model.Combiner[int, Delay, Delay] { return stats{} }

type stats struct{}

func (stats) New() Delay { return Delay{} }

func (s stats) Add(a Delay, minutes int) Delay { return s.Merge(a, Delay{1, minutes, minutes}) }

func (stats) Merge(a, b Delay) Delay {
	switch {
	case a.Flights == 0:
		return b
	case b.Flights == 0:
		return a
	}
	return Delay{a.Flights + b.Flights, a.Sum + b.Sum, max(a.Worst, b.Worst)}
}

func (stats) Result(a Delay) Delay { return a }
