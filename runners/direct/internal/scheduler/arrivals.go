package scheduler

import "time"

// This file records when elements were read, so that the checkpointer can measure their commit latency.

// A ReadBatchTime counts elements that were read at about the same time.
type ReadBatchTime struct {
	At       time.Time
	Elements int64
}

// Arrivals lists batches of read elements in chronological order.
type Arrivals []ReadBatchTime

const (
	// arrivalResolution is the time resolution of arrivals.
	arrivalResolution = 10 * time.Millisecond
	// maxArrivals bounds the memory used between checkpoints.
	maxArrivals = 1024
)

// Add appends x. If the list is full, it first merges adjacent pairs at their weighted mean time.
func (a *Arrivals) Add(x ReadBatchTime) {
	list := *a
	if n := len(list); n > 0 && x.At.Sub(list[n-1].At) < arrivalResolution {
		list[n-1].Elements += x.Elements
		return
	}
	if len(list) == maxArrivals {
		for i := range maxArrivals / 2 {
			first, second := list[2*i], list[2*i+1]
			both := first.Elements + second.Elements
			later := float64(second.At.Sub(first.At)) * float64(second.Elements) / float64(both)
			list[i] = ReadBatchTime{first.At.Add(time.Duration(later)), both}
		}
		list = list[:maxArrivals/2]
	}
	*a = append(list, x)
}

// recordElementReadTime records when t read the elements of its last scheduling step. The elements belong to the
// pending checkpoint if t has not yet processed that checkpoint's barrier.
func (s *Scheduler) recordElementReadTime(t *taskState, r *stepResult) {
	if !s.timeBounded || t.stage.splits == nil || r.measured.rows == 0 {
		return
	}
	to := &s.arrivals
	if s.isBarrierPending(t) && !r.barrierProcessed {
		to = &s.pending.Arrivals
	}
	to.Add(ReadBatchTime{t.stats.began, r.measured.rows})
}
