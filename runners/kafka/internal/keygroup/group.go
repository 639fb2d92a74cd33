package keygroup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/util/quota"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// A Host is a key group's interface to its worker.
type Host struct {
	// Context is handed to user code.
	Context context.Context
	// Owner is the value for the Owner field of [sink.Shard]. It is different each time the key group is opened.
	Owner string
	// Wake signals that a split has new elements. Any goroutine may call it.
	Wake func()
	// Clock measures the duration of steps (step.go) and of postponed commits. If it is nil, a step processes a whole record.
	Clock func() time.Time
	// Taken is called when a key group acknowledges that it has processed its records before offset.
	Taken func(group int, offset int64)
	// Enter attributes the following work to a stage, for busy-time metrics and profiles.
	Enter func(stage int)
	// Shares holds the worker's share of each stage's rate and concurrency limits; see [NewRateLimitShares]. If it is
	// nil, the key group gets its own share instead of pooling it with the worker's other key groups.
	Shares []*quota.Share
	// Table returns the key-value table with a task's state in the local store. It is required if the key group is
	// restored from that store.
	Table func(name string) blocks.SpillTable
	// Memory, if set, makes the tasks spill to their tables. The worker must apply each committed batch to the local store
	// before it calls [Group.NotifyCommitted].
	Memory *blocks.MemoryPool
	// CommitRejected commits a batch of rejected rows, which consumes no input, and waits for its transaction. It is called
	// during [Group.NotifyCommitted]. If it is nil, a rejected row is an error.
	CommitRejected func(*CommitBatch) error
	// SinkRecords may be nil if no sink writes in the runner's transactions.
	SinkRecords SinkRecords
	// ReadsNoInput is set if no key group reads its sources, as while the application is saved.
	ReadsNoInput bool
	// SideInputLimit is shared by the key groups of the worker.
	SideInputLimit SideInputLimit
	// Servers and OutagePolicy are those of the worker, and may be nil.
	Servers      *outagewait.History
	OutagePolicy *outagewait.Policy
}

// A Group is an open key group. It is not safe for concurrent use. After an error, it may only be inspected and
// closed.
type Group struct {
	plan      *Plan
	host      Host
	index     int
	stages    []*stage
	now       model.Timestamp
	changelog changelogState
	readSize  readSizeController

	deferral transactionDeferral

	hasIdleTimeout bool // of any source

	loadEpoch, announcedEpoch int64 // see loads.go

	next                  inputPosition
	openBlock             blocks.DecodedBlock // the partly processed block at next, or the zero value
	remainingFraction     float64             // see RemainingFraction
	stepTime              time.Duration       // time that the current step has spent on blocks
	partialFrames         map[int][]byte      // incomplete frames, by sender
	translationsByVersion map[uint64]stageTranslation
	previousOwners        []string              // earlier owners, which may have left uncommitted output
	ownershipConfirmed    bool                  // this owner has committed a transaction, which proves exclusive ownership
	failedElement         *engine.FailedElement // the element on which a sink failed

	restoredTotals, copiedTotals totals.ByTransform // counters restored from the changelog, and counters copied from key group 0
	digests                      map[*digests.Table]*digests.Record

	failing *failingrows.Tracker
	held    heldOutput
	own     ownBlocks

	// Contents of the next commit batch.
	outgoingRecords   [][][]byte // records by key group
	outgoingElements  []int64    // elements in outgoingRecords, by key group
	outgoingBytes     int
	overflow          *Overflow // nil unless earlier records have been moved there
	quarantined       []engine.QuarantinedElement
	needsAck          bool // the key group has processed a non-broadcast record, and must acknowledge it
	dirty             bool
	commitImmediately bool
}

// A stage is one of: an exchange's task, a source reader with its task, or a sink's buffer.
type stage struct {
	*plan.Stage
	task    *blocks.Task
	reader  *sourceReader
	sinkBuf *sinkBuffer

	partSize      int // number of received elements to process at once; see step.go
	load          stageLoad
	ownBlockRoute ownBlockRoute

	unsavedSideBytes int // size of the side inputs' blocks since the last commit batch; see sidelimit.go

	watermarksByKeyGroup   []watermarkStatus // the last watermark status received from each key group
	outputWatermark        watermarkStatus   // this key group's watermark status at the last commit batch
	lastBroadcastWatermark watermarkStatus
	propagatedWatermark    blocks.Mark     // the combined watermark status last passed downstream; unused for source stages
	outputWatermarkAtBatch blocks.Mark     // output watermark status at the last commit batch; see deferral.go
	lastWatermark          model.Timestamp // of a source; see lastwatermark.go
	inputWatermarkAtBatch  model.Timestamp
	watermarksChanged      bool // a received watermark status has changed since the last commit batch
	ranSinceCommitBatch    bool // the task has run since the last commit batch
	sentSinceCommitBatch   bool // the task has sent blocks since the last commit batch
}

// Open restores a key group from the recovered state, and takes ownership of that state's values.
func Open(p *Plan, host Host, index int, saved changelog.RecoveredState) (*Group, error) {
	if host.Shares == nil {
		host.Shares = NewRateLimitShares(len(p.Plan.Stages), p.Groups)
	}
	if host.Clock == nil {
		host.Clock = func() time.Time { return time.Time{} }
	}
	g := &Group{
		plan: p, host: host, index: index, now: model.MinTimestamp, changelog: newChangelogState(saved), readSize: readSizeController{limit: maxElementsPerRead, prioritizeShuffleUntil: model.MinTimestamp},
		deferral:      transactionDeferral{windows: aggregationWindows(p.Plan)},
		partialFrames: map[int][]byte{}, translationsByVersion: map[uint64]stageTranslation{}, outgoingRecords: make([][][]byte, p.Groups), outgoingElements: make([]int64, p.Groups),
		needsAck: true, dirty: true, commitImmediately: true, // resend acknowledgements and watermark statuses, which this pipeline version may have missed
	}
	g.hasIdleTimeout = p.hasIdleTimeout()
	if p.hasSideInputs() {
		release := host.SideInputLimit.acquire(host.Context, saved.SnapshotBytes+saved.Since)
		defer release()
	}
	if err := engine.CallWithRecover(g.open); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	g.changelog.dropRemovedStages()
	return g, nil
}

func (g *Group) open() error {
	if err := errors.Join(g.changelog.readValue("next", &g.next), g.changelog.readValue("unfinished", &g.partialFrames), g.changelog.readValue("owners", &g.previousOwners), g.renameSavedStages(), g.restoreTotals()); err != nil {
		return err
	}
	if err := errors.Join(g.restoreServers(), g.restoreFailingRows()); err != nil {
		return err
	}
	g.own.sentAck = g.next.Offset
	g.held.records = g.changelog.takeRestoredValue(heldRecordsValueName)
	calls, err := g.takeImportedCalls()
	if err != nil {
		return err
	}
	job := g.plan.WithPendingCalls(calls)
	job.Ledger = poison.NewLedger(g.restoredTotals)
	job.OnRowFailure = g.failing.Add
	job.MayWithhold = g.failing.MayWithhold
	if err := g.openDigests(job); err != nil {
		return err
	}
	for _, s := range g.plan.Plan.Stages {
		st := &stage{Stage: s, watermarksByKeyGroup: slices.Repeat([]watermarkStatus{initialWatermarkStatus}, g.plan.Groups), outputWatermark: initialWatermarkStatus, lastBroadcastWatermark: initialWatermarkStatus, propagatedWatermark: initialWatermarkStatus.Mark, ranSinceCommitBatch: true}
		st.ownBlockRoute.ackBeforeBlock = g.own.sentAck // the partition may have blocks of earlier owners
		g.stages = append(g.stages, st)
		if b := g.changelog.takeRestoredValue(st.valueName("marks")); b != nil {
			rest, err := decodeWatermarkStatuses(b, st.watermarksByKeyGroup)
			if err != nil {
				return err
			}
			g.decodeIdleLimits(rest, st.watermarksByKeyGroup)
		}
		g.updateRateLimitWeight(st)
		if err := g.openStage(job, st); err != nil {
			return err
		}
		if st.reader != nil && g.batchSizeForRateLimits(st) > 0 {
			g.readSize.enableSlowStart()
		}
	}
	if err := calls.Err(); err != nil {
		return MarkPermanent(err)
	}
	for _, s := range g.stages {
		if err := g.restoreLastWatermark(s); err != nil {
			return err
		}
	}
	if err := g.openLoads(); err != nil {
		return err
	}
	for _, from := range g.stages {
		for group, m := range from.watermarksByKeyGroup {
			if m == initialWatermarkStatus {
				continue
			}
			if err := g.propagateWatermarkStatus(from, group); err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *Group) openStage(job *blocks.Job, s *stage) (err error) {
	g.host.Enter(s.ID)
	if sink, local := bufferedSinkOf(s.Stage); sink != nil {
		return g.openSinkBuffer(s, sink, local)
	}
	if spec, reads := s.Head.Spec.(engine.SourceSpec); reads {
		err = g.openReader(job, s, spec)
	} else {
		s.task, err = g.openTask(job, s)
	}
	if err != nil {
		return err
	}
	s.task.KeepsDecoded = func(to int) bool { return g.mayKeepBlocks(s.Stage, g.plan.Plan.Stages[to]) }
	s.task.SendEarly = func(list []blocks.Block) error {
		if err := g.sendBlocks(s, list); err != nil {
			return err
		}
		return g.limitResidentOutput()
	}
	return nil
}

func (s *stage) valueName(kind string) string { return kind + " " + s.Head.Name }

// renameSavedStages renames the saved values of stages that a later pipeline version has renamed. It records in the
// changelog the last pipeline version whose renames were applied.
func (g *Group) renameSavedStages() error {
	followed, last := 0, versions.LastVersionWithRenames(g.plan.Versions)
	if err := g.changelog.readValue("renamed", &followed); err != nil || followed >= last {
		return err
	}
	moved := map[string][]byte{}
	for _, name := range slices.Sorted(maps.Keys(g.changelog.restoredValues)) {
		kind, oldName, _ := strings.Cut(name, " ")
		now := versions.LatestStageName(g.plan.Versions, followed, oldName)
		if now == oldName {
			continue
		}
		if g.changelog.entry.Set(name, nil); !changelog.IsTaskStateLog(name) {
			moved[kind+" "+now] = g.changelog.takeRestoredValue(name)
			continue
		}
		log, err := g.takeStateLog(name)
		if err == nil {
			moved[kind+" "+now], err = blocks.RenameLog(log, now)
		}
		if err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(moved)) {
		g.changelog.entry.Set(name, moved[name])
		g.changelog.restoredValues[name] = [][]byte{moved[name]}
	}
	g.changelog.writeValue("renamed", last)
	return nil
}

// Next returns the offset of the next record to process.
func (g *Group) Next() int64 { return g.next.Offset }

// ProcessRecordAt processes the record at an offset of the key group's partition. If user code is slow, it returns before
// the record is complete. [Group.Next] then returns the same offset, and the next call must pass the same record.
func (g *Group) ProcessRecordAt(offset int64, record []byte, now model.Timestamp) error {
	if offset < g.next.Offset {
		return nil
	}
	if offset > g.next.Offset {
		g.next = inputPosition{Offset: offset}
	}
	g.now, g.dirty, g.stepTime, g.remainingFraction = max(g.now, now), true, 0, 0
	err := g.processRecord(record)
	if err == errStepEnded {
		return g.processOwnBlocks()
	}
	g.next = inputPosition{Offset: offset + 1}
	if errors.Is(err, errUnreadableRecord) {
		return fmt.Errorf("decoding the record at offset %d of partition %d: %w", offset, g.index, err)
	}
	if err != nil {
		return err
	}
	return g.processOwnBlocks()
}

func (g *Group) processRecord(record []byte) error {
	if len(record) < headerSize || record[0] != wireFormat {
		return errUnreadableRecord
	}
	fingerprint, sender, frames := binary.BigEndian.Uint64(record[1:]), int(binary.BigEndian.Uint16(record[9:])), record[headerSize:]
	version, err := g.stageTranslationFor(fingerprint)
	if err != nil {
		return err
	}
	if sender != broadcastSender && sender >= g.plan.Groups {
		return errUnreadableRecord
	}
	if sender != broadcastSender {
		g.needsAck, g.deferral.bytes = true, g.deferral.bytes+len(record)
	}
	if partial := g.partialFrames[sender]; partial != nil {
		frames = append(partial, frames...)
	}
	count, laterBytes := 0, len(frames)
	rest, err := forEachFrame(frames, func(f frame) (err error) {
		laterBytes -= frameHeaderSize + len(f.body)
		if count++; count <= g.next.Frames { // an earlier step has processed the frame
			return nil
		}
		if err = g.processFrame(fingerprint, version, sender, f); err == nil {
			g.next.Frames, g.next.Rows = count, 0
		} else if err == errStepEnded {
			g.remainingFraction = (float64(laterBytes) + g.remainingBlockFraction()*float64(len(f.body))) / float64(len(frames))
		}
		return err
	})
	if err != nil {
		return err
	}
	if delete(g.partialFrames, sender); len(rest) > 0 {
		g.partialFrames[sender] = rest
	}
	return nil
}

func (g *Group) stageTranslationFor(fingerprint uint64) (t stageTranslation, err error) {
	if t = g.translationsByVersion[fingerprint]; t == nil {
		t, err = g.plan.translationFrom(fingerprint)
		g.translationsByVersion[fingerprint] = t
	}
	return t, err
}

func (g *Group) processFrame(fingerprint uint64, version stageTranslation, sender int, f frame) error {
	switch {
	case f.kind == ackRequestFrame:
		g.commitImmediately = g.commitImmediately || g.needsAck
		return nil
	case f.kind == ackFrame && len(f.body) == 8 && f.number < g.plan.Groups:
		offset := int64(binary.BigEndian.Uint64(f.body))
		if f.number == g.index {
			g.own.returnedAck = offset
		}
		g.host.Taken(f.number, offset)
		return nil
	case f.kind == epochFrame && len(f.body) == 8:
		g.receiveLoadEpoch(decodeEpoch(f.body))
		return nil
	case f.stage >= len(version):
		return errUnreadableRecord
	case version[f.stage].stage < 0: // the stage was removed in an upgrade that allowed dropping its state
		return nil
	}
	s := g.stages[version[f.stage].stage]
	switch {
	case f.kind == watermarkFrame && f.number < g.plan.Groups:
		var m [1]watermarkStatus
		rest, err := decodeWatermarkStatuses(f.body, m[:])
		if err != nil {
			return errUnreadableRecord
		}
		if s.reader != nil {
			rest = s.receiveSplitCount(f.number, m[0], rest)
		}
		g.decodeIdleLimits(rest, m[:])
		if g.loadEpoch != 0 { // the status may belong to an earlier load
			m[0].Loaded = m[0].hasEnded()
		}
		return g.receiveWatermarkStatus(s, f.number, m[0])
	case f.kind == loadedFrame && f.number < g.plan.Groups && len(f.body) == 8:
		return g.receiveLoadReport(s, f.number, decodeEpoch(f.body))
	case sender == broadcastSender:
	case f.kind == splitsFrame && s.reader != nil:
		return g.receiveSplits(s, f.body)
	case f.kind == blockFrame && s.sinkBuf != nil:
		s.sinkBuf.blocks.add(fingerprint, f)
		return nil
	case f.kind == blockFrame && f.number < len(version):
		return g.processBlock(s, version[f.stage], version[f.number].stage, sender, f.body)
	}
	return errUnreadableRecord
}

// processBlock processes a block (a batch of encoded elements) for stage s. The sender and from arguments identify the
// key group and the stage that produced the block. The from argument is -1 if this pipeline version does not have that
// stage.
func (g *Group) processBlock(s *stage, as translatedStage, from, sender int, data []byte) error {
	if as.err != nil {
		return as.err
	}
	if from >= 0 {
		if err := g.activateSender(g.stages[from], sender); err != nil {
			return err
		}
	}
	if isSideInputBlock(s, data) {
		s.unsavedSideBytes += len(data)
		release := g.host.SideInputLimit.acquire(g.host.Context, len(data))
		defer release()
	}
	return g.processBlockInParts(s, as, data)
}

// activateSender marks a stage of a key group as active, because it has sent a block.
func (g *Group) activateSender(from *stage, group int) error {
	if !from.watermarksByKeyGroup[group].Idle {
		return nil
	}
	return g.receiveWatermarkStatus(from, group, initialWatermarkStatus)
}

// receiveWatermarkStatus applies the watermark status of a stage in another key group.
func (g *Group) receiveWatermarkStatus(from *stage, group int, m watermarkStatus) error {
	previous := from.watermarksByKeyGroup[group]
	if m = previous.merge(m); m == previous {
		return nil
	}
	from.watermarksByKeyGroup[group], from.watermarksChanged = m, true
	if m.hasEnded() {
		g.raiseLastWatermark(from, previous.Watermark)
	}
	if m.isActive() != previous.isActive() {
		g.updateRateLimitWeight(from)
	}
	g.commitImmediately = g.commitImmediately || m.hasEnded() != previous.hasEnded() || m.sinkHasCommitted != previous.sinkHasCommitted // do not delay the end of the job by the transaction interval
	return g.propagateWatermarkStatus(from, group)
}

// propagateWatermarkStatus notifies the downstream tasks that one of a stage's watermark statuses has changed.
//
// Idleness is tracked per key group only for source stages. The key groups of a downstream stage are all activated by
// the same event, but in different transactions. Their statuses are therefore combined into one. Otherwise the
// watermarks of the first key groups to become active would overtake the results of the others.
func (g *Group) propagateWatermarkStatus(from *stage, group int) error {
	if from.reader != nil {
		return g.deliverWatermarkStatus(from, group, from.watermarksByKeyGroup[group].Mark)
	}
	all := blocks.Mark{Watermark: model.MaxTimestamp, Idle: !from.hasEnded(), IdleUntil: model.MaxTimestamp, Loaded: true}
	for _, m := range from.watermarksByKeyGroup {
		all.Watermark = min(all.Watermark, m.Watermark)
		all.Loaded = all.Loaded && m.Loaded
		if !m.hasEnded() {
			all.Idle = all.Idle && m.Idle
			all.IdleUntil = min(all.IdleUntil, m.IdleUntil)
		}
	}
	if !all.Idle {
		all.IdleUntil = 0
	}
	if all == from.propagatedWatermark {
		return nil
	}
	from.propagatedWatermark = all
	for group := range from.watermarksByKeyGroup {
		if err := g.deliverWatermarkStatus(from, group, all); err != nil {
			return err
		}
	}
	return nil
}

func (g *Group) deliverWatermarkStatus(from *stage, group int, m blocks.Mark) error {
	for _, s := range g.stages[from.ID+1:] {
		for feed, f := range slices.Backward(s.Feeds) { // side inputs first, since the main input may need them
			if f.From != from.Stage || s.task == nil {
				continue
			}
			if err := g.runTask(s, func(t *blocks.Task) error { return t.ProcessUpstreamWatermark(feed, group, m) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// runTask advances a task's processing time, calls f, and sends the resulting blocks.
func (g *Group) runTask(s *stage, f func(*blocks.Task) error) error {
	s.ranSinceCommitBatch, g.dirty = true, true
	g.host.Enter(s.ID)
	err := s.task.EvictExcess()
	if err == nil {
		err = s.task.AdvanceProcessingTime(g.now)
	}
	if err == nil && f != nil {
		err = f(s.task)
	}
	if err == nil {
		err = g.sendBlocks(s, s.task.TakeOutputBlocks())
	}
	return err
}

func (g *Group) sendBlocks(from *stage, list []blocks.Block) error {
	if len(list) > 0 {
		g.announceLackingOutput(from)
	}
	for _, b := range list {
		to := g.stages[b.Stage]
		if to.sinkBuf != nil && to.sinkBuf.bypassesShuffle {
			to.sinkBuf.blocks.add(g.plan.Fingerprint, frame{blockFrame, b.Stage, from.ID, b.Data})
			g.outgoingBytes += len(b.Data)
			continue
		}
		from.sentSinceCommitBatch = true
		if b.Group != g.index {
			to.ownBlockRoute.isShuffled = true
		}
		if b.Decoded == nil {
			g.sendBlock(from, b)
		} else if err := g.keepBlock(from, b); err != nil {
			return err
		}
	}
	return nil
}

func (g *Group) sendBlock(from *stage, b blocks.Block) {
	g.outgoingElements[b.Group] += int64(b.Rows)
	g.sendFrame(b.Group, frame{blockFrame, b.Stage, from.ID, b.Data})
}

func (g *Group) sendFrame(to int, f frame) {
	g.outgoingRecords[to] = g.plan.packFrame(g.outgoingRecords[to], g.index, f)
	g.outgoingBytes += len(f.body)
}

// FireTimers fires the processing-time timers that are due.
func (g *Group) FireTimers(now model.Timestamp) error {
	g.now = max(g.now, now)
	g.stepTime = 0
	for _, s := range g.stages {
		if s.task != nil && s.reader == nil && s.task.NextProcessingTime() <= g.now {
			if err := g.runTask(s, nil); err != nil {
				return err
			}
		}
	}
	if err := g.processOwnBlocks(); err != nil {
		return err
	}
	return g.checkFailingRows()
}

// NextWorkTime returns the time at which FireTimers next has work. If reads is true, it also considers the work of
// Read. MaxTimestamp means never.
func (g *Group) NextWorkTime(reads bool) model.Timestamp {
	due := g.failing.NextCheck()
	for _, s := range g.stages {
		switch {
		case s.reader != nil && reads && !g.isSinkBufferFull():
			due = min(due, g.nextReadTime(s))
		case s.reader == nil && s.task != nil:
			due = min(due, s.task.NextProcessingTime())
		}
	}
	return due
}

// PendingBytes returns the size of the blocks sent since the last commit batch.
func (g *Group) PendingBytes() int { return g.outgoingBytes }

// HasUncommittedChanges reports whether anything has changed since the last commit batch, and whether other key groups
// are waiting for those changes to be committed.
func (g *Group) HasUncommittedChanges() (dirty, urgent bool) {
	return g.dirty, g.dirty && g.commitImmediately
}

// HasEnded reports whether all stages have finished in all key groups, and all sinks have committed.
func (g *Group) HasEnded() bool {
	return !slices.ContainsFunc(g.stages, func(s *stage) bool { return !s.hasEnded() })
}

func (s *stage) hasEnded() bool {
	return !slices.ContainsFunc(s.watermarksByKeyGroup, func(m watermarkStatus) bool { return !m.hasEnded() })
}

// Close releases the resources of user code.
func (g *Group) Close() (err error) {
	g.overflow.release()
	for _, s := range g.stages {
		if s.sinkBuf != nil {
			s.sinkBuf.overflow.release()
		}
	}
	for _, s := range g.stages {
		if s.task != nil {
			err = errors.Join(err, s.task.Close())
		}
		g.host.Shares[s.ID].SetWeight(g.index, 0)
	}
	return err
}
