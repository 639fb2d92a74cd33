package declared

// What 15d1c06 offered in package testing/streamtest.

import (
	"context"
	"github.com/google/go-cmp/cmp"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/streamtest"
	"testing"
	"time"
)

var _ func(d time.Duration) model.Timestamp = streamtest.At
var _ func(from time.Duration, to time.Duration) model.Window = streamtest.Between
var _ func() streamtest.Option = streamtest.BubbleClock
var _ func(c model.PCollection[string], opts ...cmp.Option) *streamtest.Captured[string] = streamtest.Capture[string]
var _ func(late model.PCollection[model.LateElement[string]], opts ...cmp.Option) *streamtest.CapturedDrops[string] = streamtest.CaptureDropped[string]
var _ func(c model.PCollection[string]) *streamtest.CapturedWatermark = streamtest.CaptureWatermark[string]
var _ streamtest.Captured[string]
var _ func(*streamtest.Captured[string]) []streamtest.Fired[string] = (*streamtest.Captured[string]).Elements
var _ func(*streamtest.Captured[string]) (panes []streamtest.Pane[string]) = (*streamtest.Captured[string]).Panes
var _ func(_ *streamtest.Captured[string], t testing.TB, n int64) = (*streamtest.Captured[string]).WantDropped
var _ func(_ *streamtest.Captured[string], t testing.TB, w model.Window, want ...string) = (*streamtest.Captured[string]).WantFinal
var _ func(_ *streamtest.Captured[string], t testing.TB, key any, want ...streamtest.Pane[string]) = (*streamtest.Captured[string]).WantPanesOfKey
var _ func(_ *streamtest.Captured[string], t testing.TB, want ...streamtest.Pane[string]) = (*streamtest.Captured[string]).WantPanes
var _ func(_ *streamtest.Captured[string], t testing.TB, want ...string) = (*streamtest.Captured[string]).Want
var _ func(_ *streamtest.Captured[string], t testing.TB, w model.Window, want ...string) = (*streamtest.Captured[string]).WantInWindow
var _ func(_ *streamtest.Captured[string], t testing.TB, w model.Window, want ...string) = (*streamtest.Captured[string]).WantEarly
var _ func(_ *streamtest.Captured[string], t testing.TB, w model.Window, want ...string) = (*streamtest.Captured[string]).WantOnTime
var _ func(_ *streamtest.Captured[string], t testing.TB, w model.Window, want ...string) = (*streamtest.Captured[string]).WantLate
var _ func(_ *streamtest.Captured[string], t testing.TB, other *streamtest.Captured[string]) = (*streamtest.Captured[string]).WantSame
var _ func(_ *streamtest.Captured[string], t testing.TB) = (*streamtest.Captured[string]).WantEmpty
var _ = func(a, b streamtest.Captured[string]) bool { return a == b }
var _ streamtest.CapturedDrops[string]
var _ func(_ *streamtest.CapturedDrops[string], t testing.TB, want ...streamtest.Drop[string]) = (*streamtest.CapturedDrops[string]).WantDropped
var _ = func(a, b streamtest.CapturedDrops[string]) bool { return a == b }
var _ = func(x streamtest.CapturedDrops[string]) streamtest.CapturedDrops[string] {
	var f0 *streamtest.Captured[model.LateElement[string]] = x.Captured
	return streamtest.CapturedDrops[string]{Captured: f0}
}
var _ streamtest.CapturedWatermark
var _ func(_ *streamtest.CapturedWatermark, t testing.TB, want ...model.Timestamp) = (*streamtest.CapturedWatermark).WantWatermarks
var _ func(_ *streamtest.CapturedWatermark, t testing.TB, n int, want model.Timestamp) = (*streamtest.CapturedWatermark).WantWatermark
var _ func(_ *streamtest.CapturedWatermark, t testing.TB, step string, want model.Timestamp) = (*streamtest.CapturedWatermark).WantWatermarkAfter
var _ streamtest.Drop[string]
var _ = func(x streamtest.Drop[string]) streamtest.Drop[string] {
	var f0 model.Window = x.Window
	var f1 model.DropReason = x.Reason
	var f2 []string = x.Values
	return streamtest.Drop[string]{Window: f0, Reason: f1, Values: f2}
}
var _ func(w model.Window, values ...string) streamtest.Pane[string] = streamtest.Early[string]
var _ *cmp.Option = &streamtest.Exactly
var _ func(w model.Window, values ...string) streamtest.Drop[string] = streamtest.Expired[string]
var _ func(w model.Window, values ...string) streamtest.Drop[string] = streamtest.Finished[string]
var _ streamtest.Fired[string]
var _ = func(a, b streamtest.Fired[string]) bool { return a == b }
var _ = func(x streamtest.Fired[string]) streamtest.Fired[string] {
	var f0 model.Element[string] = x.Element
	var f1 int = x.Step
	return streamtest.Fired[string]{Element: f0, Step: f1}
}
var _ func(s *streamtest.Script, name string) *streamtest.Stream[string] = streamtest.Input[string]
var _ func(w model.Window, values ...string) streamtest.Pane[string] = streamtest.Late[string]
var _ func(p *model.Pipeline) *streamtest.Script = streamtest.NewScript
var _ func(p *model.Pipeline, opts ...model.Option) *streamtest.Stream[string] = streamtest.NewStream[string]
var _ func(w model.Window, values ...string) streamtest.Pane[string] = streamtest.OnTime[string]
var _ streamtest.Option
var _ streamtest.Pane[string]
var _ func(_ streamtest.Pane[string], name string) streamtest.Pane[string] = streamtest.Pane[string].AtStepNamed
var _ func(_ streamtest.Pane[string], i int64) streamtest.Pane[string] = streamtest.Pane[string].Index
var _ func(_ streamtest.Pane[string], i int64) streamtest.Pane[string] = streamtest.Pane[string].NonSpeculativeIndex
var _ func(streamtest.Pane[string]) streamtest.Pane[string] = streamtest.Pane[string].First
var _ func(streamtest.Pane[string]) streamtest.Pane[string] = streamtest.Pane[string].NotFirst
var _ func(streamtest.Pane[string]) streamtest.Pane[string] = streamtest.Pane[string].Last
var _ func(streamtest.Pane[string]) streamtest.Pane[string] = streamtest.Pane[string].NotLast
var _ func(streamtest.Pane[string]) streamtest.Pane[string] = streamtest.Pane[string].Retracted
var _ func(_ streamtest.Pane[string], at model.Timestamp) streamtest.Pane[string] = streamtest.Pane[string].Stamped
var _ func(_ streamtest.Pane[string], n int) streamtest.Pane[string] = streamtest.Pane[string].AtStep
var _ = func(x streamtest.Pane[string]) streamtest.Pane[string] {
	var f0 model.Window = x.Window
	var f1 model.Timing = x.Timing
	var f2 []string = x.Values
	return streamtest.Pane[string]{Window: f0, Timing: f1, Values: f2}
}
var _ func(n int) streamtest.Option = streamtest.Parallelism
var _ func(t testing.TB, p *model.Pipeline, want func(t testing.TB), opts ...streamtest.Option) = streamtest.Replay
var _ func(t testing.TB, p *model.Pipeline, opts ...streamtest.Option) = streamtest.Run
var _ func(run func(context.Context, *model.Pipeline) (runners.Report, error)) streamtest.Option = streamtest.RunBy
var _ streamtest.Script
var _ func(_ *streamtest.Script, name string) *streamtest.Script = (*streamtest.Script).Named
var _ func(_ *streamtest.Script, at model.Timestamp) *streamtest.Script = (*streamtest.Script).Watermark
var _ func(_ *streamtest.Script, d time.Duration) *streamtest.Script = (*streamtest.Script).Elapse
var _ func(*streamtest.Script) = (*streamtest.Script).End
var _ func(n int) streamtest.Option = streamtest.SourceBatch
var _ func(d time.Duration) streamtest.Option = streamtest.StopAfter
var _ streamtest.Stream[string]
var _ func(_ *streamtest.Stream[string], name string) *streamtest.Stream[string] = (*streamtest.Stream[string]).Named
var _ func(*streamtest.Stream[string]) *streamtest.Stream[string] = (*streamtest.Stream[string]).Bounded
var _ func(_ *streamtest.Stream[string], at model.Timestamp, values ...string) *streamtest.Stream[string] = (*streamtest.Stream[string]).Add
var _ func(_ *streamtest.Stream[string], at model.Timestamp) *streamtest.Stream[string] = (*streamtest.Stream[string]).Watermark
var _ func(_ *streamtest.Stream[string], d time.Duration) *streamtest.Stream[string] = (*streamtest.Stream[string]).Elapse
var _ func(*streamtest.Stream[string]) model.PCollection[string] = (*streamtest.Stream[string]).End
var _ func(*streamtest.Stream[string]) model.PCollection[string] = (*streamtest.Stream[string]).Collection
var _ func(values ...string) streamtest.Drop[string] = streamtest.TooLate[string]
var _ func(w model.Window, values ...string) streamtest.Pane[string] = streamtest.Unfired[string]
var _ func(t testing.TB, c model.PCollection[string], want ...string) = streamtest.Want[string]
var _ func(t testing.TB, late model.PCollection[model.LateElement[string]], want ...streamtest.Drop[string]) = streamtest.WantDropped[string]
var _ func(t testing.TB, c model.PCollection[string], w model.Window, want ...string) = streamtest.WantEarly[string]
var _ func(t testing.TB, c model.PCollection[string]) = streamtest.WantEmpty[string]
var _ func(t testing.TB, p *model.Pipeline, text string, opts ...streamtest.Option) error = streamtest.WantError
var _ func(t testing.TB, p *model.Pipeline, opts ...streamtest.Option) (found *model.UserError) = streamtest.WantErrorAs[*model.UserError]
var _ func(t testing.TB, p *model.Pipeline, target error, opts ...streamtest.Option) error = streamtest.WantErrorIs
var _ func(t testing.TB, c model.PCollection[string], w model.Window, want ...string) = streamtest.WantFinal[string]
var _ func(t testing.TB, c model.PCollection[string], w model.Window, want ...string) = streamtest.WantInWindow[string]
var _ func(t testing.TB, c model.PCollection[string], w model.Window, want ...string) = streamtest.WantLate[string]
var _ func(t testing.TB, c model.PCollection[string], w model.Window, want ...string) = streamtest.WantOnTime[string]
var _ func(t testing.TB, c model.PCollection[string], want ...streamtest.Pane[string]) = streamtest.WantPanes[string]
var _ func(t testing.TB, c model.PCollection[string], key any, want ...streamtest.Pane[string]) = streamtest.WantPanesOfKey[string]
var _ func(t testing.TB, a model.PCollection[string], b model.PCollection[string]) = streamtest.WantSame[string]
var _ func(t testing.TB, c model.PCollection[string], want ...model.Timestamp) = streamtest.WantWatermarks[string]
