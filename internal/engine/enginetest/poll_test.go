package enginetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Splitting a batch across any number of Poll calls does not change which elements are late or which panes fire.
func TestLatenessDoesNotDependOnReadBatching(t *testing.T) {
	late := int64(0)
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		var splits [][]event
		for i := range 3 {
			events := drawEvents(rng, 0, 40, true)
			for j := range events {
				events[j].value += 1000 * i
			}
			splits = append(splits, events)
		}
		batch := rapid.IntRange(2, 12).Draw(t, "batch")
		panes, counts := pollAll(t, splits, batch, func() int { return batch })
		for range 3 {
			again, recounts := pollAll(t, splits, batch, func() int { return 1 + rng.IntN(batch) })
			if !slices.Equal(panes, again) || counts != recounts {
				t.Fatalf("with one Poll call per batch:\n%v\n%+v\nwith several:\n%v\n%+v\n%s", panes, counts, again, recounts, printScript(splits))
			}
		}
		late += counts.Late + counts.Dropped
	})
	if late == 0 {
		t.Error("no case had a late element")
	}
}

// pollAll aggregates the elements of the given splits, processing all effects after each Poll call. It returns the
// panes and the counters.
func pollAll(t *rapid.T, splits [][]event, batch int, limit func() int) (panes []string, counts engine.Counts) {
	var p model.Pipeline
	c := transforms.Window(transforms.Read(&p, &script{splits: splits}), model.WindowingStrategy{
		Windows: windowing.Fixed{Size: us(5)}, Lateness: us(5), Panes: model.Discarding,
	})
	transforms.ForEachElement(transforms.CombinePerKey(c, bags), func(_ context.Context, e model.Element[lists]) error {
		panes = append(panes, fmt.Sprint(e.Meta.Window, e.Meta.Pane, e.Value.Key, slices.Sorted(slices.Values(e.Value.Value))))
		return nil
	})
	h, err := newHarness(&p, layout{parallelism: 1, batch: 4, groups: 8}, rand.New(rand.NewPCG(1, 1)))
	if err != nil {
		t.Fatal(err)
	}
	f := h.feeds[0]
	f.batch = batch
	for !f.tasks[0].Done() {
		if err := f.read(0, limit()); err != nil {
			t.Fatal(err)
		}
		h.post(f.tasks[0])
		if err := h.drain(); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(panes)
	return panes, h.counts("CombinePerKey")
}
