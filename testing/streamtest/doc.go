// Package streamtest tests pipelines with scripted time, like Beam's TestStream and PAssert. A test scripts the
// arrival of elements, watermark advances and the passage of processing time, then asserts which panes were emitted.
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
// [Collect] runs the pipeline, and the methods of [Captured] check the output of one collection. To check several
// collections of one job, call [Capture] on each and then [Run]. [WantError] runs a pipeline that is expected to
// fail. Tests never sleep, because the script controls the clock. Pass [CheckContracts] to Run to find code that is
// right in one process and wrong on a cluster.
//
// # Whole programs
//
// [RunJob] tests a program's own build function instead, with its decoders, watermarks, checkpoints and upgrades. By default,
// it checks the contracts, and finds results that would differ in a backlog, after a restart, in another order or in another time
// zone; see [CheckVariations] and [SkipChecks]. [Connect]
// passes the output of a job to one of its sources, or to another job. [StateOf] reads state cells and timers, and
// [Job.WantNoState] finds state that has leaked.
//
// # Several inputs
//
// A [Script] can have several inputs. It plays their steps in the order in which they were added:
//
//	s := streamtest.NewScript(&p)
//	clicks := streamtest.Input[Click](s, "clicks")
//	rates := streamtest.Input[Rate](s, "rates")
//	clicks.Add(at(10*time.Second), click)
//	rates.Add(0, rate)
//	clicks.Watermark(at(time.Minute)) // clicks only
//	s.Elapse(10*time.Second)
//	s.Watermark(at(time.Minute)) // all inputs
//	s.End()
//	priced := price(clicks.Collection(), rates.Collection())
//
// Each input has its own watermark. All inputs share one processing-time clock.
//
// # Steps
//
// Each line of a script is a step, numbered from 1. A step is played only after the pipeline has fully processed the
// previous steps, so every pane can be attributed to the latest step. Failure messages print that step, with the name
// set by [Stream.Named], if any. Sources outside the script are read before the first step. If such a source is
// unbounded, it is stopped after the last step.
//
// A pipeline can have several scripts, usually from several calls to [NewStream]. Their steps are interleaved
// round-robin, in the order in which End was called on the scripts. Exhausted scripts are skipped.
//
// # Panes
//
// Triggers fire per key, but tests usually check whole windows. In this package, a pane therefore consists of the
// values of all keys that a collection emits in one step, for one window and with one timing, in any order. Panes
// are ordered by step, then by window (end, then start), then by timing, with retractions first. A value that is
// emitted several times must be listed that many times. If any expected pane has a [Pane.Index], firings with
// different indices are separate panes, in index order. If keys fire at different times, use
// [Captured.WantPanesOfKey] to check a single key.
//
// [Pane.Stamped] checks the timestamp of a pane, and [CapturedWatermark.WantWatermarks] checks a collection's output
// watermark after each step. Together these determine which elements are late for a downstream aggregation.
//
// Invariant: the panes depend only on the pipeline and its script, not on real time or parallelism. [Replay] runs a
// pipeline with varying parallelism to detect user functions that violate this.
//
// # Processing time
//
// A script has its own clock, which starts at the Unix epoch. Only Elapse advances it, without waiting: a day passes
// in microseconds, and due timers fire in order. All triggers and timers use this clock, as do source.Clocked
// sources such as source.Periodic. The clock pauses at each timer until the pipeline has processed the timer's
// output, so timers set as a result also fire in order.
//
// Polling sources and functions that read the current time use package time instead. Test them in a testing/synctest
// bubble, where time is simulated. The [BubbleClock] option makes the script use the bubble's clock too. Elapse then
// sleeps, and everything that becomes due in the meantime happens on schedule.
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
// [StopAfter] stops a pipeline that has unbounded sources and no script.
package streamtest
