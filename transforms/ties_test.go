package transforms_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type doors = model.PCollection[model.KV[string, int]]

// The states of a door.
const opens, closes = 1, 2

// latestDoor returns a transform that selects the latest value under the given windowing strategy.
func latestDoor(s model.WindowingStrategy) func(doors) doors {
	return func(c doors) doors { return transforms.LatestPerKey(transforms.Window(c, s)) }
}

// lastTwo applies Top(2) with a comparison that treats all values as equal, and encodes the two results as the digits
// of a number.
func lastTwo(c doors) doors {
	two := transforms.CombinePerKey(transforms.Window(c, model.WindowingStrategy{Windows: minutes}), transforms.Top(2, func(_, _ int) int { return 0 }))
	return transforms.Map(two, func(kv model.KV[string, []int]) model.KV[string, int] {
		digits := 0
		for _, v := range kv.Value {
			digits = 10*digits + v
		}
		return model.KVOf(kv.Key, digits)
	})
}

// A door opens and closes, or closes and opens, with the same timestamp. The pattern matches a door that stays open.
func TestOfEqualTimestampsTheOrderOfArrivalDecides(t *testing.T) {
	stays := transforms.Pattern[int]{Within: time.Minute, Steps: []transforms.Step[int]{
		{Name: "open", Where: func(door int, _ transforms.Match[int]) bool { return door == opens }},
		{Name: "close", Where: func(door int, _ transforms.Match[int]) bool { return door == closes }, Not: true},
	}}
	grid := transforms.Grid{Every: 10 * time.Second, MaxGap: time.Second}
	for _, tt := range []struct {
		name string
		of   func(doors) doors
		want map[int]int // the expected result for each last value; nil expects the last value itself
	}{
		{"MatchPattern", func(c doors) doors {
			return transforms.MatchPattern(c, stays, func(k string, m transforms.Match[int]) model.KV[string, int] { return model.KVOf(k, m.Last("open")) })
		}, map[int]int{opens: opens}},
		{"LatestPerKey", latestDoor(model.WindowingStrategy{Windows: minutes}), nil},
		{"LatestPerKey in sessions", latestDoor(model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Minute}}), nil},
		{"LatestPerKey with a trigger", latestDoor(model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.AfterWatermark{}, Panes: model.Discarding}), nil},
		{"LatestPerKey in sliding windows", latestDoor(model.WindowingStrategy{Windows: windowing.Sliding{Size: time.Minute, Every: 30 * time.Second}}), nil},
		{"Table", func(c doors) doors { return transforms.Table(c) }, nil},
		{"FillGaps", func(c doors) doors { return transforms.FillGaps(c, grid, nil) }, nil},
		{"OrderByTime", func(c doors) doors { return transforms.OrderByTime(c, nil) }, nil},
		{"JoinAsOf", func(c doors) doors {
			return transforms.JoinAsOf(c, c, func(k string, _, door int, _ bool) model.KV[string, int] { return model.KVOf(k, door) })
		}, nil},
		{"Top", lastTwo, map[int]int{opens: 10*closes + opens, closes: 10*opens + closes}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, came := range [][]int{{opens, closes}, {closes, opens}} {
				var p model.Pipeline
				s := streamtest.NewStream[model.KV[string, int]](&p)
				for _, door := range came {
					s.Add(10*second, model.KVOf("door", door))
				}
				out := streamtest.Capture(tt.of(s.End()))
				streamtest.Run(t, &p)
				got, want := 0, came[1]
				for _, e := range out.Elements() {
					got = e.Value.Value
				}
				if tt.want != nil {
					want = tt.want[want]
				}
				if got != want {
					t.Errorf("after %v: got %d, want %d", came, got, want)
				}
			}
		})
	}
}
