// Package ontime checks that an unbounded source never makes ordered input late. It is only for tests.
//
// A job merges the source, which has an idle timeout, with a busy source in memory, and counts the events of each window.
// The events arrive in order across both sources, while the job is stopped, killed, rescaled and cut off from the backend.
// If a reader wrongly claims to be at its end, the busy source closes a window too early. If it never makes that claim, the
// last window stays open.
//
// Invariant: a correct source passes at any speed. Pauses only give a faulty source the time to show its fault.
package ontime

import (
	"flag"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

var (
	seeds     = flag.Uint64("ontime.seeds", 1, "number of seeds of the test that ordered input is never late")
	firstSeed = flag.Uint64("ontime.seed", 1, "first seed of the test that ordered input is never late")
)

// A Backend is an empty topic, stream or table, with the source that reads it. An event is its time, in Unix seconds.
type Backend struct {
	// Read adds a new source to a pipeline. See [Reading].
	Read func(*model.Pipeline, source.Watermarks) model.PCollection[int64]
	// Partitions is the number of partitions; 0 means one.
	Partitions int
	// Append returns once the backend has accepted the event.
	Append func(partition int, second int64)
	// NeedsJob is set if the backend accepts events only while the job runs.
	NeedsJob  bool
	Obstacles []Obstacle
}

// An Obstacle keeps the source from reading events that the backend accepts.
type Obstacle struct {
	Name  string
	Begin func() (end func())
	// Duration is how long the obstacle lasts, both before and after the events arrive. 0 means 400 ms.
	Duration time.Duration
}

// Reading returns a function for [Backend.Read].
func Reading[T any](newSource func() source.Source[T], second func(T) int64) func(*model.Pipeline, source.Watermarks) model.PCollection[int64] {
	return func(p *model.Pipeline, w source.Watermarks) model.PCollection[int64] {
		timed := source.WithEventTime(newSource(), func(v T) model.Timestamp { return timestampOf(second(v)) }, w)
		return transforms.Map(transforms.Read(p, timed, model.Name("Tested")), second)
	}
}

// Encode returns the payload of a message for an event.
func Encode(second int64) []byte { return strconv.AppendInt(nil, second, 10) }

// Decode is the inverse of [Encode].
func Decode(payload []byte) int64 {
	second, err := strconv.ParseInt(string(payload), 10, 64)
	if err != nil {
		panic(err)
	}
	return second
}

// ForEachSeed runs a subtest for each seed that the flags select.
func ForEachSeed(t *testing.T, test func(t *testing.T, seed uint64)) {
	for i := range *seeds {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, seed) })
	}
}

// Check runs the scenario on a backend.
func Check(t *testing.T, seed uint64, b Backend) {
	t.Helper()
	s := newScenario(t, seed, b)
	if err := s.run(); err != nil {
		t.Fatalf("with -ontime.seed=%d: %v\nthe runner's log:\n%s", seed, err, &s.log)
	}
}

func timestampOf(second int64) model.Timestamp { return model.TimestampOf(time.Unix(second, 0)) }
