package keygroup

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// A CommitBatch holds a key group's writes between two calls of [Group.TakeCommitBatch]. All of it except the snapshot
// must be committed in a single transaction. [Group.NotifyCommitted] must be called before the next CommitBatch is
// taken.
type CommitBatch struct {
	// Next is the offset of the next record to process.
	Next int64
	// Step is the transaction number of the batch's changelog entry.
	Step uint64
	// Log holds the batch's changelog records. Snapshot, if not nil, is written after those records, and may span several
	// transactions.
	Log      []changelog.Record
	Snapshot *Snapshot
	// Quarantined holds the quarantined elements.
	Quarantined []engine.QuarantinedElement
	// Rejected is set only in a batch for [Host.CommitRejected].
	Rejected RejectedRows
	// Sent holds the record values to send, by destination key group.
	Sent [][][]byte
	// SentElements is the number of elements in Sent, by destination key group.
	SentElements []int64
	// Overflow holds the records to send before those in Sent.
	Overflow *Overflow

	acks, broadcasts []frame
}

// A Snapshot is a key group's complete state as of a transaction.
type Snapshot struct {
	Step   uint64
	Values changelog.Entry
	// Tables names the task state that is absent from Values because the key group spills. These tables must be read from
	// the local store, and take at most MaxTableBytes.
	Tables        []string
	MaxTableBytes int
}

// CommitBatchOptions holds the options for taking a commit batch.
type CommitBatchOptions struct {
	Now model.Timestamp
	// Last makes sinks commit their buffered elements, because the worker is stopping.
	Last bool
	// MaySnapshot allows a new snapshot, because none is being written.
	MaySnapshot bool
	// DeferFor is how long the key group may postpone a commit, provided that the postponement delays no result.
	DeferFor time.Duration
}

// minGrowthBetweenSnapshots is the minimum growth of a changelog between snapshots.
const minGrowthBetweenSnapshots = 1 << 20

// TakeCommitBatch returns the key group's work since the last commit batch, or nil if there is none or it is deferred.
func (g *Group) TakeCommitBatch(c CommitBatchOptions) (p *CommitBatch, err error) {
	g.now = max(g.now, c.Now)
	if err := g.evictOverBudgetState(); err != nil {
		return nil, err
	}
	deferred := false
	if err := engine.CallWithRecover(func() (err error) { deferred, err = g.canSkipTransaction(c); return err }); deferred || err != nil {
		return nil, err
	}
	p = &CommitBatch{Next: g.next.Offset}
	if err := engine.CallWithRecover(func() error { return g.finishBundles(p, c.Last) }); err != nil {
		return nil, err
	}
	if err := g.saveFailingRows(); err != nil {
		return nil, err
	}
	if err := g.holdOrReleaseRecords(); err != nil {
		return nil, err
	}
	g.resetTransactionDeferral()
	if g.needsAck {
		g.own.sentAck = g.next.Offset
		p.acks = append(p.acks, frame{kind: ackFrame, number: g.index, body: binary.BigEndian.AppendUint64(nil, uint64(g.next.Offset))})
	}
	g.changelog.writeValue("next", g.next)
	g.saveServers()
	g.changelog.writeValue("unfinished", g.partialFrames)
	g.writeTotals(totalsValueName, g.totals())
	g.changelog.writeValue("owners", append(slices.Clip(g.previousOwners), g.host.Owner))
	isEmpty := len(g.changelog.entry) == 0 && len(p.acks)+len(p.broadcasts) == 0 && g.outgoingBytes == 0 && g.quarantined == nil
	g.needsAck, g.dirty, g.commitImmediately, g.outgoingBytes = false, false, false, 0
	if isEmpty && !slices.ContainsFunc(g.stages, g.hasCommitToRetry) { // everything is already committed
		return nil, engine.CallWithRecover(func() error { g.acknowledgeSources(c.Last); return g.notifyTasksCommitted() })
	}
	p.Sent, g.outgoingRecords = g.outgoingRecords, make([][][]byte, len(g.outgoingRecords))
	p.SentElements, g.outgoingElements = g.outgoingElements, make([]int64, len(g.outgoingElements))
	p.Overflow, g.overflow = g.overflow, nil
	p.Log, p.Quarantined, g.quarantined = g.changelog.finishEntry(), g.quarantined, nil
	p.Step = g.changelog.transactionNumber
	if c.MaySnapshot && g.changelog.bytesSinceSnapshot > g.changelog.snapshotBytes+minGrowthBetweenSnapshots {
		err = engine.CallWithRecover(func() (err error) {
			p.Snapshot, err = g.snapshot()
			return err
		})
	}
	return p, err
}

// finishBundles ends the bundles of all stages, in topological order.
func (g *Group) finishBundles(p *CommitBatch, last bool) (err error) {
	g.stepTime = 0
	for _, s := range g.stages {
		switch g.host.Enter(s.ID); {
		case s.sinkBuf != nil:
			err = g.flushSinkBuffer(s, last)
		case s.ranSinceCommitBatch:
			err = g.finishTaskBundle(s)
		}
		if err != nil {
			return err
		}
		if err := g.processOwnBlocks(); err != nil { // before the bundles of their stages end
			return err
		}
		s.outputWatermark.completeness = g.completenessOf(s)
		g.saveLastWatermark(s)
		if s.watermarksChanged {
			g.changelog.entry.Set(s.valueName("marks"), g.encodeSavedStatuses(s))
		}
		// A key group that receives elements marks the sender as active. An idle stage that has sent elements must
		// therefore announce its idleness again.
		changed := s.outputWatermark != s.lastBroadcastWatermark || s.reader != nil && s.reader.openedSplitCount != s.reader.lastBroadcastSplitCount
		changesRateLimits := s.outputWatermark.Idle != s.lastBroadcastWatermark.Idle && g.batchSizeForRateLimits(s) > 0 // a change in idleness redistributes the rate limits; see limits.go
		isAwaited := s.outputWatermark.hasEnded() || s.outputWatermark.sinkHasCommitted || changesRateLimits || g.hasRemoteConsumers(s) || g.mustAnnounceCompleteness(s)
		if changed && isAwaited || s.sentSinceCommitBatch && s.outputWatermark.Idle {
			p.broadcasts = g.appendLastWatermark(p.broadcasts, s)
			body := appendWatermarkStatuses(nil, s.outputWatermark)
			if s.reader != nil {
				body = s.reader.appendSplitCount(body)
			}
			body = g.appendIdleLimits(body, s.outputWatermark)
			p.broadcasts, s.lastBroadcastWatermark = append(p.broadcasts, frame{watermarkFrame, s.ID, g.index, body}), s.outputWatermark
		}
		p.broadcasts = g.appendLoadReport(p.broadcasts, s)
		s.watermarksChanged, s.ranSinceCommitBatch, s.sentSinceCommitBatch = false, false, false
	}
	return nil
}

// hasRemoteConsumers reports whether other key groups depend on the watermark of a stage.
func (g *Group) hasRemoteConsumers(s *stage) bool {
	return slices.ContainsFunc(s.Tails, func(t plan.StageOutput) bool {
		to := g.stages[t.To.ID].sinkBuf
		return to == nil || !to.bypassesShuffle
	})
}

func (g *Group) finishTaskBundle(s *stage) error {
	if s.reader != nil {
		s.task.ExpectSplits(s.reader.hasUnopenedSplitsWithoutWatermark())
	}
	release := g.host.SideInputLimit.acquire(g.host.Context, s.unsavedSideBytes)
	defer release()
	s.unsavedSideBytes = 0

	result, err := s.task.FinishBundle()
	if err != nil {
		return err
	}
	if err := g.sendBlocks(s, result.Blocks); err != nil {
		return err
	}
	g.saveDigests(s, result.Taps)
	g.quarantined = append(g.quarantined, result.Quarantined...)
	if s.reader == nil {
		s.outputWatermark = s.outputWatermark.merge(watermarkStatus{Mark: s.task.OutputWatermarkStatus()})
	} else {
		s.outputWatermark = s.outputWatermark.merge(watermarkStatus{Mark: g.sourceWatermarkWithHold(s, s.task.OutputWatermarkStatus())})
		g.saveReader(s, result)
		g.raiseLastWatermark(s, s.task.EngineTask().LastWatermark())
	}
	g.changelog.entry.Append(s.valueName("state"), append(result.Evictions, result.Log)...)
	return nil
}

// snapshot returns the key group's complete state. It must be called directly after a commit batch is taken.
func (g *Group) snapshot() (*Snapshot, error) {
	var e changelog.Entry
	var tables []string
	for _, name := range slices.Sorted(maps.Keys(g.changelog.lastLoggedValues)) {
		e.Set(name, g.changelog.lastLoggedValues[name])
	}
	if len(g.held.records) > 0 {
		e.Set(heldRecordsValueName, g.held.records)
	}
	for _, s := range g.stages {
		e.Set(s.valueName("marks"), g.encodeSavedStatuses(s))
		switch {
		case s.sinkBuf != nil:
			e.Set(s.valueName("spool"), s.sinkBuf.blocks.chunks...)
		case s.reader != nil:
			e.Set(s.valueName("splits"), s.reader.encodedSplits)
		case g.host.Memory != nil:
			tables = append(tables, s.valueName("state"))
		default:
			g.host.Enter(s.ID)
			log, err := s.task.FullSnapshot()
			if err != nil {
				return nil, err
			}
			e.Set(s.valueName("state"), log)
		}
	}
	if tables != nil { // estimate the size as that of the changelog, which has every live key, plus 1/64 for headers
		return &Snapshot{g.changelog.transactionNumber, e, tables, int(g.ChangelogBytes() + g.ChangelogBytes()/64)}, nil
	}
	g.changelog.snapshotBytes, g.changelog.bytesSinceSnapshot = len(e), 0
	return &Snapshot{Step: g.changelog.transactionNumber, Values: e}, nil
}

// NotifyCommitted notifies the key group that its last commit batch is committed. It commits the sinks and acknowledges the
// sources.
func (g *Group) NotifyCommitted(last bool) error {
	for _, s := range g.stages { // clear the flags first, because a sink's commit may fail
		if s.sinkBuf != nil {
			s.sinkBuf.hasUncommittedWrites = false
		}
	}
	return engine.CallWithRecover(func() error {
		if err := g.notifyTasksCommitted(); err != nil {
			return err
		}
		g.acknowledgeSources(last)
		// Commit all sinks before removing any uncommitted output. Otherwise one sink could find another sink's prepared
		// output and remove it.
		for _, f := range []func(*stage) error{g.commitSink, g.removeUncommittedOutput} {
			for _, s := range g.stages {
				if s.sinkBuf == nil {
					continue
				}
				g.host.Enter(s.ID)
				if err := f(s); err != nil {
					return err
				}
			}
		}
		g.ownershipConfirmed, g.previousOwners = true, nil
		return nil
	})
}

// ChangelogBytes returns the size of the changelog from its last snapshot on.
func (g *Group) ChangelogBytes() int64 {
	return int64(g.changelog.snapshotBytes + g.changelog.bytesSinceSnapshot)
}

// A changelogState tracks a key group's changelog.
type changelogState struct {
	restoredValues   changelog.Values  // restored values not yet consumed
	lastLoggedValues map[string][]byte // small values, as last logged
	entry            changelog.Entry   // changes of the current transaction

	transactionNumber                 uint64
	snapshotBytes, bytesSinceSnapshot int
}

func newChangelogState(s changelog.RecoveredState) changelogState {
	return changelogState{restoredValues: s.Values, lastLoggedValues: map[string][]byte{}, transactionNumber: s.Step, snapshotBytes: s.SnapshotBytes, bytesSinceSnapshot: s.Since}
}

// takeRestoredValue removes a restored value and returns a copy, so that a small value does not pin a whole snapshot in memory.
func (b *changelogState) takeRestoredValue(name string) []byte {
	return slices.Concat(b.takeRestoredChunks(name)...)
}

func (b *changelogState) takeRestoredChunks(name string) [][]byte {
	v := b.restoredValues[name]
	delete(b.restoredValues, name)
	return v
}

// dropRemovedStages deletes the values of removed stages, so that a later version does not pick them up.
func (b *changelogState) dropRemovedStages() {
	for _, name := range slices.Sorted(maps.Keys(b.restoredValues)) {
		b.entry.Set(name, nil)
	}
	b.restoredValues = nil
}

// readValue decodes a value saved by writeValue, if it exists.
func (b *changelogState) readValue(name string, into any) error {
	v := b.takeRestoredValue(name)
	if v == nil {
		return nil
	}
	b.lastLoggedValues[name] = v
	if err := json.Unmarshal(v, into); err != nil {
		return MarkPermanent(fmt.Errorf("%w: %s: %w", changelog.ErrCorrupt, name, err))
	}
	return nil
}

// writeValue saves a small value, unless it is unchanged.
func (b *changelogState) writeValue(name string, value any) (changed bool) {
	v := mustEncodeJSON(value)
	if changed = !bytes.Equal(v, b.lastLoggedValues[name]); changed {
		b.lastLoggedValues[name] = v
		b.entry.Set(name, v)
	}
	return changed
}

func mustEncodeJSON(value any) []byte {
	b, err := json.Marshal(value)
	if err != nil {
		panic(err) // all saved types are JSON-encodable
	}
	return b
}

// finishEntry returns the records of the current entry, and starts the next.
func (b *changelogState) finishEntry() []changelog.Record {
	e := b.entry
	b.transactionNumber, b.bytesSinceSnapshot, b.entry = b.transactionNumber+1, b.bytesSinceSnapshot+len(e), nil
	return changelog.TransactionRecords(b.transactionNumber, e)
}
