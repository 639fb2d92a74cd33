package keygroup

import (
	"time"

	"github.com/millrace/millrace/model"
)

// This file keeps a read short if user code is slow. While a key group reads, it takes no blocks, commits nothing, and cannot move.

const (
	// pollElements is how many elements are read at most before the key group looks for other work.
	pollElements = 2048
	// leastElements keeps a source going whose every read is slow, however little it brings.
	leastElements = 16
	// readTime is about how long a read may take.
	readTime = 250 * time.Millisecond
)

// A pace says how many elements a key group reads of a source at once.
type pace struct {
	most   int
	polled int // the most that a source has brought in the last read
	// takesUntil is how long blocks go first. With one block between two long reads, the key group would fall ever further behind.
	takesUntil model.Timestamp
}

// TakesFirst reports whether blocks that wait go before the next read. After a long read, they get as much time.
func (g *Group) TakesFirst(now model.Timestamp) bool { return now < g.pace.takesUntil }

// ReadTook hears how long the last [Group.Read] took, and fits the next ones to that.
func (g *Group) ReadTook(d time.Duration) {
	p := &g.pace
	if d > readTime/4 {
		p.takesUntil = g.now.Add(2 * d) // g.now is from before the read
	}
	if p.polled == 0 {
		return
	}
	fits := int(min(time.Duration(p.polled)*readTime/max(d, 1), pollElements))
	if d <= readTime { // a quick read of few elements says nothing against more
		fits = max(fits, p.most)
	}
	p.most = max(fits, leastElements)
}
