package tables

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type (
	row    = model.KV[int64, int64]
	rows   = model.PCollection[row]
	upsert = model.KV[int64, *int64]
)

// groupSize is the number of values that byGroup maps to one key.
const groupSize = 1000

// byGroup returns a table with the rows (v / groupSize, v % groupSize), so that many rows share a key.
func byGroup(changes model.PCollection[upsert]) rows {
	return transforms.Map(transforms.UpsertTable(changes, time.Hour), regroup)
}

func regroup(r row) row { return model.KVOf(r.Value/groupSize, r.Value%groupSize) }

// A shape bounds the rows of a random table.
type shape struct{ ids, groups, values int64 }

// draw returns a change. The table grows for a while, and then shrinks.
func (s shape) draw(r *rand.Rand, step int) upsert {
	change := upsert{Key: r.Int64N(s.ids)}
	if growing := int64(step)/(3*s.ids)%2 == 0; r.IntN(10) > 0 == growing {
		change.Value = new(r.Int64N(s.groups)*groupSize + r.Int64N(s.values))
	}
	return change
}

// A plainTable is the reference for byGroup. Its rows are in the order of their last change.
type plainTable []row

func (t *plainTable) apply(change upsert) {
	i := slices.IndexFunc(*t, func(r row) bool { return r.Key == change.Key })
	switch {
	case i >= 0 && change.Value != nil && (*t)[i].Value == *change.Value:
		return
	case i >= 0:
		*t = slices.Delete(*t, i, i+1)
	}
	if change.Value != nil {
		*t = append(*t, model.KVOf(change.Key, *change.Value))
	}
}

func (t plainTable) grouped() (all []row) {
	for _, r := range t {
		all = append(all, regroup(r))
	}
	return all
}

func sorted(all []row) []row {
	return slices.SortedFunc(slices.Values(all), func(a, b row) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Value, b.Value)) })
}

// wantAfterEachStep checks the net output after each step of a script, and returns the number of elements that each step
// emitted. A retraction must have the timestamp, window and pane of the element that it retracts.
func wantAfterEachStep(t *testing.T, output []streamtest.Fired[row], want [][]row) (emitted []int) {
	t.Helper()
	current := map[model.Element[row]]int{}
	for step, want := range want {
		n := 0
		for ; n < len(output) && output[n].Step <= step+1; n++ {
			e, change := output[n].Element, 1
			if e.Pane.Retraction {
				e.Pane.Retraction, change = false, -1
			}
			if current[e] += change; current[e] < 0 {
				t.Fatalf("step %d retracts %+v, which is not in the output", step, e)
			}
		}
		output, emitted = output[n:], append(emitted, n)
		maps.DeleteFunc(current, func(_ model.Element[row], n int) bool { return n == 0 })
		var got []row
		for e, n := range current {
			got = append(got, slices.Repeat([]row{e.Value}, n)...)
		}
		if got, want = sorted(got), sorted(want); !slices.Equal(got, want) {
			t.Fatalf("after step %d:\n got %v\nwant %v", step, got, want)
		}
	}
	return emitted
}
