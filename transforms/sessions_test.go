package transforms_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Ann logs out, and returns within half an hour.
func ExampleGroupIntoSessions() {
	var p model.Pipeline
	pages := streamtest.NewStream[model.KV[string, string]](&p).
		Add(0, model.KVOf("ann", "home")).
		Add(120*second, model.KVOf("ann", "logout")).
		Add(60*second, model.KVOf("ann", "shoes")).
		Add(180*second, model.KVOf("ann", "home")).
		End()

	visits := transforms.GroupIntoSessions(pages, 30*time.Minute, func(page string) bool { return page == "logout" })
	transforms.ForEach(visits, func(v model.KV[string, transforms.Session[string]]) {
		fmt.Println(v.Key, v.Value.Values, v.Value.Last.Sub(v.Value.First))
	})
	runExample(&p)
	// Output:
	// ann [home shoes logout] 2m0s
	// ann [home] 0s
}

// A zero ends a session.
func isZero(n int) bool { return n == 0 }

// sessionsOf groups c into sessions and formats them as text.
func sessionsOf(c orders, gap time.Duration, opts ...model.Option) model.PCollection[string] {
	return transforms.Map(transforms.GroupIntoSessions(c, gap, isZero, opts...), func(s model.KV[string, transforms.Session[int]]) string {
		return fmt.Sprintf("%s %d %d to %d", s.Key, s.Value.Values, s.Value.First/second, s.Value.Last/second)
	})
}

func TestLateValuesOfSessions(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	s := orderScript(&p).
		Add(12*second, buy("a", 1)).
		Add(20*second, buy("a", 0)).
		Add(22*second, buy("a", 2)).
		Watermark(30*second).        // the first session is emitted
		Add(19*second, buy("a", 3)). // belongs to the session that was already emitted
		Add(21*second, buy("a", 4)).
		Add(24*second, buy("a", 0)). // late, and ends the second session
		Add(25*second, buy("a", 5)).
		Watermark(35*second).
		Add(25*second, buy("a", 6)). // ten seconds late
		Add(36*second, buy("a", 7)).
		End()
	got := streamtest.Capture(sessionsOf(s, 10*time.Second, late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Replay(t, &p, func(t testing.TB) {
		got.Want(t, "a [1 0] 12 to 20", "a [4 2 0] 21 to 24", "a [5] 25 to 25", "a [7] 36 to 36")
		dropped.WantDropped(t, streamtest.TooLate(buy("a", 3), buy("a", 6)))
	})
}

// A value is behind the watermark by more than the gap, but its session started earlier and is still open.
func TestALateValueOfALongSessionCounts(t *testing.T) {
	var p model.Pipeline
	s := orderScript(&p).
		Add(20*second, buy("a", 1)).
		Add(28*second, buy("a", 2)).
		Watermark(35*second).
		Add(21*second, buy("a", 3)).
		Add(19*second, buy("a", 4)). // before the session
		End()
	got := streamtest.Capture(sessionsOf(s, 10*time.Second))
	streamtest.Replay(t, &p, func(t testing.TB) {
		got.Want(t, "a [1 3 2] 20 to 28")
		got.WantDropped(t, 1)
	})
}

// The session ended by the value at 100 s has been emitted. Its late values do not join the next session, however long
// that session lasts.
func TestValuesOfAnEndedSessionStayOutOfTheNext(t *testing.T) {
	var p model.Pipeline
	s := orderScript(&p).
		Add(100*second, buy("a", 0)).
		Watermark(105*second).
		Add(110*second, buy("a", 1)).
		Watermark(130*second).
		Add(135*second, buy("a", 2)).
		Watermark(137*second).
		Add(160*second, buy("a", 3)).
		Watermark(170*second).
		Add(95*second, buy("a", 4)).
		End()
	got := streamtest.Capture(sessionsOf(s, 30*time.Second))
	streamtest.Replay(t, &p, func(t testing.TB) {
		got.Want(t, "a [0] 100 to 100", "a [1 2 3] 110 to 160")
		got.WantDropped(t, 1)
	})
}

// The results of an aggregation in the global window have the maximum timestamp.
func TestSessionsOfValuesAtTheEndOfTime(t *testing.T) {
	for _, n := range []int{0, 1} { // a zero ends its session
		var p model.Pipeline
		sums := transforms.CombinePerKey(transforms.Create(&p, buy("a", n)), transforms.Sum)
		sessions := transforms.Map(transforms.GroupIntoSessions(sums, time.Hour, isZero), func(s model.KV[string, transforms.Session[int]]) batch {
			return batchOf(s.Key, s.Value.Values...)
		})
		streamtest.Collect(t, sessions).WantPanes(t, streamtest.Unfired(everything, batchOf("a", n)).Stamped(everything.MaxTimestamp()))
	}
}

func TestSessionsNeedEventTime(t *testing.T) {
	var p model.Pipeline
	streamtest.Capture(sessionsOf(transforms.Create(&p, buy("a", 1)), time.Hour))
	streamtest.WantError(t, &p, "element has no event time")
}

// The sessions match a naive reference implementation, including late values. No session is late for the one-second
// window that contains its timestamp.
func TestSessionsWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := orderScript(&p)
		gap := rapid.IntRange(1, 12).Draw(rt, "gap")
		want := sessionList{gap: model.Timestamp(gap) * second, of: map[string]*waitingValues{"a": {ended: -1}, "b": {ended: -1}}}
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			at := max(0, want.watermark+model.Timestamp(rapid.IntRange(-30, 25).Draw(rt, "at"))*second)
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				script.Watermark(max(want.watermark, at))
				want.advance(max(want.watermark, at))
				continue
			}
			key, n := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key"), rapid.IntRange(0, 4).Draw(rt, "value")
			script.Add(at, buy(key, n))
			want.add(key, timedValue{at, float64(n)})
		}
		want.advance(model.MaxTimestamp)
		var late model.LateData[order]
		sessions := sessionsOf(script.End(), time.Duration(gap)*time.Second, late.To())
		dropped := streamtest.Capture(late.Collection())
		got := streamtest.Capture(sessions)
		each := transforms.Window(sessions, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
		counted := streamtest.Capture(transforms.CombineGlobally(each, transforms.Counting))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		var texts []string
		for _, e := range got.Elements() {
			texts = append(texts, e.Value)
		}
		slices.Sort(texts)
		slices.Sort(want.texts)
		if !slices.Equal(texts, want.texts) {
			rt.Fatalf("got %q, want %q", texts, want.texts)
		}
		if n := len(dropped.Elements()); n != want.dropped {
			rt.Fatalf("%d values were dropped, want %d", n, want.dropped)
		}
		inTime := int64(0)
		for _, e := range counted.Elements() {
			inTime += e.Value
		}
		if inTime != int64(len(texts)) {
			rt.Fatalf("of %d sessions, %d were on time", len(texts), inTime)
		}
	})
}

// A sessionList is a reference implementation of GroupIntoSessions. It re-sorts all values of a key each time.
type sessionList struct {
	gap, watermark model.Timestamp
	of             map[string]*waitingValues
	texts          []string
	dropped        int
}

type waitingValues struct {
	values []timedValue
	ended  model.Timestamp // the end of the last emitted session that was closed by a zero value
}

func (l *sessionList) add(key string, v timedValue) {
	w := l.of[key]
	begun := slices.ContainsFunc(w.values, func(u timedValue) bool { return u.at <= v.at })
	if v.at <= w.ended || !begun && v.at+l.gap <= l.watermark {
		l.dropped++
		return
	}
	w.values = append(w.values, v)
	slices.SortStableFunc(w.values, func(a, b timedValue) int { return int(a.at - b.at) })
	if v.v == 0 && v.at < l.watermark {
		l.come(key, slices.IndexFunc(append(w.values, timedValue{at: model.MaxTimestamp}), func(u timedValue) bool { return u.at > v.at }), true)
	}
}

func (l *sessionList) advance(watermark model.Timestamp) {
	l.watermark = watermark
	for key, w := range l.of {
		for len(w.values) > 0 {
			n, ended := 1, w.values[0].v == 0
			for n < len(w.values) && (w.values[n].at == w.values[n-1].at || !ended && w.values[n].at < w.values[n-1].at+l.gap) {
				ended = ended || w.values[n].v == 0
				n++
			}
			last := w.values[n-1].at
			if ended && last >= watermark || !ended && last+l.gap > watermark {
				break
			}
			l.come(key, n, ended)
		}
	}
}

// come emits the key's first n values as a session.
func (l *sessionList) come(key string, n int, ended bool) {
	w := l.of[key]
	session := make([]int, n)
	for i := range session {
		session[i] = int(w.values[i].v)
	}
	last := w.values[n-1].at
	l.texts = append(l.texts, fmt.Sprintf("%s %d %d to %d", key, session, w.values[0].at/second, last/second))
	if w.values = slices.Clone(w.values[n:]); ended {
		w.ended = last
	}
}
