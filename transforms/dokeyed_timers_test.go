package transforms_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// storeAndEmitDoFn stores every order in state and emits it.
type storeAndEmitDoFn struct{ all state.Bag[int] }

func (d storeAndEmitDoFn) Cells() []state.Cell { return []state.Cell{d.all} }

func (d storeAndEmitDoFn) Process(_ context.Context, e *keyedOrder, out transforms.Output[order]) error {
	d.all.Add(e, e.Value)
	out.Emit(buy(e.Key, e.Value))
	return nil
}

// formatFiring formats a timer firing.
func formatFiring(f *firing) string {
	name := f.Timer
	if f.Tag != "" {
		name += "/" + f.Tag
	}
	return fmt.Sprintf("%s %s at %s, emits at %s", f.Key, name, at(f.At), at(f.Timestamp))
}

func emitFiring(f *firing, out lines) { out.Emit(formatFiring(f)) }

// emitNumberedFirings returns a timer callback that emits each firing with a per-key sequence number.
func emitNumberedFirings(count state.Value[int]) func(*firing, lines) {
	return func(f *firing, out lines) {
		count.Set(f, count.Get(f)+1)
		out.Emit(fmt.Sprintf("%d. %s", count.Get(f), formatFiring(f)))
	}
}

func TestTimersFireInTheOrderOfTheirTimes(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		count := state.NewValue[int]("count")
		b, a := state.NewEventTimer("b"), state.NewEventTimer("a")
		family := state.NewEventTimerFamily("family")
		return transforms.ParDoKeyed(orderScript(p).
			Add(1*second, buy("ann", 1)).
			Watermark(10*second). // reaches the first timer
			Watermark(30*second). // passes several at once
			End(), timed{remembering{[]state.Cell{b, a, family, count}, func(e *keyedOrder, _ lines) {
			a.Set(e, 20*second)
			b.Set(e, 20*second)
			family.Set(e, "y", 20*second)
			family.Set(e, "x", 20*second)
			family.Set(e, "z", 15*second)
			family.Set(e, "first", 10*second)
			family.Set(e, "never", 29*second)
			family.Clear(e, "never")
			family.Set(e, "moved", 12*second)
			family.Set(e, "moved", 25*second)
			family.Set(e, "nearer", 50*second)
			family.Set(e, "nearer", 16*second)
		}}, emitNumberedFirings(count)})
	},
		unfired(2, everything, "1. ann family/first at 10s, emits at 10s"),
		unfired(3, everything,
			"2. ann family/z at 15s, emits at 15s",
			"3. ann family/nearer at 16s, emits at 16s",
			"4. ann b at 20s, emits at 20s", // timers with equal times fire in the order of Cells
			"5. ann a at 20s, emits at 20s",
			"6. ann family/x at 20s, emits at 20s",
			"7. ann family/y at 20s, emits at 20s",
			"8. ann family/moved at 25s, emits at 25s"))
}

func TestTimerBehindTheWatermarkFiresImmediately(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		timer := state.NewEventTimer("timer")
		return transforms.ParDoKeyed(orderScript(p).
			Watermark(10*second).
			Add(5*second, buy("ann", 3)).  // sets the timer before the element's timestamp
			Add(5*second, buy("ann", 7)).  // sets the timer between the element's timestamp and the watermark
			Add(5*second, buy("ann", 10)). // sets the timer at the watermark
			Add(5*second, buy("ann", 11)).
			Watermark(11*second).
			End(), timed{remembering{[]state.Cell{timer}, func(e *keyedOrder, out lines) {
			timer.Set(e, model.Timestamp(e.Value)*second)
			out.Emit("set")
		}}, emitFiring})
	},
		unfired(2, everything, "set", "ann timer at 3s, emits at 5s"),
		unfired(3, everything, "set", "ann timer at 7s, emits at 7s"),
		unfired(4, everything, "set", "ann timer at 10s, emits at 10s"),
		unfired(5, everything, "set"),
		unfired(6, everything, "ann timer at 11s, emits at 11s"))
}

// When the watermark jumps, timers set by OnTimer still fire in timestamp order, interleaved with the timers set
// earlier.
func TestTimersSetByTimersComeInOrder(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		count := state.NewValue[int]("count")
		family := state.NewEventTimerFamily("t")
		say := emitNumberedFirings(count)
		return transforms.ParDoKeyed(orderScript(p).
			Add(0, buy("ann", 1)).
			Watermark(100*second).
			End(), timed{remembering{[]state.Cell{count, family}, func(e *keyedOrder, _ lines) {
			family.Set(e, "a", 10*second)
			family.Set(e, "d", 40*second)
		}}, func(f *firing, out lines) {
			say(f, out)
			switch f.Tag {
			case "a":
				family.Set(f, "c", 30*second)
				family.Set(f, "behind", 5*second)
				family.Clear(f, "d")
			case "c":
				family.Set(f, "e", 30*second) // the same time as the timer that is firing
			}
		}})
	}, unfired(2, everything,
		"1. ann t/a at 10s, emits at 10s",
		"2. ann t/behind at 5s, emits at 10s",
		"3. ann t/c at 30s, emits at 30s",
		"4. ann t/e at 30s, emits at 30s"))
}

func TestTimersBelongToTheirWindows(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		timer := state.NewEventTimer("timer")
		return transforms.ParDoKeyed(byMinute(orderScript(p).
			Add(1*second, buy("ann", 50)).
			Add(61*second, buy("ann", 70)).
			Watermark(65*second).
			Watermark(75*second).
			End(), 20*time.Second), timed{remembering{[]state.Cell{timer}, func(e *keyedOrder, _ lines) {
			timer.Set(e, model.Timestamp(e.Value)*second)
		}}, func(f *firing, out lines) {
			emitFiring(f, out)
			if f.At == 50*second {
				timer.Set(f, 75*second) // within the allowed lateness
			}
		}})
	},
		unfired(3, firstMinute, "ann timer at 50s, emits at 50s"),
		unfired(4, firstMinute, "ann timer at 75s, emits at 59.999999s"),
		unfired(4, fromTo(60, 120), "ann timer at 70s, emits at 70s"))
}

// A timer that reschedules itself keeps firing until its window ends.
func TestLoopingTimerOfAWindow(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		tick := state.NewEventTimer("tick")
		return transforms.ParDoKeyed(byMinute(orderScript(p).Add(5*second, buy("ann", 1)).End(), 0),
			timed{remembering{[]state.Cell{tick}, func(e *keyedOrder, _ lines) {
				tick.Set(e, 20*second)
			}}, func(f *firing, out lines) {
				out.Emit(at(f.At))
				if next := f.At.Add(15 * time.Second); next < state.Expiry(f) {
					tick.Set(f, next)
				}
			}})
	}, unfired(2, firstMinute, "20s", "35s", "50s"))
}

// In the global window, a timer that reschedules itself keeps firing after the input ends, as long as its key has an
// element or another timer with a later timestamp.
func TestLoopingTimerOfTheGlobalWindow(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		tick, alarm := state.NewEventTimer("tick"), state.NewEventTimer("alarm")
		return transforms.ParDoKeyed(orderScript(p).
			Add(5*second, buy("ann", 1), buy("bob", 1), buy("cid", 2)).
			Add(50*second, buy("ann", 0)).
			Watermark(25*second).
			End(), timed{remembering{[]state.Cell{tick, alarm}, func(e *keyedOrder, _ lines) {
			if e.Value > 0 {
				tick.Set(e, 20*second)
			}
			if e.Value > 1 {
				alarm.Set(e, 45*second)
			}
		}}, func(f *firing, out lines) {
			out.Emit(fmt.Sprintf("%s %s %s", f.Key, f.Timer, at(f.At)))
			if next := f.At.Add(10 * time.Second); f.Timer == "tick" && next < state.Expiry(f) {
				tick.Set(f, next)
			}
		}})
	},
		unfired(3, everything, "ann tick 20s", "bob tick 20s", "cid tick 20s"),
		unfired(4, everything,
			"ann tick 30s", "ann tick 40s", "ann tick 50s", // repeats until ann's last element
			"bob tick 30s",                                   // only the timer that was already set fires
			"cid tick 30s", "cid tick 40s", "cid alarm 45s")) // repeats until cid's last other timer
}

func TestProcessingTimers(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		soon := state.NewProcessingTimer("soon")
		family := state.NewProcessingTimerFamily("family")
		return transforms.ParDoKeyed(byMinute(orderScript(p).
			Add(1*second, buy("ann", 1)).
			Elapse(4*time.Second).
			Elapse(1*time.Second).
			Watermark(30*second).
			Elapse(5*time.Second).
			Add(2*second, buy("ann", 2)). // moves the timer
			Elapse(5*time.Second).
			Watermark(60*second). // the window is over, so the timer never fires
			Elapse(5*time.Second).
			End(), 0), whole{timed{remembering{[]state.Cell{soon, family}, func(e *keyedOrder, _ lines) {
			soon.SetAfter(e, 10*time.Second)
			family.Set(e, "x", state.Now(e).Add(10*time.Second))
			if e.Value == 1 {
				family.SetAfter(e, "y", 5*time.Second)
				family.SetAfter(e, "now", 0)
				family.SetAfter(e, "no", time.Second)
				family.Clear(e, "no")
			} else {
				family.Clear(e, "x")
				soon.SetAfter(e, 20*time.Second)
			}
		}}, emitFiring}, func(f *firing, out lines) { out.Emit("expired " + f.Key) }})
	},
		unfired(1, firstMinute, "ann family/now at 0s, emits at 1s"),
		unfired(3, firstMinute, "ann family/y at 5s, emits at 1s"),
		unfired(5, firstMinute, "ann soon at 10s, emits at 30s", "ann family/x at 10s, emits at 30s"),
		unfired(8, firstMinute, "expired ann"))
}

// A timer with an output timestamp holds the watermark, which delays the windows of downstream aggregations.
func TestOutputTimestampHoldsTheWatermark(t *testing.T) {
	flush := state.NewEventTimer("flush")
	soon := state.NewProcessingTimer("soon")
	held := state.NewBag[int]("held")
	cells := []state.Cell{flush, soon, held}
	for name, tt := range map[string]struct {
		set  func(e *keyedOrder)
		want []streamtest.Pane[order]
	}{
		"no output timestamp": {
			func(e *keyedOrder) { flush.Set(e, 90*second) },
			[]streamtest.Pane[order]{streamtest.OnTime(fromTo(60, 120), buy("ann", 1)).AtStep(6)},
		},
		"event time": {
			func(e *keyedOrder) { flush.SetWithOutput(e, 90*second, e.Timestamp) },
			[]streamtest.Pane[order]{streamtest.OnTime(firstMinute, buy("ann", 1)).AtStep(5)},
		},
		"processing time": {
			func(e *keyedOrder) { soon.SetWithOutput(e, 5*second, e.Timestamp) },
			[]streamtest.Pane[order]{streamtest.OnTime(firstMinute, buy("ann", 1)).AtStep(4)},
		},
		"moved": {
			func(e *keyedOrder) {
				flush.SetWithOutput(e, 70*second, e.Timestamp)
				flush.SetWithOutput(e, 90*second, 61*second)
			},
			[]streamtest.Pane[order]{streamtest.OnTime(fromTo(60, 120), buy("ann", 1)).AtStep(6)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			batched := transforms.ParDoKeyed(orderScript(&p).
				Add(1*second, buy("ann", 1)).
				Watermark(60*second).
				Watermark(85*second).
				Elapse(5*time.Second).
				Watermark(95*second).
				End(), bufferingDoFn{cells, held, tt.set})
			// The timer is the only watermark hold.
			minutes := transforms.CombinePerKey(byMinute(batched, 0), transforms.Sum)
			streamtest.Collect(t, minutes).WantPanes(t, tt.want...)
		})
	}
}

// bufferingDoFn buffers elements until a timer fires.
type bufferingDoFn struct {
	cells []state.Cell
	held  state.Bag[int]
	set   func(*keyedOrder)
}

func (d bufferingDoFn) Cells() []state.Cell { return d.cells }

func (d bufferingDoFn) Process(_ context.Context, e *keyedOrder, _ transforms.Output[order]) error {
	d.held.Add(e, e.Value)
	d.set(e)
	return nil
}

func (d bufferingDoFn) OnTimer(_ context.Context, f *firing, out transforms.Output[order]) error {
	for v := range d.held.All(f) {
		out.Emit(buy(f.Key, v))
	}
	d.held.Clear(f)
	return nil
}

func (d bufferingDoFn) OnWindowExpiration(context.Context, *firing, transforms.Output[order]) error {
	return nil
}

// An element that is late for its window does not hold the watermark, because it would also be late for the next
// aggregation.
func TestLateElementsDoNotHoldTheWatermark(t *testing.T) {
	var p model.Pipeline
	flush := state.NewEventTimer("flush")
	held := state.NewBag[int]("held")
	batched := transforms.ParDoKeyed(byMinute(orderScript(&p).
		Watermark(70*second).
		Add(2*second, buy("late", 250)).
		Add(71*second, buy("early", 100)).
		Watermark(119*second).
		Watermark(130*second). // the window of "early" has ended
		Watermark(255*second).
		End(), 200*time.Second), bufferingDoFn{[]state.Cell{flush, held}, held, func(e *keyedOrder) {
		flush.SetWithOutput(e, model.Timestamp(e.Value)*second, e.Timestamp)
	}})
	streamtest.Collect(t, transforms.CombinePerKey(batched, transforms.Sum)).WantPanes(t,
		streamtest.OnTime(fromTo(60, 120), buy("early", 100)).AtStep(5),
		streamtest.Late(firstMinute, buy("late", 250)).AtStep(6))
}

// After the input ends, timers set by other timers still fire with their scheduled timestamps.
func TestTimersThatSetOthersAfterTheInput(t *testing.T) {
	for name, watermark := range map[string]model.Timestamp{"all at the end": 0, "the first before": 12 * second} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			steps := state.NewEventTimerFamily("step")
			out := streamtest.Capture(transforms.ParDoKeyed(orderScript(&p).Add(0, buy("ann", 1)).Watermark(watermark).End(),
				timed{remembering{[]state.Cell{steps}, func(e *keyedOrder, _ lines) {
					steps.Set(e, "a", 10*second)
				}}, func(f *firing, out lines) {
					out.Emit(formatFiring(f))
					if next := string(f.Tag[0] + 1); next < "e" {
						steps.Set(f, next, f.At.Add(10*time.Second))
					}
				}}))
			streamtest.Run(t, &p)
			out.Want(t, "ann step/a at 10s, emits at 10s", "ann step/b at 20s, emits at 20s", "ann step/c at 30s, emits at 30s", "ann step/d at 40s, emits at 40s")
		})
	}
}

// A timer may release its watermark hold or pass it to another timer. The hold is released with the last such timer.
func TestHoldsEnd(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		a, b := state.NewEventTimer("a"), state.NewEventTimer("b")
		held := transforms.ParDoKeyed(orderScript(p).
			Add(1*second, buy("ann", 1)).
			Watermark(20*second). // a fires, and sets b
			Watermark(30*second).
			Add(31*second, buy("ann", 2)). // clears b
			Watermark(31*second).
			End(), timed{remembering{[]state.Cell{a, b}, func(e *keyedOrder, out lines) {
			if e.Value == 1 {
				a.SetWithOutput(e, 15*second, e.Timestamp)
			} else {
				b.Clear(e)
			}
			out.Emit("word")
		}}, func(f *firing, _ lines) { b.SetWithOutput(f, 40*second, f.Timestamp) }})
		tens := transforms.Window(held, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}})
		return transforms.Map(transforms.Count(tens), func(c model.KV[string, int64]) string { return fmt.Sprint(c) })
	},
		streamtest.OnTime(fromTo(0, 10), "word: 1").AtStep(4),
		streamtest.OnTime(fromTo(30, 40), "word: 1").AtStep(6))
}
