package inbox

import (
	"sync"
	"time"
)

// A retryHold estimates whether senders still have messages to retry. While they do, the inbox is not caught up, so
// the watermark does not follow the clock past those messages.
type retryHold struct {
	mu           sync.Mutex
	since, until time.Time // the first of a series of refusals, and the end of the hold
}

// maxRetryBackoff limits the assumed pause between two attempts of a sender.
const maxRetryBackoff = 5 * time.Minute

// refuse records a refused message. With exponential backoff, a sender pauses about as long as it has been retrying.
func (h *retryHold) refuse(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !now.Before(h.until) {
		h.since = now
	}
	h.until = now.Add(queueIdleThreshold + min(now.Sub(h.since), maxRetryBackoff))
}

func (h *retryHold) isActive(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return now.Before(h.until)
}
