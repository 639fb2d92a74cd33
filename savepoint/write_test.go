package savepoint_test

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	pair  = model.KV[int, int]
	pairs = model.PCollection[pair]
)

// A counter counts the elements of a key, and emits the count when its timer fires.
type counter struct {
	count state.Value[int]
	due   state.EventTimer
	step  func(value int) int
}

func countAs(name string, c pairs, step func(value int) int) pairs {
	return transforms.ParDoKeyed[int, int, pair](c, &counter{state.NewValue[int]("count"), state.NewEventTimer("due"), step}, model.Name(name))
}

func (c *counter) Cells() []state.Cell { return []state.Cell{c.count, c.due} }

func (c *counter) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[pair]) error {
	c.count.Set(e, c.count.Get(e)+c.step(e.Value))
	c.due.Set(e, 500)
	return nil
}

func (c *counter) OnTimer(_ context.Context, f *transforms.Firing[int], out transforms.Output[pair]) error {
	out.Emit(model.KVOf(f.Key, c.count.Get(f)))
	return nil
}

func sumOf(c pairs) pairs {
	return transforms.CombinePerKey(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}), transforms.Sum[int], model.Name("sums"))
}

// job returns a pipeline that counts the elements of two keys, both in a DoFn with the given name and in an
// aggregation.
func job(name string, counts, sums map[int]int) func(model.PCollection[int]) {
	return func(in model.PCollection[int]) {
		ones := transforms.Map(in, func(n int) pair { return model.KVOf(n%2, 1) })
		collect(countAs(name, ones, func(int) int { return 1 }), counts)
		collect(sumOf(ones), sums)
	}
}

func setCounts(name string) func(pairs) {
	return func(c pairs) { countAs(name, c, func(value int) int { return value }) }
}

func checkJob(t *testing.T, dir, name string, wantCounts, wantSums map[int]int) {
	t.Helper()
	counts, sums := map[int]int{}, map[int]int{}
	finish(t, dir, 200, job(name, counts, sums))
	if !maps.Equal(counts, wantCounts) || !maps.Equal(sums, wantSums) {
		t.Errorf("got the counts %v and sums %v, want %v and %v", counts, sums, wantCounts, wantSums)
	}
}

func TestRepairKeepsOtherStateAndSourcePositions(t *testing.T) {
	from := runAndSave(t, direct.Checkpoints{}, 100, job("counts", nil, nil))
	dir := filepath.Join(t.TempDir(), "repaired")
	check(t, run(t, func(p *model.Pipeline) {
		count := state.NewValue[int]("count")
		repaired := savepoint.ReadKeyed(p, from, "counts", []state.Cell{count}, func(k *savepoint.Keyed[int], out transforms.Output[pair]) error {
			if len(k.Timers) != 1 || k.Timers[0].Name != "due" || k.Timers[0].At != 500 {
				t.Errorf("key %d has the timers %v", k.Key, k.Timers)
			}
			if k.Key == 0 { // key 1 is deleted, and key 7 fires only if its timer is written
				out.Emit(model.KVOf(0, count.Get(k)+1000))
				out.Emit(model.KVOf(7, 7))
			}
			return nil
		})
		savepoint.Write(repaired, savepoint.Target{Dir: dir, From: from, Transform: "counts"}, setCounts("counts"))
	}))
	if files, _ := os.ReadDir(filepath.Dir(dir)); len(files) != 1 {
		t.Errorf("temporary files remain: %v", files)
	}
	checkJob(t, dir, "counts", map[int]int{0: 1100, 1: 50, 7: 7}, map[int]int{0: 100, 1: 100})

	again := filepath.Join(t.TempDir(), "again")
	written := open(t, dir)
	check(t, run(t, func(p *model.Pipeline) {
		doubled := transforms.Map(savepoint.ReadAccumulators[int](p, written, "sums", transforms.Add[int]), func(a savepoint.Accumulator[int, int]) pair {
			return model.KVOf(a.Key, 2*a.Value)
		})
		savepoint.Write(doubled, savepoint.Target{Dir: again, From: written, Transform: "sums"}, func(c pairs) { sumOf(c) })
	}))
	checkJob(t, again, "counts", map[int]int{0: 1100, 1: 50, 7: 7}, map[int]int{0: 150, 1: 150})
	checkJob(t, from.Path(), "counts", map[int]int{0: 100, 1: 100}, map[int]int{0: 100, 1: 100})
}

func TestBootstrap(t *testing.T) {
	withoutCounts := runAndSave(t, direct.Checkpoints{}, 100, func(in model.PCollection[int]) {
		collect(sumOf(transforms.Map(in, func(n int) pair { return model.KVOf(n%2, 1) })), nil)
	})
	for name, c := range map[string]struct {
		from     *savepoint.Savepoint
		elements []pair
		want     map[int]int
	}{
		"new job":       {nil, []pair{{Key: 0, Value: 1000}, {Key: 7, Value: 7}}, map[int]int{0: 1100, 1: 100, 7: 7}},
		"new transform": {withoutCounts, []pair{{Key: 0, Value: 1000}, {Key: 7, Value: 7}}, map[int]int{0: 1050, 1: 50, 7: 7}},
		"no elements":   {runAndSave(t, direct.Checkpoints{}, 100, job("counts", nil, nil)), nil, map[int]int{0: 50, 1: 50}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "new")
			check(t, run(t, func(p *model.Pipeline) {
				savepoint.Write(transforms.CreateList(p, c.elements), savepoint.Target{Dir: dir, From: c.from, Transform: "counts"}, setCounts("counts"))
			}))
			checkJob(t, dir, "counts", c.want, map[int]int{0: 100, 1: 100})
		})
	}
}

func TestInvalidUseIsRejected(t *testing.T) {
	from := runAndSave(t, direct.Checkpoints{}, 100, job("counts", nil, nil))
	parent := t.TempDir()
	write := func(dir, transform string, build func(pairs)) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			savepoint.Write(transforms.Create(p, model.KVOf(0, 1)), savepoint.Target{Dir: dir, From: from, Transform: transform}, build)
		}
	}
	read := func(transform string, cell state.Cell, fn func(*savepoint.Keyed[int])) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			collect(savepoint.ReadKeyed(p, from, transform, []state.Cell{cell}, func(k *savepoint.Keyed[int], _ transforms.Output[pair]) error { fn(k); return nil }), nil)
		}
	}
	dir, count := filepath.Join(parent, "new"), state.NewValue[int]("count")
	for want, build := range map[string]func(*model.Pipeline){
		`the transforms with state are ["counts" "sums"]`: read("other", count, nil),
		`ReadKeyed cannot read the state of "sums"`:       read("sums", count, nil),
		`the saved cells are ["count"]`:                   read("counts", state.NewValue[int]("total"), nil),
		`state was saved as a value`:                      read("counts", state.NewBag[int]("count"), nil),
		`the value "count" cannot be read`:                read("counts", state.NewValue[string]("count"), nil),
		`read-only`:                                       read("counts", count, func(k *savepoint.Keyed[int]) { count.Set(k, 1) }),
		`the keys of "sums" cannot be read as string`:     func(p *model.Pipeline) { savepoint.ReadAccumulators[string](p, from, "sums", transforms.Add[int]) },
		`already contains checkpoint`:                     write(filepath.Dir(filepath.Dir(from.Path())), "counts", setCounts("counts")),
		`added no transform named "counts"`:               write(dir, "counts", setCounts("other")),
		`is a CombinePerKey in the savepoint`:             write(dir, "sums", setCounts("sums")),
		`whose state would be lost`:                       write(dir, "sums", func(c pairs) { sumOf(c); setCounts("counts")(c) }),
		`has no keyed state`:                              write(dir, "map", func(c pairs) { transforms.Values(c, model.Name("map")) }),
		`apply the job's transforms.Window`:               write(dir, "sums", func(c pairs) { transforms.CombinePerKey(c, transforms.Sum[int], model.Name("sums")) }),
	} {
		if err := run(t, build); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if files, _ := os.ReadDir(parent); len(files) > 0 {
		t.Errorf("failed writes have left %v", files)
	}
}

func TestDoKeyedWritesTheStateOfAParDoKeyed(t *testing.T) {
	from := runAndSave(t, direct.Checkpoints{}, 100, job("counts", nil, nil))
	dir, count := filepath.Join(t.TempDir(), "new"), state.NewValue[int]("count")
	check(t, run(t, func(p *model.Pipeline) {
		saved := savepoint.ReadKeyed(p, from, "counts", []state.Cell{count}, func(k *savepoint.Keyed[int], out transforms.Output[pair]) error {
			out.Emit(model.KVOf(k.Key, count.Get(k)))
			return nil
		})
		savepoint.Write(saved, savepoint.Target{Dir: dir, From: from, Transform: "counts"}, func(c pairs) {
			transforms.DoKeyed(c, []state.Cell{count}, func(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
				count.Set(e, e.Value+1)
				return nil
			}, model.Name("counts"))
		})
	}))
	checkJob(t, dir, "counts", map[int]int{0: 101, 1: 101}, map[int]int{0: 100, 1: 100})
}
