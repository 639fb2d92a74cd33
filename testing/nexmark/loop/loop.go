// Package loop has queries of package nexmark as plain Go loops over goroutines, maps
// and channels. A Go programmer would write them like this without an engine, for this
// workload only. So they are the limit that the engine is compared with.
//
// The loops know in advance what an engine has to find out: that event times never
// decrease, which windows there are, when a window is complete. They keep no durable
// state, and nothing in them is general. They share the generator and the hash of a row with
// the other implementations, and no other code.
//
// Invariant: worker k of p generates the events i with i%p == k. Every worker reports
// every slice of time in order, including empty ones. So a slice is complete when it has
// been reported p times.
package loop

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/testing/nexmark"
)

var queries = map[nexmark.Query]query{
	nexmark.Q1: q1, nexmark.Q5: q5, nexmark.Q6: q6, nexmark.Q8: q8, nexmark.Q9: q9,
	nexmark.Q11: q11, nexmark.Q20: q20, nexmark.Within: within,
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
		return run(ctx, c, f)
	}
	return nexmark.Result{}, fmt.Errorf("loop: no query %q", string(q))
}

// Q5Shuffle computes Q5 as an engine without pre-aggregation and slices would. It sends
// each bid to the goroutine that owns its auction, and adds it to each of its five
// windows.
func Q5Shuffle(ctx context.Context, c nexmark.Config) (nexmark.Result, error) {
	return run(ctx, c, q5Shuffle)
}

// query computes a query over n events with p workers. When the context is done, the
// workers stop early, and the result is meaningless.
type query func(ctx context.Context, n int64, p int) nexmark.Result

func run(ctx context.Context, c nexmark.Config, f query) (nexmark.Result, error) {
	if err := c.Validate(); err != nil {
		return nexmark.Result{}, fmt.Errorf("loop: %w", err)
	}
	r := f(ctx, c.Events, c.Parallelism)
	if err := ctx.Err(); err != nil {
		return nexmark.Result{}, fmt.Errorf("loop: %w", err)
	}
	return r, nil
}

// parallel runs f(0) to f(p-1), each in a goroutine, and waits for all of them.
func parallel(p int, f func(k int)) {
	var workers sync.WaitGroup
	for k := range p {
		workers.Go(func() { f(k) })
	}
	workers.Wait()
}
