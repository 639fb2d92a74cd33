package distributed

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var (
	seeds     = flag.Int("seeds", 50, "how many seeds TestArbitraryPortableRunnerBehavior tries")
	firstSeed = flag.Int("first-seed", 0, "the first seed to try")

	stateMemory = flag.Int64("state-memory", 0, "the memory budget of all workers of the fake portable runner, in bytes")
)

// A portable runner may run bundles in any order, retry them, and reassign keys when workers crash. The results must
// always match those of the direct runner. Each seed runs one of the pipelines.
func TestArbitraryPortableRunnerBehavior(t *testing.T) {
	var tried, failed int
	for seed := *firstSeed; seed < *firstSeed+thorough.Size(len(stories), *seeds); seed++ {
		s := stories[seed%len(stories)]
		t.Run(fmt.Sprintf("%d %s", seed, s.name), func(t *testing.T) {
			j := s.check(t, uint64(seed))
			tried, failed = tried+j.Tried, failed+j.Failed
		})
	}
	t.Logf("%d bundles attempted, %d failed", tried, failed)
}

// check compares the results of the fake portable runner with those of the direct runner.
func (s story) check(t *testing.T, seed uint64) *fnengine.Job {
	results := func(run func(*model.Pipeline, *ledger)) []string {
		var p model.Pipeline
		var l ledger
		if s.endless { // a failed commit would fail a bounded job
			l.refusals = int(seed % 4)
		}
		transforms.Write(s.build(&p, rand.New(rand.NewPCG(seed, 1))), &l, model.WithRetractions())
		run(&p, &l)
		lines := l.lines()
		if s.sum != nil {
			lines = s.sum(lines)
		}
		slices.Sort(lines)
		return lines
	}
	want := results(func(p *model.Pipeline, l *ledger) {
		if s.endless {
			return // an unbounded pipeline gets its expected results from s.want
		}
		if _, err := (direct.Runner{Logger: slog.New(slog.DiscardHandler)}).Run(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	})
	if s.endless {
		want = slices.Sorted(slices.Values(s.want(rand.New(rand.NewPCG(seed, 1)))))
	}
	if len(want) == 0 {
		t.Error("the pipeline has no results")
	}
	var job *fnengine.Job
	got := results(func(p *model.Pipeline, l *ledger) {
		var until func() bool
		if s.endless { // run extra rounds to check that no output is committed twice
			s.restarts = 3
			rounds := 0
			until = func() bool {
				if len(l.lines()) >= len(want) {
					rounds++
				}
				return rounds > 100
			}
		}
		var err error
		if job, err = s.byLuck(t, p, seed, until); err != nil {
			t.Fatal(err)
		}
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the results differ (-direct runner +fake portable runner):\n%s", diff)
	}
	return job
}

// byLuck runs a pipeline on the fake portable runner, whose random choices depend on seed.
func (s story) byLuck(t *testing.T, p *model.Pipeline, seed uint64, until func() bool) (*fnengine.Job, error) {
	luck := rand.New(rand.NewPCG(seed, 2))
	r := Runner{KeyGroups: 1 + luck.IntN(3), CheckpointEvery: time.Second, AllowDropped: s.allows, StateMemory: max(s.stateMemory, *stateMemory)}
	if r.StateMemory > 0 {
		r.LocalDir = t.TempDir()
	}
	r, plan, err := r.buildPlan(p)
	if err != nil {
		t.Fatal(err)
	}
	engine := fnengine.New()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() {
		stop()
		running.Wait()
		engine.Close()
		for _, v := range engine.Violations() {
			t.Error("protocol violation:", v)
		}
	}()
	flink := luck.IntN(2) == 0
	job := &fnengine.Job{
		Engine: engine, Luck: luck, Workers: 1 + luck.IntN(3), Flink: flink, Until: until,
		Pipeline: translate(plan, &pipepb.Environment{}, r.CheckpointEvery, 0, transformPayload{
			Flink: flink, Unsaved: s.unsaved, Restored: s.restored, Settings: s.settings,
			Overflow: s.overflow, AllowPartial: s.allowPartial, QuarantineDir: s.quarantineDir, Job: s.job,
		}),
	}
	// Each worker behaves like a separate process: it shares no mutable state.
	job.Start = func(id string) {
		w := r.newWorker(program.WithArguments(ctx, []string{s.version}), plan)
		w.maxPendingBytes = 60
		w.sinkBufferBytes = 60
		w.unsaltedKeys = s.plain
		w.now = func() model.Timestamp { return timestampFromMillis(job.Now()) }
		if s.onWorker != nil {
			s.onWorker(w)
		}
		running.Go(func() {
			defer w.spill.close()
			if err := fnapi.Run(w.ctx, fnapi.Options{ID: id, Control: fnengine.Address, Handler: w, Dial: engine.Dial}); err != nil {
				t.Errorf("worker %s: %v", id, err)
			}
		})
	}
	job.Restarts = s.restarts
	if s.alone {
		job.Workers = 1
	}
	if s.calm {
		job.Calm = 100
	}
	job.Steady = s.unsaved || s.steady
	job.Savepoint = s.savepoint
	if s.onJob != nil {
		s.onJob(job)
	}
	return job, job.Run()
}

// lastPanePerWindow returns the last pane of each window. Each input line ends with the pane index and the value.
func lastPanePerWindow(lines []string) (out []string) {
	latest := map[string][2]int{}
	for _, l := range lines {
		of, rest, _ := strings.Cut(l, " #")
		var pane, value int
		if _, err := fmt.Sscan(rest, &pane, &value); err != nil {
			panic(err)
		}
		if before, ok := latest[of]; !ok || before[0] < pane {
			latest[of] = [2]int{pane, value}
		}
	}
	for of, l := range latest {
		out = append(out, fmt.Sprint(of, " ", l[1]))
	}
	return out
}

// applyRetractions returns the lines that were not retracted. Retractions begin with "-".
func applyRetractions(lines []string) (out []string) {
	count := map[string]int{}
	for _, l := range lines {
		if taken, ok := strings.CutPrefix(l, "-"); ok {
			count[taken]--
		} else {
			count[l]++
		}
	}
	for l, n := range count {
		if n != 0 {
			out = append(out, fmt.Sprint(l, " times ", n))
		}
	}
	return out
}
