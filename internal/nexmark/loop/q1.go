package loop

import (
	"context"

	"github.com/millrace/millrace/testing/nexmark"
)

// q1RingBufferSize is the number of results that a q1 worker keeps: enough to force each result to be written to memory, but
// few enough to stay in cache.
const q1RingBufferSize = 1024

type q1WorkerResult struct {
	count, sum int64
	// recentResults holds the latest results. They are never read, but force each result to be materialized as a whole event,
	// as in an engine.
	recentResults []nexmark.Event
}

func q1(ctx context.Context, n int64, p int) nexmark.Result {
	parts := make([]q1WorkerResult, p)
	runParallel(p, func(k int) {
		parts[k] = q1Worker(ctx, n, int64(p), int64(k))
	})
	result := nexmark.Result{Query: nexmark.Q1}
	for _, part := range parts {
		result.Count += part.count
		result.SumPrice += part.sum
	}
	return result
}

func q1Worker(ctx context.Context, n, p, k int64) q1WorkerResult {
	const chunk = 1 << 16 // events between checks for context cancellation
	var (
		e          nexmark.Event
		count, sum int64
		ring       = make([]nexmark.Event, q1RingBufferSize)
	)
	for i := k; i < n && ctx.Err() == nil; {
		for end := min(n, i+chunk*p); i < end; i += p {
			nexmark.At(i, &e)
			if e.Kind != nexmark.Bid {
				continue
			}
			out := &ring[count%q1RingBufferSize]
			*out = e
			out.Price = e.Price * 908 / 1000
			count++
			sum += out.Price
		}
	}
	return q1WorkerResult{count, sum, ring}
}
