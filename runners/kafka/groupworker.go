package kafka

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/localstate"
)

// A groupWorker is the goroutine of a key group. It keeps processing while its last commit batch is being committed.
type groupWorker struct {
	s      *session
	index  int
	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{}

	// Communication with other goroutines.
	replayedChangelog chan *changelog.Reader
	localStore        *localstate.KeyGroupStore // may be nil; set before the send on replayedChangelog
	minPosition       keyGroupPosition          // the changelog must reach this position; set before the send on replayedChangelog
	fetchQueue        fetchedRecordQueue
	wake              wakeSignal
	pendingCalls      chan func()
	releaseRequested  chan struct{}
	requestRelease    func(last bool)
	// batchRequested means that a transaction is waiting for the key group's next commit batch, and batchCommitted means
	// that the last batch is committed. readerHasInput means that a source reader has new input. workerStopping means
	// that the worker is stopping.
	batchRequested, batchCommitted, readerHasInput, workerStopping atomic.Bool
	hasUnappliedRecords                                            atomic.Bool
	restoredBytes, localStoreBytes                                 atomic.Int64 // bytes
	timeMeter                                                      stageTimeMeter

	// Guarded by the session's lock.
	isOpen               bool
	ownerAnnounced       bool                 // a transaction has announced the new owner to the other key groups
	commitBatch          *keyGroupCommitBatch // the key group's writes for the next transaction
	snapshot             *pendingSnapshot     // in progress, or nil
	committedPosition    keyGroupPosition
	unappliedRecords     []*kgo.Record // committed changelog records that the local store lacks
	changelogStartOffset int64         // offset of the first changelog record still needed
	snapshotTransaction  uint64        // transaction number of the last committed snapshot
	stats                []keygroup.StageStatus
	changelogBytes       int64

	// Owned by the key group's goroutine.
	assignedAt, replayedAt time.Time // when the key group was assigned, and when its changelog was replayed
	group                  *keygroup.Group
	unfinishedRecord       *kgo.Record     // the record that the last step did not complete, or nil
	lastActiveAt           model.Timestamp // when the key group last did work; set only if state spills
	sinkRecords            kafkautil.RecordCollector
	commitPending          bool         // the writes last handed to a transaction are not committed yet
	batchClaimed           *atomic.Bool // shared with the uncommitted batch; see keyGroupCommitBatch.claimed
	commitRequested        bool
	firstBlockAt           time.Time // when the first block of the next commit batch was produced, or zero
	releasing              bool      // the key group is about to be released, so no snapshot is started
	snapshotThresholdBytes int64     // see snapshotWouldShrinkLog
	batchesSinceRelease    int       // commit batches taken since the key group's release began
}

// A keyGroupCommitBatch is a key group's commit batch (its writes for one transaction), together with its records for user topics.
type keyGroupCommitBatch struct {
	*keygroup.CommitBatch
	worker            *groupWorker
	records           []*kgo.Record
	commitImmediately bool
	firstBlockAt      time.Time // when the first block of the commit batch was produced
	// claimed decides a race between the transaction that tries to commit these writes and the groupWorker that abandons
	// them. Only the first to set it proceeds.
	claimed *atomic.Bool
	// committed is set for a batch of rejected rows. The transaction closes it, and does not notify the key group.
	committed chan struct{}
}

func newGroupWorker(s *session, index int) *groupWorker {
	u := &groupWorker{
		s: s, index: index, assignedAt: time.Now(), done: make(chan struct{}), replayedChangelog: make(chan *changelog.Reader, 1), wake: newWakeSignal(), pendingCalls: make(chan func()),
		releaseRequested: make(chan struct{}), sinkRecords: kafkautil.RecordCollector{Sinks: s.transactionalSinks, Limits: &s.batchLimits, Client: s.client},
	}
	u.ctx, u.cancel = context.WithCancel(s.ctx)
	u.fetchQueue.limit = s.bufferSizePerKeyGroup(maxFetchQueueBytes)
	u.timeMeter.initStages(s.blocks.Plan.Stages)
	var once sync.Once
	u.requestRelease = func(last bool) {
		once.Do(func() { u.workerStopping.Store(last); close(u.releaseRequested); u.wake.send() })
	}
	return u
}

func (u *groupWorker) run() {
	defer close(u.done)
	var log *changelog.Reader
	select {
	case log = <-u.replayedChangelog:
	case <-u.releaseRequested:
		return
	case <-u.ctx.Done():
		return
	}
	saved, err := u.recoverState(log)
	if u.replayedAt = time.Now(); err == nil && saved.Step < u.minPosition.transactionNumber { // rule 11
		err = fmt.Errorf("%w: its last transaction is %d, but the consumer group has committed transaction %d; %s", changelog.ErrCorrupt, saved.Step, u.minPosition.transactionNumber, u.s.lostRecordsAdvice())
	}
	if err != nil {
		if u.ctx.Err() == nil {
			u.s.cancel(u.corruptionError(err))
		}
		return
	}
	var element *engine.FailedElement
	err = u.openKeyGroup(saved)
	readsCopy := u.localStore != nil && (err != nil || u.s.memory != nil)
	if saved = (changelog.RecoveredState{}); err == nil { // release the changelog's memory
		defer u.discardPreparedOutput() // deferred so that it runs after any error has ended the session below
		err = u.runLoop()
		u.updateStats()
		element, err = u.group.FailedElement(), errors.Join(err, u.group.Close())
	}
	switch {
	case err == nil || u.ctx.Err() != nil:
	case readsCopy && !u.localStore.IsHeld(): // losing the local store is not a pipeline error
		u.s.cancel(fmt.Errorf("key group %d has lost its local store: %v", u.index, err))
	default:
		u.s.cancel(pipelineError{err, element})
	}
}

// discardPreparedOutput removes prepared sink output that will never be committed. If a transaction has tried to commit
// the output, the next owner commits or removes it.
func (u *groupWorker) discardPreparedOutput() {
	if u.commitPending && u.batchClaimed.Swap(true) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), handoverTimeout/2)
	defer cancel()
	if err := u.group.DiscardUncommittedOutput(ctx); err != nil {
		u.s.Logger.Warn("abandoned uncommitted output could not be removed", "group", u.index, "error", err)
	}
}

func (u *groupWorker) openKeyGroup(saved changelog.RecoveredState) (err error) {
	s := u.s
	host := keygroup.Host{Context: kafkautil.WithRecordCollector(u.ctx, &u.sinkRecords), Owner: randomHex(8), Taken: s.onAcknowledged, Enter: u.timeMeter.enterStage, Shares: s.rateLimitShares, Wake: func() { u.readerHasInput.Store(true); u.wake.send() }}
	host.ReadsNoInput = s.SaveTo != ""
	host.SinkRecords = &u.sinkRecords
	host.SideInputLimit = s.sideInputLimit
	host.Servers = s.job.servers
	host.OutagePolicy = s.job.outagePolicy
	if s.script == nil || s.isFinishingInFlightOnly() { // scripted sources must be deterministic
		host.Clock = time.Now
	}
	if s.quarantinesRejectedRows() {
		host.CommitRejected = u.commitRejected
	}
	if u.localStore != nil {
		host.Table, host.Memory = u.localStore.Table, s.memory
	}
	if u.group, err = keygroup.Open(s.plan, host, u.index, saved); err != nil {
		return err
	}
	if n, local := u.restoredBytes.Load(), u.localStoreBytes.Load(); n+local >= maxFetchQueueBytes {
		s.Logger.Info("restored a key group's state", "group", u.index, "bytes", n, "local bytes", local,
			"reading", u.replayedAt.Sub(u.assignedAt).Round(time.Millisecond), "decoding", time.Since(u.replayedAt).Round(time.Millisecond))
	}
	u.updateStats()
	s.mu.Lock()
	defer s.mu.Unlock()
	u.isOpen, u.committedPosition, u.changelogStartOffset, u.snapshotTransaction = true, keyGroupPosition{nextOffset: u.group.Next(), transactionNumber: saved.Step, changelogEnd: u.minPosition.changelogEnd}, saved.Begin, saved.SnapshotStep
	s.fetchesChanged.send()
	return nil
}

func (u *groupWorker) isBeingReleased() bool {
	select {
	case <-u.releaseRequested:
		return true
	default:
		return false
	}
}

// finalCommitBatchCount is the number of commit batches that a key group commits before the worker releases it. A sink
// may write only after the first batch, the second records the sink's prepared output, and the third records that the
// output was committed.
const finalCommitBatchCount = 3

// runLoop is the key group's main loop. It returns nil when the key group has been released.
func (u *groupWorker) runLoop() error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for u.ctx.Err() == nil {
		if err := u.handleCommitAndBatchRequest(); err != nil {
			return err
		}
		if u.batchesSinceRelease >= finalCommitBatchCount && !u.commitPending {
			return nil
		}
		due, err := u.doBoundedWork()
		if err != nil {
			return err
		}
		if u.firstBlockAt.IsZero() && u.group.PendingBytes() > 0 {
			u.firstBlockAt = time.Now()
		}
		dirty, urgent := u.group.HasUncommittedChanges()
		if !u.commitPending && !u.commitRequested && (urgent || u.isBeingReleased() || u.isCommitBatchFull(u.s.flow.bytesPerKeyGroup()) || dirty && u.s.script != nil) {
			u.commitRequested = true
			u.s.commitNow.send()
		}
		if u.group.HasEnded() && !u.s.isFinishingInFlightOnly() {
			u.s.jobEnded.send()
		}
		u.timeMeter.enterStage(noStage)
		u.waitForWork(timer, due)
	}
	return nil
}

// maxCommitBatchBytes limits the bytes that a key group sends in one transaction, unless a single record produces more.
const maxCommitBatchBytes = 4 << 20

func (u *groupWorker) isCommitBatchFull(maxPendingBytes int) bool {
	return u.group.PendingBytes() >= maxPendingBytes || u.sinkRecords.Bytes >= maxCommitBatchBytes || u.group.NeedsCommit()
}

// maxMemoryWait limits how long a key group waits for other key groups to free memory by committing their evicted
// state. The limit is needed because another key group may be stuck in user code.
const maxMemoryWait = 5 * time.Second

// doBoundedWork does a bounded amount of each kind of work. It returns the time at which more is due; MinTimestamp means
// immediately.
func (u *groupWorker) doBoundedWork() (due model.Timestamp, err error) {
	g, now := u.group, u.s.now()
	if u.isBeingReleased() || u.isCommitBatchFull(maxCommitBatchBytes) {
		return model.MaxTimestamp, nil
	}
	if m := u.s.memory; m != nil && u.s.script == nil {
		if until := u.lastActiveAt.Add(maxMemoryWait); now < until && m.MustWaitForCommit() {
			return until, nil
		}
		u.lastActiveAt = now
	}
	if u.readerHasInput.Swap(false) {
		g.WakeReaders()
	}
	g.Throttle(!u.s.flow.canRead() || u.s.isFinishingInFlightOnly())
	r := u.unfinishedRecord
	if r == nil {
		var becameNonFull bool
		if r, becameNonFull = u.fetchQueue.take(); becameNonFull {
			u.s.fetchesChanged.send()
		}
	}
	if r != nil {
		if !keygroup.IsBroadcast(r.Value) {
			u.timeMeter.recordSentAt = r.Timestamp
		}
		awaitedSplits := g.AwaitsSplits()
		if err = g.ProcessRecordAt(r.Offset, r.Value, now); err == nil && awaitedSplits && !g.AwaitsSplits() {
			u.updateStats() // if user code blocked on the next record, the backlog would stay partial, and have no metric
		}
		u.timeMeter.recordSentAt, u.unfinishedRecord = time.Time{}, nil
		if g.Next() == r.Offset {
			u.unfinishedRecord = r
			u.fetchQueue.recordPartialProgress(r, g.RemainingFraction())
		}
	}
	if err == nil {
		err = g.FireTimers(now)
	}
	reads := !u.isCommitBatchFull(u.s.flow.bytesPerKeyGroup()) && u.s.flow.canRead() && !u.s.isFinishingInFlightOnly() && (r == nil || !g.ShouldPrioritizeShuffleInput(now))
	if err == nil && reads {
		start := time.Now()
		if err = g.Read(now); u.s.script == nil { // scripted jobs must be deterministic
			g.RecordReadDuration(time.Since(start))
		}
	}
	if due = g.NextWorkTime(reads); r != nil || due <= now {
		due = model.MinTimestamp
	}
	return due, err
}

// waitForWork blocks until there is work. If work is already due, it only yields the processor, so that other key
// groups can run, because a transaction waits for all key groups.
func (u *groupWorker) waitForWork(timer *time.Timer, due model.Timestamp) {
	if due == model.MinTimestamp {
		select {
		case visit := <-u.pendingCalls:
			visit()
		default:
			runtime.Gosched()
		}
		return
	}
	if timer.Stop(); u.s.script != nil {
		u.s.script.idle.send()
	} else if due < model.MaxTimestamp {
		timer.Reset(due.Sub(u.s.now()))
	}
	select {
	case <-u.wake:
	case <-timer.C:
	case <-u.ctx.Done():
	case visit := <-u.pendingCalls:
		visit()
	}
}

// runOnGroupGoroutine calls f on the key group's goroutine, between two units of work. It reports whether f was called.
func (u *groupWorker) runOnGroupGoroutine(ctx context.Context, f func()) bool {
	called := make(chan struct{})
	select {
	case u.pendingCalls <- func() { defer close(called); f() }:
		<-called
		return true
	case <-u.done:
	case <-u.ctx.Done():
	case <-ctx.Done():
	}
	return false
}

// maxDeferredTransactions is how many transactions a nearly idle key group may skip.
const maxDeferredTransactions = 20

// handleCommitAndBatchRequest notifies the key group if its last commit batch was committed. It then takes the next
// commit batch if a transaction has requested one.
func (u *groupWorker) handleCommitAndBatchRequest() (err error) {
	s, requested := u.s, u.batchRequested.Load() // load before batchCommitted, so that the previous transaction's commit is not missed
	if u.batchCommitted.Load() || u.hasUnappliedRecords.Load() {
		err = u.handleCommit()
	}
	if err != nil || !requested {
		return err
	}
	p := &keyGroupCommitBatch{worker: u}
	if !u.commitPending {
		s.mu.Lock()
		opts := keygroup.CommitBatchOptions{Now: s.now(), Last: u.workerStopping.Load() || s.isFinishingInFlightOnly(), MaySnapshot: u.snapshot == nil && u.unappliedRecords == nil && !u.releasing && !u.isBeingReleased() && !s.isFinishingInFlightOnly()}
		s.mu.Unlock()
		opts.MaySnapshot = opts.MaySnapshot && u.snapshotWouldShrinkLog()
		if !u.commitRequested && !u.releasing && !u.isBeingReleased() && u.sinkRecords.Bytes == 0 && s.script == nil && s.maintenance == nil {
			opts.DeferFor = min(s.CommitEvery, maxDeferredTransactions*s.TransactionEvery)
		}
		if p.commitImmediately, u.commitRequested = u.commitRequested, false; u.isBeingReleased() {
			u.batchesSinceRelease++
		}
		if p.CommitBatch, err = u.group.TakeCommitBatch(opts); err != nil {
			return err
		}
		if u.commitPending = p.CommitBatch != nil; u.commitPending {
			u.batchClaimed, p.firstBlockAt, u.firstBlockAt = new(atomic.Bool), u.firstBlockAt, time.Time{}
			p.records, p.claimed = append(u.sinkRecords.TakeRecords(), s.quarantineRecords(p.Quarantined)...), u.batchClaimed
		} else {
			u.firstBlockAt = time.Time{} // time spent deferring a commit does not count as lag
		}
		u.updateStats()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.CommitBatch != nil {
		if u.commitBatch = p; !s.collectingBatches && p.commitImmediately {
			s.commitNow.send()
		}
	}
	u.batchRequested.Store(false)
	s.commitBatchReady.send()
	return nil
}

// takeCommittedRecords returns the records that were committed since the last call, and whether they include the key
// group's last commit batch. If they include the first record of a snapshot that has more records to write, it also
// returns that snapshot.
func (u *groupWorker) takeCommittedRecords() (records []*kgo.Record, part bool, started *pendingSnapshot) {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	records, u.unappliedRecords, part = u.unappliedRecords, nil, u.batchCommitted.Swap(false)
	u.hasUnappliedRecords.Store(false)
	if x := u.snapshot; part && x != nil && x.hasMore && !x.writerStarted {
		x.writerStarted, started = true, x
	}
	return records, part, started
}

// handleCommit applies the committed records to the local store and notifies the key group. It runs on the key group's
// goroutine, so a task that spills never sees the local store change during a read.
func (u *groupWorker) handleCommit() error {
	records, part, snapshot := u.takeCommittedRecords()
	if err := u.applyToLocalStore(records); u.s.memory != nil { // errors matter only if tasks spill to the local store
		if err != nil {
			return err
		}
		at, _ := u.localStore.Progress()
		u.group.SetChangelogSize(at.SnapshotBytes, at.Since)
	}
	if snapshot != nil {
		if err := u.startSnapshotWriter(snapshot); err != nil {
			return err
		}
	}
	if !part {
		return nil
	}
	u.commitPending = false
	m := u.s.memory
	congested := m != nil && m.MustWaitForCommit()
	err := u.group.NotifyCommitted(u.workerStopping.Load())
	if congested && !m.MustWaitForCommit() {
		for _, other := range u.s.ownedGroupWorkers() {
			other.wake.send()
		}
	}
	return err
}

func (u *groupWorker) applyToLocalStore(records []*kgo.Record) error {
	for _, r := range records {
		if err := u.localStore.Append(r.Offset, changelog.Record{Key: r.Key, Value: r.Value}); err != nil {
			return err
		}
	}
	return nil
}

// updateStats publishes the key group's status for reports.
func (u *groupWorker) updateStats() {
	statuses := u.group.Status()
	for _, l := range statuses {
		for _, c := range l.Counts {
			if c.Read+c.OnTime+c.Late+c.Written+c.Panes > 0 {
				u.s.job.processedElement.Store(true)
			}
		}
	}
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	u.stats, u.changelogBytes = statuses, u.group.ChangelogBytes()
	u.s.stats.recordDroppedElements(u.s.blocks.Plan, statuses)
}
