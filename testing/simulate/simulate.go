package simulate

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// An Option configures [Run].
type Option func(*options)

type options struct {
	numSeeds       int
	firstSeed      uint64
	replaySchedule *string
	buildUpgraded  func(*model.Pipeline)
}

// Seeds sets the number of schedules to generate; the default is 200.
func Seeds(n int) Option { return func(o *options) { o.numSeeds = n } }

// From sets the first seed; the default is 0.
func From(seed uint64) Option { return func(o *options) { o.firstSeed = seed } }

// Upgrade makes one process and all its successors run a later version of the pipeline, restored from the first
// version's checkpoints. Without faults, both versions must produce the same results.
func Upgrade(next func(p *model.Pipeline)) Option { return func(o *options) { o.buildUpgraded = next } }

// Replay runs only the given schedule, as printed by a failed Run, and writes the job's log to the test log.
func Replay(schedule string) Option { return func(o *options) { o.replaySchedule = &schedule } }

// Run runs the pipeline constructed by build, first without faults and then once per seed. Each seed generates a
// schedule of successive processes, which take checkpoints at random times and then crash or are stopped. When the
// last process finishes, the committed output must equal that of the fault-free job. Otherwise the test fails and
// prints the seed and a minimized schedule for [Replay].
//
// Two thirds of the simulated processes have a memory budget that fits only a few keys, so keyed state is constantly
// spilled and reloaded.
//
// The build function is called for each process, concurrently. It must construct the same pipeline each time, with
// at least one [Output]. Each source must be a [Stream] or otherwise exactly replayable. A schedule cannot be
// replayed if user functions use package time or random numbers.
//
// A seed takes a few milliseconds for a few dozen events. Seeds run in parallel on all cores.
func Run(t testing.TB, build func(p *model.Pipeline), opts ...Option) {
	t.Helper()
	o := options{numSeeds: 200}
	for _, opt := range opts {
		opt(&o)
	}
	c := &simulation{build: build, buildUpgraded: o.buildUpgraded}
	if err := c.runBaseline(); err != nil {
		t.Fatal(err)
	}
	if o.replaySchedule != nil {
		s, err := parseSchedule(*o.replaySchedule)
		if err != nil {
			t.Fatalf("simulate.Replay: %v", err)
		}
		if err := c.runSchedule(s, &replayLogger{t}, &simulationStats{}); err != nil {
			t.Fatal(err)
		}
		return
	}
	var sum simulationStats
	failed, err := c.runSeeds(o.firstSeed, o.numSeeds, &sum)
	if err == nil {
		t.Logf("%v", &sum)
		return
	}
	s := c.shrinkSchedule(c.scheduleForSeed(failed))
	if shrunkErr := c.runSchedule(s, nil, &simulationStats{}); shrunkErr != nil {
		err = shrunkErr
	}
	t.Fatalf("seed %d: %v\nto replay it:\n\tsimulate.Replay(%q)", failed, err, s)
}

// A simulation holds the pipeline of one Run call and the results of its fault-free job.
type simulation struct {
	build         func(*model.Pipeline)
	buildUpgraded func(*model.Pipeline) // the pipeline version to upgrade to, or nil
	want          map[string][]string   // the expected results, by output name
	steps         int
}

// outputsOf returns the outputs of a pipeline.
func outputsOf(p *model.Pipeline) (list []committedOutput) {
	for _, n := range p.Nodes() {
		if s, ok := n.Spec.(interface{ output() committedOutput }); ok {
			list = append(list, s.output())
		}
	}
	return list
}

// runBaseline runs the pipeline without faults or a state directory, and records the expected results.
func (c *simulation) runBaseline() error {
	l := newProcess(0, nil, newPersistentStorage(), 0, nil)
	if err := l.run(c.build, false); err != nil {
		return fmt.Errorf("the fault-free job failed: %w", err)
	}
	if len(l.outputs) == 0 {
		return errors.New("the pipeline has no simulate.Output, so there is nothing to compare")
	}
	c.steps = l.steps
	var err error
	if c.want, err = c.committedResults(l.finalDisk().mem, l.outputs); err != nil {
		return err
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(c.want)), func(lines []string) bool { return len(lines) > 0 }) {
		return errors.New("no simulate.Output received an element in the fault-free job, so there is nothing to compare; add events that produce results")
	}
	if c.buildUpgraded == nil {
		return nil
	}
	l = newProcess(0, nil, newPersistentStorage(), 0, nil)
	if err := l.run(c.buildUpgraded, false); err != nil {
		return fmt.Errorf("the fault-free job of the later version failed: %w", err)
	}
	got, err := c.committedResults(l.finalDisk().mem, l.outputs)
	if err == nil {
		err = c.compareWithBaseline(got)
	}
	if err != nil {
		return fmt.Errorf("checking the output of the fault-free job of the later version: %w", err)
	}
	return nil
}

func (c *simulation) scheduleForSeed(seed uint64) schedule {
	return generateSchedule(seed, c.steps, c.buildUpgraded != nil)
}

// committedResults returns the committed results of the outputs.
func (c *simulation) committedResults(fs vfs.FS, outputs []committedOutput) (map[string][]string, error) {
	got := map[string][]string{}
	for _, o := range outputs {
		name, lines, err := o.committedResults(fs, c.buildUpgraded != nil)
		if err != nil {
			return nil, err
		}
		got[name] = lines
	}
	return got, nil
}

// runSeeds runs n seeds in parallel and returns the lowest failing seed, if any.
func (c *simulation) runSeeds(first uint64, n int, sum *simulationStats) (failed uint64, err error) {
	var next atomic.Int64
	var mu sync.Mutex
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= int64(n) {
					return
				}
				seed := first + uint64(i)
				var seedStats simulationStats
				e := c.runSchedule(c.scheduleForSeed(seed), nil, &seedStats)
				mu.Lock()
				sum.add(seedStats)
				if e != nil && (err == nil || seed < failed) {
					failed, err = seed, e
					next.Store(int64(n)) // start no more seeds
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return failed, err
}

// runSchedule runs the processes of a schedule, followed by fault-free processes, until the pipeline has finished
// twice. The second time checks that restarting a finished job changes nothing.
func (c *simulation) runSchedule(s schedule, t *replayLogger, sum *simulationStats) error {
	disk := newPersistentStorage()
	*sum = simulationStats{seeds: 1}
	saved := false
	ended := 0
	build := c.build
	var l *process
	for n := 0; ended < 2; n++ {
		before := l
		l = newProcess(n, s, disk, 0, t)
		if before != nil {
			l.elapsed, l.clockOffset = before.elapsed, before.clockOffset
		}
		t.logStart(n)
		if c.buildUpgraded != nil && s.upgradesAt(n) {
			build = c.buildUpgraded
			t.logUpgrade()
		}
		err := l.run(build, true)
		t.logEnd(err)
		disk = l.finalDisk()
		sum.addProcess(l, saved)
		saved = saved || l.commits > 0
		switch {
		case err == nil:
			ended++ // run once more: restarting a finished job must change nothing
		case !l.mayFail():
			return fmt.Errorf("process %d failed with an error that the simulation did not inject: %w", n, err)
		case l.stopped && l.injectedFailures == 0 && !l.hasFaulted() && !errors.Is(err, runners.ErrStopped):
			return fmt.Errorf("process %d failed after it was asked to stop: %w", n, err)
		}
	}
	got, err := c.committedResults(disk.mem.CrashClone(vfs.CrashCloneCfg{}), l.outputs)
	if err != nil {
		return err
	}
	return c.compareWithBaseline(got)
}

// compareWithBaseline returns an error if got differs from the results of the fault-free job.
func (c *simulation) compareWithBaseline(got map[string][]string) error {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(c.want)) {
		lost, extra := diffSortedLines(c.want[name], got[name])
		for i, lines := range [][]string{lost, extra} {
			const limit = 5
			for j, line := range lines {
				if j == limit {
					texts = append(texts, fmt.Sprintf("... and %d more", len(lines)-limit))
					break
				}
				texts = append(texts, fmt.Sprintf("%s: %s: %s", name, []string{"lost", "too many"}[i], line))
			}
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return fmt.Errorf("the committed output differs from that of the fault-free job:\n%s", strings.Join(texts, "\n"))
}

// diffSortedLines returns the lines that occur only in the first list, and those that occur only in the second. Both
// lists must be sorted.
func diffSortedLines(a, b []string) (onlyA, onlyB []string) {
	for len(a) > 0 || len(b) > 0 {
		switch {
		case len(b) == 0 || len(a) > 0 && a[0] < b[0]:
			onlyA, a = append(onlyA, a[0]), a[1:]
		case len(a) == 0 || b[0] < a[0]:
			onlyB, b = append(onlyB, b[0]), b[1:]
		default:
			a, b = a[1:], b[1:]
		}
	}
	return onlyA, onlyB
}

// A simulationStats holds statistics about the simulated schedules.
type simulationStats struct {
	seeds, processes, crashes, faults, stops, failures, restarts int
	restoredProcesses                                            int // processes that restored from a checkpoint
	commits                                                      int
	evictedEntries, loadedEntries                                int64 // keyed state entries
}

func (t *simulationStats) addProcess(l *process, saved bool) {
	t.processes++
	t.commits += l.commits
	t.evictedEntries += l.spillReport.Evicted
	t.loadedEntries += l.spillReport.Loaded
	if l.Dead() {
		t.crashes++
	}
	if l.disk.failedOps > 0 {
		t.faults++
	}
	if l.stopped {
		t.stops++
	}
	t.failures += l.injectedFailures
	t.restarts += l.restartCount
	if saved {
		t.restoredProcesses++
	}
}

func (t *simulationStats) add(o simulationStats) {
	t.seeds += o.seeds
	t.processes += o.processes
	t.crashes += o.crashes
	t.faults += o.faults
	t.stops += o.stops
	t.failures += o.failures
	t.restarts += o.restarts
	t.restoredProcesses += o.restoredProcesses
	t.commits += o.commits
	t.evictedEntries += o.evictedEntries
	t.loadedEntries += o.loadedEntries
}

func (t *simulationStats) String() string {
	return fmt.Sprintf("%d seeds: %d processes, of which %d crashed, %d had disk errors and %d were stopped; %d user code failures, %d restarts; %d checkpoints, %d restores; %d state entries spilled, %d reloaded",
		t.seeds, t.processes, t.crashes, t.faults, t.stops, t.failures, t.restarts, t.commits, t.restoredProcesses, t.evictedEntries, t.loadedEntries)
}
