// Package pipeline implements the benchmark's queries as Millrace pipelines, written as a user would write them. It
// defines Q1, Q5, Q8 and Within, and takes the others from package examples/auctions.
//
// It shares no code with the hand-written loops or the oracle, which do not use the library.
package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An Input reads the first n events of the benchmark.
type Input func(p *model.Pipeline, n int64) model.PCollection[nexmark.Event]

// Generated generates the events as they are read.
var Generated Input = func(p *model.Pipeline, n int64) model.PCollection[nexmark.Event] {
	return transforms.Read(p, Events(n), model.Name("Events"))
}

// RunInMemory is Run without a state directory.
func (in Input) RunInMemory(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	c.StateDir = ""
	return in.Run(ctx, q, c)
}

// Run computes q on the direct runner.
func (in Input) Run(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	return queryRunner(in.runDirect).runWithOutputDir(ctx, q, c)
}

func (in Input) runDirect(ctx context.Context, q nexmark.Query, c nexmark.Config, dir string) (nexmark.Result, error) {
	return in.runWithDebug(ctx, q, c, dir, direct.Debug{})
}

// RunDebug is Run with sampling on and one auction or person traced, to measure their cost. The query must have a
// transform with integer keys.
func (in Input) RunDebug(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	return queryRunner(func(ctx context.Context, q nexmark.Query, c nexmark.Config, dir string) (nexmark.Result, error) {
		return in.runWithDebug(ctx, q, c, dir, direct.Debug{Sample: true, TraceKey: "1100"})
	}).runWithOutputDir(ctx, q, c)
}

func (in Input) runWithDebug(ctx context.Context, q nexmark.Query, c nexmark.Config, dir string, debug direct.Debug) (nexmark.Result, error) {
	var p model.Pipeline
	out, err := in.build(&p, q, c, dir)
	if err != nil {
		return nexmark.Result{}, err
	}
	report, err := direct.Runner{
		Parallelism: c.Parallelism,
		Debug:       debug,
		Checkpoints: direct.Checkpoints{Dir: c.StateDir, Every: c.CheckpointEvery, Memory: c.StateMemoryMiB << 20},
	}.Run(ctx, &p)
	if err != nil {
		return nexmark.Result{}, err
	}
	if c.Saved != nil {
		*c.Saved = nexmark.Saved{
			Checkpoints: report.Checkpoints.Taken, LongestPause: report.Checkpoints.LongestPause, StateBytes: report.Checkpoints.Bytes,
		}
	}
	return out.result(), nil
}

// RunDistributed computes q on the portable runner at c.Endpoint, with the workers in this process.
func (in Input) RunDistributed(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	return queryRunner(in.runDistributed).runWithOutputDir(ctx, q, c)
}

func (in Input) runDistributed(ctx context.Context, q nexmark.Query, c nexmark.Config, dir string) (nexmark.Result, error) {
	var p model.Pipeline
	out, err := in.build(&p, q, c, dir)
	if err != nil {
		return nexmark.Result{}, err
	}
	r := distributed.Runner{Endpoint: c.Endpoint}.WithOption("parallelism", c.Parallelism)
	if _, err := r.Run(ctx, &p); err != nil {
		return nexmark.Result{}, err
	}
	return out.result(), nil
}

// build adds q to p. Q10 writes its files to the given directory.
func (in Input) build(p *model.Pipeline, q nexmark.Query, c nexmark.Config, dir string) (*totals, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	t := &totals{sum: nexmark.Result{Query: q}, outputDir: dir}
	events := in(p, c.Events)
	if c.SQL {
		return t, addSQLQuery(q, events, t)
	}
	switch q {
	case nexmark.Q1:
		q1(events, t)
	case nexmark.Q5:
		q5(events, t)
	case nexmark.Q8:
		q8(events, t)
	case nexmark.Within:
		intervalJoin(events, t)
	default:
		add := queryBuilders[q]
		if add == nil {
			return nil, fmt.Errorf("no pipeline for query %q", q)
		}
		add(events, t)
	}
	return t, nil
}

// bidsInEuros returns the bids with their prices in euros.
func bidsInEuros(events model.PCollection[nexmark.Event]) model.PCollection[nexmark.Event] {
	return transforms.FilterMap(events, func(e, out *nexmark.Event) bool {
		if e.Kind != nexmark.Bid {
			return false
		}
		*out = *e
		out.Price = e.Price * 908 / 1000
		return true
	})
}

func q1(events model.PCollection[nexmark.Event], t *totals) {
	transforms.Write(bidsInEuros(events), totalling[nexmark.Event]{t, func(r *nexmark.Result, e *nexmark.Event) {
		r.Count++
		r.SumPrice += e.Price
	}})
}

type bidCount = model.KV[int64, int64]

// compareBidCounts orders counts by bids. Among equal counts, the smaller auction is hotter.
func compareBidCounts(a, b bidCount) int {
	if c := cmp.Compare(a.Value, b.Value); c != 0 {
		return c
	}
	return cmp.Compare(b.Key, a.Key)
}

// mostBidAuctions returns the auction with the most bids in each window.
func mostBidAuctions(events model.PCollection[nexmark.Event]) model.PCollection[[]bidCount] {
	sliding := model.WindowingStrategy{Windows: windowing.Sliding{
		Size:  nexmark.Q5Window * time.Millisecond,
		Every: nexmark.Q5Period * time.Millisecond,
	}}
	auctions := transforms.FilterMap(events, func(e *nexmark.Event, id *int64) bool {
		*id = e.ID
		return e.Kind == nexmark.Bid
	})
	counts := transforms.Count(transforms.Window(auctions, sliding))
	return transforms.CombineGlobally(counts, transforms.Top(1, compareBidCounts))
}

func q5(events model.PCollection[nexmark.Event], t *totals) {
	transforms.Write(mostBidAuctions(events), totalling[[]bidCount]{t, func(r *nexmark.Result, top *[]bidCount) {
		r.Count++
		r.SumCount += (*top)[0].Value
		r.SumAuction += (*top)[0].Key
	}})
}

// newSellers returns the persons who open an auction in the window in which they registered.
func newSellers(events model.PCollection[nexmark.Event]) model.PCollection[int64] {
	fixed := model.WindowingStrategy{Windows: windowing.Fixed{Size: nexmark.Q8Window * time.Millisecond}}
	persons := transforms.FilterMap(events, func(e *nexmark.Event, name *model.KV[int64, string]) bool {
		if e.Kind != nexmark.Person {
			return false
		}
		name.Key, name.Value = e.ID, e.S1
		return true
	})
	sellers := transforms.FilterMap(events, func(e *nexmark.Event, auction *model.KV[int64, int64]) bool {
		if e.Kind != nexmark.Auction {
			return false
		}
		auction.Key, auction.Value = e.Ref, e.ID
		return true
	})
	return transforms.Join(transforms.Window(persons, fixed), transforms.Window(sellers, fixed), func(person int64, _ string, _ int64) int64 { return person })
}

func q8(events model.PCollection[nexmark.Event], t *totals) {
	transforms.Write(newSellers(events), totalling[int64]{t, func(r *nexmark.Result, id *int64) {
		r.Count++
		r.SumID += *id
	}})
}

func intervalJoin(events model.PCollection[nexmark.Event], t *totals) {
	side := func(parity int64) model.PCollection[model.KV[int64, int64]] {
		bids := transforms.Filter(events, func(e nexmark.Event) bool { return e.Kind == nexmark.Bid && e.Price/nexmark.WithinKeys%2 == parity })
		return transforms.Map(bids, func(e nexmark.Event) model.KV[int64, int64] { return model.KVOf(e.Price%nexmark.WithinKeys, e.Price) })
	}
	const maxGap = nexmark.WithinTime * time.Millisecond
	sums := transforms.JoinWithin(side(0), side(1), transforms.Within{Before: maxGap, After: maxGap}, func(_, a, b int64) int64 { return a + b })
	transforms.Write(sums, totalling[int64]{t, func(r *nexmark.Result, sum *int64) {
		r.Count++
		r.SumPrice += *sum
	}})
}

// totals accumulates a job's results.
type totals struct {
	mu  sync.Mutex
	sum nexmark.Result

	outputDir string // output directory for Q10
}

func (t *totals) result() nexmark.Result {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sum
}

func (t *totals) add(r nexmark.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Count += r.Count
	t.sum.SumPrice += r.SumPrice
	t.sum.SumCount += r.SumCount
	t.sum.SumAuction += r.SumAuction
	t.sum.SumID += r.SumID
	t.sum.SumRows += r.SumRows
}
