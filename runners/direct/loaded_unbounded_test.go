package direct_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A tap is a source that never runs out of numbers. Number i arrives i milliseconds after the first, which is also its
// event time. It reports either an unknown total or a constant backlog.
type tap struct {
	ahead int64
	lag   time.Duration // how far the watermark lags behind the next number's event time
}

func (tap) Bounded() bool { return false }

func (tap) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "tap", Position: []byte("0")}}, nil
}

func (s tap) Open(_ context.Context, split source.Split) (source.Reader[int], error) {
	r := &neverIdleReader{tap: s}
	_, err := fmt.Sscan(string(split.Position), &r.next)
	return r, err
}

type neverIdleReader struct {
	tap
	next int
}

func (r *neverIdleReader) Read(_ context.Context, _ int, emit func(*int, model.Timestamp)) (source.Status, error) {
	time.Sleep(time.Millisecond)
	v := r.next
	r.next++
	emit(&v, r.Watermark().Add(-time.Millisecond))
	return source.Status{}, nil
}

func (r *neverIdleReader) Position() source.Split {
	return source.Split{ID: "tap", Position: fmt.Append(nil, r.next)}
}

func (r *neverIdleReader) Watermark() model.Timestamp {
	return model.Timestamp(r.next * 1000).Add(-r.lag)
}

func (r *neverIdleReader) Progress() source.Progress {
	if r.ahead == 0 {
		return source.Progress{Done: int64(r.next)}
	}
	return source.Progress{Done: int64(r.next), Total: int64(r.next) + r.ahead}
}

func (*neverIdleReader) Close() error { return nil }

// A splitlessSource is a source that supports split discovery but never has any splits.
type splitlessSource struct{ tap }

func (splitlessSource) Splits(context.Context, int) ([]source.Split, error) { return nil, nil }

func (splitlessSource) RefreshEvery() time.Duration { return time.Second }

func (splitlessSource) NewSplits(context.Context, func(string) bool) ([]source.Split, error) {
	return nil, nil
}

// None of these sources ever ends, and some are never idle.
func TestATableIsReadyThoughItsSourceAlwaysHasMore(t *testing.T) {
	type numbersOf = model.PCollection[int]
	seconds := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}
	read := func(p *model.Pipeline, s source.Source[int], name string) numbersOf {
		return transforms.Read(p, s, model.Name(name))
	}
	for name, names := range map[string]func(p *model.Pipeline) numbersOf{
		"unknown backlog":         func(p *model.Pipeline) numbersOf { return read(p, tap{}, "Names") },
		"constant backlog":        func(p *model.Pipeline) numbersOf { return read(p, tap{ahead: 10}, "Names") },
		"downstream of a shuffle": func(p *model.Pipeline) numbersOf { return transforms.Reshuffle(read(p, tap{}, "Names")) },
		"flattened with a source without splits": func(p *model.Pipeline) numbersOf {
			return transforms.Flatten(read(p, tap{}, "Names"), read(p, splitlessSource{}, "Others"))
		},
		"flattened with a bounded source": func(p *model.Pipeline) numbersOf {
			return transforms.Flatten(read(p, tap{}, "Names"), read(p, &numbers{n: 1000, splits: 7}, "Others"))
		},
		"async calls always in flight": func(p *model.Pipeline) numbersOf {
			return transforms.Async(read(p, tap{}, "Names"), transforms.Calls{AtOnce: 100}, func(_ context.Context, n int) (int, error) {
				time.Sleep(50 * time.Millisecond)
				return n, nil
			})
		},
		"always waiting for a side input": func(p *model.Pipeline) numbersOf {
			counts := transforms.CombineGlobally(transforms.Window(read(p, tap{lag: 500 * time.Millisecond}, "Counted"), seconds), transforms.Sum)
			return transforms.MapWith(transforms.Window(read(p, tap{}, "Names"), seconds), transforms.AsSingletonOr(counts, 0), func(n, _ int) int { return n })
		},
		"a side input that keeps growing": func(p *model.Pipeline) numbersOf {
			return transforms.MapWith(read(p, tap{}, "Names"), transforms.AsMap(namesOf(read(p, tap{}, "More names"))), func(n int, _ transforms.MapView[int, int]) int { return n })
		},
		"an empty source": func(p *model.Pipeline) numbersOf { return read(p, &numbers{unbounded: true}, "Names") },
		"PeriodicImpulse": func(p *model.Pipeline) numbersOf {
			return transforms.Map(transforms.PeriodicImpulse(p, source.Periodic{Interval: time.Hour}), func(model.Timestamp) int { return 1 })
		},
	} {
		for _, tasks := range []int{1, 3} {
			t.Run(fmt.Sprint(name, ", ", tasks, " tasks"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var p model.Pipeline
					global := transforms.Window(names(&p), model.WindowingStrategy{Windows: windowing.Global{}})
					sales := read(&p, &numbers{n: 100, unbounded: true}, "Sales")
					stop := make(chan struct{})
					countLookupHits(sales, transforms.AsMap(namesOf(global)), 100, stop)
					ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
					defer cancel()
					if _, err := (direct.Runner{Parallelism: tasks, Stop: stop, Logger: silentLogger}).Run(ctx, &p); !errors.Is(err, runners.ErrStopped) {
						t.Errorf("the sales still wait after 20 s: %v", err)
					}
				})
			})
		}
	}
}

// The block list, which comes from the same topic as the payments, is empty.
func TestAnEmptyTableOfTheSameSourceIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		numbers := transforms.Read(&p, &numbers{n: 100, unbounded: true})
		blocked := transforms.Filter(numbers, func(int) bool { return false })
		stop := make(chan struct{})
		countLookupHits(numbers, transforms.AsMap(namesOf(blocked)), 100, stop)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := (direct.Runner{Parallelism: 2, Stop: stop, Logger: silentLogger}).Run(ctx, &p); !errors.Is(err, runners.ErrStopped) {
			t.Error(err)
		}
	})
}

// The job is stopped, or fails, while the table of names is loading. The sales buffered at that point find their names
// in the next job.
func TestSalesThatWaitForATableAtAStopFindTheirNamesLater(t *testing.T) {
	const n = 50
	slow := func(context.Context, int) (*source.Status, error) {
		time.Sleep(100 * time.Millisecond)
		return nil, nil
	}
	for _, fails := range []bool{false, true} {
		for _, tasks := range []int{1, 3} {
			t.Run(fmt.Sprint("fails ", fails, ", ", tasks, " tasks"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					with, all := 0, 0
					build := func() *model.Pipeline {
						var p model.Pipeline
						names := namesOf(transforms.Read(&p, &numbers{n: n, unbounded: true, onRead: slow}, model.Name("Names")))
						sales := transforms.Map(transforms.Read(&p, &numbers{n: n, unbounded: true}, model.Name("Sales")), func(i int) int { return n - 1 - i })
						transforms.ForEach(transforms.MapWith(sales, transforms.AsMap(names), func(i int, names transforms.MapView[int, int]) bool {
							_, ok := names.Get(i)
							return ok
						}), func(ok bool) {
							if all++; ok {
								with++
							}
						})
						return &p
					}
					r := checkpointingRunner(vfs.NewMem())
					r.Logger, r.Parallelism, r.SourceBatch, r.Checkpoints.Every = silentLogger, tasks, 1, time.Second
					want, ctx, cancel := runners.ErrStopped, t.Context(), context.CancelFunc(func() {})
					if fails {
						want = errBroken
						ctx, cancel = context.WithTimeoutCause(ctx, 2500*time.Millisecond, errBroken)
					} else {
						r.Stop = after(2500 * time.Millisecond)
					}
					defer cancel()
					if _, err := r.Run(ctx, build()); !errors.Is(err, want) {
						t.Fatal(err)
					}
					if all != 0 {
						t.Errorf("%d sales did not wait", all)
					}
					r.Stop = after(time.Minute)
					if _, err := r.Run(t.Context(), build()); !errors.Is(err, runners.ErrStopped) {
						t.Fatal(err)
					}
					if all != n || with != n {
						t.Errorf("%d of %d sales arrived, and %d found their name", all, n, with)
					}
				})
			})
		}
	}
}
