package simulate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/testutil/mutant"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A published table is not an Output, and Run does not expose its jobs. This test therefore starts the simulated
// processes itself, and queries them.
func TestSimulatedPublishedTablesHaveTheRowsOfAMap(t *testing.T) {
	for i, name := range []string{"rows that are replaced", "rows that come and go"} {
		t.Run(name, func(t *testing.T) {
			v, calm := newVisits(i == 1), newProcess(0, nil, newPersistentStorage(), 0, nil)
			if _, err := v.live(calm); err != nil || v.wrong != nil {
				t.Fatalf("the undisturbed run failed: %v", cmp.Or(v.wrong, err))
			}
			if *ReplayFlag != "" {
				s, err := parseSchedule(*ReplayFlag)
				if err = cmp.Or(err, v.play(s, &replayLogger{t})); err != nil {
					t.Fatal(err)
				}
				return
			}
			for n := range uint64(max(4, Schedules()/10)) {
				seed := uint64(5000+i)*1_000_000 + n
				s := generateSchedule(seed, calm.steps, false)
				mutant.CrashIfMutationHangs(func() {
					if err := v.play(s, nil); err != nil {
						t.Fatalf("seed %d: %v\nto replay it:\n\tsimulate.Replay(%q)", seed, err, s)
					}
				})
			}
			t.Logf("%v; %d tables ended with spilled rows", &v.sum, v.onDisk)
			if v.onDisk == 0 || v.sum.loadedEntries == 0 || v.sum.restoredProcesses == 0 {
				t.Error("insufficient coverage: the schedules must spill and reload rows, and resume processes from checkpoints")
			}
		})
	}
}

// visits is a pipeline that publishes the number of occurrences of each key.
type visits struct {
	keys        []int // the input keys, indexed by timestamp
	retractions bool  // if set, every third occurrence retracts the key's row

	wrong  error // the first incorrect query result
	sum    simulationStats
	onDisk int // the number of tables that ended with spilled rows
}

const visitedKeys = 40

var visitTable = queries.Named[int, int64]("visits")

func newVisits(retractions bool) *visits {
	v, r := &visits{retractions: retractions}, rand.New(rand.NewPCG(1, 5))
	for range 4 * visitedKeys {
		v.keys = append(v.keys, r.IntN(visitedKeys)-visitedKeys/2)
	}
	return v
}

func (v *visits) build(p *model.Pipeline) {
	var stream Stream[int]
	for i := range v.keys {
		stream.Events = append(stream.Events, At(model.Timestamp(i), i))
	}
	times := transforms.Read(p, stream)
	if !v.retractions {
		queries.Publish(transforms.Map(times, func(i int) model.KV[int, int64] {
			return model.KVOf(v.keys[i], v.before(model.Timestamp(i + 1))[v.keys[i]])
		}), visitTable.Name())
		return
	}
	each := model.WindowingStrategy{Windows: windowing.Global{}, Panes: model.Retracting, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}}
	counts := transforms.Count(transforms.Window(transforms.Map(times, func(i int) int { return v.keys[i] }), each))
	queries.Publish(transforms.Filter(counts, func(kv model.KV[int, int64]) bool { return v.shows(kv.Value) }), visitTable.Name())
}

func (v *visits) shows(count int64) bool { return count > 0 && (!v.retractions || count%3 != 0) }

// before returns the expected counts for the events before time t.
func (v *visits) before(t model.Timestamp) map[int]int64 {
	counts := map[int]int64{}
	for i, key := range v.keys {
		if model.Timestamp(i) < t {
			counts[key]++
		}
	}
	return counts
}

// play runs simulated processes one after another until one finishes successfully.
func (v *visits) play(s schedule, t *replayLogger) error {
	v.sum.seeds++
	l := newProcess(0, s, newPersistentStorage(), 0, t)
	for saved := false; ; {
		t.logStart(l.number)
		job, err := v.live(l)
		t.logEnd(err)
		v.sum.addProcess(l, saved)
		switch {
		case v.wrong != nil:
			return fmt.Errorf("process %d: %w", l.number, v.wrong)
		case err == nil:
			return v.ended(l, job)
		case !l.mayFail() && !errors.Is(err, errInjectedFailure): // a failure injected during the restart delay ends the job
			return fmt.Errorf("process %d failed, and the simulation did not cause it: %w", l.number, err)
		case err == runners.ErrStopped && !l.hasFaulted() && l.injectedFailures == 0:
			if err := v.check(job, model.MinTimestamp); err != nil {
				return fmt.Errorf("process %d, after its stop: %w", l.number, err)
			}
		}
		before := l
		l = newProcess(l.number+1, s, l.finalDisk(), l.elapsed, t)
		l.clockOffset, saved = before.clockOffset, saved || before.commits > 0
	}
}

// ended checks the final rows, and records whether any of them were spilled to disk.
func (v *visits) ended(l *process, job runners.Job) error {
	if l.Dead() { // the process crashed during cleanup
		return nil
	}
	err := v.check(job, model.MaxTimestamp)
	if err != nil && (l.number > 0 || l.restartCount > 0) && strings.Contains(err.Error(), "had finished before this start") {
		return nil // the failure occurred after the final checkpoint
	}
	if err != nil {
		return fmt.Errorf("process %d, after its end: %w", l.number, err)
	}
	must(l.disk.mem.RemoveAll(stateDir))
	if _, err := visitTable.First(context.Background(), job, 0); err != nil && strings.Contains(err.Error(), "had spilled rows") {
		v.onDisk++
	}
	return nil
}

// live is like process.run, but queries the job between scheduling steps.
func (v *visits) live(l *process) (runners.Job, error) {
	var p model.Pipeline
	v.build(&p)
	r := direct.Runner{
		Parallelism: l.parallelism, SourceBatch: l.sourceBatchSize, Logger: l.trace.logger(),
		Checkpoints: direct.Checkpoints{Dir: stateDir, Tolerate: l.tolerableCheckpointFailures, Memory: l.stateMemoryBytes},
	}
	if l.maxRestarts > 0 {
		r.Restart = restart.FixedDelay{Attempts: l.maxRestarts, Delay: 5 * time.Millisecond}
	}
	a := &queryingProcess{process: l, visits: v, started: make(chan struct{})}
	a.job = r.Start(env.WithDriver(context.Background(), a), &p)
	close(a.started)
	report, err := a.job.Wait()
	l.restartCount, l.spillReport = report.Restart.Restarts, report.Checkpoints.Paging
	return a.job, err
}

// A queryingProcess is a simulated process that queries its job at startup, at each checkpoint phase change, and every 50
// scheduling steps.
type queryingProcess struct {
	*process
	visits  *visits
	started chan struct{}
	job     runners.Job
	phase   env.CheckpointPhase
}

func (a *queryingProcess) Next(m env.SchedulingChoices) (env.Action, error) {
	<-a.started
	due := m.Phase != a.phase || a.steps%50 == 0
	a.phase = m.Phase
	if due && !a.Dead() && m.Phase != env.Committing && m.Phase != env.Failed && a.visits.wrong == nil { // a query would block in the excluded phases
		if err := a.visits.check(a.job, model.MinTimestamp); err != nil && (!a.hasFaulted() || !isDiskFault(err)) {
			a.visits.wrong = fmt.Errorf("at step %d: %w", a.steps, err)
		}
	}
	return a.process.Next(m)
}

// isDiskFault reports whether err was caused by a simulated disk fault. A range query can hit write faults, because it first
// flushes the evicted rows.
func isDiskFault(err error) bool {
	return errors.Is(err, errCrashed) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC)
}

// check queries a paused job. Each row must reflect all events before the watermark and before the given time, and all
// query methods must agree.
func (v *visits) check(job runners.Job, complete model.Timestamp) error {
	ctx := context.Background()
	all, err := visitTable.First(ctx, job, 0)
	if err != nil {
		return err
	}
	over := complete == model.MaxTimestamp
	complete = max(complete, all.Watermark)
	least, most, rows := v.before(complete), v.before(model.MaxTimestamp), map[int]int64{}
	for key := -visitedKeys / 2; key < visitedKeys/2; key++ {
		row, found, err := visitTable.Get(ctx, job, key)
		if err != nil {
			return err
		}
		if found {
			rows[key] = row.Value
		}
		// A row with further updates pending may be absent between its retraction and its next value.
		missing := !found && v.shows(least[key]) && (!v.retractions || least[key] == most[key])
		if missing || found && (!v.shows(row.Value) || row.Value < least[key] || row.Value > most[key]) {
			return fmt.Errorf("key %d has %d (%v); it came %d times before %d, and %d in all", key, row.Value, found, least[key], complete, most[key])
		}
	}
	keys := slices.Sorted(maps.Keys(rows))
	if err := checkQueryPage(all, keys, len(keys), rows); err != nil {
		return fmt.Errorf("all rows: %w", err)
	}
	// A task's report reflects its last scheduling step, so it lags while the job runs.
	if n := job.Report().Tables[0].Rows; over && n != int64(len(rows)) {
		return fmt.Errorf("the report has %d rows of %d", n, len(rows))
	}
	const from, to, limit = -7, 9, 11
	some, err := visitTable.Range(ctx, job, from, to, limit)
	keys = slices.DeleteFunc(keys, func(key int) bool { return key < from || key >= to })
	if err = cmp.Or(err, checkQueryPage(some, keys, limit, rows)); err != nil {
		return fmt.Errorf("a range: %w", err)
	}
	return nil
}

// checkQueryPage returns an error unless page contains the rows of the leading keys, up to the limit, and reports the correct
// next key.
func checkQueryPage(page queries.Page[int, int64], keys []int, limit int, rows map[int]int64) error {
	var got, want []string
	for _, r := range page.Rows {
		got = append(got, fmt.Sprint(r.Key, "=", r.Value))
	}
	if page.More {
		got = append(got, fmt.Sprint("next:", page.Next))
	}
	for _, key := range keys[:min(limit, len(keys))] {
		want = append(want, fmt.Sprint(key, "=", rows[key]))
	}
	if len(keys) > limit {
		want = append(want, fmt.Sprint("next:", keys[limit]))
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("the page has %v, and the keys one by one have %v", got, want)
	}
	return nil
}
