package transforms_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A joinValue is an element of one of a join's inputs.
type joinValue struct {
	at    model.Timestamp
	key   string
	n     int
	right bool
}

// A joinScript holds random values for two inputs.
type joinScript struct {
	left, right orders
	came        []joinValue
}

// drawJoinScript draws values that lag the watermark by at most the given number of seconds.
func drawJoinScript(rt *rapid.T, p *model.Pipeline, late int) (s joinScript) {
	script := streamtest.NewScript(p)
	left, right := streamtest.Input[order](script, "left"), streamtest.Input[order](script, "right")
	watermark := model.Timestamp(0)
	for i := range rapid.IntRange(1, 25).Draw(rt, "steps") {
		v := joinValue{n: i, at: max(0, watermark+model.Timestamp(rapid.IntRange(-late, 25).Draw(rt, "at"))*second)}
		v.key, v.right = rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key"), rapid.Bool().Draw(rt, "right")
		switch {
		case rapid.IntRange(0, 5).Draw(rt, "kind") == 0:
			watermark = max(watermark, v.at)
			script.Watermark(watermark)
			continue
		case v.right:
			right.Add(v.at, buy(v.key, v.n))
		default:
			left.Add(v.at, buy(v.key, v.n))
		}
		s.came = append(s.came, v)
	}
	script.End()
	s.left, s.right = left.Collection(), right.Collection()
	return s
}

func drawJoinWindows(rt *rapid.T) model.WindowFn {
	return drawOne(rt, "windows", []model.WindowFn{windowing.Fixed{Size: 10 * time.Second}, windowing.Sliding{Size: 20 * time.Second, Every: 10 * time.Second}, windowing.Sessions{Gap: 5 * time.Second}})
}

// For any element order and windowing, the joins match nested loops over each window.
func TestJoinsInWindowsWithRandomScripts(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := drawJoinScript(rt, &p, 0)
		windows := drawJoinWindows(rt)
		within := func(c orders) orders { return transforms.Window(c, model.WindowingStrategy{Windows: windows}) }
		transform := rapid.SampledFrom([]string{"Join", "LeftJoin", "FullJoin"}).Draw(rt, "transform")
		joined := streamtest.Capture(joinedBy(transform, within(s.left), within(s.right)))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))

		var got []string
		for _, e := range joined.Elements() {
			got = append(got, fmt.Sprint(e.Window, " ", e.Value))
		}
		wantSameUnordered(rt, "results", got, joinedInLoops(transform, windows, s.came))
	})
}

// If a window fires several panes, each retracts the previous one. The final result matches the nested loops, including
// late values. An early pane never reports a value as unmatched.
func TestJoinsInSeveralPanesWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	again := triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := drawJoinScript(rt, &p, 40)
		strategy := model.WindowingStrategy{
			Windows: drawJoinWindows(rt), Lateness: time.Hour, Panes: model.Retracting,
			Trigger: drawOne(rt, "trigger", []model.Trigger{nil, triggers.Always{}, again, triggers.AfterWatermark{Early: again, Late: again}}),
		}
		transform := rapid.SampledFrom([]string{"Join", "LeftJoin", "FullJoin"}).Draw(rt, "transform")
		joined := streamtest.Capture(joinedBy(transform, transforms.Window(s.left, strategy), transforms.Window(s.right, strategy)))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))

		times := map[string]int{}
		for _, e := range joined.Elements() {
			text := fmt.Sprint(e.Window, " ", e.Value)
			if e.Pane.Timing == model.Early && strings.Contains(e.Value, "false") {
				rt.Fatalf("an early pane contains the unmatched result %q", text)
			}
			if !e.Pane.Retraction {
				times[text]++
			} else if times[text]--; times[text] < 0 {
				rt.Fatalf("%q was retracted before it was emitted", text)
			}
		}
		var got []string
		for text, n := range times {
			got = append(got, slices.Repeat([]string{text}, n)...)
		}
		wantSameUnordered(rt, "results", got, joinedInLoops(transform, strategy.Windows, s.came))
	})
}

func joinedBy(transform string, left, right orders) model.PCollection[string] {
	text := func(key string, a, b int, inA, inB bool) string { return fmt.Sprint(key, a, b, inA, inB) }
	switch transform {
	case "Join":
		return transforms.Join(left, right, func(key string, a, b int) string { return text(key, a, b, true, true) })
	case "LeftJoin":
		return transforms.LeftJoin(left, right, func(key string, a, b int, found bool) string { return text(key, a, b, true, found) })
	}
	return transforms.FullJoin(left, right, text)
}

// joinedInLoops is a reference implementation that joins the values in each window using nested loops.
func joinedInLoops(transform string, windows model.WindowFn, values []joinValue) (texts []string) {
	type group struct {
		key    string
		window model.Window
	}
	groups := map[group][]joinValue{}
	for _, v := range values {
		for _, w := range windows.AssignWindows(nil, v.at) {
			if _, merges := windows.(windowing.Sessions); merges {
				w = sessionOf(windows, values, v.key, w)
			}
			groups[group{v.key, w}] = append(groups[group{v.key, w}], v)
		}
	}
	for g, all := range groups {
		for _, v := range all {
			alone := true
			for _, other := range all {
				if other.right != v.right {
					alone = false
					if !v.right {
						texts = append(texts, fmt.Sprint(g.window, " ", fmt.Sprint(g.key, v.n, other.n, true, true)))
					}
				}
			}
			switch {
			case alone && !v.right && transform != "Join":
				texts = append(texts, fmt.Sprint(g.window, " ", fmt.Sprint(g.key, v.n, 0, true, false)))
			case alone && v.right && transform == "FullJoin":
				texts = append(texts, fmt.Sprint(g.window, " ", fmt.Sprint(g.key, 0, v.n, false, true)))
			}
		}
	}
	return texts
}

// sessionOf extends w until it includes all overlapping sessions of the key.
func sessionOf(sessions model.WindowFn, values []joinValue, key string, w model.Window) model.Window {
	for wider := true; wider; {
		wider = false
		for _, v := range values {
			if other := sessions.AssignWindows(nil, v.at)[0]; v.key == key && other.Overlaps(w) && w.Span(other) != w {
				w, wider = w.Span(other), true
			}
		}
	}
	return w
}
