// Package streamtest tests pipelines against scripted time. A test first tells a story:
// which elements arrive, how far the watermark gets, how much processing time passes.
// Then it says which panes must have been emitted, with which values.
//
//	at, minute := streamtest.At, streamtest.Between(0, time.Minute)
//	var p model.Pipeline
//	clicks := streamtest.NewStream[string](&p).
//		Add(at(10*time.Second), "a", "b", "a").
//		Watermark(at(time.Minute)).   // the minute is over
//		Add(at(50*time.Second), "a"). // late
//		End()
//	perMinute := transforms.Count(transforms.Window(clicks, minutes))
//
//	streamtest.Collect(t, perMinute).WantPanes(t,
//		streamtest.OnTime(minute, count("a", 2), count("b", 1)),
//		streamtest.Late(minute, count("a", 3)),
//	)
//
// [Collect] runs the pipeline, and the methods of [Captured] check what one collection
// emitted. To check several collections of one run, [Capture] each, and then [Run] the
// pipeline. [WantError] runs a pipeline that has to fail. No test
// sleeps: the script is the clock.
//
// # Several inputs
//
// A [Script] has several inputs. It plays their steps in the order in which they are
// written down:
//
//	s := streamtest.NewScript(&p)
//	clicks := streamtest.Input[Click](s, "clicks")
//	rates := streamtest.Input[Rate](s, "rates")
//	clicks.Add(at(10*time.Second), click)
//	rates.Add(0, rate)
//	clicks.Watermark(at(time.Minute)) // of clicks alone
//	s.Elapse(10*time.Second)
//	s.Watermark(at(time.Minute)) // of all inputs
//	s.End()
//	priced := price(clicks.Collection(), rates.Collection())
//
// Each input has its own watermark. They share the processing time.
//
// # Steps
//
// Each line of a script is a step, numbered from 1. A step is played once the pipeline
// has done all the work of the steps before it. So every pane is the result of one step,
// the latest, and a failed test says which. [Stream.Named] gives a step a name, which
// says more than its number. Other sources of the pipeline are read before the first
// step; unbounded ones are stopped after the last.
//
// A pipeline can have several scripts, mostly those of several [NewStream]. They take
// turns: first the first step of each, in the order in which the scripts were ended, then
// the second step of each, and so on. A script without further steps is skipped.
//
// # Panes
//
// A trigger fires key by key, but a test is about windows. So a pane, here, is all that a
// collection emits in one step, for one window, with one timing: the values of all keys,
// in any order. The panes of a collection are ordered by step. Panes of one step are
// ordered by window (by its end, then its start), and panes of one window by timing,
// retractions first. A value that is emitted several times must be wanted as often. If
// one of the wanted panes has a [Pane.Index], firings of different indices are different
// panes, in the order of their indices. If keys fire at different times, [Captured.WantPanesOfKey]
// checks the panes of one key.
//
// [Pane.Stamped] checks the timestamp of a pane, and [CapturedWatermark.WantWatermarks] the watermark
// behind a collection after each step. Together they decide what is late for a following
// grouping.
//
// The invariant: the panes depend only on the pipeline and its script. Neither real time
// nor the number of tasks changes them. [Replay] runs a pipeline with few tasks and with
// many, and so finds user functions that break this.
//
// # Processing time
//
// A script has its own clock. It starts at the Unix epoch, and only Elapse moves it, at
// once: a day passes in microseconds, and the timers that became due fire in order. All
// of the pipeline's triggers and timers use this clock. So do sources that are told the
// time (source.Clocked), such as source.Periodic. The clock stops at each timer: the
// pipeline processes what the timer emits, and timers that are set by this fire in their
// turn.
//
// A source that polls, or a function that asks for the time, uses package time instead.
// Test it in a bubble of testing/synctest, where that time passes as quickly. The option
// [BubbleClock] makes the script use the bubble's clock, too. Elapse then waits, and
// everything that is due meanwhile happens at its time.
//
//	synctest.Test(t, func(t *testing.T) {
//		var p model.Pipeline
//		rates := transforms.Read(&p, hourlyRates)
//		orders := streamtest.NewStream[Order](&p).
//			Add(at(0), first).
//			Elapse(24*time.Hour). // rates are read 24 times
//			Add(at(24*time.Hour), second).
//			End()
//		priced := streamtest.Capture(price(orders, rates))
//		streamtest.Run(t, &p, streamtest.BubbleClock())
//		priced.Want(t, ...)
//	})
//
// [StopAfter] ends a pipeline that has no script and whose sources never end.
package streamtest
