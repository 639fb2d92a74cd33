package scheduler

import (
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// This file and read.go contain the code that a worker goroutine runs during a scheduling step. That code never
// accesses a taskState, a stage or the scheduler.

// A task is an [engine.Task] plus the data that persists between its scheduling steps. Only the holder of the task's
// lock may access it.
type task struct {
	*engine.Task
	lock                taskLock
	index               int
	stepsTimeLimited    bool                    // the task's scheduling steps are limited by elapsed time
	spillConfig         *backend.SpillConfig    // nil if the task's state never spills
	stepStartedAt       time.Time               // start of the current step, if the task's state can spill
	measurements        stepMeasurements        // measurements of the current step, including engine events
	keySampler          engine.HotKeySampler    // the current key sample
	alignmentStart      time.Time               // when the pending barrier arrived on the first channel
	pendingSnapshot     *TaskSnapshot           // held until the task's state is saved
	finalPreparedOutput []engine.PreparedOutput // final sink output, held until it is added to a snapshot

	// Source tasks only.
	splits                *splits.Assigner
	groupMember           sourcegroup.Member // nil unless the source is one
	bounded               bool
	maxElementsPerStep    int                    // maximum elements per step
	onFirstRead           func(transform string) // nil once it has been called
	probingSplitWatermark bool                   // the task is reading a split's first elements to learn their event times
	needsSplits           bool                   // the task has nothing to read until it gets splits
	stoppedEarly          bool                   // the task was stopped before the end of its input
	progress              source.Progress        // as of the task's last read
	watermarkSentAt       time.Time              // the last periodic watermark emission
	// If readersPadded is true, readerPadding is allocated before and after the task's readers, to prevent false sharing.
	// paddedAssignments counts the split assignments that were padded.
	readersPadded     bool
	readerPadding     [2]cacheLinePadding
	paddedAssignments int
}

// A stepInput specifies the work of one scheduling step.
type stepInput struct {
	messages    []engine.Message
	now         model.Timestamp
	clockOffset time.Duration // how far processing time is ahead of the wall clock

	readSource        bool
	maxElements       int             // maximum elements to read
	watermarkCap      model.Timestamp // upper bound for a source's watermark
	idleTarget        model.Timestamp // the watermark that idle splits should confirm
	reportBacklogRead bool            // if true, report whether the source has read its backlog
	stopping          bool
	draining          bool // treat the input as ended

	barrierToInject     uint64 // the barrier to inject, or 0
	maxEntriesToSave    int    // state entries to save at a time
	saveStateOnly       bool   // only save state, because the task is backpressured
	halted              bool   // the task has processed the job's last barrier, and must not process anything else
	resumeEviction      bool   // the task's last snapshot is durable, so the task may evict state again
	barrierPending      bool   // the task has yet to process the pending barrier
	interruptForBarrier bool   // the pending barrier interrupts a long watermark advance
	memoryLimitBytes    int64  // memory limit for spillable state

	stats      *stepStats // buffer to fill
	sampleKeys bool       // if true, sample the next elements to find the most common key
}

// A stepResult is the outcome of a scheduling step. After an error, only the fields outbox, measurements and stats
// are valid.
type stepResult struct {
	err               error
	done              bool
	stoppedEarly      bool // the task is done because its source was stopped
	outbox            []engine.Envelope
	measurements      stepMeasurements
	stats             *stepStats
	uncappedWatermark model.Timestamp // a source's watermark before the cap is applied

	backlogRead bool

	// Wake-up conditions.
	wakeAt           model.Timestamp // the next processing time at which the task must run
	scriptTargetTime model.Timestamp // the processing time requested by the task's scripted test source
	resumeAfter      time.Duration   // how long to wait before polling the task's readers again
	needsSplits      bool            // the task waits for splits
	skippedRead      bool            // a source task did not read, so its wait state is unchanged
	outOfWork        bool            // the task has no work until messages arrive

	// Backpressure state.
	asyncCallsAtCapacity   bool // the task's asynchronous calls are at capacity
	alignmentBufferLen     int  // messages buffered for barrier alignment
	overMemoryBudget       bool // the task's state exceeds the memory budget
	needsCheckpoint        bool // the task's memory is full of modified state that can be evicted only after a checkpoint
	watermarkAdvancePaused bool // the task has paused while advancing its watermark, firing timers or emitting large output

	barrierProcessed bool          // the task processed the barrier in this step
	snapshot         *TaskSnapshot // set once all the task's state is saved
	inputEnded       bool          // the task's input has ended, and only the results of asynchronous calls are pending
}

// A TaskSnapshot is a task's contribution to a checkpoint.
type TaskSnapshot struct {
	*engine.Snapshot
	Changes backend.Changes
	// Unknown is the error that prevented the task from reporting all positions in Splits, or nil. It is set only for a
	// task without a state store. With a state store, such an error fails the job.
	Unknown error
	// Idle reports that the task let downstream watermarks pass, up to IdleUntil.
	Idle      bool
	IdleUntil model.Timestamp
	// Loaded reports that a running task has finished its initial load, possibly just after the barrier.
	Loaded bool
	// Load qualifies Loaded.
	Load engine.LoadStatus
	// NextTimer is the processing time of the earliest timer at the barrier.
	NextTimer model.Timestamp
}

// An initialTaskStatus is a task's status before its first step.
type initialTaskStatus struct {
	outbox                 []engine.Envelope // messages sent during the restore
	wakeAt, watermark      model.Timestamp
	hasPendingAsyncCalls   bool         // asynchronous calls were pending at the checkpoint
	watermarkAdvancePaused bool         // the task was advancing its watermark or firing timers at the checkpoint
	reservedBytes          int64        // the task's memory share, if its state can spill
	counts                 []nodeCounts // restored counters, such as the row count of a table
}

func (t *task) statusAfterRestore() initialTaskStatus {
	b := initialTaskStatus{t.Outbox(), t.NextProcessingTime(), t.Watermark(), t.Waits(), t.Paused(), 0, t.appendTransformCounts(nil)}
	if t.canSpill() {
		b.reservedBytes = t.spillConfig.Bytes
	}
	return b
}

// step runs one scheduling step of the task.
func (t *task) step(o stepInput) (r stepResult) {
	t.measurements = stepMeasurements{}
	saved, err := t.execute(o, &r)
	if err == nil {
		err = t.EndStep()
	}
	t.measurements.droppedSamples = t.TakeDroppedSamples()
	r.err, r.outbox, r.measurements, r.stats = err, t.Outbox(), t.measurements, o.stats
	t.fillStats(o.stats, err == nil)
	if err != nil {
		return r
	}
	if saved {
		r.snapshot, t.pendingSnapshot = t.pendingSnapshot, nil
		r.snapshot.Idle = o.stats.status.Idle || o.stats.awaitsSplits
		r.snapshot.IdleUntil = model.MaxTimestamp
		if o.stats.status.Idle {
			r.snapshot.IdleUntil = o.stats.status.IdleUntil
		}
	}
	r.done, r.stoppedEarly, r.inputEnded = t.Done(), t.stoppedEarly, t.IsAwaitingFinalResults()
	r.wakeAt, r.needsSplits, r.uncappedWatermark = t.NextProcessingTime(), t.needsSplits, t.Source().UncappedWatermark()
	r.scriptTargetTime, _ = t.Source().Now()
	r.skippedRead = t.splits != nil && !o.readSource && o.barrierToInject == 0
	r.outOfWork = t.splits == nil || r.resumeAfter > 0 || r.needsSplits || r.skippedRead
	r.asyncCallsAtCapacity, r.alignmentBufferLen, r.overMemoryBudget = t.AsyncCapacity() == 0, t.AlignmentBufferLen(), t.canSpill() && t.Store().OverBudget()
	r.watermarkAdvancePaused = t.Paused()
	r.needsCheckpoint = !r.done && t.needsCheckpoint()
	return r
}

// execute runs one scheduling step of the task. It reports whether the step has completed the task's checkpoint snapshot.
func (t *task) execute(o stepInput, r *stepResult) (saved bool, err error) {
	if t.Done() || o.halted { // such a task must not fire timers
		if r.barrierProcessed = o.barrierToInject != 0; r.barrierProcessed {
			if err := t.beginFinalSnapshot(o.barrierToInject); err != nil {
				return false, err
			}
		}
		return t.saveStateIncrement(o.maxEntriesToSave)
	}
	if o.resumeEviction {
		t.Store().NotifyCommitted()
	}
	t.SetAhead(o.clockOffset)
	t.Source().SetWatermarkCap(o.watermarkCap)
	t.Source().RaiseIdleTarget(o.idleTarget)
	if err := t.processMessages(o); err != nil {
		return false, err
	}
	if err := t.readHeldInput(o); err != nil {
		return false, err
	}
	if r.barrierProcessed, err = t.processBarrier(o.barrierToInject); err != nil {
		return false, err
	}
	if saved, err = t.saveStateIncrement(o.maxEntriesToSave); err != nil {
		return false, err
	}
	if o.readSource {
		if r.resumeAfter, err = t.readSplits(o); err != nil {
			return false, err
		}
		if t.progress, err = t.Source().Progress(); err != nil {
			return false, err
		}
		if o.reportBacklogRead {
			if r.backlogRead, err = t.Source().HasReadBacklog(); err != nil {
				return false, err
			}
			// If a bounded reader asks to wait, it releases its elements by the wall clock, so its later splits have no
			// backlog yet either.
			r.backlogRead = r.backlogRead && (!t.splits.HasMoreSplits(t.index) || t.bounded && r.resumeAfter > 0)
			if !r.backlogRead {
				r.resumeAfter = min(r.resumeAfter, backlogPollInterval)
			}
		}
	}
	if t.Done() {
		t.finalPreparedOutput, err = t.Prepare()
	}
	return saved, err
}

// processMessages advances the task's processing time, and delivers its messages and call results. It returns early if the
// task pauses.
func (t *task) processMessages(o stepInput) error {
	if t.canSpill() {
		t.stepStartedAt = time.Now()
		if t.AllowPauses(o.barrierPending); o.interruptForBarrier {
			t.RequestInterruptForBarrier()
		}
		if t.spillConfig.Bytes = o.memoryLimitBytes; t.spillConfig.Resident > o.memoryLimitBytes || t.Store().HasOversizedValue() {
			if err := t.EvictExcess(); err != nil {
				return err
			}
		}
	}
	if !o.saveStateOnly { // a backpressured task must not fire timers, because they would emit elements
		// Alternate between timers and messages. Otherwise timers that are always due would starve messages and barriers.
		messagesFirst := t.PausedInTimers() && len(o.messages) > 0
		err := t.resume()
		if err == nil && !t.Paused() && !messagesFirst {
			err = t.AdvanceProcessingTime(o.now)
		}
		if err != nil {
			return err
		}
	}
	if t.Paused() {
		t.measurements.unprocessedMessages = len(o.messages)
		return nil
	}
	if err := t.receiveMessages(o.messages, o.sampleKeys); err != nil || t.Paused() {
		return err
	}
	return t.EmitCompletedAsyncResults()
}

// resume continues a paused task. The rest of a batch is measured like the batch itself.
func (t *task) resume() error {
	before, isInBatch := t.PausedForOutput()
	if !isInBatch {
		return t.Resume()
	}
	start := time.Now()
	err := t.Resume()
	left, _ := t.PausedForOutput()
	t.measurements.elementCount += int64(max(0, before-left))
	t.measurements.elapsed = time.Since(start) - t.measurements.checkpointPause
	return err
}

// flush sends the batches that are not full yet.
func (t *task) flush() []engine.Envelope {
	t.Flush()
	return t.Outbox()
}

// receiveMessages processes messages for up to targetStepTime.
func (t *task) receiveMessages(messages []engine.Message, sample bool) error {
	if len(messages) == 0 {
		return nil
	}
	start := time.Now().Add(-t.measurements.elapsed)
	for i, m := range messages {
		if sample && m.Batch != nil && t.keySampler.Add(m.Batch) {
			key, part := t.keySampler.MostFrequent()
			t.measurements.topKey, t.keySampler, sample = &mostFrequentKey{key, part}, engine.HotKeySampler{}, false
		}
		if err := t.Receive(m); err != nil {
			return err
		}
		left, _ := t.PausedForOutput()
		t.measurements.elementCount += int64(max(0, m.Rows-left))
		t.measurements.elapsed = time.Since(start) - t.measurements.checkpointPause
		if t.stepsTimeLimited && t.measurements.elapsed >= targetStepTime || t.AsyncCapacity() == 0 || t.Paused() {
			t.measurements.unprocessedMessages = len(messages) - 1 - i
			break
		}
	}
	return nil
}

// processBarrier processes the injected barrier, if any. It reports whether the task has processed a barrier in this
// step, which may also have come from a message.
func (t *task) processBarrier(barrier uint64) (processed bool, err error) {
	if barrier != 0 && !t.Done() { // a finished task processes the barrier in its next scheduling step
		if err := t.InjectBarrier(barrier); err != nil {
			return false, err
		}
	}
	snapshot := t.Snapshot()
	if snapshot != nil {
		t.pendingSnapshot = &TaskSnapshot{Snapshot: snapshot, Loaded: t.Status().Loaded, Load: t.LoadStatus(), NextTimer: t.NextProcessingTime()}
	}
	return snapshot != nil, nil
}

// beginFinalSnapshot starts the snapshot of a finished task.
func (t *task) beginFinalSnapshot(id uint64) error {
	if t.Store() == nil {
		t.pendingSnapshot = t.statelessSnapshot()
		t.pendingSnapshot.Taps = t.TakeTapChanges()
	} else if err := t.SnapshotFinished(id); err != nil {
		return err
	} else {
		t.pendingSnapshot = &TaskSnapshot{Snapshot: t.Snapshot()}
	}
	t.pendingSnapshot.Prepared = append(t.finalPreparedOutput, t.pendingSnapshot.Prepared...)
	t.finalPreparedOutput = nil
	return nil
}

// saveStateIncrement saves part of the state for the task's snapshot, and reports whether the snapshot is complete. It
// runs for about as long as the current scheduling step spent on elements, so that checkpointing and processing both
// make progress.
func (t *task) saveStateIncrement(cells int) (saved bool, err error) {
	if t.pendingSnapshot == nil || t.Store() == nil {
		return t.pendingSnapshot != nil, nil
	}
	start := time.Now()
	defer func() { t.measurements.checkpointPause += time.Since(start) }()
	for {
		if saved, err = t.Store().Save(cells); err != nil {
			return false, err
		}
		if saved {
			t.pendingSnapshot.Changes = t.Store().Changes()
			return true, nil
		}
		if !t.stepsTimeLimited || time.Since(start) >= min(t.measurements.elapsed, targetStepTime) {
			return false, nil
		}
	}
}

// canSpill reports whether some of the task's state may be spilled to disk.
func (t *task) canSpill() bool { return t.spillConfig != nil && t.Store().IsSpillable() }

// needsCheckpoint reports whether the task holds too much that only a checkpoint can move to the disk.
func (t *task) needsCheckpoint() bool {
	outputIsFull := t.spillConfig != nil && t.BufferedOutputBytes() > maxBufferedOutputBytes
	return outputIsFull || t.canSpill() && t.Store().NeedsCheckpointToEvict() || t.TapsAreFull()
}

// stepMeasurements holds the measurements of a scheduling step.
type stepMeasurements struct {
	elementCount        int64            // elements received or read
	elapsed             time.Duration    // time spent on the elements counted in elementCount
	openedSplits        int              // splits opened
	unprocessedMessages int              // unprocessed messages
	checkpointPause     time.Duration    // time spent on the checkpoint
	alignmentTime       time.Duration    // time between the barrier's arrival on the first and on the last channel
	topKey              *mostFrequentKey // set if the step sampled keys
	droppedSamples      []engine.DroppedSample
	// The times at which the reader emitted its first element and at which barrier processing began.
	firstEmitAt, snapshotStartedAt time.Time
}

// recordEngineEvent records the time of an engine event.
func (t *task) recordEngineEvent(e engine.Event) {
	now := time.Now()
	switch e {
	case engine.Emitting:
		t.measurements.firstEmitAt = now
	case engine.Aligning:
		t.alignmentStart = now
	case engine.SnapshotStarted:
		t.measurements.snapshotStartedAt = now
		if !t.alignmentStart.IsZero() {
			t.measurements.alignmentTime, t.alignmentStart = now.Sub(t.alignmentStart), time.Time{}
		}
	case engine.SnapshotDone:
		t.measurements.checkpointPause += now.Sub(t.measurements.snapshotStartedAt)
	}
}

// fillStats writes the task's status to the given stepStats. If healthy is false, the last scheduling step has failed,
// and the readers are not queried.
func (t *task) fillStats(a *stepStats, healthy bool) {
	a.counts = t.appendTransformCounts(a.counts[:0])
	a.watermark = t.Watermark()
	a.awaitsSplits = t.needsSplits && t.splits.GrowingSource() != nil
	if healthy {
		a.status = t.Status()
		a.bufferedOutputBytes = t.BufferedOutputBytes()
	}
	if t.splits != nil && healthy {
		a.readProgress = readProgress{t.progress, t.Source().AppendSplits(a.readProgress.splits[:0])}
	}
	if t.canSpill() {
		a.spill = spillStats{t.spillConfig.Compressed, t.spillConfig.Evicted, t.spillConfig.Loaded, t.spillConfig.Resident, t.spillConfig.Bytes, t.spillConfig.HasThrashed}
	}
}

func (t *task) appendTransformCounts(to []nodeCounts) []nodeCounts {
	t.Counts(func(n *model.Node, c engine.Counts) { to = append(to, nodeCounts{n, c}) })
	return to
}
