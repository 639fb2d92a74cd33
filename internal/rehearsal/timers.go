package rehearsal

import (
	"sync"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/model"
)

// A timerLog summarizes the timers that DoFns set. A rehearsal does not wait for timers, so their times often have no
// effect on its output, although they would in a real job.
type timerLog struct {
	mu          sync.Mutex
	now         model.Timestamp
	byTransform map[string]protocol.Timers
}

func (l *timerLog) record(n *model.Node, at model.Timestamp, processingTime bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.byTransform[n.Name]
	if t.Set == 0 || at > t.Latest {
		t.Latest = at
	}
	if t.Set++; !n.Traits.Pairs && !n.Traits.AwaitsTime { // otherwise the earlier timers may depend on the interleaving of inputs
		t.Sum += uint64(at)
	}
	if processingTime && at > l.now {
		t.Unfired++
	}
	l.byTransform[n.Name] = t
}
