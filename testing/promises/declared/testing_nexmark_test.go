package declared

// What 15d1c06 offered in package testing/nexmark.

import (
	"github.com/millrace/millrace/testing/nexmark"
	"time"
)

var _ func(i int64, e *nexmark.Event) = nexmark.At
var _ nexmark.Kind = nexmark.Auction
var _ = map[bool]int{false: 0, nexmark.Auction == 1: 1} // its value
var _ int = nexmark.AuctionsPerCycle
var _ = map[bool]int{false: 0, nexmark.AuctionsPerCycle == 3: 1} // its value
var _ nexmark.Kind = nexmark.Bid
var _ = map[bool]int{false: 0, nexmark.Bid == 2: 1} // its value
var _ nexmark.Config
var _ func(nexmark.Config) error = nexmark.Config.Validate
var _ = func(a, b nexmark.Config) bool { return a == b }
var _ = func(x nexmark.Config) nexmark.Config {
	var f0 int64 = x.Events
	var f1 int = x.Parallelism
	var f2 string = x.StateDir
	var f3 time.Duration = x.CheckpointEvery
	var f4 string = x.Endpoint
	var f5 *nexmark.Saved = x.Saved
	return nexmark.Config{Events: f0, Parallelism: f1, StateDir: f2, CheckpointEvery: f3, Endpoint: f4, Saved: f5}
}
var _ int = nexmark.CycleLength
var _ = map[bool]int{false: 0, nexmark.CycleLength == 50: 1} // its value
var _ nexmark.Event
var _ = func(a, b nexmark.Event) bool { return a == b }
var _ = func(x nexmark.Event) nexmark.Event {
	var f0 nexmark.Kind = x.Kind
	var f1 int64 = x.Time
	var f2 int64 = x.ID
	var f3 int64 = x.Ref
	var f4 int64 = x.Price
	var f5 string = x.S1
	var f6 string = x.S2
	return nexmark.Event{Kind: f0, Time: f1, ID: f2, Ref: f3, Price: f4, S1: f5, S2: f6}
}
var _ int = nexmark.EventsPerMilli
var _ = map[bool]int{false: 0, nexmark.EventsPerMilli == 10: 1} // its value
var _ nexmark.Kind
var _ func(nexmark.Kind) string = nexmark.Kind.String
var _ = func(x uint8) nexmark.Kind { return nexmark.Kind(x) }
var _ func(name string) (nexmark.Query, error) = nexmark.ParseQuery
var _ nexmark.Kind = nexmark.Person
var _ = map[bool]int{false: 0, nexmark.Person == 0: 1} // its value
var _ nexmark.Query = nexmark.Q1
var _ = map[bool]int{false: 0, nexmark.Q1 == "q1": 1} // its value
var _ nexmark.Query = nexmark.Q5
var _ = map[bool]int{false: 0, nexmark.Q5 == "q5": 1} // its value
var _ int = nexmark.Q5Period
var _ = map[bool]int{false: 0, nexmark.Q5Period == 2000: 1} // its value
var _ int = nexmark.Q5Window
var _ = map[bool]int{false: 0, nexmark.Q5Window == 10000: 1} // its value
var _ nexmark.Query = nexmark.Q8
var _ = map[bool]int{false: 0, nexmark.Q8 == "q8": 1} // its value
var _ int = nexmark.Q8Window
var _ = map[bool]int{false: 0, nexmark.Q8Window == 10000: 1} // its value
var _ func() []nexmark.Query = nexmark.Queries
var _ nexmark.Query
var _ = func(x string) nexmark.Query { return nexmark.Query(x) }
var _ nexmark.Result
var _ func(nexmark.Result) string = nexmark.Result.Checksum
var _ = func(a, b nexmark.Result) bool { return a == b }
var _ = func(x nexmark.Result) nexmark.Result {
	var f0 nexmark.Query = x.Query
	var f1 int64 = x.Count
	var f2 int64 = x.SumPrice
	var f3 int64 = x.SumCount
	var f4 int64 = x.SumAuction
	var f5 int64 = x.SumID
	return nexmark.Result{Query: f0, Count: f1, SumPrice: f2, SumCount: f3, SumAuction: f4, SumID: f5}
}
var _ nexmark.Saved
var _ = func(a, b nexmark.Saved) bool { return a == b }
var _ = func(x nexmark.Saved) nexmark.Saved {
	var f0 int64 = x.Checkpoints
	var f1 time.Duration = x.LongestPause
	var f2 int64 = x.StateBytes
	return nexmark.Saved{Checkpoints: f0, LongestPause: f1, StateBytes: f2}
}
var _ func(i int64) int64 = nexmark.TimeAt
var _ nexmark.Query = nexmark.Within
var _ = map[bool]int{false: 0, nexmark.Within == "within": 1} // its value
var _ int = nexmark.WithinKeys
var _ = map[bool]int{false: 0, nexmark.WithinKeys == 1000000: 1} // its value
var _ int = nexmark.WithinTime
var _ = map[bool]int{false: 0, nexmark.WithinTime == 300000: 1} // its value
