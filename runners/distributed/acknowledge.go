package distributed

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// acknowledgeTimeout limits a call to Acknowledge, which may block the reader's task.
const acknowledgeTimeout = 30 * time.Second

// An acknowledger passes the positions of one split group to its source once a checkpoint contains them. As in
// [sinkCommitter], that takes two bundle finalizations, the second requested after the first has arrived.
//
// It saves nothing. After a restart, later positions replace the lost ones, except for splits that had just ended.
type acknowledger struct {
	mu sync.Mutex
	// finalized holds the positions of finalized bundles by split ID. round counts the finalizations.
	finalized map[string]source.Split
	round     int
	// nextRequest is when to request another finalization, in case the requesting bundle has been discarded.
	nextRequest model.Timestamp
}

// request returns the finalization callback for a bundle that has left the given open and ended splits, or nil if it needs
// none.
func (a *acknowledger) request(now model.Timestamp, open, ended []source.Split, acknowledge func([]source.Split) bool) func() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(ended) == 0 && (now < a.nextRequest || len(open)+len(a.finalized) == 0) {
		return nil
	}
	a.nextRequest = now.Add(finalizeTimeout)
	round := a.round
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if round == a.round { // otherwise this callback and the previous one may belong to the same checkpoint
			a.flush(acknowledge)
			a.add(open)
		} else if len(ended) == 0 {
			return
		}
		a.add(ended)
		a.round++
		a.nextRequest = model.MinTimestamp
	}
}

func (a *acknowledger) add(splits []source.Split) {
	for _, split := range splits {
		a.finalized[split.ID] = split
	}
}

func (a *acknowledger) flush(acknowledge func([]source.Split) bool) {
	var durable []source.Split
	for _, id := range sortedKeys(a.finalized) {
		durable = append(durable, a.finalized[id])
	}
	if len(durable) > 0 && acknowledge(durable) {
		clear(a.finalized)
	}
}

// isBusy reports whether positions are waiting for a finalization.
func (a *acknowledger) isBusy(now model.Timestamp) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.finalized) > 0 || now < a.nextRequest
}

func (s *unboundedReadStep) acknowledgerOf(g int) *acknowledger {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.acknowledgers[g] == nil {
		s.acknowledgers[g] = &acknowledger{finalized: map[string]source.Split{}, nextRequest: model.MinTimestamp}
	}
	return s.acknowledgers[g]
}

// acknowledgeWhenDurable schedules the acknowledgement of a split group's positions. It reports whether that needs
// further bundles.
func (b *unboundedReadBundle) acknowledgeWhenDurable(g int, left residual) (isBusy bool, err error) {
	if b.acknowledging == nil {
		return false, nil
	}
	open, err := decodeSplits(left.splits)
	if err != nil {
		return false, err
	}
	a := b.acknowledgerOf(g)
	if callback := a.request(b.w.now(), open, left.ended, b.acknowledge); callback != nil {
		b.onFinalize = append(b.onFinalize, callback)
		b.bundle.OnFinalize(time.Now().Add(finalizationCallbackTTL), b.finalize)
	}
	return a.isBusy(b.w.now()), nil
}

func (b *unboundedReadBundle) finalize() error {
	for _, callback := range b.onFinalize {
		callback()
	}
	return nil
}

func (b *unboundedReadBundle) acknowledge(splits []source.Split) bool {
	ctx, cancel := context.WithTimeout(b.bundle.Context(), acknowledgeTimeout)
	defer cancel()
	err := engine.CallWithRecover(func() error { return b.acknowledging.Acknowledge(ctx, splits) })
	if err != nil {
		b.bundle.Logger(b.transformID).Warn("acknowledging positions failed; it will be retried", "source", b.identity.sourceNode.Name, "error", err)
	}
	return err == nil
}
