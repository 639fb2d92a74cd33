package timestats

import (
	"time"

	"github.com/millrace/millrace/model"
)

const (
	second model.Timestamp = 1e6
	minute                 = 60 * second
	hour                   = 60 * minute
)

// outOfOrdernessCandidates are the out-of-orderness settings for which late elements are counted.
var outOfOrdernessCandidates = [...]model.Timestamp{
	second / 100, second / 10, second / 2, second, 2 * second, 5 * second, 10 * second, 20 * second, 30 * second, 45 * second,
	minute, 2 * minute, 3 * minute, 5 * minute, 10 * minute, 15 * minute, 30 * minute,
	hour, 2 * hour, 3 * hour, 6 * hour, 12 * hour, 24 * hour, 72 * hour, 168 * hour,
}

// DelayHistogram counts elements by their delay. An element's delay is how far its event time lags the maximum event
// time of the preceding elements.
type DelayHistogram struct {
	// Allowed is the configured out-of-orderness. Smaller delays are not classified, which keeps the common case cheap.
	Allowed model.Timestamp
	// Elements counts all elements.
	Elements int64

	lateCount int64
	// buckets[i] counts the late elements for which outOfOrdernessCandidates[i] is the smallest out-of-orderness that
	// covers their delay.
	buckets [len(outOfOrdernessCandidates) + 1]int64
}

// Add counts an element.
func (d *DelayHistogram) Add(delay model.Timestamp) {
	if d.Elements++; delay > d.Allowed {
		d.addLate(delay)
	}
}

func (d *DelayHistogram) addLate(delay model.Timestamp) {
	i := 0
	for i < len(outOfOrdernessCandidates) && outOfOrdernessCandidates[i] < delay {
		i++
	}
	d.lateCount++
	d.buckets[i]++
}

// drainInto adds the counts of d to total, and clears them.
func (d *DelayHistogram) drainInto(total *DelayHistogram) {
	total.Elements += d.Elements
	if d.Elements = 0; d.lateCount == 0 {
		return
	}
	total.lateCount += d.lateCount
	for i, n := range d.buckets {
		total.buckets[i] += n
	}
	*d = DelayHistogram{Allowed: d.Allowed}
}

// A LateElementCount is the number of elements that would be late under a given out-of-orderness setting.
type LateElementCount struct {
	Allowed time.Duration
	Late    int64
}

// LateElementCounts returns the number of elements that would be late under several out-of-orderness settings. The list
// starts with the configured setting and ends with the setting at which no element is late. Between them are the
// candidate settings that at least halve the previous entry's count.
func (b OutOfOrdernessBound) LateElementCounts() []LateElementCount {
	late := b.Delays.lateCount
	costs := []LateElementCount{{b.Allowed, late}}
	if late == 0 {
		return costs
	}
	for i, candidate := range outOfOrdernessCandidates {
		late -= b.Delays.buckets[i]
		if late > 0 && 2*late <= costs[len(costs)-1].Late {
			costs = append(costs, LateElementCount{candidate.Sub(0), late})
		}
	}
	return append(costs, LateElementCount{b.Needed, 0})
}
