package loop

import (
	"context"

	"github.com/millrace/millrace/testing/nexmark"
)

// q8WindowEvents holds one q8 worker's events for one window.
type q8WindowEvents struct {
	window  int64
	persons map[int64]string // id -> name
	sellers []int64          // the seller of each auction
}

// q8 collects persons and sellers per window in each worker, and joins a window
// when all workers have reported it.
func q8(ctx context.Context, n int64, p int) nexmark.Result {
	parts := make(chan q8WindowEvents, 16)
	go func() {
		runParallel(p, func(k int) { q8Worker(ctx, n, int64(p), int64(k), parts) })
		close(parts)
	}()

	result := nexmark.Result{Query: nexmark.Q8}
	windows := map[int64][]q8WindowEvents{}
	for part := range parts {
		reported := append(windows[part.window], part)
		windows[part.window] = reported
		if len(reported) == p {
			count, sum := q8Join(reported)
			result.Count += count
			result.SumID += sum
			delete(windows, part.window)
		}
	}
	return result
}

// q8Join joins one window's sellers with its persons, given each worker's events for that window.
func q8Join(parts []q8WindowEvents) (count, sum int64) {
	for _, auctions := range parts {
		for _, seller := range auctions.sellers {
			for _, registered := range parts {
				if _, ok := registered.persons[seller]; ok {
					count++
					sum += seller
				}
			}
		}
	}
	return count, sum
}

// q8Worker collects the persons and sellers in worker k's share of the events, and sends those of each window.
func q8Worker(ctx context.Context, n, p, k int64, parts chan<- q8WindowEvents) {
	var e nexmark.Event
	part := q8WindowEvents{persons: map[int64]string{}}
	report := func() {
		parts <- part
		part = q8WindowEvents{window: part.window + 1, persons: map[int64]string{}}
	}
	for i := k; i < n; i += p {
		nexmark.At(i, &e)
		if e.Kind == nexmark.Bid {
			continue
		}
		if w := e.Time / nexmark.Q8Window; w != part.window {
			if ctx.Err() != nil {
				return
			}
			for part.window < w {
				report()
			}
		}
		if e.Kind == nexmark.Person {
			part.persons[e.ID] = e.S1
		} else {
			part.sellers = append(part.sellers, e.Ref)
		}
	}
	for last := nexmark.TimeAt(n-1) / nexmark.Q8Window; part.window <= last; {
		report()
	}
}
