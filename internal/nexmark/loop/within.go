package loop

import (
	"context"

	"github.com/millrace/millrace/testing/nexmark"
)

// A timedPrice holds the bid fields that intervalJoin needs.
type timedPrice struct{ time, price int64 }

// intervalJoin joins bids by key. Worker k owns the keys with key%p == k and generates all events to find them, which is
// cheaper than shuffling.
func intervalJoin(ctx context.Context, n int64, p int) nexmark.Result {
	parts := make([]nexmark.Result, p)
	runParallel(p, func(k int) { parts[k] = intervalJoinWorker(ctx, n, int64(p), int64(k)) })
	result := nexmark.Result{Query: nexmark.Within}
	for _, r := range parts {
		result.Count += r.Count
		result.SumPrice += r.SumPrice
	}
	return result
}

func intervalJoinWorker(ctx context.Context, n, p, k int64) (result nexmark.Result) {
	recent := make([][2][]timedPrice, nexmark.WithinKeys/p+1) // by key and join side, in time order
	var e nexmark.Event
	for i := range n {
		if i&0xffff == 0 && ctx.Err() != nil {
			return result
		}
		nexmark.At(i, &e)
		key := e.Price % nexmark.WithinKeys
		if e.Kind != nexmark.Bid || key%p != k {
			continue
		}
		lists, side := &recent[key/p], e.Price/nexmark.WithinKeys%2
		for s, list := range lists {
			for len(list) > 0 && list[0].time < e.Time-nexmark.WithinTime {
				list = list[1:]
			}
			lists[s] = list
		}
		for _, other := range lists[1-side] {
			result.Count++
			result.SumPrice += other.price + e.Price
		}
		lists[side] = append(lists[side], timedPrice{e.Time, e.Price})
	}
	return result
}
