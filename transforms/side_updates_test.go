package transforms_test

import (
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func TestEachPaneReplacesASingleton(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(0, "a"). // step 1: the side input has nothing yet
		Add(0, "b").
		Add(0, "c"). // step 5
		Add(0, "d").
		End()
	limits := streamtest.NewStream[int](&p).
		Watermark(0).
		Add(0, 7).  // step 4
		Add(10, 8). // step 6
		End()
	out := formatWithSideInput(words, transforms.AsSingleton(transforms.Window(limits, globalPanePerElement(model.Discarding))))
	streamtest.Collect(t, out).WantPanes(t,
		streamtest.Unfired(model.GlobalWindow, "a sees 7", "b sees 7").AtStep(4),
		streamtest.Unfired(model.GlobalWindow, "c sees 7").AtStep(5),
		streamtest.Unfired(model.GlobalWindow, "d sees 8").AtStep(7))
}

// Each pane contains the whole table, which is reloaded occasionally.
func TestEachPaneReplacesAMapWhole(t *testing.T) {
	table := model.WindowingStrategy{
		Windows: windowing.Global{},
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Minute}},
		Panes:   model.Discarding,
	}
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(0, "a").
		Watermark(0).
		Add(0, "b"). // step 5
		Add(0, "c").
		Add(0, "d"). // step 9
		End()
	rows := streamtest.NewStream[order](&p).
		Add(0, model.KVOf("ann", 1), model.KVOf("bob", 2)). // step 2
		Elapse(time.Minute).                                // step 4
		Add(0, model.KVOf("bob", 3)).                       // step 6
		Elapse(time.Minute).                                // step 8
		End()
	for _, tasks := range []int{1, 4} {
		side := streamtest.Capture(formatWithSideInput(words, transforms.AsMap(transforms.Window(rows, table))))
		streamtest.Run(t, &p, streamtest.Parallelism(tasks))
		side.WantPanes(t,
			streamtest.Unfired(model.GlobalWindow, "a sees map[ann:1 bob:2]").AtStep(4),
			streamtest.Unfired(model.GlobalWindow, "b sees map[ann:1 bob:2]").AtStep(5),
			streamtest.Unfired(model.GlobalWindow, "c sees map[ann:1 bob:2]").AtStep(7),
			streamtest.Unfired(model.GlobalWindow, "d sees map[bob:3]").AtStep(9))
	}
}

func TestAccumulatingPanesShowAllOfTheWindow(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Watermark(0).Add(0, "a").Add(0, "b").Add(0, "c").End()
	notes := streamtest.NewStream[string](&p).Add(0, "x").Add(0, "y").End()
	out := formatWithSideInput(words, transforms.AsIterable(transforms.Window(notes, globalPanePerElement(model.Accumulating))))
	streamtest.Collect(t, out).WantPanes(t,
		streamtest.Unfired(model.GlobalWindow, "a sees x").AtStep(3),
		streamtest.Unfired(model.GlobalWindow, "b sees x y").AtStep(5),
		streamtest.Unfired(model.GlobalWindow, "c sees x y").AtStep(7))
}

// counts emits a word's updated count after each occurrence.
func counts(words model.PCollection[string], s model.WindowingStrategy) model.PCollection[order] {
	return transforms.Map(transforms.Count(transforms.Window(words, s)), func(kv model.KV[string, int64]) order {
		return model.KVOf(kv.Key, int(kv.Value))
	})
}

func TestPaneOfAKeyReplacesTheOnesBefore(t *testing.T) {
	var p model.Pipeline
	main := streamtest.NewStream[string](&p).Watermark(0).Add(0, "1").Add(0, "2").Add(0, "3").End()
	words := streamtest.NewStream[string](&p).Add(0, "x").Add(0, "y", "x").End()
	for _, panes := range []model.PaneMode{model.Accumulating, model.Retracting} {
		c := counts(words, globalPanePerElement(panes))
		ofMap, ofMultimap := streamtest.Capture(formatWithSideInput(main, transforms.AsMap(c))), streamtest.Capture(formatWithSideInput(main, transforms.AsMultimap(c)))
		streamtest.Run(t, &p)
		ofMap.Want(t, "1 sees map[x:1]", "2 sees map[x:2 y:1]", "3 sees map[x:2 y:1]")
		ofMultimap.Want(t, "1 sees map[x:[1]]", "2 sees map[x:[2] y:[1]]", "3 sees map[x:[2] y:[1]]")
	}
}

func TestRetractionsRemoveFromAnIterable(t *testing.T) {
	var p model.Pipeline
	main := streamtest.NewStream[string](&p).Watermark(0).Add(0, "1").Add(0, "2").End()
	words := streamtest.NewStream[string](&p).Add(0, "x").Add(0, "y", "x").End()
	texts := transforms.Map(counts(words, globalPanePerElement(model.Retracting)), order.String)
	streamtest.Collect(t, formatWithSideInput(main, transforms.AsIterable(texts))).Want(t, "1 sees x: 1", "2 sees x: 2 y: 1")
}

// A deleted row is removed from a side input immediately, even though no watermark advances.
func TestADeletedRowLeavesASideInput(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	words, rows := streamtest.Input[string](s, "words"), streamtest.Input[upsert](s, "rows")
	rows.Add(0, set("ann", 1), set("bob", 2))
	words.Add(0, "1")
	rows.Add(0, deletionOf("ann"))
	words.Add(0, "2")
	s.End()
	streamtest.Collect(t, formatWithSideInput(words.Collection(), transforms.AsMap(transforms.UpsertTable(rows.Collection(), 0)))).Want(t,
		"1 sees map[ann:1 bob:2]", "2 sees map[bob:2]")
}

// A retraction without a replacement only removes its element.
func TestRetractionsWithoutReplacement(t *testing.T) {
	var p model.Pipeline
	main := streamtest.NewStream[string](&p).Watermark(0).Add(0, "1").Watermark(1).Watermark(2).Add(0, "3").End()
	words := streamtest.NewStream[string](&p).Add(0, "x").Add(0, "x").Watermark(1).End()
	once := transforms.Filter(counts(words, globalPanePerElement(model.Retracting)), func(o order) bool { return o.Value == 1 })
	captured := map[*streamtest.Captured[string]][]string{
		streamtest.Capture(formatWithSideInput(main, transforms.AsMap(once))):                                                   {"1 sees map[x:1]", "3 sees map[]"},
		streamtest.Capture(formatWithSideInput(main, transforms.AsMultimap(once))):                                              {"1 sees map[x:[1]]", "3 sees map[]"},
		streamtest.Capture(formatWithSideInput(main, transforms.AsSingletonOr(transforms.Values(once), 9))):                     {"1 sees 1", "3 sees 9"},
		streamtest.Capture(formatWithSideInput(main, transforms.AsIterable(transforms.Keys(once)))):                             {"1 sees x", "3 sees "},
		streamtest.Capture(formatWithSideInput(main, transforms.AsSingletonOr(rewindowGlobally(transforms.Values(once)), "9"))): {"1 sees 1", "3 sees 9"},
	}
	streamtest.Run(t, &p)
	for k, want := range captured {
		k.Want(t, want...)
	}
}

// rewindowGlobally assigns c to the global window, with a pane for each element.
func rewindowGlobally(c model.PCollection[int]) model.PCollection[string] {
	return transforms.Map(transforms.Window(c, globalPanePerElement(model.Retracting)), func(n int) string { return fmt.Sprint(n) })
}

func TestLateElementsOfTheSideInputJoinTheView(t *testing.T) {
	late := every(60)
	late.Lateness, late.Panes = time.Minute, model.Accumulating
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*sec, "a").
		Add(10*sec, "b"). // step 3
		Add(10*sec, "c"). // step 5
		Add(10*sec, "d"). // step 7
		Add(10*sec, "e"). // step 9
		Add(10*sec, "f").
		End()
	notes := streamtest.NewStream[string](&p).
		Add(10*sec, "on time").
		Watermark(60*sec). // step 4
		Add(20*sec, "late").
		Watermark(120*sec).
		Add(30*sec, "too late"). // step 10
		End()
	raw := streamtest.Capture(formatWithSideInput(transforms.Window(words, every(60)), transforms.AsIterable(transforms.Window(notes, late))))
	ones := transforms.Map(notes, func(string) int { return 1 })
	total := transforms.CombineGlobally(transforms.Window(ones, late), transforms.Sum)
	grouped := streamtest.Capture(formatWithSideInput(transforms.Window(words, every(60)), transforms.AsSingleton(total)))
	streamtest.Run(t, &p)
	raw.WantPanes(t,
		streamtest.Unfired(span(0, 60), "a sees on time", "b sees on time").AtStep(4),
		streamtest.Unfired(span(0, 60), "c sees on time").AtStep(5),
		streamtest.Unfired(span(0, 60), "d sees late on time").AtStep(7),
		streamtest.Unfired(span(0, 60), "e sees late on time").AtStep(9),
		streamtest.Unfired(span(0, 60), "f sees late on time").AtStep(11))
	raw.WantDropped(t, 1)
	grouped.Want(t, "a sees 1", "b sees 1", "c sees 1", "d sees 2", "e sees 2", "f sees 2")
	grouped.WantDropped(t, 1) // dropped by the combine
}

// A trigger that ignores the end of a window may not have fired yet when the window ends.
func TestWindowUnderATriggerThatDoesNotFireAtItsEnd(t *testing.T) {
	pairs := every(60)
	pairs.Trigger, pairs.Panes = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}, model.Discarding
	pairs.Lateness = time.Minute
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*sec, "a").
		Add(70*sec, "b").
		Add(130*sec, "c").
		End()
	notes := streamtest.NewStream[string](&p).
		Add(10*sec, "x").        // step 2
		Add(70*sec, "y1", "y2"). // step 4
		Watermark(60*sec).       // step 6
		Add(135*sec, "z").       // step 8
		Watermark(120*sec).      // step 9: the first window's allowed lateness ends
		Watermark(180*sec).      // step 10
		Add(140*sec, "late").    // step 11
		End()
	out := formatWithSideInput(transforms.Window(words, every(60)), transforms.AsIterable(transforms.Window(notes, pairs)))
	streamtest.Collect(t, out).WantPanes(t,
		streamtest.Unfired(span(60, 120), "b sees y1 y2").AtStep(4),
		streamtest.Unfired(span(0, 60), "a sees x").AtStep(9),
		streamtest.Unfired(span(120, 180), "c sees late z").AtStep(11))
}

func TestEarlyPanesMakeAWindowReady(t *testing.T) {
	early := every(60)
	early.Trigger, early.Panes = triggers.AfterWatermark{Early: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}}, model.Accumulating
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*sec, "a").
		Add(70*sec, "b").
		Add(20*sec, "c").
		End()
	amounts := streamtest.NewStream[int](&p).
		Add(10*sec, 1).       // step 2
		Add(20*sec, 2).       // step 4
		Watermark(120 * sec). // step 6
		End()
	sum := transforms.CombineGlobally(transforms.Window(amounts, early), transforms.Sum)
	out := formatWithSideInput(transforms.Window(words, every(60)), transforms.AsSingletonOr(sum, 9))
	streamtest.Collect(t, out).WantPanes(t,
		streamtest.Unfired(span(0, 60), "a sees 1").AtStep(2),
		streamtest.Unfired(span(0, 60), "c sees 3").AtStep(5),
		streamtest.Unfired(span(60, 120), "b sees 9").AtStep(6))
}

func TestGroupsOfOnTimePanesAreSeenTogether(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Add(0, "a").End()
	var amounts []order
	for i := range 5000 {
		amounts = append(amounts, model.KVOf(fmt.Sprint(i), i))
	}
	table := streamtest.NewStream[order](&p).Add(0, amounts...).Watermark(60 * sec).End()
	groups := transforms.GroupByKey(transforms.Window(table, every(60)))
	firsts := transforms.Map(groups, func(g model.KV[string, iter.Seq[int]]) order {
		for n := range g.Value {
			return model.KVOf(g.Key, n)
		}
		return order{}
	})
	out := transforms.MapWith(transforms.Window(words, every(60)), transforms.AsMap(firsts), func(_ string, m transforms.MapView[string, int]) int { return m.Len() })
	streamtest.Collect(t, out).Want(t, 5000)
}

func TestSideInputWindowsAreReleased(t *testing.T) {
	mainWindows := every(60)
	mainWindows.Lateness, mainWindows.Panes = 30*time.Second, model.Discarding
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*sec, "on time").
		Watermark(60*sec).
		Add(10*sec, "late").
		Watermark(90*sec). // step 7
		Add(10*sec, "too late").
		Add(60*sec, "next").
		End()
	notes := streamtest.NewStream[string](&p).
		Add(10*sec, "x").
		Watermark(60 * sec). // step 4
		Watermark(60 * sec).
		Watermark(120 * sec).
		End()
	global := streamtest.Capture(formatWithSideInput(transforms.Window(words, mainWindows), transforms.AsIterable(transforms.Create(&p, "ever"))))
	var late model.LateData[string]
	out := streamtest.Capture(transforms.MapWith(transforms.Window(words, mainWindows), transforms.AsIterable(transforms.Window(notes, every(60))), func(w string, s []string) string {
		return w + " sees " + formatSideInput(s)
	}, late.To()))
	dropped := streamtest.Capture(transforms.Map(late.Collection(), func(e model.LateElement[string]) string {
		return fmt.Sprintf("%s: %v at %d s", e.Value, e.Reason, e.Watermark/sec)
	}))
	streamtest.Run(t, &p)
	out.Want(t, "on time sees x", "late sees x", "next sees ")
	out.WantDropped(t, 1)
	dropped.Want(t, "too late: window expired at 90 s")
	global.Want(t, "on time sees ever", "late sees ever", "too late sees ever", "next sees ever")
}

// A side input window is retained as long as elements wait for it, however far the main input's watermark has advanced.
func TestElementsThatWaitKeepTheirSideWindow(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*sec, "a").
		Watermark(600*sec). // step 3
		Add(10*sec, "b").   // too late
		End()               // step 7
	notes := streamtest.NewStream[string](&p).
		Add(10*sec, "x").
		Watermark(0).
		Add(20*sec, "y").    // step 6
		Add(70*sec, "z").    // step 8: no main input element reads this window
		Watermark(60 * sec). // step 9
		End()
	out := streamtest.Capture(formatWithSideInput(transforms.Window(words, every(60)), transforms.AsIterable(transforms.Window(notes, every(60)))))
	streamtest.Run(t, &p)
	out.WantPanes(t, streamtest.Unfired(span(0, 60), "a sees x y").AtStep(9))
	out.WantDropped(t, 1)
}

// A row's pane numbering restarts when the row is deleted and reinserted.
func TestAMapOfALogHasARowThatComesBack(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	words, rows := streamtest.Input[string](s, "words"), streamtest.Input[upsert](s, "rows")
	rows.Add(0, set("ann", 1))
	rows.Add(0, set("ann", 2))
	words.Add(0, "1")
	rows.Add(0, deletionOf("ann"))
	rows.Add(0, set("ann", 3))
	words.Add(0, "2")
	rows.Add(0, deletionOf("ann"))
	rows.Add(0, set("ann", 4))
	words.Add(0, "3")
	s.End()
	log := transforms.Changes(transforms.UpsertTable(rows.Collection(), time.Hour))
	there := transforms.Filter(log, func(c transforms.Change[order]) bool { return c.Kind != transforms.Delete })
	latest := transforms.Map(there, func(c transforms.Change[order]) order { return c.New })
	streamtest.Collect(t, formatWithSideInput(words.Collection(), transforms.AsMap(latest))).Want(t, "1 sees map[ann:2]", "2 sees map[ann:3]", "3 sees map[ann:4]")
}

// Each pane replaces the previous one, but the elements within a pane do not replace each other.
func TestASingletonOfAPaneWithTwoElementsIsAnError(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	words, amounts := streamtest.Input[string](s, "words"), streamtest.Input[int](s, "amounts")
	amounts.Add(0, 1)
	words.Add(0, "1")
	s.End()
	sums := transforms.CombineGlobally(transforms.Window(amounts.Collection(), globalPanePerElement(model.Accumulating)), transforms.Sum)
	twice := transforms.FlatMap(sums, func(n int) iter.Seq[int] { return slices.Values([]int{n, n}) })
	formatWithSideInput(words.Collection(), transforms.AsSingleton(twice))
	streamtest.WantError(t, &p, "the window has 2 elements")
}

// The words must be processed before either input ends.
func TestResultsAfterALogMakeASideInputReady(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	words, rows := streamtest.Input[string](s, "words"), streamtest.Input[order](s, "rows")
	rows.Add(10*second, buy("ann", 1))
	rows.Add(20*second, buy("ann", 5))
	s.Watermark(100 * second)
	words.Add(100*second, "w") // step 4
	s.Watermark(200 * second)
	s.End()
	log := transforms.Map(transforms.Changes(transforms.Table(rows.Collection())), func(c transforms.Change[order]) order { return c.New })
	pattern := transforms.Pattern[int]{Within: time.Hour, Steps: []transforms.Step[int]{{Name: "low"}, {Name: "high", Next: true}}}
	matches := transforms.MatchPattern(log, pattern, func(k string, m transforms.Match[int]) order { return buy(k, m.Last("high")) })
	alarm := state.NewEventTimer("alarm")
	alarms := transforms.ParDoKeyed(log, timed{remembering{[]state.Cell{alarm}, func(e *keyedOrder, _ lines) { alarm.Set(e, 50*second) }}, emitFiring})
	byPattern := streamtest.Capture(formatWithSideInput(words.Collection(), transforms.AsMultimap(matches)))
	byTimer := streamtest.Capture(formatWithSideInput(words.Collection(), transforms.AsSingleton(alarms)))
	streamtest.Run(t, &p)
	byPattern.WantPanes(t, streamtest.Unfired(model.GlobalWindow, "w sees map[ann:[5]]").AtStep(4))
	byTimer.WantPanes(t, streamtest.Unfired(model.GlobalWindow, "w sees ann alarm at 50s, emits at 50s").AtStep(4))
}

// The two timers fire one after the other, and their output is not part of a pane. The main input element must see both
// results.
func TestResultsWithoutAPaneWaitForTheEnd(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	words, rows := streamtest.Input[string](s, "words"), streamtest.Input[order](s, "rows").Bounded()
	rows.Add(10*second, buy("ann", 50), buy("bob", 150))
	words.Add(0, "w")
	s.Watermark(100 * second)
	s.Watermark(200 * second)
	s.End()
	log := transforms.Map(transforms.Changes(transforms.Table(rows.Collection())), func(c transforms.Change[order]) order { return c.New })
	alarm := state.NewEventTimer("alarm")
	alarms := transforms.ParDoKeyed(log, timed{remembering{[]state.Cell{alarm}, func(e *keyedOrder, _ lines) { alarm.Set(e, model.Timestamp(e.Value)*second) }}, emitFiring})
	byText := transforms.AsMap(transforms.KeyBy(alarms, func(text string) string { return text[:3] }))
	streamtest.Collect(t, transforms.MapWith(words.Collection(), byText, func(_ string, m transforms.MapView[string, string]) int { return m.Len() })).Want(t, 2)
}
