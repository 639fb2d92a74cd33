// Package readahead limits the bytes of the records that a source has received in the background and not yet passed on.
// The capacity of a channel limits only their number.
//
// Invariant: the acquired bytes exceed MaxBytes by less than one record.
package readahead

import (
	"context"
	"sync/atomic"
)

// MaxBytes is the size of a [Budget]. It holds the 20 unacknowledged messages that MQTT brokers commonly allow, at 800 kB
// each, because that client does not process pings while it waits.
const MaxBytes = 16 << 20

// A Budget counts the bytes in a queue that has one producer.
type Budget struct {
	used  atomic.Int64
	freed chan struct{}
}

// NewBudget returns an unused budget.
func NewBudget() *Budget { return &Budget{freed: make(chan struct{}, 1)} }

// IsFull reports whether Acquire would wait.
func (b *Budget) IsFull() bool { return b.used.Load() >= MaxBytes }

// Acquire waits until the budget is not full, and then counts a record of any size. It reports false, and counts nothing,
// if ctx ends the wait.
func (b *Budget) Acquire(ctx context.Context, bytes int) bool {
	for b.IsFull() {
		select {
		case <-b.freed:
		case <-ctx.Done():
			return false
		}
	}
	b.used.Add(int64(bytes))
	return true
}

// Release returns the bytes of a record that has left the queue.
func (b *Budget) Release(bytes int) {
	before := b.used.Add(-int64(bytes)) + int64(bytes)
	if before < MaxBytes {
		return
	}
	select {
	case b.freed <- struct{}{}:
	default: // an earlier signal is still pending
	}
}
