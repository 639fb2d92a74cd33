package pipeline

import (
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/nexmark/oracle"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

func generated(n int64) []nexmark.Event {
	events := make([]nexmark.Event, n)
	for i := range events {
		nexmark.At(int64(i), &events[i])
	}
	return events
}

// wantOracleResults checks the result of each query against the oracle. The given Input must read the given events.
func wantOracleResults(t *testing.T, in Input, events []nexmark.Event, parallelism int) {
	for _, q := range nexmark.AllQueries() {
		t.Run(string(q), func(t *testing.T) {
			want, err := oracle.ComputeOver(q, events)
			if err != nil || want.Count == 0 {
				t.Fatalf("the oracle has no result: %v", err)
			}
			got, err := in.Run(t.Context(), q, nexmark.Config{Events: int64(len(events)), Parallelism: parallelism})
			if err != nil || got != want {
				t.Errorf("got %s, %v, want %s", got.Checksum(), err, want.Checksum())
			}
		})
	}
}

func TestEachQueryHasTheOraclesResult(t *testing.T) {
	wantOracleResults(t, Generated, generated(20_000), 2)
}

// The generator's first events all fall within one minute and rarely have equal prices. This test instead uses events
// that span two days, with times and prices at or next to the queries' thresholds. Tables are updated on every third
// bid of a key.
func TestEachQueryOnItsLimits(t *testing.T) {
	defer func(a, b model.Trigger) { periodicUpdateTrigger, q12Trigger = a, b }(periodicUpdateTrigger, q12Trigger)
	periodicUpdateTrigger, q12Trigger = triggers.AfterCount{N: 3}, triggers.AfterCount{N: 3}

	prices := []int64{9_999, 10_000, 999_999, 1_000_000, 1_101_322, 1_101_323, 2_101_323, 55_066_079, 55_066_080}
	pauses := []int64{0, 1, 99, 1, 9_999, 0, 10_000, 10_001, 100, 0}
	events, now := generated(4_000), int64(0)
	for i := range events {
		switch {
		case i%80 == 79:
			now += 3_600_000 - now%3_600_000 // on the next hour
		case i%7 == 0:
			now += pauses[i/7%len(pauses)]
		}
		e := &events[i]
		e.Time, e.Price = now, prices[e.Price%int64(len(prices))]
		if e.Kind != nexmark.Person {
			e.ID += 8_900 // some IDs then exceed the size of Q13's side input
		}
	}
	listed := func(p *model.Pipeline, _ int64) model.PCollection[nexmark.Event] {
		backwards := slices.Clone(events) // a list source does not advance the watermark, so no event is late
		slices.Reverse(backwards)
		return transforms.WithTimestamps(transforms.CreateList(p, backwards), func(e nexmark.Event) model.Timestamp { return model.Timestamp(e.Time * 1000) })
	}
	wantOracleResults(t, listed, events, 3)
}

func TestQ10LeavesNoFiles(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	got, err := Generated.Run(t.Context(), nexmark.Q10, nexmark.Config{Events: 50, Parallelism: 1})
	if left, _ := os.ReadDir(dir); err != nil || got.Count != 46 || len(left) > 0 {
		t.Errorf("got %s, %v, and the files %v", got.Checksum(), err, left)
	}
}
