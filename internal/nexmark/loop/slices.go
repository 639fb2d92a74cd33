package loop

import (
	"context"
	"sync"

	"github.com/millrace/millrace/testing/nexmark"
)

// forEachTimeSlice divides n events into time slices of the given length in milliseconds. Each of p workers calls the
// collect function for its share of a slice: the events in [from, to), with a stride of p. A single goroutine calls the
// merge function for each slice in order, with the workers' partial results and the slice's end time.
func forEachTimeSlice[Part any](ctx context.Context, n int64, p int, millis int64, collect func(from, to, step int64) Part, merge func(parts []Part, end int64)) {
	length, step := millis*nexmark.EventsPerMilli, int64(p)
	var workers sync.WaitGroup
	defer workers.Wait()
	reports := make([]chan Part, p)
	for k := range step {
		reports[k] = make(chan Part, 2)
		workers.Go(func() {
			for first := int64(0); first < n; first += length {
				select {
				case reports[k] <- collect(first+(k-first%step+step)%step, min(n, first+length), step):
				case <-ctx.Done():
					return
				}
			}
		})
	}
	parts := make([]Part, p)
	for first := int64(0); first < n; first += length {
		for k := range parts {
			select {
			case parts[k] = <-reports[k]:
			case <-ctx.Done():
				return
			}
		}
		merge(parts, nexmark.TimeAt(first+length))
	}
}
