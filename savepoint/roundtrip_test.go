package savepoint_test

import (
	"context"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

const tick = time.Microsecond // the unit of the timestamps of numbers

// A windowedSums is a job that counts the numbers by parity, with a gap from 70 to 85.
type windowedSums model.WindowingStrategy

func (s windowedSums) sums(c pairs) pairs {
	return transforms.CombinePerKey(transforms.Window(c, model.WindowingStrategy(s)), transforms.Sum[int], model.Name("sums"))
}

// build returns the job. It passes each pane to the output function, or with retractions each change of the total.
func (s windowedSums) build(output func(model.Element[pair])) func(model.PCollection[int]) {
	return func(in model.PCollection[int]) {
		kept := transforms.Filter(in, func(n int) bool { return n < 70 || n >= 85 })
		out := s.sums(transforms.Map(kept, func(n int) pair { return model.KVOf(n%2, 1) }))
		if s.Panes == model.Retracting {
			out = transforms.CombinePerKey(transforms.Map(out, func(kv pair) pair { return model.KVOf(0, kv.Value) }), transforms.Sum[int], model.Name("total"))
		}
		var mu sync.Mutex
		transforms.ForEachElement(out, func(_ context.Context, e model.Element[pair]) error {
			mu.Lock()
			defer mu.Unlock()
			output(e)
			return nil
		}, model.WithRetractions())
	}
}

func (s windowedSums) save(t *testing.T) *savepoint.Savepoint {
	return runAndSave(t, direct.Checkpoints{}, 100, s.build(func(model.Element[pair]) {}))
}

// results finishes the job, and returns the result of each key and window, without depending on when panes fire.
func (s windowedSums) results(t *testing.T, restore string) string {
	results := map[string]int{}
	finish(t, restore, 120, s.build(func(e model.Element[pair]) {
		id := fmt.Sprint(e.Value.Key, " ", int64(e.Window.End))
		switch {
		case e.Pane.Retraction:
		case s.Panes == model.Discarding:
			results[id] += e.Value.Value
		default:
			results[id] = e.Value.Value
		}
	}))
	return fmt.Sprint(results)
}

// write adds the same number to each accumulator with ReadAccumulators and Write.
func (s windowedSums) write(t *testing.T, from *savepoint.Savepoint, add int) (string, error) {
	dir := filepath.Join(t.TempDir(), "written")
	return dir, run(t, func(p *model.Pipeline) {
		read := savepoint.ReadAccumulators[int](p, from, "sums", transforms.Add[int])
		elements := transforms.Map(read, func(a savepoint.Accumulator[int, int]) pair { return model.KVOf(a.Key, a.Value+add) })
		savepoint.Write(elements, savepoint.Target{Dir: dir, From: from, Transform: "sums"}, func(c pairs) { s.sums(c) })
	})
}

// update adds a number to each accumulator of key 0 with UpdateAccumulators.
func update(t *testing.T, from *savepoint.Savepoint, add int) string {
	dir := filepath.Join(t.TempDir(), "updated")
	check(t, savepoint.UpdateAccumulators(t.Context(), savepoint.Target{Dir: dir, From: from, Transform: "sums"}, transforms.Add[int], func(a savepoint.Accumulator[int, int]) (int, error) {
		return a.Value + add*(1-a.Key), nil
	}))
	return dir
}

// accumulators lists the saved accumulators with their pane counts.
func accumulators(t *testing.T, from *savepoint.Savepoint) (list []string) {
	var mu sync.Mutex
	check(t, run(t, func(p *model.Pipeline) {
		transforms.ForEach(savepoint.ReadAccumulators[int](p, from, "sums", transforms.Add[int]), func(a savepoint.Accumulator[int, int]) {
			mu.Lock()
			defer mu.Unlock()
			list = append(list, fmt.Sprint(a))
		})
	}))
	slices.Sort(list)
	return list
}

func everyN(n int64) model.Trigger { return triggers.Repeatedly{Trigger: triggers.AfterCount{N: n}} }

var (
	sliding    = windowing.Sliding{Size: 40 * tick, Every: 20 * tick}
	early      = triggers.AfterWatermark{Early: triggers.AfterCount{N: 3}}
	retracting = windowedSums{Windows: windowing.Global{}, Trigger: everyN(3), Panes: model.Retracting}
)

func TestRoundTripIsTheIdentityOrRejected(t *testing.T) {
	for name, c := range map[string]struct {
		job      windowedSums
		rejected string
	}{
		"sliding":               {windowedSums{Windows: sliding, Panes: model.Accumulating}, ""},
		"fixed with lateness":   {windowedSums{Windows: windowing.Fixed{Size: 30 * tick}, Lateness: time.Second, Panes: model.Accumulating}, ""},
		"fixed with a trigger":  {windowedSums{Windows: windowing.Fixed{Size: 60 * tick}, Trigger: early, Panes: model.Accumulating}, ""},
		"discarding":            {windowedSums{Windows: windowing.Global{}, Trigger: everyN(3), Panes: model.Discarding}, ""},
		"finished trigger":      {windowedSums{Windows: windowing.Global{}, Trigger: triggers.AfterCount{N: 1}, MayFinish: true, Panes: model.Discarding}, ""},
		"retracting":            {retracting, ""},
		"sliding with trigger":  {windowedSums{Windows: windowing.Sliding{Size: 60 * tick, Every: 30 * tick}, Trigger: early, Panes: model.Accumulating}, "windows overlap"},
		"sliding with lateness": {windowedSums{Windows: sliding, Lateness: time.Second, Panes: model.Accumulating}, "windows overlap"},
		"sessions":              {windowedSums{Windows: windowing.Sessions{Gap: 10 * tick}, Lateness: time.Second, Panes: model.Accumulating}, "bounds of its sessions"},
	} {
		t.Run(name, func(t *testing.T) {
			from := c.job.save(t)
			want, dirs := c.job.results(t, from.Path()), []string{update(t, from, 0)}
			if dir, err := c.job.write(t, from, 0); c.rejected == "" {
				check(t, err)
				dirs = append(dirs, dir)
			} else if err == nil || !strings.Contains(err.Error(), c.rejected) || !strings.Contains(err.Error(), "UpdateAccumulators") {
				t.Errorf("got %v, want %q with a remedy", err, c.rejected)
			}
			for _, dir := range dirs {
				if got, want := accumulators(t, open(t, dir)), accumulators(t, from); !slices.Equal(got, want) {
					t.Errorf("%s has the accumulators %v, want %v", filepath.Base(dir), got, want)
				}
				if got := c.job.results(t, dir); got != want {
					t.Errorf("%s gives %s, want %s", filepath.Base(dir), got, want)
				}
			}
		})
	}
}

func TestUpdateAccumulators(t *testing.T) {
	for name, c := range map[string]struct {
		job  windowedSums
		want string
	}{
		"slices":                   {windowedSums{Windows: sliding, Lateness: time.Second, Panes: model.Accumulating}, "map[0 120:1017 0 140:10 1 120:18 1 140:10]"},
		"sessions":                 {windowedSums{Windows: windowing.Sessions{Gap: 10 * tick}, Panes: model.Accumulating}, "map[0 128:1017 1 129:18]"},
		"downstream of retraction": {retracting, fmt.Sprintf("map[0 %d:1105]", int64(model.GlobalWindow.End))},
	} {
		t.Run(name, func(t *testing.T) {
			if got := c.job.results(t, update(t, c.job.save(t), 1000)); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestUpdatedWindowFiresWithoutNewElements(t *testing.T) {
	job := windowedSums{Windows: windowing.Fixed{Size: time.Second}, Trigger: triggers.AfterWatermark{Early: triggers.AfterCount{N: 1}}, Panes: model.Accumulating}
	var last int
	finish(t, update(t, job.save(t), 1000), 100, job.build(func(e model.Element[pair]) { last = max(last, e.Value.Value) }))
	if last != 1042 {
		t.Errorf("got %d, want 1042", last)
	}
}

// Large keys are saved as chunks or journals, and spilled windows as segments.
func TestUpdateOfLargeSpilledGroups(t *testing.T) {
	const n = 100_000
	memory := map[string]int64{"fixed": 256 << 10}
	for name, windows := range map[string]model.WindowFn{"fixed": windowing.Fixed{Size: time.Second}, "sessions": windowing.Sessions{Gap: time.Second}} {
		t.Run(name, func(t *testing.T) {
			sizes := map[int]int{}
			job := func(in model.PCollection[int]) {
				keyed := transforms.Window(transforms.Map(in, func(i int) pair { return model.KVOf(i%2, i) }), model.WindowingStrategy{Windows: windows})
				collect(transforms.Map(transforms.GroupByKey(keyed, model.Name("groups")), func(kv model.KV[int, iter.Seq[int]]) pair {
					return model.KVOf(kv.Key, len(slices.Collect(kv.Value)))
				}), sizes)
			}
			to := savepoint.Target{Dir: filepath.Join(t.TempDir(), "new"), From: runAndSave(t, direct.Checkpoints{Memory: memory[name]}, n, job), Transform: "groups"}
			check(t, savepoint.UpdateAccumulators(t.Context(), to, func(a, b []int) []int { return append(a, b...) }, func(a savepoint.Accumulator[int, []int]) ([]int, error) {
				return a.Value[a.Key:], nil
			}))
			if finish(t, to.Dir, n+2, job); sizes[0] != n/2+1 || sizes[1] != n/2 {
				t.Errorf("got the sizes %v", sizes)
			}
		})
	}
}

func TestUpdateAccumulatorsRejectsAnotherType(t *testing.T) {
	to := savepoint.Target{Dir: filepath.Join(t.TempDir(), "new"), From: retracting.save(t), Transform: "sums"}
	err := savepoint.UpdateAccumulators(t.Context(), to, transforms.Add[float64], func(a savepoint.Accumulator[int, float64]) (float64, error) { return a.Value, nil })
	if err == nil || !strings.Contains(err.Error(), "float64") {
		t.Errorf("got %v", err)
	}
}

func TestWriteDoesNotInvalidateRetractions(t *testing.T) {
	if _, err := retracting.write(t, retracting.save(t), 1000); err == nil || !strings.Contains(err.Error(), "next retraction") {
		t.Errorf("got %v", err)
	}
}

// An alarm emits a key when its processing-time timer fires. It sets the timer to the value of an element, if positive.
type alarm struct{ due state.ProcessingTimer }

func (a alarm) Cells() []state.Cell { return []state.Cell{a.due} }

func (a alarm) Process(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[pair]) error {
	if e.Value > 0 {
		a.due.Set(e, model.Timestamp(e.Value))
	}
	return nil
}

func (alarm) OnTimer(_ context.Context, f *transforms.Firing[int], out transforms.Output[pair]) error {
	out.Emit(model.KVOf(f.Key, 1))
	return nil
}

func (alarm) OnWindowExpiration(context.Context, *transforms.Firing[int], transforms.Output[pair]) error {
	return nil
}

func TestDueProcessingTimerFiresInTheJob(t *testing.T) {
	alarms := func(c pairs) pairs {
		return transforms.ParDoKeyed[int, int, pair](c, alarm{state.NewProcessingTimer("due")}, model.Name("alarms"))
	}
	fired := map[int]int{}
	job := func(in model.PCollection[int]) {
		collect(alarms(transforms.Map(in, func(int) pair { return pair{} })), fired)
	}
	to := savepoint.Target{Dir: filepath.Join(t.TempDir(), "new"), From: runAndSave(t, direct.Checkpoints{}, 100, job), Transform: "alarms"}
	check(t, run(t, func(p *model.Pipeline) {
		savepoint.Write(transforms.Create(p, model.KVOf(7, 1)), to, func(c pairs) { alarms(c) }) // due since 1970
	}))
	if finish(t, to.Dir, 120, job); fired[7] != 1 {
		t.Errorf("the timers of %v fired, want 7", fired)
	}
}
