package transforms_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// temperatures returns kitchen temperature readings at 00:00, 00:10 and 00:40.
func temperatures(p *model.Pipeline) model.PCollection[model.KV[string, float64]] {
	return streamtest.NewStream[model.KV[string, float64]](p).
		Add(600*second, model.KVOf("kitchen", 22.0)).
		Add(0, model.KVOf("kitchen", 20.0)).
		Add(2400*second, model.KVOf("kitchen", 19.0)).
		End()
}

func printTimes(c model.PCollection[model.KV[string, float64]]) {
	transforms.ForEachElement(c, func(_ context.Context, e model.Element[model.KV[string, float64]]) error {
		_, err := fmt.Println(e.Timestamp.Time().Format("15:04"), e.Value)
		return err
	})
	runExample(c.Pipeline())
}

// The reading from 00:10 is carried forward for 15 minutes.
func ExampleFillGaps() {
	var p model.Pipeline
	printTimes(transforms.FillGaps(temperatures(&p), transforms.Grid{Every: 5 * time.Minute, MaxGap: 15 * time.Minute}, nil))
	// Output:
	// 00:00 kitchen: 20
	// 00:05 kitchen: 20
	// 00:10 kitchen: 22
	// 00:15 kitchen: 22
	// 00:20 kitchen: 22
	// 00:25 kitchen: 22
	// 00:40 kitchen: 19
	// 00:45 kitchen: 19
	// 00:50 kitchen: 19
	// 00:55 kitchen: 19
}

// The gap from 00:10 to 00:40 is too long to interpolate.
func ExampleLinear() {
	var p model.Pipeline
	printTimes(transforms.FillGaps(temperatures(&p), transforms.Grid{Every: 5 * time.Minute, MaxGap: 15 * time.Minute}, transforms.Linear))
	// Output:
	// 00:00 kitchen: 20
	// 00:05 kitchen: 21
	// 00:10 kitchen: 22
	// 00:40 kitchen: 19
}

// Linear interpolation between integers is exact, even though fractions such as 3/10 have no exact float
// representation.
func TestLinearOfIntegers(t *testing.T) {
	for steps := 2; steps <= 100; steps++ {
		for i := range steps {
			part := float64(i) / float64(steps)
			if still, rising, falling := transforms.Linear(3, 3, part), transforms.Linear(0, steps, part), transforms.Linear(0, -steps, part); still != 3 || rising != i || falling != -i {
				t.Errorf("at %d/%d: %d, %d and %d", i, steps, still, rising, falling)
			}
		}
	}
}

func TestFillGapsDropsLateElements(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	s := orderScript(&p).Add(10*second, buy("a", 1)).Watermark(25*second).Add(24*second, buy("a", 2)).Add(25*second, buy("a", 3)).End()
	filled := streamtest.Capture(transforms.FillGaps(s, transforms.Grid{Every: 10 * time.Second, MaxGap: 10 * time.Second}, nil, late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Replay(t, &p, func(t testing.TB) {
		filled.Want(t, buy("a", 1), buy("a", 1), buy("a", 3))
		dropped.WantDropped(t, streamtest.TooLate(buy("a", 2)))
	})
}

func TestAGridNeedsEventTime(t *testing.T) {
	var p model.Pipeline
	streamtest.Capture(transforms.FillGaps(transforms.Create(&p, buy("a", 1)), transforms.Grid{Every: time.Hour, MaxGap: time.Hour}, nil))
	streamtest.WantError(t, &p, "element has no event time")
}

func TestLinearRoundsIntegers(t *testing.T) {
	for _, c := range []struct {
		before, after int
		part          float64
		want          int
	}{{3, 3, 0.3, 3}, {0, 22, 15.0 / 22, 15}, {0, 10, 0.25, 3}, {-10, 0, 0.25, -8}, {5, 1, 0.5, 3}} {
		if got := transforms.Linear(c.before, c.after, c.part); got != c.want {
			t.Errorf("%v of the way from %d to %d: got %d, want %d", c.part, c.before, c.after, got, c.want)
		}
	}
	if got := transforms.Linear(3.0, 3.5, 0.5); got != 3.25 {
		t.Errorf("got %v, want 3.25", got)
	}
	if got := transforms.Linear[uint8](200, 100, 0.5); got != 150 {
		t.Errorf("got %v, want 150", got)
	}
}

// A timedValue is a key's value at a point in time.
type timedValue struct {
	at model.Timestamp
	v  float64
}

// referenceFillGaps is a reference implementation of FillGaps for one key. It computes each grid point separately.
func referenceFillGaps(values []timedValue, every, most model.Timestamp, linear bool) (out []timedValue) {
	for at := model.Timestamp(0); at <= 2000*second; at += every {
		var before, after *timedValue
		for i := range values {
			v := &values[i]
			if v.at <= at && (before == nil || v.at > before.at) {
				before = v
			}
			if v.at >= at && (after == nil || v.at < after.at) {
				after = v
			}
		}
		switch {
		case before == nil:
		case before.at == at, !linear && at-before.at <= most:
			out = append(out, timedValue{at, before.v})
		case linear && after != nil && after.at-before.at <= most:
			out = append(out, timedValue{at, transforms.Linear(before.v, after.v, float64(at-before.at)/float64(after.at-before.at))})
		}
	}
	return out
}

// For any input, FillGaps matches the reference implementation, and no output is late.
func TestFillGapsWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		c, came := drawIrregularSeries(rt, &p)
		every, most := rapid.IntRange(1, 12).Draw(rt, "every"), rapid.IntRange(1, 40).Draw(rt, "most")
		grid := transforms.Grid{Every: time.Duration(every) * time.Second, MaxGap: time.Duration(most) * time.Second}
		linear := rapid.Bool().Draw(rt, "linear")
		between := transforms.Linear[float64]
		if !linear {
			between = nil
		}
		wantTimes(t, rt, &p, transforms.FillGaps(c, grid, between), came, func(values []timedValue) []timedValue {
			return referenceFillGaps(values, model.Timestamp(every)*second, model.Timestamp(most)*second, linear)
		})
	})
}
