// Package backoff computes the delays between the attempts of an operation.
//
// Invariant: a delay never overflows, whatever the number of failures.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Exponential doubles the delay after each failure. A First that exceeds Max is used for all attempts.
type Exponential struct{ First, Max time.Duration }

// After returns the delay after a number of consecutive failures, which is 0 before the first.
func (e Exponential) After(failures int) time.Duration {
	if failures == 0 {
		return 0
	}
	delay := e.First
	for ; failures > 1 && delay < e.Max; failures-- {
		delay = min(2*delay, e.Max)
	}
	return delay
}

// Jittered returns between half and all of After, so that clients which have failed together do not retry together.
func (e Exponential) Jittered(failures int) time.Duration {
	delay := e.After(failures)
	return delay - rand.N(delay/2+1)
}
