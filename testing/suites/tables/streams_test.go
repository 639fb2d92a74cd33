package tables

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	tr "github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// randomStream returns n values of one key, two per microsecond, of which some are late by up to lateness. It also
// returns the values as rows keyed by their timestamps.
func randomStream(p *model.Pipeline, r *rand.Rand, n, lateness int64) (_ rows, timed []row) {
	script := streamtest.NewStream[row](p)
	for i := range n {
		e := model.KVOf(i/2+r.Int64N(5), r.Int64N(1e6))
		if r.IntN(10) == 0 {
			e.Key = max(0, e.Key-r.Int64N(lateness+1))
		}
		if script.Add(model.Timestamp(e.Key), model.KVOf(int64(0), e.Value)); r.IntN(3) == 0 {
			script.Watermark(model.Timestamp(i / 2))
		}
		timed = append(timed, e)
	}
	return script.End(), timed
}

// CombineOver agrees with a loop over all elements when frames have many blocks.
func TestCombineOverLargeFrames(t *testing.T) {
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		size, lateness, windowed := 20+r.Int64N(500), []int64{0, 10, 100}[seed%3], seed%2 == 0
		frame := tr.Preceding{Time: time.Duration(size) * time.Microsecond, Lateness: time.Duration(lateness) * time.Microsecond}
		if windowed {
			frame.Time, frame.Window = 0, windowing.Fixed{Size: frame.Time}
		}
		var p model.Pipeline
		in, timed := randomStream(&p, r, 2000, lateness)
		want := map[row]int{}
		for _, e := range timed {
			var sum int64
			for _, o := range timed {
				if o.Key <= e.Key && o.Key >= e.Key-size && (!windowed || o.Key/size == e.Key/size) {
					sum += o.Value
				}
			}
			want[model.KVOf(e.Value, sum)]++
		}
		floats := tr.Map(in, func(r row) model.KV[int64, float64] { return model.KVOf(r.Key, float64(r.Value)) })
		noInverse := func() model.Combiner[int64, int64, int64] {
			return struct {
				model.Combiner[int64, int64, int64]
			}{tr.Sum[int64]()}
		}
		results := []*streamtest.Captured[row]{
			sums(tr.CombineOver(in, frame, tr.Sum)), sums(tr.CombineOver(in, frame, noInverse)), sums(tr.CombineOver(floats, frame, tr.Sum)),
		}
		streamtest.Run(t, &p)
		for i, result := range results {
			got := map[row]int{}
			for _, e := range result.Elements() {
				if got[e.Value]++; e.Pane.Retraction {
					got[e.Value] -= 2
				}
			}
			if maps.DeleteFunc(got, func(_ row, n int) bool { return n == 0 }); !maps.Equal(got, want) {
				t.Errorf("seed %d: combiner %d has wrong results over %+v", seed, i, frame)
			}
		}
	}
}

// Elements that arrive far out of order wait in a queue. They leave it by timestamp, and then in their order of arrival.
func TestCombineOverWithShuffledInput(t *testing.T) {
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 0))
		var p model.Pipeline
		script := streamtest.NewStream[row](&p)
		var timed []row
		for i := range int64(3000) {
			at := i/4 + r.Int64N(300)
			if seed%3 == 0 { // descending runs
				at = i/1000*250 + 600 - i%1000/3
			}
			script.Add(model.Timestamp(at), model.KVOf(int64(0), i))
			if r.IntN(20) == 0 {
				script.Watermark(model.Timestamp(i / 4))
			}
			timed = append(timed, model.KVOf(at, i))
		}
		result := sums(tr.CombineOver(script.End(), tr.Preceding{Time: 50 * time.Microsecond}, tr.Max))
		streamtest.Run(t, &p)

		slices.SortStableFunc(timed, func(a, b row) int { return cmp.Compare(a.Key, b.Key) })
		var got, want []row
		for _, e := range timed {
			var largest int64
			for _, o := range timed {
				if o.Key <= e.Key && o.Key >= e.Key-50 {
					largest = max(largest, o.Value)
				}
			}
			want = append(want, model.KVOf(e.Value, largest))
		}
		for _, e := range result.Elements() {
			got = append(got, e.Value)
		}
		if !slices.Equal(got, want) {
			t.Errorf("seed %d: wrong results, or a wrong order", seed)
		}
	}
}

func sums[N tr.Number](c model.PCollection[model.KV[int64, tr.Pair[N, N]]]) *streamtest.Captured[row] {
	return streamtest.Capture(tr.Map(c, func(r model.KV[int64, tr.Pair[N, N]]) row { return model.KVOf(int64(r.Value.A), int64(r.Value.B)) }))
}

// Predicates that always read the partial match are called for every one. Those that do not must find the same matches.
func TestMatchPatternWithManyPartialMatches(t *testing.T) {
	matches := 0
	seeds := thorough.Size(40, 200)
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		var p model.Pipeline
		in, _ := randomStream(&p, r, 500, 0)
		var steps [2][]tr.Step[int64]
		for i := range 2 + r.IntN(3) {
			s := []tr.Step[int64]{{}, {}, {}, {Min: 2}, {Max: 1}, {Min: 1, Max: 3}, {Next: true}, {Not: i > 0}}[r.IntN(8)]
			oneIn, rises := 2+r.Int64N(int64(3+40*i)), r.IntN(4) == 0
			where := func(v int64, m tr.Match[int64]) bool { return v>>i%oneIn == 0 && (!rises || v > m.Last("0")) }
			s.Name, s.Where = fmt.Sprint(i), where
			steps[0] = append(steps[0], s)
			s.Where = func(v int64, m tr.Match[int64]) bool { return m.Len("0") >= 0 && where(v, m) }
			steps[1] = append(steps[1], s)
		}
		var results [2]*streamtest.Captured[string]
		pattern := tr.Pattern[int64]{Within: time.Duration(10+r.IntN(60)) * time.Microsecond, Overlapping: seed%2 == 0, Ties: cmp.Compare[int64]}
		for i := range results {
			pattern.Steps = steps[i]
			results[i] = streamtest.Capture(tr.MatchPattern(in, pattern, func(_ int64, m tr.Match[int64]) string {
				text := fmt.Sprint(m.Timestamp)
				for _, s := range steps[i] {
					text += fmt.Sprint(maps.Collect(m.All(s.Name)), m.Len(s.Name))
				}
				return text
			}))
		}
		streamtest.Run(t, &p)
		matches += len(results[1].Elements())
		if got, want := results[0].Elements(), results[1].Elements(); !slices.Equal(got, want) {
			t.Errorf("seed %d:\n got %v\nwant %v", seed, got, want)
		}
	}
	if matches < 5*seeds {
		t.Errorf("only %d matches were compared", matches)
	}
}
