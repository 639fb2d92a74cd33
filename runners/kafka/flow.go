package kafka

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A flow is the backpressure on the member's sources. They pause while some key group has not taken a window of this member's
// blocks. Only sources pause, so all that was sent is taken in the end.
//
// The window grows while blocks are taken soon, and shrinks while they are not. So a slow stage has little waiting.
//
// A key group that moves takes nothing until it is restored. That must not stop the others, so it gets credit beyond its window.
type flow struct {
	soon    time.Duration
	closed  atomic.Bool
	largest atomic.Int64 // of the windows

	mu    sync.Mutex
	lanes []lane // by key group
}

// A lane has the blocks that a key group has not taken yet.
type lane struct {
	window, bytes int
	sent          []shipment
	taken         int64
	tried         bool // the key group has taken a shipment, so the window says how quick it is
	credit        int
	moved         time.Time // is zero again when its new owner has taken a shipment
}

func (l *lane) full(more int) bool { return l.bytes+more >= l.window+l.credit }

// A shipment is the blocks of one step.
type shipment struct {
	last  int64 // offset
	bytes int
	at    time.Time
}

const leastWindow, mostWindow = 64 << 10, 32 << 20

// The credit is so many windows, which a slow key group takes in about a minute. The most of it spares the brokers' disks.
const creditWindows, mostCredit = 32, 256 << 20

func (f *flow) begin(groups int, step time.Duration) {
	f.soon, f.lanes = 2*time.Second+2*step, make([]lane, groups)
	for i := range f.lanes {
		f.lanes[i].window = leastWindow
	}
	f.largest.Store(leastWindow)
}

// open reports whether sources may read.
func (f *flow) open() bool { return !f.closed.Load() }

// share is how many bytes the sources of a key group may cause in a step.
func (f *flow) share() int { return int(min(f.largest.Load(), mostPart)) }

// closes reports whether sources must pause once these bytes are sent, too.
func (f *flow) closes(bytes []int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for g, l := range f.lanes {
		if l.full(bytes[g]) {
			return true
		}
	}
	return false
}

// sent notes the blocks of a committed step. The answer may have come already.
func (f *flow) sent(last []*kgo.Record, bytes []int, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for g, r := range last {
		if l := &f.lanes[g]; r != nil && r.Offset >= l.taken {
			l.sent, l.bytes = append(l.sent, shipment{r.Offset, bytes[g], now}), l.bytes+bytes[g]
		}
	}
	f.judge()
}

// take notes that a key group has taken the records before an offset. It reports whether sources may go on again.
func (f *flow) take(group int, offset int64, now time.Time) (opened bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := &f.lanes[group]
	if offset <= l.taken {
		return false
	}
	for l.taken = offset; len(l.sent) > 0 && l.sent[0].last < offset; l.sent = l.sent[1:] {
		s := l.sent[0]
		if l.bytes -= s.bytes; now.Sub(s.at) < f.soon {
			l.window = min(l.window+3*s.bytes, mostWindow)
		} else if l.credit == 0 { // or the move has made it late
			l.window = max(l.window/2, leastWindow)
		}
		// The old owner may have taken an earlier one. Sources get only half of the room that the new one makes, so it catches up.
		if l.tried = true; !s.at.Before(l.moved) {
			l.moved, l.credit = time.Time{}, max(0, min(l.credit-(s.bytes+1)/2, l.bytes))
		}
	}
	return f.judge()
}

// move notes that key groups have left their owners. It reports whether sources may go on again.
func (f *flow) move(groups []int, now time.Time) (opened bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range groups {
		if g >= 0 && g < len(f.lanes) {
			f.lanes[g].moved = now
		}
	}
	return f.judge()
}

// forget forgets what is on its way. The answer may have come to a key group that the member no longer has.
func (f *flow) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for g := range f.lanes {
		f.lanes[g].sent, f.lanes[g].bytes = nil, 0
	}
	f.judge()
}

func (f *flow) judge() (opened bool) {
	closed, largest := false, 0
	for _, l := range f.lanes {
		largest = max(largest, l.window)
	}
	for g := range f.lanes {
		l := &f.lanes[g]
		switch {
		case l.moved.IsZero():
		case l.tried:
			l.credit = min(creditWindows*l.window, mostCredit)
		default: // the member has just got its splits
			l.credit = min(creditWindows*largest, mostCredit)
		}
		closed = closed || l.full(0)
	}
	f.largest.Store(int64(largest))
	return f.closed.Swap(closed) && !closed
}

// taken implements [keygroup.Host].
func (s *session) taken(group int, offset int64) {
	if s.flow.take(group, offset, time.Now()) {
		s.wakeAll()
	}
}

// moving hears from the group's leader which key groups get a new owner.
func (s *session) moving(groups []int) {
	if s.flow.move(groups, time.Now()) {
		s.wakeAll()
	}
}

func (s *session) wakeAll() {
	for _, u := range s.owned() {
		u.wake.send()
	}
}
