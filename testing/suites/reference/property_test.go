package reference_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces garbage collection
	"github.com/millrace/millrace/internal/testutil/mutant"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/suites/internal/reference"
	"github.com/millrace/millrace/windowing"
)

var cases = flag.Int("cases", 1000, "number of random cases on which to compare the engine with the reference")

// TestEngineAgreesWithReference runs random pipelines with random scripts and layouts. It
// compares the panes, drops and watermarks with those of the reference.
func TestEngineAgreesWithReference(t *testing.T) {
	check(t, func(t *rapid.T) {
		c := drawCase(t)
		if err := c.check(); err != nil {
			t.Fatalf("%v\n%v", c, err)
		}
	})
}

// check tests a property on the configured number of random cases.
func check(t *testing.T, property func(*rapid.T)) {
	t.Parallel()
	if err := setRapidCaseCount(); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) { mutant.CrashIfMutationHangs(func() { property(t) }) })
}

// setRapidCaseCount sets rapid's number of cases. It runs only once, because all tests share rapid's flags.
var setRapidCaseCount = sync.OnceValue(func() error {
	n := thorough.Size(200, *cases)
	if testing.Short() {
		n /= 2
	}
	return errors.Join(flag.Set("rapid.checks", strconv.Itoa(n)), flag.Set("rapid.nofailfile", "true"))
})

// check runs c, and returns an error if the output is wrong.
func (c testCase) check() error {
	var p model.Pipeline
	var got recording
	c.build(&p, &got)
	if err := p.Err(); err != nil {
		return err
	}
	r, err := newRig(&p, c.layout, c.seed)
	if err != nil {
		return err
	}
	got.step = &r.step
	var watermarks []model.Timestamp
	last := len(r.tasks) - 1
	if err := r.play(c.steps, func() { watermarks = append(watermarks, r.watermark(last)) }); err != nil {
		return err
	}
	if !c.layout.drained {
		watermarks = nil
	}
	return c.agrees(&got, r.counts, watermarks)
}

// agrees compares a job's recorded output and counters with the reference. If watermarks is not nil, it also compares
// the watermark after each step.
func (c testCase) agrees(got *recording, counts func(name string) engine.Counts, watermarks []model.Timestamp) error {
	want := reference.Evaluate(c.strategy, c.steps, nil)
	errs := []error{c.sameCounts(want, counts(firstName)), c.sameDrops(want, got)}
	if c.strategy.Panes == model.Retracting {
		errs = append(errs, c.settled(want))
	}
	if c.shape == chained {
		want = reference.Evaluate(c.strategy, secondAggregationSteps(c.steps, want, c.strategy.Panes == model.Retracting), c.second.values)
		for i := range want.Panes {
			want.Panes[i].Values = c.second.values(want.Panes[i].Values)
		}
		errs = append(errs, c.sameCounts(want, counts(secondName)), nothingExpired(want))
	}
	for i := range want.Panes {
		want.Panes[i].Values = c.combiner.values(want.Panes[i].Values)
	}
	if watermarks != nil {
		errs = append(errs, same("watermarks", want.Watermarks, watermarks))
	}
	return firstOf(append(errs, same("panes", c.byKey(want.Panes), c.byKey(got.panes())))...)
}

func firstOf(errs ...error) error {
	slices.Reverse(errs) // pane differences are the most informative
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// same returns an error if got differs from want.
func same[T any](what string, want, got []T) error {
	if reflect.DeepEqual(want, got) || len(want)+len(got) == 0 {
		return nil
	}
	lines := func(list []T) (lines []string) {
		for _, v := range list {
			lines = append(lines, fmt.Sprint(v))
		}
		return lines
	}
	return fmt.Errorf("%s (-want +got):\n%s", what, gocmp.Diff(lines(want), lines(got)))
}

// nothingExpired checks that a second aggregation with the same windowing strategy dropped no pane of the first because
// of window expiry.
func nothingExpired(second reference.Result) error {
	for _, d := range second.Drops {
		if d.Reason == model.WindowExpired {
			return fmt.Errorf("the second grouping dropped what the first emitted: %v", drop(d))
		}
	}
	return nil
}

// secondAggregationSteps converts the output of the first aggregation into input steps for the second. If updates is true, a pane and
// the retractions that precede it form one atomic update.
func secondAggregationSteps(steps []reference.Step, first reference.Result, updates bool) []reference.Step {
	var out []reference.Step
	for i, s := range steps {
		out = append(out, reference.Step{Now: s.Now, Watermark: first.Watermarks[i]})
	}
	update := 1
	for _, p := range first.Panes {
		s := &out[p.Step]
		e := reference.Element{Key: p.Key, Value: total(p.Values), At: p.At, Window: p.Window, Retraction: p.Retraction}
		if updates {
			e.Update = update
		}
		s.Elements = append(s.Elements, e)
		if !p.Retraction {
			update++
		}
	}
	return out
}

// byKey sorts panes by key, preserving the order within each key. It clears the step numbers if the job did not finish
// each step before starting the next.
func (c testCase) byKey(panes []reference.Pane) []pane {
	var out []pane
	for _, p := range panes {
		if !c.layout.drained {
			p.Step = 0
		}
		p.Values = slices.Sorted(slices.Values(p.Values))
		out = append(out, pane(p))
	}
	slices.SortStableFunc(out, func(a, b pane) int { return cmp.Compare(a.Key, b.Key) })
	return out
}

// A pane is a [reference.Pane] that prints its times as numbers.
type pane reference.Pane

func (p pane) String() string {
	return fmt.Sprintf("key %d, step %d: [%d, %d) %v (%d) first=%t at %d: %d", p.Key, p.Step, p.Window.Start, p.Window.End, p.Pane, p.NonSpeculativeIndex, p.First, p.At, p.Values)
}

// sameDrops compares the dropped elements of each key with the reference.
func (c testCase) sameDrops(want reference.Result, got *recording) error {
	if !c.late {
		return nil
	}
	byKey := func(drops []reference.Drop) (out []drop) {
		for _, d := range drops {
			if !c.layout.drained {
				d.Step = 0
			}
			out = append(out, drop(d))
		}
		slices.SortStableFunc(out, func(a, b drop) int { return cmp.Compare(a.Key, b.Key) })
		return out
	}
	return same("drops", byKey(want.Drops), byKey(got.drops))
}

// A drop is a [reference.Drop] that prints its times as numbers.
type drop reference.Drop

func (d drop) String() string {
	return fmt.Sprintf("key %d, step %d: %d at %d of [%d, %d), watermark %d: %v", d.Key, d.Step, d.Value, d.At, d.Window.Start, d.Window.End, d.Watermark, d.Reason)
}

// sameCounts compares the counters of an aggregation with the reference.
func (c testCase) sameCounts(want reference.Result, got engine.Counts) error {
	counts := engine.Counts{OnTime: want.OnTime, Late: want.Late, Dropped: want.Dropped, DroppedRetractions: want.DroppedRetractions, Windowless: want.Windowless}
	for _, p := range want.Panes {
		if !p.Retraction {
			counts.Panes++
		}
	}
	if _, sliding := c.strategy.Windows.(windowing.Sliding); sliding { // an element in several windows may be counted only once
		counts.OnTime, got.OnTime = 0, 0
	}
	return same("counts", []engine.Counts{counts}, []engine.Counts{got})
}
