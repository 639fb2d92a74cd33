package kafka

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A flowController applies backpressure to the worker's sources. Each destination key group has a flow control window,
// which limits the bytes that this worker may have sent to it without an acknowledgement. The sources pause while any
// window is full. Other stages never pause, so everything sent is eventually processed.
//
// A flow control window grows while acknowledgements arrive promptly and shrinks otherwise, which keeps the queue of a
// slow stage short.
//
// A key group that is moving to another worker processes nothing until it is restored. It gets credit, an allowance of
// bytes beyond its window, so that it does not stall the other key groups.
type flowController struct {
	slowAckThreshold   time.Duration
	maxWindowBytes     int
	paused             atomic.Bool
	largestWindowBytes atomic.Int64 // the largest flow control window of any key group, in bytes

	mu       sync.Mutex
	inFlight []inFlightBlocks // by key group
}

// inFlightBlocks tracks the unacknowledged blocks sent to one key group.
type inFlightBlocks struct {
	windowBytes, unackedBytes int
	unackedBatches            []sentBatch
	ackedOffset               int64
	windowMeasured            bool // the key group has acknowledged a batch, so the window reflects its throughput
	handoverCreditBytes       int
	movedAt                   time.Time // when the key group moved to another worker; zeroed once the new owner acknowledges a batch
}

func (l *inFlightBlocks) isFull(extraBytes int) bool {
	return l.unackedBytes+extraBytes >= l.windowBytes+l.handoverCreditBytes
}

// A sentBatch describes the data sent to one key group in one transaction.
type sentBatch struct {
	lastOffset int64 // offset of the batch's last block
	bytes      int
	sentAt     time.Time
}

const minFlowWindowBytes, maxFlowWindowBytes = 64 << 10, 32 << 20

// A key group that is moving to another worker may be sent handoverCreditWindows extra flow control windows of data, which a
// slow key group processes in about a minute. maxHandoverCreditBytes caps that amount in bytes, to protect the brokers' disks.
const handoverCreditWindows, maxHandoverCreditBytes = 32, 256 << 20

func (f *flowController) initWindows(groups int, step time.Duration, windowLimit int) {
	f.maxWindowBytes = windowLimit
	f.slowAckThreshold, f.inFlight = 2*time.Second+2*step, make([]inFlightBlocks, groups)
	for i := range f.inFlight {
		f.inFlight[i].windowBytes = minFlowWindowBytes
	}
	f.largestWindowBytes.Store(minFlowWindowBytes)
}

// canRead reports whether sources may read.
func (f *flowController) canRead() bool { return !f.paused.Load() }

// bytesPerKeyGroup returns how many bytes the sources of a key group may produce per transaction.
func (f *flowController) bytesPerKeyGroup() int {
	return int(min(f.largestWindowBytes.Load(), maxCommitBatchBytes))
}

// wouldPauseSources reports whether sending these additional bytes would pause the sources.
func (f *flowController) wouldPauseSources(bytes []int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for g, l := range f.inFlight {
		if l.isFull(bytes[g]) {
			return true
		}
	}
	return false
}

// recordSent records the blocks of a committed transaction. Their acknowledgement may have arrived already.
func (f *flowController) recordSent(last []*kgo.Record, bytes []int, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for g, r := range last {
		if l := &f.inFlight[g]; r != nil && r.Offset >= l.ackedOffset {
			l.unackedBatches, l.unackedBytes = append(l.unackedBatches, sentBatch{r.Offset, bytes[g], now}), l.unackedBytes+bytes[g]
		}
	}
	f.updatePaused()
}

// acknowledge records that a key group has processed the records before offset. It reports whether sources may
// resume.
func (f *flowController) acknowledge(group int, offset int64, now time.Time) (opened bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := &f.inFlight[group]
	if offset <= l.ackedOffset {
		return false
	}
	for l.ackedOffset = offset; len(l.unackedBatches) > 0 && l.unackedBatches[0].lastOffset < offset; l.unackedBatches = l.unackedBatches[1:] {
		s := l.unackedBatches[0]
		if l.unackedBytes -= s.bytes; now.Sub(s.sentAt) < f.slowAckThreshold {
			l.windowBytes = min(l.windowBytes+3*s.bytes, f.maxWindowBytes)
		} else if l.handoverCreditBytes == 0 { // with credit left, the delay is due to the key group's move to another worker
			l.windowBytes = max(l.windowBytes/2, minFlowWindowBytes)
		}
		// A batch sent before the key group moved may have been acknowledged by the previous owner. For later batches,
		// reduce the credit by half of the acknowledged bytes, so that the sources send less than the new owner processes
		// and it catches up.
		if l.windowMeasured = true; !s.sentAt.Before(l.movedAt) {
			l.movedAt, l.handoverCreditBytes = time.Time{}, max(0, min(l.handoverCreditBytes-(s.bytes+1)/2, l.unackedBytes))
		}
	}
	return f.updatePaused()
}

// recordMovedGroups records that key groups have left their owners. It reports whether sources may resume.
func (f *flowController) recordMovedGroups(groups []int, now time.Time) (opened bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range groups {
		if g >= 0 && g < len(f.inFlight) {
			f.inFlight[g].movedAt = now
		}
	}
	return f.updatePaused()
}

// reset stops tracking all unacknowledged batches, because their acknowledgements may have been sent to a key group
// that this worker no longer owns.
func (f *flowController) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for g := range f.inFlight {
		f.inFlight[g].unackedBatches, f.inFlight[g].unackedBytes = nil, 0
	}
	f.updatePaused()
}

func (f *flowController) updatePaused() (opened bool) {
	closed, largest := false, 0
	for _, l := range f.inFlight {
		largest = max(largest, l.windowBytes)
	}
	for g := range f.inFlight {
		l := &f.inFlight[g]
		switch {
		case l.movedAt.IsZero():
		case l.windowMeasured:
			l.handoverCreditBytes = min(handoverCreditWindows*l.windowBytes, maxHandoverCreditBytes)
		default: // the worker has only just received its splits
			l.handoverCreditBytes = min(handoverCreditWindows*largest, maxHandoverCreditBytes)
		}
		closed = closed || l.isFull(0)
	}
	f.largestWindowBytes.Store(int64(largest))
	return f.paused.Swap(closed) && !closed
}

// onAcknowledged is the [keygroup.Host] callback for a key group that has acknowledged this worker's blocks.
func (s *session) onAcknowledged(group int, offset int64) {
	if s.flow.acknowledge(group, offset, time.Now()) {
		s.wakeAllGroups()
	}
}

// onKeyGroupsMoving receives the list of key groups that the group leader has reassigned.
func (s *session) onKeyGroupsMoving(groups []int) {
	if s.flow.recordMovedGroups(groups, time.Now()) {
		s.wakeAllGroups()
	}
}

func (s *session) wakeAllGroups() {
	for _, u := range s.ownedGroupWorkers() {
		u.wake.send()
	}
}
