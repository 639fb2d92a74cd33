package direct_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// given is a WindowFn that always returns the same windows.
type given []model.Window

func (g given) AssignWindows(dst []model.Window, _ model.Timestamp) []model.Window {
	return append(dst, g...)
}
func (g given) AssignElementWindows(dst []model.Window, _ int, _ model.Timestamp) []model.Window {
	return append(dst, g...)
}
func (given) Validate() error { return nil }
func (given) String() string  { return "given" }

// timestampOnlyWindowFn wraps a WindowFn and hides its optional methods that inspect the element.
type timestampOnlyWindowFn struct{ model.WindowFn }

// An element would be lost if its window did not contain its timestamp, and counted twice if it were assigned to the
// same window twice. Both must be errors.
func TestWrongWindowsOfAWindowFnFailTheJob(t *testing.T) {
	good := model.Window{Start: -5, End: 5}
	shapes := map[string]struct {
		byElement bool
		behind    func(c model.PCollection[int])
	}{
		"lifted":             {false, counted},
		"grouped":            {false, func(c model.PCollection[int]) { transforms.GroupByKey(transforms.KeyBy(c, byUnits)) }},
		"upstream of a DoFn": {false, func(c model.PCollection[int]) { transforms.Write(c, &recordingSink{}) }},
		"by element":         {true, func(c model.PCollection[int]) { transforms.Write(c, &recordingSink{}) }},
	}
	for name, windows := range map[string]given{
		"does not contain it": {good, {Start: 1, End: 5}},
		"exceeds the range from model.MinTimestamp to model.MaxTimestamp": {{Start: 0, End: math.MaxInt64}},
		"is a duplicate": {good, {Start: 0, End: 5}, good},
	} {
		for where, shape := range shapes {
			t.Run(where+" "+name, func(t *testing.T) {
				var p model.Pipeline
				var fn model.WindowFn = timestampOnlyWindowFn{windows}
				if shape.byElement {
					fn = windows
				}
				src := &numbers{n: 1}
				shape.behind(transforms.Window(src.read(&p), model.WindowingStrategy{Windows: fn}))
				_, err := direct.Runner{Parallelism: 2}.Run(t.Context(), &p)
				if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "the WindowFn given (set at windows_test.go:") {
					t.Errorf("Run returned %v", err)
				}
			})
		}
	}
}

// faultyMergeWindowFn is a session WindowFn with a gap of ten that merges incorrectly. Its value names the kind of error.
type faultyMergeWindowFn string

const (
	less   faultyMergeWindowFn = "into less"
	empty  faultyMergeWindowFn = "into nothing"
	beyond faultyMergeWindowFn = "beyond time"
	apart  faultyMergeWindowFn = "not at all"
)

func (faultyMergeWindowFn) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, model.Window{Start: t, End: t + 10})
}

func (m faultyMergeWindowFn) MergeWindows(windows, into []model.Window) {
	for i, w := range windows {
		switch m {
		case less:
			into[i] = windows[len(windows)-1]
		case empty:
			into[i] = model.Window{}
		case beyond:
			into[i] = model.Window{Start: w.Start, End: math.MaxInt64}
		case apart:
			into[i] = w
		}
	}
}

func (faultyMergeWindowFn) Validate() error  { return nil }
func (m faultyMergeWindowFn) String() string { return string(m) }

// faultyOverlapMergeWindowFn is a faulty WindowFn that also declares that it merges overlapping windows.
type faultyOverlapMergeWindowFn struct{ faultyMergeWindowFn }

func (faultyOverlapMergeWindowFn) MergesOverlapping() {}

// baggingDoFn stores all its input elements in bag state.
type baggingDoFn struct{ bag state.Bag[int] }

func (b baggingDoFn) Cells() []state.Cell { return []state.Cell{b.bag} }
func (b baggingDoFn) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
	b.bag.Add(e, e.Value)
	return nil
}

// Elements would be lost if a merged window did not cover all of its original windows, or if windows still overlapped
// although the WindowFn declares that it merges overlapping windows.
func TestWrongMergesOfAWindowFnFailTheJob(t *testing.T) {
	const hold, ends, overlap = "which does not cover it", "which exceeds the range from model.MinTimestamp to model.MaxTimestamp", "implements MergesOverlapping but did not merge"
	shapes := map[string]func(model.PCollection[model.KV[int, int]]){
		"grouped":  func(c model.PCollection[model.KV[int, int]]) { transforms.GroupByKey(c) },
		"combined": func(c model.PCollection[model.KV[int, int]]) { transforms.CombinePerKey(c, transforms.Sum) },
		"in a DoFn with state": func(c model.PCollection[model.KV[int, int]]) {
			transforms.ParDoKeyed(c, baggingDoFn{state.NewBag[int]("bag")})
		},
	}
	for _, tc := range []struct {
		fn   model.WindowFn
		want string
	}{
		{less, hold}, {empty, hold}, {beyond, ends}, {apart, ""},
		{faultyOverlapMergeWindowFn{less}, hold}, {faultyOverlapMergeWindowFn{empty}, hold}, {faultyOverlapMergeWindowFn{beyond}, ends}, {faultyOverlapMergeWindowFn{apart}, overlap},
	} {
		for where, behind := range shapes {
			t.Run(fmt.Sprintf("%s %T %v", where, tc.fn, tc.fn), func(t *testing.T) {
				var p model.Pipeline
				all := transforms.KeyBy((&numbers{n: 6}).read(&p), func(int) int { return 0 })
				behind(transforms.Window(all, model.WindowingStrategy{Windows: tc.fn}))
				_, err := direct.Runner{Parallelism: 2}.Run(t.Context(), &p)
				if tc.want == "" {
					if err != nil {
						t.Errorf("Run returned %v", err)
					}
					return
				}
				for _, want := range []string{tc.want, fmt.Sprintf("the WindowFn %v (set at windows_test.go:", tc.fn), "windows_test.go:", "key: 0"} {
					if err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("Run returned %v, want an error containing %q", err, want)
					}
				}
			})
		}
	}
}

// Elements that are assigned to no window are dropped and counted.
func TestElementsWithoutAWindowAreCounted(t *testing.T) {
	for name, shape := range map[string]struct {
		fn     model.WindowFn
		behind func(c model.PCollection[int])
		by     string
	}{
		"lifted":             {timestampOnlyWindowFn{given{}}, counted, "CombineGlobally/CombinePerKey"},
		"sliced":             {unsliced{}, counted, "CombineGlobally/CombinePerKey"},
		"grouped":            {timestampOnlyWindowFn{given{}}, func(c model.PCollection[int]) { transforms.GroupByKey(transforms.KeyBy(c, byUnits)) }, "GroupByKey"},
		"upstream of a DoFn": {timestampOnlyWindowFn{given{}}, func(c model.PCollection[int]) { transforms.Write(c, &recordingSink{}) }, "Write"},
		"by element":         {given{}, counted, "Window"},
	} {
		t.Run(name, func(t *testing.T) {
			log := newCapturingLogger()
			var p model.Pipeline
			shape.behind(transforms.Window((&numbers{n: 5}).read(&p), model.WindowingStrategy{Windows: shape.fn}))
			report, err := direct.Runner{Parallelism: 2, Logger: log.Logger}.Run(t.Context(), &p)
			if err != nil {
				t.Fatal(err)
			}
			if want := []runners.WindowlessReport{{Name: shape.by, Elements: 5}}; !slices.Equal(report.Windowless, want) || report.Dropped() != 5 {
				t.Errorf("%d elements were dropped; the counts of elements without a window are %v, want %v", report.Dropped(), report.Windowless, want)
			}
			if s := report.String(); !strings.Contains(s, "; 5 in no window") || strings.Contains(s, "too late") {
				t.Errorf("the report reads %q", s)
			}
			for _, want := range []string{"level=INFO", "assigned no window", "dropped=5", "transform=" + shape.by, "_test.go:"} {
				if log.count(want) != 1 {
					t.Errorf("the log has %q %d times, want it once:\n%s", want, log.count(want), log.lines.String())
				}
			}
		})
	}
}

// unsliced is a WindowFn whose slices belong to no window.
type unsliced struct{ timestampOnlyWindowFn }

func (unsliced) AssignWindows(dst []model.Window, _ model.Timestamp) []model.Window { return dst }
func (unsliced) Slice(model.Timestamp) model.Window                                 { return model.Window{Start: 0, End: 10} }
func (unsliced) SliceWindows(dst []model.Window, _ model.Window) []model.Window     { return dst }
func (unsliced) WindowSlices(dst []model.Window, _ model.Window) []model.Window     { return dst }
func (unsliced) Validate() error                                                    { return nil }
func (unsliced) String() string                                                     { return "unsliced" }
