package blocks

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Block is an encoded batch of records, addressed to one key group of a stage.
type Block struct {
	Stage, Group int
	// At is a lower bound on the event times of the records, except for late ones.
	At   model.Timestamp
	Data []byte
	// Rows is the number of records.
	Rows int
	// Decoded replaces Data if [Task.KeepsDecoded] has selected the block.
	Decoded *DecodedBlock
}

// A Task executes one key group of a stage, or one reader of a source. It consumes record batches ([Block]) and
// advances of the watermark and processing time. [Task.FinishBundle] ends a bundle and returns its result. A Task is not safe
// for concurrent use. After an error, it can only be closed.
type Task struct {
	job               *Job
	task              *engine.Task
	keyGroup          int
	store             *backend.Store // nil for a source, and if the state is in memory only
	spill             *spiller       // nil unless the state may spill
	isSource          bool           // the task reads a source
	bundleCount       uint64
	loggedTimes       TaskTimes     // the times last written to the log
	needsFullSnapshot bool          // the next log entry must be a full snapshot
	hasProcessingTime bool          // processing time has been set
	runnerValue       func() []byte // see SaveRunnerValue
	loggedRunnerValue []byte
	// Taken is the number of records received.
	Taken int64
	// SendEarly, if set, takes the output while a block is still being processed, once there is much of it.
	SendEarly func([]Block) error
	// KeepsDecoded, if set, selects the stages whose blocks for the task's own key group are not encoded. It must not select
	// a stage with side inputs.
	KeepsDecoded func(stage int) bool
	// Live is the size in bytes of the live state when the task was opened, without the log's overwritten and deleted values.
	Live int
	// snapshotHeader is the encoded logIdentity with which a full snapshot starts. pendingHeader is an encoded
	// logIdentity that must be written with the next log entry.
	snapshotHeader, pendingHeader []byte
	outputBlocks                  []Block
	watermarkCap                  model.Timestamp // caps a source task's watermark during Finish
	firstInput                    Mark            // the status of the upstream task on input channel 0; see [Task.ProcessUpstreamWatermark]
}

// TaskTimes holds a task's input watermark, output watermark and processing time. A reopened task resumes from them.
type TaskTimes struct{ Watermark, Out, Now model.Timestamp }

// A BundleResult is the output of a bundle.
type BundleResult struct {
	// Blocks holds the output for downstream stages.
	Blocks []Block
	// Log is to be appended to the task's log. It may be empty. If the task spills, the entries in Evictions precede it.
	Log       []byte
	Evictions [][]byte
	// Next is the watermark, and NextNow the processing time, at which the task next has work to do if no more input
	// arrives. Hold is the task's watermark hold: a lower bound on the event times of the output of that work. Each is
	// MaxTimestamp if there is no such work.
	Next, NextNow, Hold model.Timestamp
	// Reached is the watermark of the task's input. With side inputs, it may be lower.
	Reached model.Timestamp
	// Splits are the unread remainders of a source's splits, and Watermark is a lower bound on the event times of their
	// elements.
	Splits    []source.Split
	Watermark model.Timestamp
	// Ended lists the splits that have been read to the end, if the source must be notified of finished splits.
	Ended []source.Split
	// Prepared holds the sinks' committables. They must be committed once the bundle is durable.
	Prepared []engine.PreparedOutput
	// Quarantined holds the quarantined elements.
	Quarantined []engine.QuarantinedElement
	// Taps holds what the task's taps have observed during the bundle.
	Taps []engine.TapChange
}

// Open restores the task of a key group from its log, which may be empty or split across several byte slices. It
// rejects the log of another pipeline.
func (j *Job) Open(ctx context.Context, stage, group int, log ...[]byte) (*Task, error) {
	saved, err := replayLog(log...)
	if err != nil {
		return nil, stateReadError(j.Plan.Stages[stage], err)
	}
	exists := slices.ContainsFunc(log, func(chunk []byte) bool { return len(chunk) > 0 })
	t, err := j.open(ctx, stage, group, savedState{saved.savedIdentity, saved.times, exists, saved.iterate, saved.runnerValue}, nil)
	if err == nil {
		t.Live = saved.size()
	}
	return t, err
}

func stateReadError(s *plan.Stage, err error) error {
	return fmt.Errorf("%v: %s: reading its state: %w", s.Head.Site, s.Head.Name, err)
}

// open restores a task. Without a spiller, it loads all state into memory.
func (j *Job) open(ctx context.Context, stage, group int, saved savedState, spill *spiller) (*Task, error) {
	s := j.Plan.Stages[stage]
	t, now, err := j.newRestorableTask(ctx, s, group, saved.identity, spill)
	if err != nil {
		return nil, err
	}
	t.loggedRunnerValue = saved.runnerValue
	t.snapshotHeader = appendIdentity(nil, now.encode(), nil)
	if saved.identity == nil {
		t.pendingHeader = t.snapshotHeader
	} else if err := j.checkHeader(s, saved.identity, now, t.store.Upgrades()); err != nil {
		return nil, errors.Join(stateReadError(s, err), t.Close())
	} else if !bytes.Equal(now.encode(), saved.identity.encode()) {
		t.pendingHeader = appendIdentity(nil, now.encode(), saved.identity.cellsMissingFrom(now))
	}
	if err := t.loadState(s, saved); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// newRestorableTask creates a task that can read the saved state that savedIdentity describes. It also returns the
// logIdentity of the new task. Both savedIdentity and spill may be nil.
func (j *Job) newRestorableTask(ctx context.Context, s *plan.Stage, group int, savedIdentity *logIdentity, spill *spiller) (*Task, *logIdentity, error) {
	names := map[uint32]string{}
	t := &Task{job: j, spill: spill, loggedTimes: initialTaskTimes, store: backend.NewStore(func(cell string) uint32 {
		id := cellID(cell)
		names[id] = cell
		return id
	}, j.Groups, group, j.Groups)}
	t.store.SaveOwnCopy(j.sideRows)
	if spill != nil {
		spill.task = t
		t.store.EnableSpilling(&spill.config)
	}
	if savedIdentity != nil {
		t.store.EnableSchemaMigration(savedIdentity.savedSchemas)
	}
	if err := t.buildEngineTask(j.taskConfig(ctx, s, group, t.store)); err != nil {
		return nil, nil, err
	}
	return t, j.newStateIdentity(s, t.store, names), nil
}

// NewSinkTask creates a stateless task that writes to the sinks of a stage. The next Finish pre-commits everything
// that the task has written.
func (j *Job) NewSinkTask(ctx context.Context, stage, group int, a Attempt) (*Task, error) {
	s := j.Plan.Stages[stage]
	t := &Task{job: j, store: backend.NewStore(cellID, j.Groups, group, j.Groups), loggedTimes: initialTaskTimes}
	c := j.taskConfig(ctx, s, group, t.store)
	c.Resumed, c.FirstPrepare, c.Owner = func(*model.Node) bool { return a.Resumed }, a.FirstPrepare, a.Owner
	if err := t.buildEngineTask(c); err != nil {
		return nil, err
	}
	if err := t.loadState(s, savedState{}); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

var initialTaskTimes = TaskTimes{model.MinTimestamp, model.MinTimestamp, model.MinTimestamp}

// Read creates a task that reads splits of a source. The index argument distinguishes the readers of a stage. The
// task's watermark advances only in Finish, because each advance flushes the output, and advancing in each Poll would
// produce nearly empty batches.
func (j *Job) Read(ctx context.Context, stage, index int) (*Task, error) {
	return j.ResumeSourceTask(ctx, stage, index, model.MinTimestamp, nil)
}

// ResumeSourceTask is like Read, but resumes at the watermark of the task that it replaces. If wake is not nil, it is
// called from any goroutine when a split has new elements.
func (j *Job) ResumeSourceTask(ctx context.Context, stage, index int, watermark model.Timestamp, wake func()) (*Task, error) {
	t := &Task{job: j, isSource: true, watermarkCap: model.MaxTimestamp}
	c := j.taskConfig(ctx, j.Plan.Stages[stage], index%j.Groups, nil)
	c.Wake = wake
	if err := t.buildEngineTask(c); err != nil {
		return nil, err
	}
	t.task.Source().SetUnassignedSplitsWatermark(model.MinTimestamp)
	t.task.Restore(model.MinTimestamp, watermark, model.MinTimestamp)
	if err := t.task.Begin(); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (t *Task) buildEngineTask(c engine.Config) (err error) {
	t.keyGroup = c.Index
	c.Outbox = outboxBatches
	c.Drain = t.drain
	if t.job.pendingCalls != nil {
		t.task, err = t.job.pendingCalls.newTask(c)
		return err
	}
	t.task, err = engine.NewTask(c)
	return err
}

// outboxBatches is the number of full batches that a task holds before it encodes them.
const outboxBatches = 16

// drain implements [engine.Config.Drain].
func (t *Task) drain() error {
	if err := t.encodeOutputBlocks(t.task.Watermark()); err != nil || t.SendEarly == nil {
		return err
	}
	return t.SendEarly(t.TakeOutputBlocks())
}

// loadState loads the saved state and times, and starts the task.
func (t *Task) loadState(s *plan.Stage, saved savedState) error {
	if t.spill.updateMemoryBudget(); saved.exists {
		t.loggedTimes = saved.times
		if err := t.store.Load(saved.iterate, func() error { return nil }); err != nil {
			return stateReadError(s, err)
		}
		t.task.Restore(t.loggedTimes.Watermark, t.loggedTimes.Out, t.loggedTimes.Now)
		t.task.Outbox() // discard the restored watermarks, which the runner already has
	}
	return t.task.Begin()
}

// ProcessBlock decodes and processes the records in the Data of a [Block].
func (t *Task) ProcessBlock(data []byte) error { return t.ProcessBlockWithCoders(data, nil) }

// ProcessBlockWithCoders is like ProcessBlock, but also accepts data written by another pipeline version. In that case,
// the coders argument must have a coder for each input port; otherwise it is nil.
func (t *Task) ProcessBlockWithCoders(data []byte, coders []engine.BatchCoder) error {
	b, err := t.DecodeBlock(data, coders)
	if err != nil {
		return err
	}
	return t.ProcessPart(&b, b.Rows)
}

// DecodeBlock decodes a block for [Task.ProcessPart]. The arguments are those of [Task.ProcessBlockWithCoders].
func (t *Task) DecodeBlock(data []byte, coders []engine.BatchCoder) (b DecodedBlock, err error) {
	if len(data) == 0 {
		return b, errors.New("blocks: received an empty block of elements")
	}
	n := t.headNode()
	p := t.job.ports[portKey{n, int(data[0])}]
	if p == nil {
		return b, fmt.Errorf("blocks: received elements for nonexistent input %d of %s", data[0], n.Name)
	}
	c := p.coder
	if coders != nil {
		c = coders[data[0]]
	}
	batch, rows, err := c.Decode(data[1:], p.Get())
	if err != nil {
		return b, fmt.Errorf("%v: %s: reading a block: %w", n.Site, n.Name, err)
	}
	return DecodedBlock{Rows: rows, port: int(data[0]), batch: batch}, nil
}

func (t *Task) headNode() *model.Node { return t.task.Stage().Head }

// InputWatermarkCount returns the number of input watermarks: one per input if the task has side inputs, and otherwise 1.
func (t *Task) InputWatermarkCount() int { return t.task.InputWatermarkCount() }

// AdvanceWatermark advances the watermark of an input. The port is 0 if all inputs share a watermark.
func (t *Task) AdvanceWatermark(port int, watermark model.Timestamp) error {
	out := t.task.Watermark()
	if err := t.task.Advance(port, watermark); err != nil {
		return err
	}
	return t.encodeOutputBlocks(out)
}

// AdvanceProcessingTime sets the processing time. MinTimestamp has no effect.
func (t *Task) AdvanceProcessingTime(now model.Timestamp) error {
	if !t.hasProcessingTime && now > model.MinTimestamp { // the clock of the worker that wrote the log may have been ahead
		t.hasProcessingTime = true
		t.task.RewindClock(now, t.loggedTimes.Now.Sub(now))
	}
	out := t.task.Watermark()
	if err := t.task.AdvanceProcessingTime(now); err != nil {
		return err
	}
	return t.encodeOutputBlocks(out)
}

// NextProcessingTime returns the time of the next processing-time timer, or MaxTimestamp if there is none.
func (t *Task) NextProcessingTime() model.Timestamp { return t.task.NextProcessingTime() }

// Add assigns a split to a source task.
func (t *Task) Add(s source.Split) error { return t.task.Source().AddSplit(s, false) }

// Poll reads up to limit elements.
func (t *Task) Poll(limit int) (source.Status, error) {
	out := t.task.Watermark()
	status, err := t.task.Source().Poll(limit, limit)
	if err != nil {
		return status, err
	}
	return status, t.encodeOutputBlocks(out)
}

// Progress returns a source task's progress through its splits.
func (t *Task) Progress() (source.Progress, error) { return t.task.Source().Progress() }

// Idle reports whether all splits of a source task are idle ([source.Idling]).
func (t *Task) Idle() bool {
	splits := t.task.Source().AppendSplits(nil)
	return len(splits) > 0 && !slices.ContainsFunc(splits, func(s engine.SplitProgress) bool { return !s.Idle })
}

// VisitCounts calls visit with the current counters of each transform.
func (t *Task) VisitCounts(visit func(*model.Node, engine.Counts)) { t.task.Counts(visit) }

// ScriptedProcessingTime returns the processing time set by the task's scripted test sources. It returns false if the
// task has no such source.
func (t *Task) ScriptedProcessingTime() (now model.Timestamp, scripted bool) {
	return t.task.Source().Now()
}

// encodeOutputBlocks encodes each of the task's output batches as a [Block]. The given timestamp is a lower bound on
// the event times of the records.
func (t *Task) encodeOutputBlocks(at model.Timestamp) error {
	for _, e := range t.task.Outbox() {
		m := e.Message
		if m.Batch == nil {
			continue
		}
		b := Block{Stage: e.Stage, Group: e.Task, At: at, Rows: m.Rows}
		if e.Task == t.keyGroup && t.KeepsDecoded != nil && t.KeepsDecoded(e.Stage) {
			b.Decoded = &DecodedBlock{Rows: m.Rows, port: m.Port, batch: m.Batch}
		} else {
			var err error
			b.Data, err = t.job.encodeAndRecycle(t.job.Plan.Stages[e.Stage].Head, m.Port, m.Batch)
			if err != nil {
				return err
			}
		}
		t.outputBlocks = append(t.outputBlocks, b)
	}
	return nil
}

// encodeAndRecycle returns the data of a [Block] for a port of an exchange, and returns the batch to its pool.
func (j *Job) encodeAndRecycle(to *model.Node, port int, batch any) ([]byte, error) {
	p := j.ports[portKey{to, port}]
	data, err := p.encode(port, batch)
	if err != nil {
		return nil, fmt.Errorf("%v: %s: sending elements: %w", to.Site, to.Name, err)
	}
	batch.(interface{ Reset() }).Reset()
	p.Put(batch)
	return data, nil
}

// TakeOutputBlocks returns the blocks emitted since the last call, so that they can be sent before a long bundle ends.
// [Task.FinishBundle] returns the remaining ones.
func (t *Task) TakeOutputBlocks() []Block {
	out := t.outputBlocks
	t.outputBlocks = nil
	return out
}

// SaveRunnerValue makes each log entry save the result of current, if it has changed. The value is for the runner's own
// small state, which must be saved together with the task's. SaveRunnerValue returns the value that the task has
// restored.
func (t *Task) SaveRunnerValue(current func() []byte) (restored []byte) {
	t.runnerValue = current
	return t.loggedRunnerValue
}

// RequestFullSnapshot makes the Log of the next Finish a full snapshot, which replaces the existing log.
func (t *Task) RequestFullSnapshot() {
	t.store.MarkAllDirty()
	t.needsFullSnapshot = true
}

// FullSnapshot returns a full snapshot of the state as a log, without calling user code. It must be called directly after
// Finish, and the task must not spill. Later log entries can be appended to either the snapshot or the existing log.
func (t *Task) FullSnapshot() ([]byte, error) {
	defer func(header []byte) { t.pendingHeader = header }(t.pendingHeader)
	t.RequestFullSnapshot()
	t.store.Freeze()
	return t.nextLogEntry(t.loggedTimes)
}

// FinishBundle ends a bundle and returns its result.
func (t *Task) FinishBundle() (r BundleResult, err error) {
	t.bundleCount++
	out := t.task.Watermark()
	if t.isSource {
		t.task.Source().SetUnassignedSplitsWatermark(t.watermarkCap)
		defer t.task.Source().SetUnassignedSplitsWatermark(model.MinTimestamp)
		if err := t.task.Source().SendWatermark(); err != nil {
			return r, err
		}
	}
	if t.spill != nil && t.store.ScheduleAppendedDataAsValueChunks() {
		if err := t.task.EvictExcess(); err != nil {
			return r, err
		}
	}
	if err := t.task.InjectBarrier(t.bundleCount); err != nil {
		return r, err
	}
	if err := t.encodeOutputBlocks(out); err != nil {
		return r, err
	}
	s := t.task.Snapshot()
	r = BundleResult{Blocks: t.outputBlocks, Splits: s.Splits, Ended: s.Ended, Watermark: s.Out, Prepared: s.Prepared, Quarantined: s.Quarantined, Reached: s.Watermark, Next: model.MaxTimestamp, NextNow: t.task.NextProcessingTime(), Hold: model.MaxTimestamp}
	r.Taps = s.Taps
	t.outputBlocks = nil
	if t.isSource {
		return r, nil
	}
	r.Next, r.Hold = t.task.NextWatermark(), t.task.Hold()
	if now := (TaskTimes{s.Watermark, s.Out, s.Now}); t.store == nil {
		r.Log = t.inMemoryLogHeader(now)
	} else {
		r.Log, err = t.nextLogEntry(now)
	}
	if t.spill != nil {
		r.Evictions = t.spill.finishBundle(r.Log)
	}
	return r, err
}

// nextLogEntry returns a log entry for the changes that have not been logged, or nil.
func (t *Task) nextLogEntry(now TaskTimes) ([]byte, error) {
	for done := false; !done; {
		var err error
		if done, err = t.store.Save(1 << 20); err != nil {
			return nil, err
		}
	}
	c := t.store.Changes()
	if t.spill == nil {
		t.store.NotifyCommitted()
	}
	value := t.loggedRunnerValue
	if t.runnerValue != nil {
		value = t.runnerValue()
	}
	valueHasChanged := !bytes.Equal(value, t.loggedRunnerValue)

	// Evictions lack the header that describes them, so an entry must follow.
	hasEvicted := t.HasUnloggedEvictions() || t.spill != nil && t.spill.hasWrittenThrough
	if !hasEvicted && c.Len() == 0 && now == t.loggedTimes && !t.needsFullSnapshot && !valueHasChanged {
		return nil, nil
	}
	header := t.pendingHeader
	if t.needsFullSnapshot {
		header = t.snapshotHeader
	}
	if valueHasChanged || t.needsFullSnapshot && len(value) > 0 {
		header = appendLengthPrefixed(append(slices.Clip(header), opRunnerValue), value)
		t.loggedRunnerValue = value
	}
	t.loggedTimes, t.needsFullSnapshot, t.pendingHeader = now, false, nil
	return newLogEntry(now, header, &c), nil
}

// Close releases the resources of user code. It must be called exactly once, even after an error.
func (t *Task) Close() error {
	t.spill.leavePool()
	return t.task.Close()
}

// appendLengthPrefixed appends the length of v, and v.
func appendLengthPrefixed(b, v []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}
