package keygroup

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/model"
)

// This file bounds the duration of a read when user code is slow. While a key group reads, it cannot process blocks,
// commit or move.

const (
	// maxElementsPerRead is the maximum number of elements read before the key group checks for other work.
	maxElementsPerRead = 2048
	// minElementsPerRead preserves throughput for a source with a high fixed cost per read.
	minElementsPerRead = 16
	// targetReadTime is the target duration of a read.
	targetReadTime = 250 * time.Millisecond
)

// A readSizeController adapts the number of elements that a key group reads from a source at once.
type readSizeController struct {
	limit         int
	lastReadCount int // the largest number of elements that one source returned in the last read
	// Until prioritizeShuffleUntil, processing received records has priority over reading sources. If the key group processed
	// only one record between two long reads, its lag would keep growing.
	prioritizeShuffleUntil model.Timestamp
	// If slowStart is true, the limit at most doubles per read. A rate limiter admits the first elements without delay,
	// so the first reads underestimate the time per element.
	slowStart bool
}

// enableSlowStart makes the read size start at one element and grow gradually. It is for sources whose elements wait for
// asynchronous calls or for a rate limit.
func (p *readSizeController) enableSlowStart() { p.limit, p.slowStart = 1, true }

// elementsToRead returns the number of elements to read. The demand argument is the number that the stage needs at once
// to reach its rate and concurrency limits; see [Group.batchSizeForRateLimits].
func (p *readSizeController) elementsToRead(demand int) int {
	return max(p.limit, min(cmp.Or(demand, minElementsPerRead), 8*maxElementsPerRead)) // the demand of a batching stage may be unlimited
}

// ShouldPrioritizeShuffleInput reports whether processing queued records has priority over the next source read. After a
// long read, the queued records get as much time as the read took.
func (g *Group) ShouldPrioritizeShuffleInput(now model.Timestamp) bool {
	return now < g.readSize.prioritizeShuffleUntil
}

// RecordReadDuration records the duration of the last [Group.Read], and adapts the size of later reads.
func (g *Group) RecordReadDuration(d time.Duration) {
	p := &g.readSize
	if d > targetReadTime/4 {
		p.prioritizeShuffleUntil = g.now.Add(2 * d) // g.now predates the read, so the priority lasts for d after the read
	}
	if p.lastReadCount == 0 {
		return
	}
	newLimit := int(min(time.Duration(p.lastReadCount)*targetReadTime/max(d, 1), maxElementsPerRead))
	if p.slowStart {
		newLimit = min(newLimit, 2*p.lastReadCount)
	}
	if d <= targetReadTime { // a fast, small read is no reason to lower the limit
		newLimit = max(newLimit, p.limit)
	}
	p.limit = newLimit
}
