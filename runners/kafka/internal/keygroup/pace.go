package keygroup

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/model"
)

// This file bounds the duration of a read when user code is slow. While a key group reads, it cannot process blocks,
// commit or move.

const (
	// pollElements is the maximum number of elements read before the key group checks for other work.
	pollElements = 2048
	// minElements preserves throughput for a source with a high fixed cost per read.
	minElements = 16
	// readTime is the target duration of a read.
	readTime = 250 * time.Millisecond
)

// A readSizeController adapts the number of elements that a key group reads from a source at once.
type readSizeController struct {
	limit  int
	polled int // the largest number of elements that one source returned in the last read
	// Until blocksFirstUntil, processing received records has priority over reading sources. If the key group processed
	// only one record between two long reads, its lag would keep growing.
	blocksFirstUntil model.Timestamp
	// If gradual is true, the limit at most doubles per read. A rate limiter admits the first elements without delay, so
	// the first reads underestimate the time per element.
	gradual bool
}

// startSlowly makes the read size start at one element and grow gradually. It is for sources whose elements wait for
// asynchronous calls or for a rate limit.
func (p *readSizeController) startSlowly() { p.limit, p.gradual = 1, true }

// elementsToRead returns the number of elements to read. The demand argument is the number that the stage needs at once
// to reach its rate and concurrency limits; see [Group.batchSizeForRateLimits].
func (p *readSizeController) elementsToRead(demand int) int {
	return max(p.limit, min(cmp.Or(demand, minElements), 8*pollElements)) // the demand of a batching stage may be unlimited
}

// ShouldProcessBlocksFirst reports whether processing queued records has priority over the next source read. After a
// long read, the queued records get as much time as the read took.
func (g *Group) ShouldProcessBlocksFirst(now model.Timestamp) bool {
	return now < g.readSize.blocksFirstUntil
}

// RecordReadDuration records the duration of the last [Group.Read], and adapts the size of later reads.
func (g *Group) RecordReadDuration(d time.Duration) {
	p := &g.readSize
	if d > readTime/4 {
		p.blocksFirstUntil = g.now.Add(2 * d) // g.now predates the read, so the priority lasts for d after the read
	}
	if p.polled == 0 {
		return
	}
	fits := int(min(time.Duration(p.polled)*readTime/max(d, 1), pollElements))
	if p.gradual {
		fits = min(fits, 2*p.polled)
	}
	if d <= readTime { // a fast, small read is no reason to lower the limit
		fits = max(fits, p.limit)
	}
	p.limit = fits
}
