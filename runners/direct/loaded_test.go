package direct_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// Names are integers, because a table of strings would be compiled for these tests alone.
type nameOf = model.KV[int, *int]

const anyName = 42

// countLookupHits counts the elements of c that have an entry in names. It stops the job when the number of processed elements
// reaches the last argument.
func countLookupHits(c model.PCollection[int], names transforms.Side[transforms.MapView[int, int]], last int, stop chan struct{}) *int {
	with, all := new(int), 0
	transforms.ForEach(transforms.MapWith(c, names, func(n int, names transforms.MapView[int, int]) bool {
		_, ok := names.Get(n)
		return ok
	}), func(ok bool) {
		if ok {
			*with++
		}
		if all++; all == last {
			close(stop)
		}
	})
	return with
}

func namesOf(c model.PCollection[int]) model.PCollection[model.KV[int, int]] {
	name := anyName
	return transforms.UpsertTable(transforms.Map(c, func(n int) nameOf { return model.KVOf(n, &name) }), time.Hour)
}

// Both sources are unbounded. The names source is slow, and the lookups need its last names.
func TestATableIsReadBeforeItIsLookedUp(t *testing.T) {
	slow := func(context.Context, int) (*source.Status, error) {
		time.Sleep(time.Millisecond)
		return nil, nil
	}
	for name, tc := range map[string]struct {
		names  *numbers
		before func(model.PCollection[int]) model.PCollection[int] // if set, a transform applied upstream of the table
	}{
		"a topic":                         {&numbers{n: 50_000, splits: 3, unbounded: true, onRead: slow}, nil},
		"a topic with an empty partition": {&numbers{n: 2, splits: 3, unbounded: true, onRead: slow}, nil},
		"a file":                          {&numbers{n: 50_000, splits: 3, onRead: slow}, nil},
		"downstream of a shuffle":         {&numbers{n: 50_000, unbounded: true, onRead: slow}, func(c model.PCollection[int]) model.PCollection[int] { return transforms.Reshuffle(c) }},
		"downstream of slow async calls": {&numbers{n: 300, unbounded: true}, func(c model.PCollection[int]) model.PCollection[int] {
			return transforms.Async(c, transforms.Calls{AtOnce: 10}, func(_ context.Context, n int) (int, error) {
				time.Sleep(time.Second)
				return n, nil
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p model.Pipeline
				names := transforms.Read(&p, tc.names, model.Name("Names"))
				if tc.before != nil {
					names = tc.before(names)
				}
				sales := transforms.Map(transforms.Read(&p, &numbers{n: 100, unbounded: true}, model.Name("Sales")), func(n int) int { return tc.names.n - 1 - n%tc.names.n })
				stop := make(chan struct{})
				with := countLookupHits(sales, transforms.AsMap(namesOf(names)), 100, stop)
				if _, err := (direct.Runner{Parallelism: 1, Stop: stop, Logger: silentLogger}).Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				if *with != 100 {
					t.Errorf("%d of 100 sales found their name", *with)
				}
			})
		})
	}
}

// A task emits an aggregation's buffered output before it reports that loading is complete.
func TestAggregationIsReadBeforeItIsLookedUp(t *testing.T) {
	seen := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Accumulating}
	for name, form := range map[string]func(model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]]{
		"LatestPerKey": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.LatestPerKey(transforms.Window(c, seen))
		},
		"Max per key": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.CombinePerKey(transforms.Window(c, seen), transforms.Max[int])
		},
		"Max per key of a table": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.CombinePerKey(transforms.Table(c), transforms.Max[int])
		},
		"LatestRow of a mapped table": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.LatestRow(transforms.Map(transforms.Table(c), func(kv model.KV[int, int]) model.KV[int, int] { return kv }))
		},
		"a rate-limited table": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.Table(transforms.LimitRate(c, 1000, time.Second))
		},
	} {
		for _, tasks := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				var p model.Pipeline
				n := thorough.Size(4000, 20_000)
				names := transforms.Map(transforms.Read(&p, &numbers{n: n, unbounded: true}, model.Name("Names")), func(i int) model.KV[int, int] { return model.KVOf(i, anyName) })
				sales := transforms.Map(transforms.Read(&p, &numbers{n: 100, unbounded: true}, model.Name("Sales")), func(i int) int { return n - 1 - i })
				stop := make(chan struct{})
				with := countLookupHits(sales, transforms.AsMap(form(names)), 100, stop)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if _, err := (direct.Runner{Parallelism: tasks, Stop: stop, Logger: silentLogger}).Run(ctx, &p); !errors.Is(err, runners.ErrStopped) {
					t.Errorf("%s, %d tasks: %v", name, tasks, err)
				}
				if *with != 100 {
					t.Errorf("%s, %d tasks: %d of 100 sales found their name", name, tasks, *with)
				}
			})
		}
	}
}

// The table has one row, which a trigger delays for a minute. The table must not be treated as empty in the meantime.
func TestTableWithBufferedRowsIsNotEmpty(t *testing.T) {
	for _, tasks := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			names := namesOf(transforms.Read(&p, &numbers{n: 1, unbounded: true}, model.Name("Names")))
			rare := transforms.Suppress(names, triggers.AfterProcessingTime{Delay: time.Minute})
			sales := transforms.Map(transforms.Read(&p, &numbers{n: 100, unbounded: true}, model.Name("Sales")), func(int) int { return 0 })
			stop := make(chan struct{})
			with := countLookupHits(sales, transforms.AsMap(rare), 100, stop)
			if _, err := (direct.Runner{Parallelism: tasks, Stop: stop, Logger: silentLogger}).Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if *with != 100 {
				t.Errorf("%d tasks: %d of 100 sales found the name", tasks, *with)
			}
		})
	}
}

// If elements waited for a table built from their own source, the entire input would be buffered.
func TestATableOfTheSameSourceIsNotAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		waited := 0
		numbers := transforms.Read(&p, &numbers{n: 50_000, unbounded: true, onRead: func(_ context.Context, next int) (*source.Status, error) {
			time.Sleep(time.Millisecond)
			return nil, nil
		}})
		stop := make(chan struct{})
		countLookupHits(numbers, transforms.AsMap(namesOf(numbers)), 50_000, stop)
		_, err := direct.Runner{Parallelism: 1, Stop: stop, Logger: silentLogger, ProgressEvery: time.Millisecond, Progress: func(r runners.Report) {
			for _, g := range r.Groupings {
				waited = max(waited, int(g.Waiting))
			}
		}}.Run(t.Context(), &p)
		if !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if waited > 40_000 {
			t.Errorf("%d elements waited", waited)
		}
	})
}

// The job is stopped before the names are loaded. Processing sales without their names would give wrong results.
func TestAStopDoesNotMakeATableReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		names := transforms.Read(&p, &numbers{n: 50_000, unbounded: true, onRead: func(context.Context, int) (*source.Status, error) {
			time.Sleep(time.Second)
			return nil, nil
		}}, model.Name("Names"))
		sales := transforms.Read(&p, &numbers{n: 100, unbounded: true}, model.Name("Sales"))
		processed := 0
		transforms.ForEach(transforms.MapWith(sales, transforms.AsMap(namesOf(names)), func(n int, _ transforms.MapView[int, int]) int { return n }), func(int) { processed++ })
		stop := make(chan struct{})
		time.AfterFunc(1500*time.Millisecond, func() { close(stop) })
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop, Logger: silentLogger}).Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if processed > 0 {
			t.Errorf("%d sales were processed with a part of the names", processed)
		}
	})
}
