package enginetest

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/internal/engine"
	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces GC frequency
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

var (
	cases     = flag.Int("cases", 4000, "the number of random cases that compare the engine with the reference model")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first random case")
)

// randomCaseCount returns the number of random cases to generate.
func randomCaseCount() int { return thorough.Size(*cases/4, *cases) }

// TestEngineAgreesWithReference runs random pipelines over random scripts, in a random scheduling order. It compares
// the output with that of a brute-force reference implementation.
func TestEngineAgreesWithReference(t *testing.T) {
	n := randomCaseCount()
	if testing.Short() {
		n /= 2
	}
	for i := range n {
		c := drawCase(*firstSeed + uint64(i))
		if err := c.check(nil); err != nil {
			c = c.smallest()
			t.Fatalf("%v\n%v", c, c.check(nil))
		}
	}
}

// A harnessMutation injects a bug into a harness.
type harnessMutation func(*harness)

// check runs c, and returns an error if the output is wrong.
func (c testCase) check(tamper harnessMutation) error {
	var p model.Pipeline
	var out []output
	c.build(&p, &out)
	h, err := newHarness(&p, c.layout, rand.New(rand.NewPCG(c.seed, 2)))
	if err != nil {
		return err
	}
	if tamper != nil {
		tamper(h)
	}
	if c.exact {
		if err := h.endEmpty(); err != nil {
			return err
		}
	}
	if err := h.run(c.drained); err != nil {
		return err
	}
	for _, o := range out {
		if err := c.sane(o); err != nil {
			return err
		}
	}
	panes, err := withoutRetractions(out)
	switch {
	case err != nil:
		return err
	case c.exact:
		return c.compare(h, panes)
	}
	return c.invariants(h, panes, out)
}

// sane checks conditions that hold for any pane.
func (c testCase) sane(o output) error {
	p, w := o.meta.Pane, o.meta.Window
	switch {
	case c.strategy.Timestamps == model.EndOfWindow && o.meta.Timestamp != w.MaxTimestamp():
		return fmt.Errorf("a pane of %v is stamped %v", w, o.meta.Timestamp)
	case p.First != (p.Index == 0), p.NonSpeculativeIndex != p.Index:
		return fmt.Errorf("the pane %+v is numbered wrongly", p)
	case p.Timing != model.OnTime && p.Timing != model.Late:
		return fmt.Errorf("the default trigger fired the pane %+v", p)
	case len(o.values) == 0:
		return fmt.Errorf("the pane %+v is empty", p)
	}
	return nil
}

// pane converts o to the reference model's pane type.
func (o output) pane() pane {
	p := o.meta.Pane
	return pane{o.key, o.meta.Window, p.Timing, p.Index, p.First, p.Last, o.meta.Timestamp, o.values}
}

// compare compares the output with the reference.
func (c testCase) compare(h *harness, out []output) error {
	if err := c.comparePanes(out); err != nil {
		return err
	}
	_, counts := c.reference()
	if diff := gocmp.Diff(counts, c.counts(h)); diff != "" {
		return fmt.Errorf("counts (-want +got):\n%s", diff)
	}
	return nil
}

func (c testCase) comparePanes(out []output) error {
	var got []pane
	for _, o := range out {
		got = append(got, o.pane())
	}
	want, _ := c.reference()
	sorted(got)
	sorted(want)
	if diff := gocmp.Diff(want, got, gocmp.AllowUnexported(pane{}), cmpopts.EquateEmpty()); diff != "" {
		return fmt.Errorf("panes (-want +got):\n%s", diff)
	}
	return nil
}

func (c testCase) counts(h *harness) engine.Counts {
	switch c.shape {
	case grouped:
		return h.counts("GroupByKey")
	case cogroup:
		return h.counts("CoGroup")
	}
	return h.counts("CombinePerKey")
}

func sorted(panes []pane) {
	for i := range panes {
		slices.Sort(panes[i].values)
	}
	slices.SortFunc(panes, func(a, b pane) int {
		return cmp.Or(cmp.Compare(a.key, b.key), byStart(a.window, b.window), cmp.Compare(a.index, b.index), slices.Compare(a.values, b.values))
	})
}

// reference returns the expected output and counters for c.
func (c testCase) reference() (panes []pane, counts engine.Counts) {
	first, end := c.firstVerdict()
	verdicts := []referenceResult{first}
	if c.shape == twice {
		verdicts = append(verdicts, groupReference(c.strategy, again(first.panes), end))
	}
	for i, v := range verdicts {
		onTime := v.onTime
		if i == 0 && c.sliced() {
			onTime = v.unfired
		}
		counts.Add(engine.Counts{OnTime: onTime, Late: v.late, Dropped: v.dropped, Panes: int64(len(v.panes))})
	}
	for _, e := range c.splits[0] {
		if c.shape != carried && !e.mark && len(c.strategy.Windows.AssignWindows(nil, e.at)) == 0 {
			counts.Windowless++ // the aggregation counts these elements only if it assigns the windows itself
		}
	}
	for _, f := range verdicts[len(verdicts)-1].panes {
		panes = append(panes, f.pane)
	}
	return panes, counts
}

// sliced reports whether windows share slices. An element is then counted once for all
// windows that have not fired yet.
func (c testCase) sliced() bool {
	_, slicing := c.strategy.Windows.(model.SlicingWindowFn)
	return slicing && c.shape != carried && c.strategy.Panes != model.Retracting && c.strategy.Timestamps == model.EndOfWindow
}

func (c testCase) firstVerdict() (v referenceResult, end model.Timestamp) {
	events := c.splits[0]
	if !c.layout.stopped {
		events = append(slices.Clone(events), event{mark: true, at: model.MaxTimestamp})
	}
	list, end := arrivals(events, func(at model.Timestamp) []model.Window {
		return c.strategy.Windows.AssignWindows(nil, at)
	})
	if fn, ok := c.strategy.Windows.(model.MergingWindowFn); ok {
		return mergeReference(fn, c.strategy, events), end
	}
	return groupReference(c.strategy, list, end), end
}

// again converts panes to the input of a second aggregation, which has half as many keys.
func again(panes []firing) (list []arrival) {
	for _, f := range panes {
		list = append(list, arrival{f.event, f.at, f.key % 2, f.values, []model.Window{f.window}, f.watermark})
	}
	slices.SortStableFunc(list, func(a, b arrival) int { return cmp.Compare(a.event, b.event) })
	return list
}

// smallest shrinks c by removing as many events as possible while c still fails.
func (c testCase) smallest() testCase {
	for split := range c.splits {
		for i := 0; i < len(c.splits[split]); {
			d := c
			d.splits = slices.Clone(c.splits)
			d.splits[split] = slices.Delete(slices.Clone(c.splits[split]), i, i+1)
			if d.check(nil) != nil {
				c = d
			} else {
				i++
			}
		}
	}
	return c
}
