package tables

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func TestLatestRowOfLargeKeysIsTheLastOneChanged(t *testing.T) {
	for seed, s := range []shape{{60, 1, 5}, {300, 2, 900}} {
		var p model.Pipeline
		r, in := rand.New(rand.NewPCG(uint64(seed), 6)), streamtest.NewStream[upsert](&p)
		var table plainTable
		var want [][]row
		for step := range int(7 * s.ids) {
			change := s.draw(r, step)
			in.Add(model.Timestamp(step), change)
			table.apply(change)
			var latest []row
			for _, r := range slices.Backward(table.grouped()) {
				if !slices.ContainsFunc(latest, func(l row) bool { return l.Key == r.Key }) {
					latest = append(latest, r)
				}
			}
			want = append(want, latest)
		}
		got := streamtest.Capture(transforms.LatestRow(byGroup(in.End())))
		streamtest.Run(t, &p, streamtest.Parallelism(1))
		wantAfterEachStep(t, got.Elements(), want)
	}
}

// byValue joins each left row with the right rows whose key is its value.
func byValue(left, right rows) rows {
	return transforms.LeftJoinByForeignKey(left, right, func(_, v int64) int64 { return v }, func(_, a, b int64, found bool) int64 { return a*groupSize + orAbsent(b, found) })
}

func TestAForeignKeyJoinWithASharedLeftKeyAgreesWithNestedLoops(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	inputs := [2]*streamtest.Stream[upsert]{streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")}
	r, shapes := rand.New(rand.NewPCG(1, 7)), [2]shape{{120, 1, 40}, {30, 40, 9}}
	var tables [2]plainTable
	var want [][]row
	for step := range 1100 {
		side := r.IntN(4) / 3
		change := shapes[side].draw(r, step)
		inputs[side].Add(model.Timestamp(step), change)
		tables[side].apply(change)
		var results []row
		for _, a := range tables[0].grouped() {
			before := len(results)
			for _, b := range tables[1].grouped() {
				if b.Key == a.Value {
					results = append(results, paired(a.Key, a.Value, b.Value))
				}
			}
			if len(results) == before {
				results = append(results, paired(a.Key, a.Value, absent))
			}
		}
		want = append(want, results)
	}
	script.End()
	got := streamtest.Capture(byValue(byGroup(inputs[0].Collection()), byGroup(inputs[1].Collection())))
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	wantAfterEachStep(t, got.Elements(), want)
}

// In the sessions, a row's value is its time, so retractions shrink and split sessions and insertions merge them.
func sessionMaxima(c rows, gap time.Duration) rows {
	timed := transforms.WithTimestamps(c, func(r row) model.Timestamp { return model.Timestamp(1e6 + r.Value) })
	return transforms.CombinePerKey(transforms.Window(timed, model.WindowingStrategy{Windows: windowing.Sessions{Gap: gap}, Trigger: triggers.Always{}, Panes: model.Retracting}), transforms.Max)
}

func TestAggregatesOfLargeSessionsAgreeWithAFold(t *testing.T) {
	const gap = 14
	var p model.Pipeline
	r, in, s := rand.New(rand.NewPCG(1, 8)), streamtest.NewStream[upsert](&p), shape{400, 1, 900}
	var table plainTable
	var want [][]row
	for step := range int(7 * s.ids) {
		change := s.draw(r, step)
		in.Add(model.Timestamp(step), change)
		table.apply(change)
		var maxima []row
		all := sorted(table.grouped())
		for i, r := range all {
			if i+1 == len(all) || all[i+1].Value-r.Value >= gap {
				maxima = append(maxima, r)
			}
		}
		want = append(want, maxima)
	}
	got := streamtest.Capture(sessionMaxima(byGroup(in.End()), gap*time.Microsecond))
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	wantAfterEachStep(t, got.Elements(), want)
}

func TestLargeKeysSurviveCrashesAndSpilling(t *testing.T) {
	simulate.Run(t, func(p *model.Pipeline) {
		large := randomTable(p, shape{100, 1, 30}, 450, 3)
		simulate.Output(transforms.LatestRow(large), simulate.Rows)
		simulate.Output(byValue(large, randomTable(p, shape{20, 30, 9}, 40, 4)), simulate.Rows)
		simulate.Output(sessionMaxima(randomTable(p, shape{150, 1, 900}, 400, 5), 40*time.Microsecond), simulate.Rows)
	}, simulate.Seeds(thorough.Size(2, 10)))
}

// Loading the right side is cheap, so the changes of the left row arrive in full batches.
func TestAJoinDoesNotHoldThePairsOfAWholeBatch(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large state")
	const partners, changes = 20_000, 100
	var p model.Pipeline
	var input []upsert
	for i := range int64(partners + changes) {
		input = append(input, model.KVOf(min(i, partners), new(i)))
	}
	table := transforms.UpsertTable(transforms.Create(&p, input...), 0)
	side := func(left bool) rows {
		return keyedBy(transforms.Filter(table, func(r row) bool { return r.Key == partners == left }), 1)
	}
	var inFlight, most atomic.Int64
	pairs := transforms.Map(transforms.Join(side(true), side(false), paired), func(r row) row {
		most.Store(max(most.Load(), inFlight.Add(1)))
		return r
	})
	transforms.ForEachElement(transforms.Reshuffle(pairs), func(context.Context, model.Element[row]) error { inFlight.Add(-1); return nil }, model.WithRetractions())
	if _, err := (direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler)}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	if n, limit := most.Load(), int64(2*partners*changes/4); n > limit {
		t.Errorf("%d pairs were in flight; want at most %d", n, limit)
	}
}

// unsliced hides the type of a WindowFn, so that each element is sent to each of its windows.
type unsliced struct{ windowing.Sliding }

func TestSlicesDoNotChangeTheEarlyPanesOfSlidingWindows(t *testing.T) {
	delay := triggers.AfterProcessingTime{Delay: 3 * time.Second}
	for i, s := range []model.WindowingStrategy{
		{Trigger: triggers.AfterWatermark{Early: delay, Late: triggers.Always{}}, Panes: model.Accumulating},
		{Trigger: triggers.AfterWatermark{Early: delay}, Panes: model.Discarding},
		{Trigger: triggers.Repeatedly{Trigger: delay}, Panes: model.Retracting},
		{Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: 7}}, Panes: model.Accumulating},
		{Panes: model.Retracting},
	} {
		for _, fn := range []windowing.Sliding{{Size: 20 * time.Second, Every: time.Second}, {Size: 13 * time.Second, Every: 3 * time.Second, Offset: time.Second}} {
			t.Run(fmt.Sprint(s.Trigger, fn), func(t *testing.T) {
				var p model.Pipeline
				r, in := rand.New(rand.NewPCG(uint64(i), 9)), streamtest.NewStream[row](&p)
				for now := int64(100e6); now < 500e6; now += r.Int64N(20e6) {
					var batch []row
					for range 1 + r.IntN(40) {
						batch = append(batch, model.KVOf(r.Int64N(3), now-12e6+r.Int64N(1+r.Int64N(90e6))))
					}
					in.Add(model.Timestamp(now-12e6), batch...).Watermark(model.Timestamp(now - 12e6)).Elapse(time.Second)
				}
				timed := transforms.WithTimestamps(in.End(), func(r row) model.Timestamp { return model.Timestamp(r.Value - 9e6*r.Key) })
				capture := func(fn model.WindowFn) *streamtest.Captured[row] {
					s.Windows, s.Lateness, s.MayFinish = fn, 4*time.Second, true
					return streamtest.Capture(transforms.CombinePerKey(transforms.Window(timed, s), transforms.Sum))
				}
				got, want := capture(fn), capture(unsliced{fn})
				streamtest.Run(t, &p)
				count := map[streamtest.Fired[row]]int{}
				for _, e := range want.Elements() {
					count[e]++
				}
				for _, e := range got.Elements() {
					if count[e]--; count[e] < 0 {
						t.Fatalf("unexpected pane %+v", e)
					}
				}
				if got, want := len(got.Elements()), len(want.Elements()); got != want || want < 100 {
					t.Errorf("%d panes; want %d", got, want)
				}
			})
		}
	}
}

func TestSlidingWindowsWithEarlyPanesSurviveCrashesAndSpilling(t *testing.T) {
	simulate.Run(t, func(p *model.Pipeline) {
		var events []simulate.Timed[row]
		for i := range int64(150) {
			events = append(events, simulate.At(model.Timestamp(i*3e5), model.KVOf(i%4, i)))
		}
		w := model.WindowingStrategy{Windows: windowing.Sliding{Size: 10 * time.Second, Every: time.Second},
			Trigger: triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: time.Millisecond}}, Panes: model.Retracting}
		simulate.Output(transforms.CombinePerKey(transforms.Window(transforms.Read(p, simulate.Stream[row]{Events: events}), w), transforms.Sum), simulate.Rows)
	}, simulate.Seeds(thorough.Size(2, 10)))
}

func keyedBy(table rows, keys int64) rows {
	return transforms.Map(table, func(r row) row { return model.KVOf(r.Key%keys, r.Value) })
}
