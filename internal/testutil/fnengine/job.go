package fnengine

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
)

// A Job runs a pipeline with a randomized schedule. Bundles have random boundaries, run in any order and sometimes
// fail. Keys move between workers, workers die, and stages and watermarks advance at arbitrary speeds. The
// protocol's guarantees still hold:
//
//   - A bundle's effects are atomic.
//   - Elements with the same key and producer stay in order.
//   - The watermark does not pass a pending element or a timer's hold.
//   - A key's timers fire in timestamp order.
//   - Two bundles have the same cache token only if no other worker has written the state between them.
//
// The pipeline may contain impulses, flattens, stateful DoFns and splittable DoFns. All collections must be in the
// global window.
type Job struct {
	Engine   *Engine
	Pipeline *pipepb.Pipeline
	Luck     *rand.Rand
	// Workers is the number of workers. Start starts a worker with the given ID and must not block.
	Workers int
	Start   func(id string)
	// Flink, if set, emulates the timer semantics of Apache Flink. An event-time timer fires only when the watermark is a
	// millisecond past its time. Processing-time timers no longer fire after the input has ended, but still keep the job
	// from finishing.
	Flink bool
	// Steady disables injected bundle failures and keeps key assignments and cache tokens stable, as on Flink
	// between failures.
	Steady bool
	// Calm is the percentage of bundles without an injected fault. The default is 85.
	Calm int
	// Restarts is the number of bundle failures that the job tolerates, not counting injected ones. Each such failure
	// renews all cache tokens, as when Flink restarts a job from its last checkpoint.
	Restarts int
	// Until, if set, stops the job when it returns true. Use it with unbounded input.
	Until func() bool
	// Savepoint, if set, is a stopped job whose state, timers and pending elements this job restores by transform ID.
	Savepoint *Job
	// OnMetrics, if set, receives the metrics of each successful bundle.
	OnMetrics func([]*pipepb.MonitoringInfo)

	stages                []*executableStage
	stagesByPriority      []*executableStage // if set, stages in priority order; a stage runs only when all earlier ones are blocked
	workers               []*Worker
	nameCounter           int // counter for worker and token names
	now                   atomic.Int64
	bundlesWithStateFault map[string]bool // bundles whose state requests fail
	toFinalize            []*Attempt      // attempts that requested finalization
	// Tried counts bundle attempts, and Failed counts those that failed or were discarded.
	Tried, Failed int
}

// Now returns the processing time in Unix milliseconds. It is safe for concurrent use.
func (j *Job) Now() int64 { return j.now.Load() }

// maxBundles is the number of bundles after which a job is considered non-terminating.
const maxBundles = 20_000

// Run runs the job to completion.
func (j *Job) Run() (err error) {
	if j.stages, err = planStages(j.Pipeline, j.Luck); err != nil {
		return err
	}
	if j.Savepoint != nil {
		j.restore(j.Savepoint)
	}
	j.bundlesWithStateFault = map[string]bool{}
	j.Engine.State.Page = 50 + j.Luck.IntN(300) // smaller pages make long jobs take minutes
	j.Engine.State.Fail = func(r *fnpb.StateRequest) error {
		if j.bundlesWithStateFault[r.GetInstructionId()] {
			return errors.New("injected state request failure")
		}
		return nil
	}
	for _, e := range j.stages {
		j.Engine.Describe(e.desc)
	}
	for range j.Workers {
		j.workers = append(j.workers, j.startWorker())
	}
	j.randomizePriorities()
	for j.Tried < maxBundles {
		if j.Until != nil && j.Until() {
			return nil
		}
		if err := j.finalizeBundles(); err != nil {
			return err
		}
		if j.Luck.IntN(30) == 0 && !j.Steady {
			j.reassignKeys(pickRandom(j.Luck, j.stages))
		}
		if j.Luck.IntN(100) == 0 {
			j.randomizePriorities()
		}
		for (len(j.stagesByPriority) > 0 || j.Luck.IntN(2) == 0) && j.advanceWatermarks() {
		}
		bundles := j.chooseBundles()
		if len(bundles) == 0 && !j.advanceWatermarks() && !j.advanceProcessingTime() {
			return j.checkFinished()
		}
		if err := j.processBundles(bundles); err != nil {
			return err
		}
	}
	return fmt.Errorf("fnengine: the job does not terminate:\n%s", j)
}

// restore copies the progress of another job. As on Flink, an impulse that has been processed is not repeated.
func (j *Job) restore(from *Job) {
	j.now.Store(from.Now())
	j.Engine.State.bags = maps.Clone(from.Engine.State.bags)
	byID := map[string]*executableStage{}
	for _, e := range j.stages {
		byID[e.id] = e
	}
	for _, saved := range from.stages {
		e := byID[saved.id]
		if e == nil {
			continue
		}
		e.timers = maps.Clone(saved.timers)
		e.pending = nil
		for _, x := range saved.pending {
			restored := *x
			if x.producer != nil {
				restored.producer = byID[x.producer.id]
			}
			e.pending = append(e.pending, &restored)
		}
	}
}

func pickRandom[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

func (j *Job) startWorker() *Worker {
	j.nameCounter++
	id := fmt.Sprint("worker", j.nameCounter)
	j.Start(id)
	return j.Engine.Worker(id)
}

// randomizePriorities chooses a random priority order for the stages, or no priorities at all. If there are priorities,
// each stage runs until it blocks, and watermarks advance eagerly. The order often puts downstream stages first. They
// then see each watermark as early as possible, which exposes missing watermark holds.
func (j *Job) randomizePriorities() {
	j.stagesByPriority = slices.Clone(j.stages)
	switch j.Luck.IntN(4) {
	case 0:
		j.stagesByPriority = nil
	case 1:
		j.Luck.Shuffle(len(j.stagesByPriority), func(a, b int) {
			j.stagesByPriority[a], j.stagesByPriority[b] = j.stagesByPriority[b], j.stagesByPriority[a]
		})
	default:
		slices.Reverse(j.stagesByPriority)
	}
	// No watermark advances until all impulses have been processed.
	slices.SortStableFunc(j.stagesByPriority, func(a, b *executableStage) int {
		return cmp.Compare(min(len(a.producers), 1), min(len(b.producers), 1))
	})
}

// reassignKeys reassigns a stage's keys to workers.
func (j *Job) reassignKeys(e *executableStage) {
	clear(e.workerByKey)
	j.renewCacheTokens(e)
}

// renewCacheTokens replaces a stage's cache tokens. Flink does so only by restarting all stages.
func (j *Job) renewCacheTokens(e *executableStage) {
	for _, other := range j.stages {
		if other == e || j.Flink {
			j.issueCacheTokens(other)
		}
	}
}

func (j *Job) issueCacheTokens(e *executableStage) {
	for w := range j.workers {
		j.nameCounter++
		e.cacheTokens[w] = fmt.Append(nil, "token", j.nameCounter)
		if j.Luck.IntN(4) == 0 && !j.Steady && !j.Flink {
			e.cacheTokens[w] = nil
		}
	}
}

// advanceWatermarks advances watermarks, sometimes only partially. It returns false if none could advance.
func (j *Job) advanceWatermarks() (moved bool) {
	for _, i := range j.Luck.Perm(len(j.stages)) {
		e := j.stages[i]
		if to := e.maxInputWatermark(); to > e.inputWatermark {
			if t := e.timerWatermarksUpTo(to, j.Flink); len(t) > 0 && j.Luck.IntN(4) == 0 {
				to = pickRandom(j.Luck, t)
			}
			e.inputWatermark, moved = to, true
		}
		moved = e.advanceOutputWatermark() || moved
	}
	return moved
}

// timerWatermarksUpTo returns the sorted watermarks at which event-time timers fire, limited to the open interval
// (e.inputWatermark, to).
func (e *executableStage) timerWatermarksUpTo(to int64, flink bool) (at []int64) {
	for _, t := range e.timers {
		if firesAt := t.firingWatermark(flink); firesAt > e.inputWatermark && firesAt < to && !e.timerFamilies[t.family] {
			at = append(at, firesAt)
		}
	}
	slices.Sort(at)
	return at
}

// advanceProcessingTime advances processing time to the next pending element or timer. It returns false if there is none.
func (j *Job) advanceProcessingTime() bool {
	next := int64(maxTime)
	for _, e := range j.stages {
		for _, x := range e.pending {
			next = min(next, x.earliestDeliveryTime)
		}
		for _, t := range e.timers {
			if e.timerFamilies[t.family] && !(j.Flink && e.hasInputEnded()) {
				next = min(next, t.fireTime)
			}
		}
	}
	if next == maxTime {
		return false
	}
	if j.Luck.IntN(10) == 0 { // simulate a busy or unavailable runner
		next += j.Luck.Int64N(60_000)
	}
	j.now.Store(max(next, j.Now()))
	return true
}

// checkFinished returns an error if work remains that can never be done.
func (j *Job) checkFinished() error {
	for _, e := range j.stages {
		if len(e.pending) > 0 || len(e.timers) > 0 || e.outputWatermark < maxTime {
			return fmt.Errorf("fnengine: the job would wait forever:\n%s", j)
		}
	}
	return nil
}

// finalizeBundles finalizes a random subset of the committed bundles.
func (j *Job) finalizeBundles() error {
	for len(j.toFinalize) > 0 && j.Luck.IntN(4) > 0 {
		i := j.Luck.IntN(len(j.toFinalize))
		a := j.toFinalize[i]
		j.toFinalize = slices.Delete(j.toFinalize, i, i+1)
		if !slices.Contains(j.workers, a.w) {
			continue // the worker died; its replacement must request finalization again
		}
		if err := a.Finalize(); err != nil {
			return fmt.Errorf("fnengine: finalizing: %w", err)
		}
	}
	return nil
}

// String describes each stage's pending elements, watermarks and timers.
func (j *Job) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "after %d bundles, %d failed or discarded, at %d\n", j.Tried, j.Failed, j.Now())
	for _, e := range j.stages {
		fmt.Fprintf(&b, "%s: %d pending elements, watermarks %d and %d\n", e.transform, len(e.pending), e.inputWatermark, e.outputWatermark)
		for _, id := range slices.SortedFunc(maps.Keys(e.timers), func(a, b timerID) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }) {
			t := e.timers[id]
			fmt.Fprintf(&b, "  timer %s %s of %x at %d, holds %d\n", t.family, t.tag, t.key, t.fireTime, t.watermarkHold)
		}
	}
	return b.String()
}
