package enginetest

import (
	"context"
	"fmt"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// TestARestoredRunSeesItsSideInputs checkpoints random pipelines while elements are waiting for side inputs, and then
// discards the pipelines. New pipelines resume with the same or a different parallelism. Each element must be processed
// once and observe the same values as in an uninterrupted job.
func TestARestoredRunSeesItsSideInputs(t *testing.T) {
	n := randomCaseCount() / 4
	if testing.Short() {
		n /= 2
	}
	runs, crashes := 0, 0
	for i := range n {
		c := drawSideCase(*firstSeed + uint64(i))
		if c.late {
			continue
		}
		c.layout.pulled = false                   // the crash-and-restart harness does not support pulling splits
		c.layout.groups = max(4, c.layout.groups) // each task needs at least one key group
		l := newRestartingJob(testCase{seed: c.seed, layout: c.layout, drained: c.seed%2 == 0})
		l.sides = &c
		if err := l.live(); err != nil {
			t.Fatalf("%v\n%v", c, err)
		}
		runs++
		crashes += l.crashes
	}
	if crashes < runs/4 {
		t.Errorf("only %d crashes in %d runs", crashes, runs)
	}
}

// build builds c's pipeline. It returns the side input values that each main input element observes.
func (c *sideCase) build(p *model.Pipeline) model.PCollection[lists] {
	main := transforms.Window(transforms.Read(p, &script{splits: c.mainSplits}), model.WindowingStrategy{Windows: c.main})
	side := transforms.Window(transforms.Read(p, &script{splits: c.sideSplits}), model.WindowingStrategy{Windows: c.side})
	type seen = transforms.Pair[[]number, transforms.MultimapView[int, int]]
	return transforms.DoWith(main, transforms.Both(transforms.AsIterable(side), transforms.AsMultimap(side)), func(_ context.Context, e model.Element[number], s seen, out transforms.Output[lists]) error {
		var all, values []int
		for _, n := range s.A {
			all = append(all, n.Value)
		}
		for _, vs := range s.B.All() {
			values = append(values, vs...)
		}
		slices.Sort(all)
		if slices.Sort(values); !slices.Equal(all, values) {
			return fmt.Errorf("the iterable holds %v, the multimap %v", all, values)
		}
		out.Emit(model.KVOf(e.Value.Value, all))
		return nil
	})
}

func (c *sideCase) verify(out []output) error {
	var got []sideInputObservation
	for _, o := range out {
		got = append(got, sideInputObservation{o.key, o.meta, o.values})
	}
	slices.SortFunc(got, compareObservations)
	if diff := gocmp.Diff(c.reference(), got, cmpopts.EquateEmpty()); diff != "" {
		return fmt.Errorf("what is seen (-want +got):\n%s", diff)
	}
	return nil
}
