package scheduler

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// A Scheduler picks the next task to run, and delivers the tasks' messages. It prefers downstream tasks, so that
// in-flight elements are processed before more are read.
type Scheduler struct {
	cfg              Config
	scriptedTime     bool // a scripted test source controls processing time
	stepsTimeLimited bool // scheduling steps are limited by elapsed time

	mu   sync.Mutex // guards the fields below, and all stages and task states
	cond sync.Cond

	workers sync.WaitGroup
	// stepEnded wakes the workers that are blocked within a step. surplusWorkers counts their replacements that are no longer
	// needed (overflow.go).
	stepEnded      sync.Cond
	surplusWorkers int

	stages              []*stage
	tasks               []*taskState // the tasks of all stages
	outlivingTasks      []*taskState // see openinputs.go
	ready               readyQueue
	scriptedSourceTasks []*taskState // tasks of scripted test sources, which run only when no other task is runnable
	enqueueSeq          uint64
	runningSteps        int
	unfinishedTasks     int // tasks that are not finished
	overloadedTaskCount int // number of tasks that have accepted elements beyond their asynchronous call capacity
	memory              memoryPool
	checkpointNeeded    chan struct{} // see CheckpointNeeded

	err                       error
	stopping                  bool
	draining                  bool          // when stopping, treat the input as ended
	backlogRead               chan struct{} // see ReadBacklog
	sourceStoppedEarly        bool          // a source was stopped before its end
	boundedSourceStoppedEarly bool          // a bounded source was stopped before its end
	halt                      haltState
	sourcesPaused             bool          // see PauseSources
	readStages                []*plan.Stage // see ReadOnlyFrom

	now              model.Timestamp
	scriptTargetTime model.Timestamp // the processing time that a test script has requested; reached one timer at a time
	timer            env.Timer
	timerAt          model.Timestamp

	pendingCheckpoint *PendingCheckpoint // the checkpoint in progress
	lastDurableID     uint64             // the last checkpoint that is durable, or postponed
	readTimes         ReadTimeLog        // read times of the elements that no checkpoint covers yet
}

// A stage is a plan stage with the scheduling state of its tasks.
type stage struct {
	*plan.Stage
	tasks       []*taskState
	paddings    []cacheLinePadding // padding between the stage's tasks
	callGates   []*callGate        // one for each task
	priority    int                // scheduling priority, highest first
	elementCost elementCostEstimator
	pprofLabels context.Context // pprof labels

	upstream, downstream []*stage
	descendants          []*stage // all stages transitively downstream

	// Source stages only.
	splits                    *splits.Assigner
	bounded, isScriptedSource bool
	joinedSources             []*stage          // the other sources that this source is joined with
	idlePeers                 *engine.IdlePeers // nil unless the source has an idle timeout
	openedSplits              int               // splits that the source's tasks have opened and reported downstream
	tasksBeforeBarrier        int               // tasks that have not processed the pending barrier

	// Three task counts: tasks with a full mailbox, tasks that have accepted elements beyond their capacity for
	// asynchronous calls, and tasks with a full barrier alignment buffer (backpressure.go).
	fullMailboxes, overloadedTaskCount, fullAlignmentBuffers int

	sideInputs sideInputDependencies

	// Statistics for the job's report.
	elementsSentByStage []int64 // elements sent to each stage
	droppedElements     []runners.DroppedElement
	hotKey              *runners.HotKeyReport
	hotKeyLogged        bool
	thrashingLogged     bool
}

// A taskState is the scheduler's record of a task.
type taskState struct {
	stage         *stage
	index         int
	task          *task // accessed only by the worker that runs the task
	state         schedulingState
	finished      bool
	mailbox       mailbox
	openChannels  []openChannel    // nil unless the task outlives its input
	messageBuffer []engine.Message // reused buffer for the messages of a scheduling step

	// Wake-up conditions (time.go).
	wakeAt          model.Timestamp // processing time at which the task must be woken
	parked          bool            // a source task that sleeps until woken
	timer           env.Timer       // wakes the parked task
	needsSplits     bool            // a source task that waits for splits
	readerHasInput  bool            // a reader has signaled new input since the task's last scheduling step began
	hasAsyncResults bool            // an asynchronous operator has produced results since the last scheduling step began
	watermarkRate   watermarkRateTracker
	readingBacklog  bool // a drain is waiting for the task to read its backlog
	discovery       discoveryWatermarks
	idleness        taskIdleness

	load    taskLoad
	barrier barrierState
	stats   taskStats
}

type schedulingState uint8

const (
	idle schedulingState = iota
	queued
	running
)

// Start makes the tasks runnable, and must be called before Fail or Stop. Growing sources are polled for new splits
// until the returned function is called.
func (s *Scheduler) Start() (stop func()) {
	s.markAllRunnable()
	return s.startSplitDiscovery()
}

func (s *Scheduler) markAllRunnable() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.linkStages()
	s.prepareOpenInputs()
	if s.scriptedTime {
		s.now = 0 // test scripts begin at the Unix epoch
	}
	s.memory.idleCacheBytes = s.cfg.BlockCacheBytes
	for _, t := range s.tasks {
		s.unfinishedTasks++
		r := t.task.statusAfterRestore()
		s.deliverOutbox(t, r.outbox)
		t.wakeAt, t.watermarkRate.watermark, t.hasAsyncResults = r.wakeAt, r.watermark, r.hasPendingAsyncCalls
		t.idleness.target = model.MinTimestamp
		t.discovery = discoveryWatermarks{model.MinTimestamp, model.MaxTimestamp}
		if spec, ok := t.stage.Head.Spec.(engine.SourceSpec); ok && engine.DiscoveryInterval(spec) > 0 && !s.scriptedTime {
			t.discovery.confirmed = model.MinTimestamp
		}
		t.load.reservedBytes, t.load.watermarkAdvancePaused = r.reservedBytes, r.watermarkAdvancePaused
		s.memory.budgetBytes += r.reservedBytes
		t.stats.restoredCounts = r.counts
		s.enqueueIfRunnable(t)
	}
	if !s.scriptedTime {
		s.processingTime()
		s.wakeDueTasks() // wake restored tasks whose processing-time timers are already due
	}
}

// RunTasks runs the tasks until one fails, or until all have finished and completed the pending checkpoint. It returns
// [Scheduler.StopTimersAndGetError].
func (s *Scheduler) RunTasks() error {
	s.runWorkers()
	return s.StopTimersAndGetError()
}

// runWorkers runs the workers until no task remains to be run.
func (s *Scheduler) runWorkers() {
	if s.cfg.Host.Driver != nil { // simulations use a single goroutine
		s.runWorker()
		return
	}
	for range s.cfg.Parallelism {
		s.workers.Go(s.runWorker)
	}
	s.workers.Wait()
	s.surplusWorkers = 0
}

// StopTimersAndGetError stops the tasks' timers and returns the job's error. It returns [runners.ErrStopped] if a source
// was stopped before its end.
func (s *Scheduler) StopTimersAndGetError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopTimers()
	if s.err == nil && s.sourceStoppedEarly {
		return runners.ErrStopped
	}
	return s.err
}

// WasStoppedEarly reports whether a bounded source was stopped before its end.
func (s *Scheduler) WasStoppedEarly() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.boundedSourceStoppedEarly
}

// hasEnded reports whether scheduling has ended.
func (s *Scheduler) hasEnded() bool {
	return s.err != nil || s.unfinishedTasks == 0 && s.pendingCheckpoint == nil
}

// runWorker is the loop of one worker goroutine.
func (s *Scheduler) runWorker() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := s.awaitRunnableTask(); t != nil; t = s.awaitRunnableTask() {
		s.runStep(t)
	}
}

// awaitRunnableTask waits for a runnable task. It returns nil when the job has ended, or has too many workers.
func (s *Scheduler) awaitRunnableTask() *taskState {
	for {
		switch {
		case s.hasEnded():
			s.cond.Broadcast()
			return nil
		case s.surplusWorkers > 0:
			s.surplusWorkers--
			s.cond.Signal() // this worker may have been woken for a task
			return nil
		case len(s.ready) > 0:
			return heap.Remove(&s.ready, s.nextReadyIndex()).(readyTask).taskState
		case s.scriptedTime && s.runningSteps == 0 && s.now < s.scriptTargetTime:
			s.advanceScriptedTime()
			continue
		case len(s.scriptedSourceTasks) > 0 && s.runningSteps == 0:
			t := s.scriptedSourceTasks[0]
			s.scriptedSourceTasks = s.scriptedSourceTasks[1:]
			return t
		case s.advanceToNextSourceResume():
			continue
		}
		s.cond.Wait()
	}
}

// SimulationStatus returns, for a simulation driver, the number of runnable tasks and whether the job has ended.
func (s *Scheduler) SimulationStatus() (ready int, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil && s.scriptedTime {
		s.err = errors.New("direct: a scripted source has its own clock, so it cannot be simulated; use simulate.Stream")
	}
	return len(s.ready), s.hasEnded()
}

// Step runs one step of the i'th runnable task, for a simulation driver. Task 0 has the highest priority.
func (s *Scheduler) Step(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runStep(heap.Remove(&s.ready, i).(readyTask).taskState)
}

// runStep runs one step of t and applies its result.
func (s *Scheduler) runStep(t *taskState) {
	t.state, t.readerHasInput, t.hasAsyncResults = running, false, false
	s.runningSteps++
	o := s.stepInput(t)
	var r stepResult
	s.callWithoutSchedulerLock(t, func() { r = t.task.step(o) })
	s.requeueMessages(t, o.messages[len(o.messages)-r.measurements.unprocessedMessages:])
	caused := s.deliverOutbox(t, r.outbox)
	// Flush partial batches only if no more messages have arrived for the task. The mailbox can be checked only here,
	// under the scheduler's lock.
	if willWait := t.mailbox.len() == 0 && (r.outOfWork || t.stage.isScriptedSource); r.err == nil && !r.done && (willWait || r.asyncCallsAtCapacity) {
		s.callWithoutSchedulerLock(t, func() { r.outbox = t.task.flush() })
		caused += s.deliverOutbox(t, r.outbox)
	}
	s.runningSteps--
	t.state = idle
	s.updateElementCost(t, r.measurements, caused)
	t.stats.recordStep(&r)
	t.stage.droppedElements = diagnostics.RecordDroppedElements(t.stage.droppedElements, t.stage.Head, r.measurements.droppedSamples)
	s.recordElementReadTime(t, &r)
	if r.err != nil {
		s.fail(r.err)
		return
	}
	if o.reportBacklogRead && o.readSource {
		t.readingBacklog = !r.backlogRead
	} else if t.readingBacklog {
		t.readerHasInput = true // the task has not checked its backlog yet
	}
	s.applyStepResult(t, &r)
	s.signalIfBacklogRead()
	s.signalIfCallsReturned()
	s.stepEnded.Broadcast()
}

// stepInput returns the input for t's next scheduling step.
func (s *Scheduler) stepInput(t *taskState) stepInput {
	if t.finished || t.barrier.halted {
		return stepInput{barrierToInject: t.barrier.idToInject, halted: t.barrier.halted, maxEntriesToSave: s.cfg.Host.Limits.Cells, stats: t.stats.nextStepStats()}
	}
	o := stepInput{messages: s.takeMessages(t), now: s.processingTime(), saveStateOnly: s.isBackpressuredWhileSnapshotting(t), barrierToInject: t.barrier.idToInject}
	o.readSource = o.barrierToInject == 0 && !o.saveStateOnly && (s.canReadSource(t) || t.stage.splits != nil && t.wakeAt <= o.now && !s.mustWaitToRead(t))
	t.watermarkRate.throttled = o.readSource && s.isAheadOfJoinedSource(t)
	o.maxElements, o.maxEntriesToSave, o.clockOffset = s.maxElementsPerStep(t), s.cfg.Host.Limits.Cells, s.cfg.Clock.WallClockOffset()
	o.stopping, o.draining, o.resumeEviction, o.barrierPending = s.stopping, s.draining, s.consumeDurableNotification(t), s.isBarrierPending(t)
	o.reportBacklogRead = s.backlogRead != nil && t.stage.splits != nil && !t.stage.isScriptedSource
	o.interruptForBarrier, o.watermarkCap = s.shouldInterruptForBarrier(t), t.discovery.confirmed
	o.idleTarget = s.idleTarget(t.stage)
	if o.readSource {
		t.idleness.target = o.idleTarget
	}
	o.stats, o.sampleKeys, o.memoryLimitBytes = t.stats.nextStepStats(), t.stats.sampleKeys, s.memory.limitFor(&t.load)
	return o
}

// callWithoutSchedulerLock releases the scheduler's lock while it calls f, which operates on t's task. It fails the job
// if user code calls runtime.Goexit.
func (s *Scheduler) callWithoutSchedulerLock(t *taskState, f func()) {
	returned, start := false, time.Now()
	t.stats.stepStartedAt = start
	s.mu.Unlock()
	t.task.lock.acquire()
	pprof.SetGoroutineLabels(t.stage.pprofLabels)
	defer func() {
		pprof.SetGoroutineLabels(s.cfg.Context)
		elapsed := time.Since(start)
		var exited error
		if !returned {
			exited = t.task.GoexitError()
		}
		t.task.lock.release()
		s.mu.Lock()
		t.stats.busyTime += elapsed
		if !returned {
			s.runningSteps--
			s.fail(exited)
		}
	}()
	f()
	returned = true
}

// applyStepResult applies the result of a successful step, and wakes the tasks that it unblocks.
func (s *Scheduler) applyStepResult(t *taskState, r *stepResult) {
	if r.done && !t.finished {
		t.finished = true
		s.unfinishedTasks--
		s.sourceStoppedEarly = s.sourceStoppedEarly || r.stoppedEarly
		s.boundedSourceStoppedEarly = s.boundedSourceStoppedEarly || r.stoppedEarly && t.stage.bounded
	}
	t.stage.openedSplits, t.discovery.uncapped = t.stage.openedSplits+r.measurements.openedSplits, r.uncappedWatermark
	if t.discovery.confirmed < model.MaxTimestamp {
		t.watermarkRate.recordStep(r.uncappedWatermark)
	} else {
		t.watermarkRate.recordStep(r.stats.watermark)
	}
	t.idleness.isIdle = r.stats.status.Idle
	s.scheduleTaskWakeup(t, r)
	s.wakeIdleSplits(t, r)
	s.throttleSourceIfAhead(t)
	s.updateMemoryUsage(t, r)
	s.updateCheckpointProgress(t, r)
	s.injectBarrier(t)
	s.updateOpenInputs()
	s.updateAlignmentBufferCount(t, r.alignmentBufferLen)
	s.updateAsyncCallSaturation(t, r.asyncCallsAtCapacity)
	s.updateWaitingElementCount(t)
	s.enqueueIfRunnable(t)
	s.wakeTasksWaitingForSplits(t)
	if s.runningSteps == 0 && len(s.scriptedSourceTasks) > 0 {
		s.cond.Signal()
	}
}

// deliverOutbox moves t's outbox to the mailboxes. It returns the estimated downstream processing time in nanoseconds.
func (s *Scheduler) deliverOutbox(t *taskState, outbox []engine.Envelope) (caused float64) {
	for _, e := range outbox {
		to := s.stages[e.Stage].tasks[e.Task]
		t.stage.elementsSentByStage[e.Stage] += int64(e.Message.Rows)
		caused += float64(e.Message.Rows) * to.stage.elementCost.nanosPerElement
		if to.openChannels != nil {
			s.deliverWithoutEnd(to, e.Message)
		} else {
			s.deliver(to, e.Message)
		}
	}
	return caused
}

func (s *Scheduler) deliver(to *taskState, m engine.Message) {
	// A task that keeps up receives every watermark.
	if to.mailbox.len() >= s.cfg.Host.Limits.Mailbox && to.mailbox.mergeWatermark(m) {
		return
	}

	wasFull := s.hasFullMailbox(to)
	to.mailbox.put(m)
	if !wasFull && s.hasFullMailbox(to) {
		to.stage.fullMailboxes++
	}
	s.enqueueIfRunnable(to)
}

// enqueueIfRunnable makes t runnable if it has work and is not backpressured. Backpressure does not block saving state, or a
// finished task.
func (s *Scheduler) enqueueIfRunnable(t *taskState) {
	if t.state != idle || !s.hasWork(t) || !t.finished && !t.barrier.savingState && s.isBackpressured(t) {
		return
	}
	t.state = queued
	if t.stage.isScriptedSource && !s.stopping && !t.finished {
		s.scriptedSourceTasks = append(s.scriptedSourceTasks, t)
	} else {
		s.enqueueSeq++
		heap.Push(&s.ready, readyTask{t, s.priorityOf(t), s.enqueueSeq})
	}
	s.cond.Signal()
}

// priorityOf returns t's scheduling priority, normally that of its stage. If t is in a long watermark advance and has
// already completed its snapshot, it gets the lowest priority, so that it does not starve the tasks that the checkpoint
// is waiting for.
func (s *Scheduler) priorityOf(t *taskState) int {
	if t.load.watermarkAdvancePaused && t.barrier.processed && !t.barrier.savingState {
		return sourcePriority - 1
	}
	return t.stage.priority
}

// recomputePriorities recomputes the priorities of the runnable tasks.
func (s *Scheduler) recomputePriorities() {
	for i := range s.ready {
		s.ready[i].priority = s.priorityOf(s.ready[i].taskState)
	}
	heap.Init(&s.ready)
}

// enqueueRunnableTasks calls enqueueIfRunnable for each task of the stages.
func (s *Scheduler) enqueueRunnableTasks(stages ...*stage) {
	for _, st := range stages {
		for _, t := range st.tasks {
			s.enqueueIfRunnable(t)
		}
	}
}

func (s *Scheduler) hasWork(t *taskState) bool {
	if t.barrier.idToInject != 0 || t.barrier.savingState {
		return true
	}
	if t.finished || t.barrier.halted || s.isWaitingForCheckpoint(t) {
		return false
	}
	due := t.wakeAt <= s.now && !t.load.asyncCallsAtCapacity && !s.mustWaitToRead(t)
	return t.load.watermarkAdvancePaused || t.hasAsyncResults || t.mailbox.len() > 0 && !s.isRejectingInput(t) || s.canReadSource(t) || due
}

// canReadSource reports whether t is a source task that may have input.
func (s *Scheduler) canReadSource(t *taskState) bool {
	return t.stage.splits != nil && (!t.parked || s.stopping) && !s.mustWaitToRead(t)
}

// wakeTasksWaitingForSplits wakes the tasks of t's source that wait for splits, if t's step has unblocked them.
func (s *Scheduler) wakeTasksWaitingForSplits(t *taskState) {
	if d := t.stage.splits; d == nil || !d.CanShareSplits() || !d.CanWaitingTaskProceed(t.index) {
		return
	}
	for _, u := range t.stage.tasks {
		if u.needsSplits {
			s.unparkSourceTask(u)
		}
	}
}

// Fail fails the job with err, unless it has already ended.
func (s *Scheduler) Fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail(err)
}

func (s *Scheduler) fail(err error) {
	if !s.hasEnded() {
		s.err = cmp.Or(context.Cause(s.cfg.Context), err) // prefer the cause of a cancellation to the errors that result from it
		s.cfg.Cancel(s.err)
	}
	s.stepEnded.Broadcast()
	s.cond.Broadcast()
}

// Stop makes the sources stop reading. If drain is true, each source's input is treated as ending at its current read
// position.
func (s *Scheduler) Stop(drain bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping, s.draining = true, s.draining || drain
	for _, st := range s.stages {
		if st.splits != nil {
			s.enqueueRunnableTasks(st)
		}
	}
}

// sourcePriority is the priority of all sources. They come last and take turns, so that none is starved.
const sourcePriority = -1

// readyQueue is a heap of the runnable tasks. Downstream stages come first, and sources last. Tasks of equal
// priority are in FIFO order.
type readyQueue []readyTask

type readyTask struct {
	*taskState
	priority int
	seq      uint64
}

func (r readyQueue) Len() int { return len(r) }
func (r readyQueue) Less(i, j int) bool {
	if a, b := r[i].priority, r[j].priority; a != b {
		return a > b
	}
	return r[i].seq < r[j].seq
}
func (r readyQueue) Swap(i, j int) { r[i], r[j] = r[j], r[i] }
func (r *readyQueue) Push(x any)   { *r = append(*r, x.(readyTask)) }
func (r *readyQueue) Pop() any {
	old := *r
	last := old[len(old)-1]
	old[len(old)-1] = readyTask{}
	*r = old[:len(old)-1]
	return last
}
