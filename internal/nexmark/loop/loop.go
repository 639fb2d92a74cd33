// Package loop implements queries of package nexmark as hand-written Go, using only goroutines, maps and channels.
// The loops are specialized for this workload, and serve as the throughput baseline for the engine.
//
// The loops hard-code facts that an engine must determine at run time: that event times never decrease, which windows
// exist, and when a window is complete. They keep no durable state, and share only the generator and the row hash with
// other implementations.
//
// Invariant: worker k of p generates the events i with i%p == k. Every worker reports every time slice in order,
// including empty ones, so a slice is complete when it has been reported p times.
package loop

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/testing/nexmark"
)

var queries = map[nexmark.Query]queryFunc{
	nexmark.Q1: q1, nexmark.Q5: q5, nexmark.Q6: q6, nexmark.Q8: q8, nexmark.Q9: q9,
	nexmark.Q11: q11, nexmark.Q20: q20, nexmark.Within: intervalJoin,
}

// Queries returns the queries that have a loop, in the order of [nexmark.AllQueries].
func Queries() []nexmark.Query {
	return slices.DeleteFunc(nexmark.AllQueries(), func(q nexmark.Query) bool { return queries[q] == nil })
}

// Run computes the query over the configured events with c.Parallelism goroutines. If ctx
// is cancelled, it ends early with the context's error. For Q5 it uses the
// pre-aggregating loop.
func Run(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	if f := queries[q]; f != nil {
		return runQuery(ctx, c, f)
	}
	return nexmark.Result{}, fmt.Errorf("loop: unsupported query %q", string(q))
}

// Q5Shuffle computes Q5 without pre-aggregation or window slicing. It sends each bid to the goroutine that owns the
// bid's auction. That goroutine counts the bid in each of the five windows that contain it.
func Q5Shuffle(ctx context.Context, c nexmark.Config) (nexmark.Result, error) {
	return runQuery(ctx, c, q5Shuffle)
}

// queryFunc computes a query over n events with p workers. When the context is done, the
// workers stop early, and the result is meaningless.
type queryFunc func(ctx context.Context, n int64, p int) nexmark.Result

func runQuery(ctx context.Context, c nexmark.Config, f queryFunc) (nexmark.Result, error) {
	if err := c.Validate(); err != nil {
		return nexmark.Result{}, fmt.Errorf("loop: %w", err)
	}
	r := f(ctx, c.Events, c.Parallelism)
	if err := ctx.Err(); err != nil {
		return nexmark.Result{}, fmt.Errorf("loop: %w", err)
	}
	return r, nil
}

func runParallel(p int, f func(k int)) {
	var workers sync.WaitGroup
	for k := range p {
		workers.Go(func() { f(k) })
	}
	workers.Wait()
}
