package tables

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

func without[T comparable](list []T, v T) []T {
	i := slices.Index(list, v)
	return slices.Delete(list, i, i+1)
}

// Side inputs and Suppress must show, in order, a list that the reference has after some change. A published row must
// equal the reference whenever the job stops.
func TestViewsOfLargeGroupsAgreeWithListsAcrossRestarts(t *testing.T) {
	const steps, stepsPerRun, stepsPerTimestamp = 2400, 240, 100
	for seed, s := range []shape{{250, 1, 5}, {300, 2, 900}} {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			r, groups, valid := rand.New(rand.NewPCG(uint64(seed), 6)), plainGroups{}, map[string]bool{}
			var table plainTable
			var changes []upsert
			var list []row
			var published []model.KV[row, int] // with timestamps
			var latest []map[int64]int64
			timestamps := map[int64]int{}
			for step := range steps {
				change, before := s.draw(r, step), slices.Clone(table)
				if len(table) > 0 && r.IntN(4) == 0 { // uncover older published results
					change = upsert{Key: table[len(table)-1].Key}
				}
				table.apply(change)
				groups.replace(before, table, change.Key)
				if i := slices.IndexFunc(before, func(r row) bool { return r.Key == change.Key }); i < 0 || !slices.Contains(table, before[i]) {
					if i >= 0 {
						list, published = without(list, regroup(before[i])), without(published, model.KVOf(regroup(before[i]), timestamps[change.Key]))
					}
					if timestamps[change.Key] = step / stepsPerTimestamp; change.Value != nil {
						now := regroup(table[len(table)-1])
						list, published = append(list, now), append(published, model.KVOf(now, timestamps[change.Key]))
					}
				}
				last, first := map[int64]int64{}, []int64{}
				for i, r := range list {
					if last[published[i].Key.Key] = published[i].Key.Value; r.Key == 0 {
						first = append(first, r.Value)
					}
				}
				changes, latest = append(changes, change), append(latest, last)
				valid[fmt.Sprint("iterable", list)], valid[fmt.Sprint("multimap", first)], valid[fmt.Sprint("Suppress", groups[0])] = true, true, true
			}

			dir, read := t.TempDir(), int64(0)
			iterables, multimaps, panes := [][]row{}, [][]int64{}, map[model.Meta][]int64{} // later changes must not modify these lists
			for err := runners.ErrStopped; err != nil; {
				var p model.Pipeline
				stop, stopAt := make(chan struct{}), read+stepsPerRun
				numbers := transforms.WithTimestamps(transforms.GenerateSequence(&p, source.Sequence{To: steps}), func(i int64) model.Timestamp { return model.Timestamp(i / stepsPerTimestamp) })
				values := byGroup(transforms.Map(numbers, func(i int64) upsert {
					if read = i; i == stopAt {
						close(stop)
					}
					if i%16 == 0 {
						time.Sleep(time.Millisecond) // let lookups and the stop fall between changes
					}
					return changes[i]
				}))
				rowsByKey := queries.Publish(values, "rows")
				lookups := transforms.Filter(numbers, func(i int64) bool { return i%40 == 0 })
				transforms.MapWith(lookups, transforms.AsIterable(values), func(i int64, all []row) int64 { iterables = append(iterables, all); return i })
				transforms.MapWith(lookups, transforms.AsMultimap(values), func(i int64, m multimap) int64 { multimaps = append(multimaps, m.Get(0)); return i })
				transforms.ForEachElement(transforms.Suppress(values, triggers.AfterCount{N: 150}), func(_ context.Context, e model.Element[row]) error {
					if e.Value.Key == 0 {
						panes[e.Meta] = append(panes[e.Meta], e.Value.Value)
					}
					return nil
				}, model.WithRetractions())
				checkpoints := direct.Checkpoints{Dir: dir, Every: 50 * time.Millisecond, Memory: int64(seed) << 11}
				job := direct.Runner{Parallelism: 1, SourceBatch: 8, Logger: slog.New(slog.DiscardHandler), Stop: stop, Checkpoints: checkpoints}.Start(t.Context(), &p)
				if _, err = job.Wait(); err != nil && !errors.Is(err, runners.ErrStopped) {
					t.Fatal(err)
				}
				for k := range s.groups {
					got, found, err := rowsByKey.Get(t.Context(), job, k)
					if want, ok := latest[read][k]; err != nil || found != ok || got.Value != want {
						t.Fatalf("after step %d, key %d has %v (%v, %v), want %v (%v)", read, k, got.Value, found, err, want, ok)
					}
				}
			}
			seen := map[string]bool{}
			for i := range iterables {
				seen[fmt.Sprint("iterable", iterables[i])], seen[fmt.Sprint("multimap", multimaps[i])] = true, true
			}
			for _, pane := range panes {
				seen[fmt.Sprint("Suppress", pane)] = true
			}
			for view := range seen {
				if !valid[view] {
					t.Fatalf("the reference never has %s", view)
				}
			}
			if len(seen) < 10 || len(panes) < 5 {
				t.Errorf("only %d different lists and %d panes", len(seen), len(panes))
			}
		})
	}
}

type multimap = transforms.MultimapView[int64, int64]
