package scheduler

import "time"

// This file records when elements were read, so that the checkpointer can measure their commit latency.

// A TimedReadCount counts elements that were read at about the same time.
type TimedReadCount struct {
	At       time.Time
	Elements int64
}

// ReadTimeLog lists batches of read elements in chronological order.
type ReadTimeLog []TimedReadCount

const (
	// readTimeResolution is the time resolution of arrivals.
	readTimeResolution = 10 * time.Millisecond
	// maxReadTimeEntries bounds the memory used between checkpoints.
	maxReadTimeEntries = 1024
)

// Add appends x. If the list is full, it first merges adjacent pairs at their weighted mean time.
func (a *ReadTimeLog) Add(x TimedReadCount) {
	list := *a
	if n := len(list); n > 0 && x.At.Sub(list[n-1].At) < readTimeResolution {
		list[n-1].Elements += x.Elements
		return
	}
	if len(list) == maxReadTimeEntries {
		for i := range maxReadTimeEntries / 2 {
			first, second := list[2*i], list[2*i+1]
			total := first.Elements + second.Elements
			offset := float64(second.At.Sub(first.At)) * float64(second.Elements) / float64(total)
			list[i] = TimedReadCount{first.At.Add(time.Duration(offset)), total}
		}
		list = list[:maxReadTimeEntries/2]
	}
	*a = append(list, x)
}

// recordElementReadTime records when t read the elements of its last scheduling step. The elements belong to the
// pending checkpoint if t has not yet processed that checkpoint's barrier.
func (s *Scheduler) recordElementReadTime(t *taskState, r *stepResult) {
	if !s.stepsTimeLimited || t.stage.splits == nil || r.measurements.elementCount == 0 {
		return
	}
	to := &s.readTimes
	if s.isBarrierPending(t) && !r.barrierProcessed {
		to = &s.pendingCheckpoint.Arrivals
	}
	to.Add(TimedReadCount{t.stats.stepStartedAt, r.measurements.elementCount})
}
