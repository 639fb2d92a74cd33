package engine

import (
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// barrierAligner implements barrier alignment: it buffers messages that follow a barrier until the barrier has arrived
// on every channel, so that a checkpoint covers exactly the input that precedes the barrier.
type barrierAligner struct {
	barrier  uint64 // barrier being aligned; 0 if none
	arrived  []bool // by channel
	buffered []Message
}

// bufferIfBlocked buffers m and returns true if the barrier has already arrived on m's channel.
func (a *barrierAligner) bufferIfBlocked(m Message) bool {
	if a.barrier == 0 || !a.arrived[m.Channel] {
		return false
	}
	a.buffered = append(a.buffered, m)
	return true
}

func (a *barrierAligner) recordBarrier(m Message, in *inputChannels) {
	if a.barrier == 0 {
		a.barrier = m.Barrier
		if a.arrived == nil {
			a.arrived = make([]bool, len(in.ended))
		}
		clear(a.arrived)
	}
	a.arrived[m.Channel] = true
}

// isAligned reports whether the barrier has arrived on every channel that has not
// ended.
func (a *barrierAligner) isAligned(in *inputChannels) bool {
	if a.barrier == 0 {
		return false
	}
	for i, arrived := range a.arrived {
		if !arrived && !in.ended[i] {
			return false
		}
	}
	return true
}

// AlignmentBufferLen returns the number of messages buffered for barrier alignment.
func (t *Task) AlignmentBufferLen() int { return len(t.aligner.buffered) }

// processAlignedBarrier processes a barrier that has arrived on every channel, then replays the buffered messages.
func (t *Task) processAlignedBarrier() {
	for t.err == nil && t.aligner.isAligned(t.in) {
		id := t.aligner.barrier
		t.aligner.barrier = 0
		t.processBarrier(id)
		buffered := t.aligner.buffered
		t.aligner.buffered = nil
		for i, m := range buffered {
			if t.err != nil {
				return
			}
			if t.aligner.bufferIfBlocked(m) { // the next barrier has already arrived
				continue
			}
			buffered[i] = Message{}
			t.processMessage(m)
		}
	}
}

// InjectBarrier injects a checkpoint barrier into a task that cannot receive it in a message: a source task, or one
// for which [Task.IsAwaitingFinalResults] is true. The checkpoint covers all input processed so far.
func (t *Task) InjectBarrier(id uint64) error {
	if t.err == nil {
		t.processInjectedBarrier(id)
	}
	return t.err
}

func (t *Task) processInjectedBarrier(id uint64) {
	defer t.recover()
	t.processBarrier(id)
}

// SnapshotFinished adds a finished task to checkpoint id. Barriers no longer reach finished tasks.
func (t *Task) SnapshotFinished(id uint64) error {
	if t.err == nil {
		t.snapshotFinishedTask(id)
	}
	return t.err
}

func (t *Task) snapshotFinishedTask(id uint64) {
	defer t.recover()
	t.takeSnapshot(id)
}

// processBarrier takes the task's snapshot for checkpoint id and forwards the barrier. Operators first flush output
// that is buffered only in memory, because the checkpoint does not include it.
func (t *Task) processBarrier(id uint64) {
	t.notifyObserver(SnapshotStarted)
	defer t.notifyObserver(SnapshotDone)
	if t.flushOps(); t.err != nil {
		return
	}
	for _, s := range t.senders {
		s.sendBarrier(id)
	}
	t.takeSnapshot(id)
	t.pauseAgainAfterBarrier()
}

// A Snapshot is a task's part of a checkpoint, excluding the state held by its [backend.Store].
type Snapshot struct {
	Barrier uint64
	// Watermark is the task's input watermark, Out its output watermark, and Now its processing time.
	Watermark, Out, Now model.Timestamp
	// PartialAdvance records the task's progress in firing the windows and timers that are due at or before Watermark. It
	// is nil if all of them have fired.
	PartialAdvance *PartialWatermarkAdvance
	// Splits are the unread parts of the splits that the task reads.
	Splits []Split
	// Ended lists the splits finished since the previous snapshot. It is set only for a [source.Acknowledging]
	// source.
	Ended []Split
	// Prepared is the data that sinks can commit once the checkpoint is durable.
	Prepared []PreparedOutput
	// Waiting maps the state name of each [AsyncOperator] to whether that operator has in-flight elements.
	Waiting map[string]bool
	Done    bool
	// Quarantined lists the elements quarantined since the previous snapshot.
	Quarantined []QuarantinedElement
	// Tallies are the operators' cumulative counters; see [Task.CheckpointedCounters].
	Tallies []OperatorCounters
	// Taps holds what the task's taps have observed since the previous snapshot.
	Taps []TapChange
	// RowFailures counts the rows that the task has withheld since it started; see [RowFailures].
	RowFailures []RowFailure
	// StoresZonedTimes is set if the task's table has emitted a time in a zone whose offset changes. A stored time keeps only
	// its offset, so functions may compute something else from a replayed row.
	StoresZonedTimes bool
	// Highest is the highest timestamp that a source or WithTimestamps has assigned in this task, or MinTimestamp.
	Highest model.Timestamp
	// LastWatermark is the highest watermark with which a split of this task has ended, or nil. See [LastWatermark].
	LastWatermark *model.Timestamp
}

func (t *Task) takeSnapshot(id uint64) {
	t.checkLosses()
	s := &Snapshot{Barrier: id, Watermark: model.MinTimestamp, Out: t.sentWatermark, Now: t.now, Done: t.done, Tallies: t.CheckpointedCounters()}
	s.Taps = t.TakeTapChanges()
	s.RowFailures = t.rowFailures.all()
	s.StoresZonedTimes = t.replayer.storesZonedTimes
	s.Highest = model.MinTimestamp
	for _, op := range t.ops {
		s.Highest = max(s.Highest, op.highest)
	}
	if last := t.LastWatermark(); t.receiver == nil && last > model.MinTimestamp {
		s.LastWatermark = new(last)
	}
	if t.in != nil {
		s.Watermark = t.in.checkpointWatermark()
	}
	if t.hooks.CheckpointWatermark != nil {
		s.Watermark = t.hooks.CheckpointWatermark()
	}
	t.source.addToSnapshot(s)
	var err error
	if s.Prepared, err = t.Prepare(); err != nil {
		t.err = err
	}

	// A sink of net changes writes, and may reject, its elements while it prepares.
	s.Quarantined = t.quarantine.quarantined
	t.quarantine.quarantined = nil
	if d := t.Store(); d != nil {
		s.Waiting = t.captureStateForCheckpoint(d)
	}
	t.snapshot = s
}

// Snapshot returns the snapshot taken since the previous call, or nil if there is none.
func (t *Task) Snapshot() *Snapshot {
	s := t.snapshot
	t.snapshot = nil
	return s
}

// Store returns the task's state store, or nil.
func (t *Task) Store() *backend.Store { return t.cfg.Store }

// Restore resumes the task from a checkpoint, given the times in its [Snapshot]. It must be called after the state
// is loaded and before the first step.
//
// Restore resends the checkpointed output watermark (the out argument), because downstream tasks checkpoint only the
// minimum watermark over all their inputs. It then sends the current output watermark, which may be higher if rescaling
// moved a watermark hold to another task.
func (t *Task) Restore(watermark, out, now model.Timestamp) {
	defer t.recover()
	t.sentWatermark, t.lateThreshold, t.now = out, out, now
	if t.in != nil {
		t.in.restore(watermark)
		t.traceRestore()
	}
	if t.hooks.Restore != nil {
		t.hooks.Restore(watermark, now)
	}
	t.resubmitInFlight(out)
	if out > model.MinTimestamp {
		for _, s := range t.senders {
			s.flush(out)
		}
	}
	if t.in != nil {
		t.forwardWatermark()
	}
}

// RaiseWatermarkAfterRescale raises the watermark of a rescaled task to the highest watermark among the old tasks whose key groups
// it inherited. The callback returns the checkpointed watermark of a key group. RaiseWatermarkAfterRescale must be called after
// Restore, at a point where the task is allowed to emit elements.
func (t *Task) RaiseWatermarkAfterRescale(watermark model.Timestamp, groupWatermark func(group int) model.Timestamp) error {
	if t.hooks.Rescale != nil {
		t.hooks.Rescale(groupWatermark)
	}
	return t.Advance(0, watermark)
}

// SetDownstreamWatermark records that some downstream tasks had reached the given watermark before the restore, so
// elements with earlier timestamps are late for those tasks. This task still sends lower watermarks, for the downstream
// tasks that were not as far ahead.
func (t *Task) SetDownstreamWatermark(watermark model.Timestamp) {
	t.lateThreshold = max(t.lateThreshold, watermark)
}
