// Package oracle computes the queries of package nexmark naively, to check the other implementations.
//
// A single goroutine reads the stream in order and evaluates one window or key at a time from a list of its events,
// by sorting or by nested loops. To verify the oracle itself, compare it with the query definitions
// ([nexmark.Query]).
//
// Invariant: it shares only the generator and the row hash with the engine, the pipelines and package loop, and uses
// none of their techniques, such as partial aggregates, triggers or watermarks. Ten million events take a few
// seconds. Q5 and Q8 hold one window in memory; other queries that group bids hold all bids.
package oracle

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/testing/nexmark"
)

// Compute returns the expected result of the query over events 0 to events-1.
func Compute(q nexmark.Query, events int64) (nexmark.Result, error) {
	return computeExpectedResult(q, eventStream{events, generatedEvent})
}

// ComputeOver is like Compute, but uses the given events. They must be in time order, starting at 0 or later, and
// persons and auctions must not follow events that refer to them.
func ComputeOver(q nexmark.Query, events []nexmark.Event) (nexmark.Result, error) {
	return computeExpectedResult(q, eventStream{int64(len(events)), func(i int64) nexmark.Event { return events[i] }})
}

func computeExpectedResult(q nexmark.Query, s eventStream) (nexmark.Result, error) {
	if referenceQueries[q] != nil {
		return checksumResultRows(q, s), nil
	}
	switch q {
	case nexmark.Q1:
		return q1(s.count, s.eventAt), nil
	case nexmark.Q5:
		return q5(s.count, s.eventAt), nil
	case nexmark.Q8:
		return q8(s.count, s.eventAt), nil
	case nexmark.Within:
		return intervalJoin(s.count, s.eventAt), nil
	}
	return nexmark.Result{}, fmt.Errorf("oracle: unknown query %q", string(q))
}

func q1(events int64, event func(int64) nexmark.Event) nexmark.Result {
	result := nexmark.Result{Query: nexmark.Q1}
	for i := range events {
		if e := event(i); e.Kind == nexmark.Bid {
			result.Count++
			result.SumPrice += e.Price * 908 / 1000
		}
	}
	return result
}

func q5(events int64, event func(int64) nexmark.Event) nexmark.Result {
	const size, period = 10_000, 2_000
	result := nexmark.Result{Query: nexmark.Q5}
	if events == 0 {
		return result
	}
	type bid struct{ time, auction int64 }
	var (
		bids []bid // the current window's bids, in time order
		next int64 // the first event not read
	)
	// Start with the earliest window that overlaps the stream, which ends one period after time 0.
	for start := int64(period - size); start <= event(events-1).Time; start += period {
		for ; next < events && event(next).Time < start+size; next++ {
			if e := event(next); e.Kind == nexmark.Bid {
				bids = append(bids, bid{e.Time, e.ID})
			}
		}
		bids = slices.DeleteFunc(bids, func(b bid) bool { return b.time < start })

		var auctions []int64
		for _, b := range bids {
			auctions = append(auctions, b.auction)
		}
		if auction, count := mostFrequent(auctions); count > 0 {
			result.Count++
			result.SumCount += count
			result.SumAuction += auction
		}
	}
	return result
}

// mostFrequent returns the most frequent value of the list, and how often it occurs.
// Among equally frequent values it returns the smallest. It sorts the list.
func mostFrequent(list []int64) (value, count int64) {
	slices.Sort(list)
	for i := 0; i < len(list); {
		j := i
		for j < len(list) && list[j] == list[i] {
			j++
		}
		if n := int64(j - i); n > count {
			value, count = list[i], n
		}
		i = j
	}
	return value, count
}

func q8(events int64, event func(int64) nexmark.Event) nexmark.Result {
	const size = 10_000
	result := nexmark.Result{Query: nexmark.Q8}
	var next int64 // the first event not read
	for start := int64(0); next < events; start += size {
		var persons, sellers []int64
		for ; next < events && event(next).Time < start+size; next++ {
			switch e := event(next); e.Kind {
			case nexmark.Person:
				persons = append(persons, e.ID)
			case nexmark.Auction:
				sellers = append(sellers, e.Ref)
			}
		}
		for _, seller := range sellers {
			for _, person := range persons {
				if person == seller {
					result.Count++
					result.SumID += person
				}
			}
		}
	}
	return result
}

func intervalJoin(events int64, event func(int64) nexmark.Event) nexmark.Result {
	type bid struct{ ending, time, price int64 }
	var bids []bid
	for i := range events {
		if e := event(i); e.Kind == nexmark.Bid {
			bids = append(bids, bid{e.Price % 1_000_000, e.Time, e.Price})
		}
	}
	slices.SortFunc(bids, func(a, b bid) int { return cmp.Compare(a.ending, b.ending) })
	result := nexmark.Result{Query: nexmark.Within}
	for i, a := range bids {
		for _, b := range bids[i+1:] {
			if b.ending != a.ending {
				break
			}
			distance := max(a.time, b.time) - min(a.time, b.time)
			if distance <= 5*60*1000 && a.price/1_000_000%2 != b.price/1_000_000%2 {
				result.Count++
				result.SumPrice += a.price + b.price
			}
		}
	}
	return result
}

func generatedEvent(i int64) nexmark.Event {
	var e nexmark.Event
	nexmark.At(i, &e)
	return e
}
