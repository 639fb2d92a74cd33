package distributed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// An unboundedReadStep reads the splits of an unbounded source, which the enumerator has divided into split groups.
// Each group is a key whose state holds the group's unread splits. A processing-time timer schedules the next read, and
// an event-time timer carries the watermark hold.
type unboundedReadStep struct {
	*splitReaderCache
	payload       transformPayload
	mustResume    atomic.Bool          // the job is restored, and the step has not sent its resume blocks
	acknowledging source.Acknowledging // nil if the source needs no acknowledgements

	mu            sync.Mutex
	acknowledgers map[int]*acknowledger // by split group
	// backlogBySplitGroup records, for each split group that this worker has read, whether input remained after the last read.
	backlogBySplitGroup       map[int]bool
	unconfirmedBySplitGroup   map[int]*unconfirmedWatermarks // by split group; used only if the source is source.Partitioned
	consecutiveDelayedBundles int                            // consecutive bundles that started at least a second late
}

func newUnboundedReadStep(w *worker, p transformPayload, id string, outs outputCollections) *unboundedReadStep {
	s := &unboundedReadStep{splitReaderCache: newSplitReaderCache(w, p, id, outs), backlogBySplitGroup: map[int]bool{}, unconfirmedBySplitGroup: map[int]*unconfirmedWatermarks{}}
	s.payload = p
	s.mustResume.Store(p.Restored)
	s.acknowledging = engine.AcknowledgingSourceOf(s.identity.sourceNode.Spec.(engine.SourceSpec))
	s.acknowledgers = map[int]*acknowledger{}
	return s
}

func (s *unboundedReadStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

func (s *unboundedReadStep) begin(r *bundleContext) stepBundle {
	return &unboundedReadBundle{unboundedReadStep: s, payload: s.payload, bundle: r, splitGroupsToRead: map[int][]source.Split{}}
}

func (s *unboundedReadStep) hadBacklog(g int) (busy, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	busy, known = s.backlogBySplitGroup[g]
	return busy, known
}

func (s *unboundedReadStep) setHasBacklog(g int, busy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlogBySplitGroup[g] = busy
}

// recordBundleDelay records how late a bundle started. It reports whether to log a warning.
func (s *unboundedReadStep) recordBundleDelay(delay time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delay < time.Second {
		s.consecutiveDelayedBundles = 0
		return false
	}
	s.consecutiveDelayedBundles++
	return s.consecutiveDelayedBundles == lateBundlesToWarn
}

// An unboundedReadBundle is the per-bundle state of an unboundedReadStep.
type unboundedReadBundle struct {
	*unboundedReadStep
	payload           transformPayload // a copy, which detectRestore completes
	bundle            *bundleContext
	splitGroupsToRead map[int][]source.Split // the split groups to read, with their new splits
	maxTimerDelay     time.Duration          // the largest timer delay
	onFinalize        []func()
}

func (b *unboundedReadBundle) processElement(_ int64, value []byte) error {
	g, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	splits, err := decodeSplits(bytes.Clone(data))
	if len(splits) == 1 && splits[0].ID == unusedGroupSplitID {
		return b.sendSourceMarks(g, model.MaxTimestamp, true)
	}
	if len(splits) == 1 && b.recordIfListingConfirmation(g, splits[0]) {
		return err
	}
	b.splitGroupsToRead[g] = append(b.splitGroupsToRead[g], splits...)
	if len(data) == 0 {
		return b.receiveMarkRequest(g)
	}
	return err
}

func (b *unboundedReadBundle) onTimer(timer *fnapi.Timer, family string) error {
	g, err := keyGroupOfTimer(timer)
	if err == nil && family == processingTimeFamily {
		b.splitGroupsToRead[g] = append(b.splitGroupsToRead[g], nil...)
		b.maxTimerDelay = max(b.maxTimerDelay, b.w.now().Sub(timestampFromMillis(timer.Fire)))
	}
	return err
}

const (
	// bundleReadTime is how long a bundle reads: long enough to amortize the bundle's overhead, and short enough to
	// keep the watermark moving. The runner checkpoints and updates the watermark only between bundles.
	bundleReadTime = 300 * time.Millisecond
	// minReadPause is the minimum delay before the next read. It is needed because Flink forwards the watermark after a
	// bundle's output only if the next bundle has not started. Flink's bundles last longer than minReadPause anyway, so
	// no throughput is lost. If a bundle starts late, Flink was busy with the previous output, so the next pause is
	// extended to the length of that delay, up to maxReadPause.
	minReadPause = 90 * time.Millisecond
	maxReadPause = 5 * time.Second
	// lateBundlesToWarn is the number of consecutive bundles that must each start at least one second late before a
	// warning is logged.
	lateBundlesToWarn = 30
	// discoveryWait delays the first read after a long downtime, so that the enumerator can find the splits that were
	// added meanwhile. Otherwise the records of those splits would be late.
	discoveryWait = 2 * time.Second
	// maxCoalescedReadDelay is a threshold for the delay before a split group's next read. All groups whose delay is at most
	// maxCoalescedReadDelay are given one common delay, so that their timers fire in the same bundle.
	maxCoalescedReadDelay = time.Second
)

// finish reads from each split group whose timer has fired or that has new splits. The groups share the bundle's time
// and byte budgets. Groups that had no backlog after their last read go first, so that the budget they do not use is
// available to the busy groups.
func (b *unboundedReadBundle) finish() error {
	if err := b.detectRestore(); err != nil {
		return err
	}
	if err := b.sendResumeBlocks(); err != nil {
		return err
	}
	var order, busy []int
	late := b.maxTimerDelay
	for _, g := range sortedKeys(b.splitGroupsToRead) {
		backlogged, known := b.hadBacklog(g)
		if !known { // the job has just started or restarted
			late = 0
		}
		if backlogged {
			busy = append(busy, g)
		} else {
			order = append(order, g)
		}
	}
	order = append(order, busy...)
	after, pause := map[int]time.Duration{}, maxCoalescedReadDelay
	start := time.Now()
	for i, g := range order {
		left := len(order) - i
		timeBudget := max(0, bundleReadTime-time.Since(start)) / time.Duration(left)
		sent := b.bundle.SentBytes() + max(0, maxBundleBytes-b.bundle.SentBytes())/int64(left)
		next, ended, err := b.readSplitGroup(g, timeBudget, sent)
		if err != nil {
			return err
		}
		if err := b.bundle.syncLosses(&b.payload, b.transformID, g); err != nil {
			return err
		}
		if !ended {
			after[g], pause = next, min(pause, next)
		}
	}
	pause = max(pause, minReadPause, min(late, maxReadPause))
	for _, g := range sortedKeys(after) { // set the timers after all reads, so that no timer fires before the bundle ends
		next := after[g]
		if next <= maxCoalescedReadDelay {
			next = pause
		}
		b.bundle.Set(b.transformID, processingTimeFamily, b.w.processingTimeTimer(b.bundle.encodedKey(g), next))
	}
	if len(order) > 0 && b.recordBundleDelay(late) {
		b.bundle.Logger(b.transformID).Warn("the portable runner repeatedly fires a source's read timer late: this machine's clock is ahead of the runner's, or the runner is overloaded", "source", b.identity.sourceNode.Name, "late", late)
	}
	return nil
}

// readSplitGroup reads from one group. It returns the delay before the next read, or reports that the group's splits have ended.
func (b *unboundedReadBundle) readSplitGroup(g int, timeBudget time.Duration, sent int64) (after time.Duration, ended bool, err error) {
	newSplits, growing := b.splitGroupsToRead[g], engine.GrowingSourceOf(b.identity.sourceNode.Spec.(engine.SourceSpec))
	if _, known := b.hadBacklog(g); !known {
		if err := b.updateJobRecord(g); err != nil {
			return 0, false, err
		}
		b.setHasBacklog(g, false)
		if growing != nil && b.maxTimerDelay > growing.RefreshEvery() && len(newSplits) == 0 {
			return discoveryWait, false, nil
		}
	}
	key := b.bundle.encodedKey(g)
	bag := fnapi.Bag{Transform: b.transformID, Cell: logStateID, Key: key}
	saved, err := b.bundle.Get(bag).Bytes()
	if err != nil {
		return 0, false, err
	}
	watermark, splits, err := b.identity.decodeReadState(saved)
	if err != nil {
		return 0, false, err
	}
	if len(splits)+len(newSplits) == 0 {
		return b.reportProgress(g, watermark, residual{})
	}
	left, err := b.readWithinBudget(b.bundle, splits, newSplits, timeBudget, sent)
	if err != nil {
		return 0, false, err
	}
	b.setHasBacklog(g, left.resumeDelay == 0)
	ended = len(left.splits) == 0
	if ended && growing != nil {
		left.watermark = watermark // more splits may be added
	}
	if engine.DiscoveryInterval(b.identity.sourceNode.Spec.(engine.SourceSpec)) > 0 {
		left.watermark = b.confirmedWatermark(g, left.watermark)
	}
	watermark = max(watermark, left.watermark)
	if now := b.identity.appendReadState(nil, watermark, left.splits); !bytes.Equal(now, saved) {
		if len(saved) > 0 {
			b.bundle.Clear(bag)
		}
		b.bundle.AppendToBag(bag, now)
	}
	b.bundle.Set(b.transformID, eventTimeFamily, b.w.endOfInputTimer(key, floorMillis(watermark)))
	b.reportPosition(g, watermark, left.progress)
	return b.reportProgress(g, watermark, left)
}

// reportPosition sets the gauges of a split group.
func (b *unboundedReadBundle) reportPosition(g int, watermark model.Timestamp, progress source.Progress) {
	if !b.payload.Flink {
		return
	}
	n := b.identity.sourceNode
	b.bundle.reportOutages(b.transformID)
	b.bundle.setGroupGauge(b.transformID, n, watermarkMetric, g, int64(watermark))
	if progress.Total > 0 {
		b.bundle.setGroupGauge(b.transformID, n, doneMetric, g, progress.Done)
		b.bundle.setGroupGauge(b.transformID, n, totalMetric, g, progress.Total)
	}
}

// reportProgress sends a split group's marks and schedules its acknowledgements. Its results are those of
// readSplitGroup.
func (b *unboundedReadBundle) reportProgress(g int, watermark model.Timestamp, left residual) (after time.Duration, ended bool, err error) {
	ended = len(left.splits) == 0
	if err := b.sendSourceMarks(g, watermark, ended || left.isLoaded); err != nil {
		return 0, false, err
	}
	isAcknowledging, err := b.acknowledgeWhenDurable(g, left)
	if ended && isAcknowledging {
		return commitCheckInterval, false, err
	}
	return left.resumeDelay, ended, err
}

// appendReadState encodes the state of a split group: its watermark and its unread splits.
func (o sourceIdentity) appendReadState(b []byte, watermark model.Timestamp, splits []byte) []byte {
	return fnapi.AppendBytes(b, append(binary.AppendVarint(o.appendPrefix(nil), int64(watermark)), splits...))
}

func (o sourceIdentity) decodeReadState(b []byte) (watermark model.Timestamp, splits []byte, err error) {
	if len(b) == 0 {
		return model.MinTimestamp, nil, nil
	}
	b, _, err = fnapi.CutBytes(b)
	if err != nil {
		return 0, nil, fmt.Errorf("distributed: corrupt source state from the portable runner: %w", err)
	}
	if b, err = o.checkAndStripPrefix(b); err != nil {
		return 0, nil, err
	}
	at, n := binary.Varint(b)
	if n <= 0 {
		return 0, nil, errors.New("distributed: corrupt watermark from the portable runner")
	}
	return model.Timestamp(at), b[n:], nil
}
