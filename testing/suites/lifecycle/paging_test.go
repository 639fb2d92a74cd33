package lifecycle_test

import (
	"fmt"
	"hash/crc32"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// spillMemoryBudget is a state memory budget that fits only a few hundred of the manyKeys keys.
const spillMemoryBudget, manyKeys = 64 << 10, 4000

type keyedNumbers = model.PCollection[model.KV[int64, int64]]

// spillingPipelines are pipelines whose state exceeds spillMemoryBudget, the memory budget of their processes.
var spillingPipelines = map[string]crashPipelineBuilder{
	"groups in fixed windows": func(p *model.Pipeline, folder string) {
		groups := transforms.GroupByKey(windowed(hashToManyKeys(p, folder), windowing.Fixed{Size: 40 * time.Second}))
		put(folder, transforms.Map(groups, func(g model.KV[int64, iter.Seq[int64]]) string {
			return fmt.Sprint(g.Key, slices.Sorted(g.Value))
		}))
	},
	"sums in sliding windows": func(p *model.Pipeline, folder string) {
		sliding := windowed(hashToManyKeys(p, folder), windowing.Sliding{Size: 40 * time.Second, Every: 20 * time.Second})
		put(folder, transforms.CombinePerKey(sliding, transforms.Sum))
	},
	"sums in sessions": func(p *model.Pipeline, folder string) {
		put(folder, transforms.CombinePerKey(windowed(hashToManyKeys(p, folder), windowing.Sessions{Gap: 20 * time.Second}), transforms.Sum))
	},
	"cells and timers": func(p *model.Pipeline, folder string) {
		named := transforms.Map(hashToManyKeys(p, folder), func(kv model.KV[int64, int64]) model.KV[string, string] {
			return model.KVOf(fmt.Sprint(kv.Key), "")
		})
		put(folder, transforms.ParDoKeyed(windowed(named, windowing.Fixed{Size: 40 * time.Second}), newTally()))
	},
	"a map as a side input": func(p *model.Pipeline, folder string) {
		all := windowed(hashToManyKeys(p, folder), windowing.Fixed{Size: 40 * time.Second})
		// There is no upstream aggregation, so only the side input can spill.
		put(folder, transforms.MapWith(oneIn(7, all), transforms.AsMultimap(all), func(kv model.KV[int64, int64], side transforms.MultimapView[int64, int64]) string {
			return fmt.Sprint(kv, slices.Sorted(slices.Values(side.Get(kv.Key))))
		}))
	},
	longLists: func(p *model.Pipeline, folder string) {
		skewed := transforms.Map(hashToManyKeys(p, folder), func(kv model.KV[int64, int64]) model.KV[int64, int64] {
			if kv.Key < manyKeys/4 {
				kv.Key %= 10
			}
			return kv
		})
		within := transforms.Within{Before: 10 * time.Second, After: 10 * time.Second}
		pairs := transforms.JoinWithin(skewed, oneIn(31, skewed), within, func(k, a, b int64) model.KV[int64, int64] { return model.KVOf(k, a^b) })
		put(folder, transforms.CombinePerKey(windowed(pairs, windowing.Fixed{Size: time.Second}), transforms.Sum))
	},
}

const longLists = "a join with long lists"

// hashToManyKeys hashes one input line in five to a number with one of manyKeys keys. Using all lines would be too slow with
// such a small memory budget.
func hashToManyKeys(p *model.Pipeline, folder string) keyedNumbers {
	all := transforms.MapElement(crashInput(p, folder), func(e model.Element[string]) model.KV[int64, int64] {
		n := int64(crc32.ChecksumIEEE(fmt.Append(nil, int64(e.Timestamp), e.Value)))
		return model.KVOf(n%manyKeys, n/manyKeys)
	})
	return oneIn(5, all)
}

func oneIn(n int64, c keyedNumbers) keyedNumbers {
	return transforms.Filter(c, func(kv model.KV[int64, int64]) bool { return kv.Value%n == 0 })
}

func windowed[T any](c model.PCollection[T], w model.WindowFn) model.PCollection[T] {
	return transforms.Window(c, model.WindowingStrategy{Windows: w})
}

// waitingForSpill disables the atLater crash point while it is true, so a kill at that point proves that the process has
// spilled state.
var waitingForSpill atomic.Bool

// watchForSpill clears waitingForSpill once the job has evicted state entries from memory.
func watchForSpill(job runners.Job) {
	for range time.Tick(2 * time.Millisecond) {
		if job.Report().Checkpoints.Paging.Evicted > 0 {
			waitingForSpill.Store(false)
			return
		}
	}
}

// Processes are killed while most of their state is spilled to disk. Their combined output must equal that of an
// uninterrupted in-memory job.
func TestKilledSpillingProcessesAreExactlyOnce(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "kills processes at random")
	if testing.Short() {
		t.Skip("enable with: go test -run Killed . (it starts and kills processes, and is left out by -short)")
	}
	input := filepath.Join(t.TempDir(), "in")
	writeCrashInput(t, input, linesForKills())
	for name := range spillingPipelines {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // the processes mostly wait for checkpoints
			folder := t.TempDir()
			if err := os.Symlink(input, filepath.Join(folder, "in")); err != nil {
				t.Fatal(err)
			}
			want := runUninterrupted(t, name, folder)
			killed, resumed := killUntilDone(t, name, folder)
			if got := committed(t, folder); !slices.Equal(got, want) {
				t.Errorf("after %d kills, the %d committed lines differ from the %d lines of an uninterrupted job:\n%s", killed, len(got), len(want), firstDifference(got, want))
			}
			if killed == 0 && *kills > 0 {
				t.Error("no state was spilled, so the first process was not killed")
			}
			if resumed < min(3, *kills/2) {
				t.Errorf("of %d killed processes, only %d had resumed from a checkpoint", killed, resumed)
			}
			t.Logf("%d kills, %d of them after resuming from a checkpoint; %d lines", killed, resumed, len(want))
		})
	}
}
