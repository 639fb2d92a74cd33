package streamtest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

const ms = model.Timestamp(1000)

// An element that is on time for its window is also on time for the next aggregation, even if another element of its
// pane arrived behind the watermark.
func TestOnTimeDataDoesNotBecomeLate(t *testing.T) {
	type pair = model.KV[string, int]
	inWindow := func(from, to model.Timestamp) model.Window { return model.Window{Start: from, End: to} }
	for _, tt := range []struct {
		name   string
		stamps model.TimestampCombiner
		adds   []model.Timestamp // the timestamps of the values 1, 2, 4, and so on
		stamp  model.Timestamp
	}{
		{"Earliest, first element behind the watermark", model.Earliest, []model.Timestamp{2 * ms, 5 * ms}, 5 * ms},
		{"Earliest, second element behind the watermark", model.Earliest, []model.Timestamp{5 * ms, 2 * ms}, 5 * ms},
		{"Latest, second element behind the watermark", model.Latest, []model.Timestamp{5 * ms, 2 * ms}, 5 * ms},
		{"Earliest, both behind the watermark", model.Earliest, []model.Timestamp{2 * ms, 3 * ms}, 4 * ms},
		{"Latest, both behind the watermark", model.Latest, []model.Timestamp{2 * ms, 3 * ms}, 4 * ms},
		{"Earliest, neither behind the watermark", model.Earliest, []model.Timestamp{6 * ms, 5 * ms}, 5 * ms},
		{"Latest, neither behind the watermark", model.Latest, []model.Timestamp{6 * ms, 5 * ms}, 6 * ms},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var p model.Pipeline
			s := streamtest.NewStream[pair](&p).Watermark(4 * ms)
			for i, at := range tt.adds {
				s.Add(at, pair{Key: "k", Value: 2 + 3*i})
			}
			in := s.Watermark(8 * ms).End()
			sums := transforms.CombinePerKey(transforms.Window(in, model.WindowingStrategy{
				Windows:    windowing.Fixed{Size: 10 * time.Millisecond},
				Trigger:    triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}},
				Panes:      model.Discarding,
				Timestamps: tt.stamps,
			}), transforms.Sum)
			behind := transforms.CombinePerKey(transforms.Window(transforms.EachPane(sums), model.WindowingStrategy{
				Windows: windowing.Fixed{Size: 2 * time.Millisecond},
			}), transforms.Sum)
			first, second := streamtest.Capture(sums), streamtest.Capture(behind)
			streamtest.Run(t, &p)
			first.WantPanes(t, streamtest.Early(inWindow(0, 10*ms), pair{Key: "k", Value: 7}).Stamped(tt.stamp))
			start := tt.stamp / (2 * ms) * (2 * ms)
			second.WantPanes(t, streamtest.OnTime(inWindow(start, start+2*ms), pair{Key: "k", Value: 7}))
			second.WantDropped(t, 0)
		})
	}
}

// Buffered values hold the output watermark at the timestamp they will be emitted with, even while the trigger waits
// for processing time.
func TestTheWatermarkWaitsForScriptedElements(t *testing.T) {
	var p model.Pipeline
	in := streamtest.NewStream[model.KV[string, int]](&p).
		Watermark(4*ms).
		Add(2*ms, model.KVOf("a", 1)). // already behind the watermark, so it sets no hold
		Add(5*ms, model.KVOf("b", 1)).
		Watermark(8 * ms).
		Elapse(time.Second).
		Watermark(9 * ms).
		End()
	sums := transforms.CombinePerKey(transforms.Window(in, model.WindowingStrategy{
		Windows:    windowing.Fixed{Size: 10 * time.Millisecond},
		Trigger:    triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Second}},
		Timestamps: model.Earliest,
		Panes:      model.Discarding,
	}), transforms.Sum)
	behind, panes := streamtest.CaptureWatermark(sums), streamtest.Capture(sums)
	streamtest.Run(t, &p)
	window := model.Window{Start: 0, End: 10 * ms}
	panes.WantPanes(t, streamtest.Early(window, model.KVOf("a", 1), model.KVOf("b", 1)).AtStep(5))
	for step, want := range map[int]model.Timestamp{1: 4 * ms, 2: 4 * ms, 3: 4 * ms, 4: 5 * ms, 5: 8 * ms, 6: 9 * ms} {
		behind.WantWatermark(t, step, want)
	}
	behind.WantWatermarks(t, 4*ms, 4*ms, 4*ms, 5*ms, 8*ms, 9*ms)
	early := streamtest.Early(window, model.KVOf("a", 1), model.KVOf("b", 1))
	if said := failureMessage(t, func(t testing.TB) { panes.WantPanes(t, early.Stamped(3*ms)) }); !strings.Contains(said, "did not emit the expected panes") {
		t.Errorf("unexpected failure message for a pane with a different timestamp: %q", said)
	}
}
