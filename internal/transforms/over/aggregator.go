package over

import (
	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/model"
)

// A slidingAggregator aggregates a sliding range of elements, for one key at a time. With a [model.Inverter] or
// aggregation.Retractor, it subtracts the elements that leave the range and stores the accumulator with the key.
//
// Other combiners use the two-stack algorithm, which splits the range into an older and a newer part. foldedKey.Sum
// aggregates the newer part, and suffixAggregates[i] aggregates the last i+1 elements of the older part. When the older
// part is empty, the newer part becomes the older part, so the amortized cost per element is constant. The suffixes are not
// kept between calls, so each call restarts the newer part from the key's overBlocks.
//
// One type handles all combiners, because an interface would make Go instantiate each method several times.
type slidingAggregator[V, A, O any] struct {
	combiner         model.Combiner[V, A, O]
	inverse          model.Inverter[V, A]         // nil unless the combiner is an Inverter
	retractor        aggregation.Retracting[V, O] // zero unless the combiner is an aggregation.Retractor
	mode             accumulatorMode              // kind of accumulator stored per key, if any
	currentInput     *V                           // input of the combiner, for error messages
	end              int                          // index after the last element of the range
	newerPartStart   int                          // index of the first element in the newer part of the range
	suffixAggregates []A
}

// A foldedKey is the per-key state of a slidingAggregator.
type foldedKey[V, A any] struct {
	Mode  accumulatorMode
	Since model.Timestamp // start time of the aggregated range
	First int             // the index of the first element of the range
	Sum   A
	Exact []V // the accumulator of an aggregation.Retractor
}

// An accumulatorMode is the kind of range that a stored accumulator covers. If an upgrade changes the mode, the stored
// accumulator cannot be reused.
type accumulatorMode uint8

const (
	accumulateNone      accumulatorMode = iota
	accumulateTimeRange                 // a sliding time range
	accumulateWindow                    // a window, whose elements all leave at once
)

func newSlidingAggregator[V, A, O any](combiner model.Combiner[V, A, O], frame Frame, now *V) slidingAggregator[V, A, O] {
	f := slidingAggregator[V, A, O]{combiner: combiner, currentInput: now}
	f.inverse, _ = combiner.(model.Inverter[V, A])
	if r, ok := combiner.(aggregation.Retractor[V, O]); ok {
		f.retractor = r.Retracting()
	}
	switch {
	case frame.Window != nil:
		f.mode = accumulateWindow
	case f.inverse != nil || f.retractor.Put != nil:
		f.mode = accumulateTimeRange
	}
	return f
}

// resetRange empties the aggregated range, and restarts it at the given time and element index.
func (f *slidingAggregator[V, A, O]) resetRange(k *foldedKey[V, A], start model.Timestamp, first int) {
	clear(f.suffixAggregates)
	f.suffixAggregates = f.suffixAggregates[:0]
	*k = foldedKey[V, A]{Mode: f.mode, Since: start, First: first, Sum: f.combiner.New()}
	f.end, f.newerPartStart = first, first
}

// add extends the aggregated range with v, the value of the next element.
func (f *slidingAggregator[V, A, O]) add(k *foldedKey[V, A], v V) {
	*f.currentInput = v
	if f.retractor.Put != nil {
		f.retractor.Put(&k.Exact, f.currentInput)
	} else {
		k.Sum = f.combiner.Add(k.Sum, v)
	}
	f.end++
}

// removeFirst removes the first element from the range.
func (f *slidingAggregator[V, A, O]) removeFirst(k *foldedKey[V, A], elements []overElement[V]) {
	*f.currentInput = elements[k.First].Value
	switch {
	case f.retractor.Take != nil:
		f.retractor.Take(&k.Exact, f.currentInput)
	case f.inverse != nil:
		k.Sum = f.inverse.Subtract(k.Sum, *f.currentInput)
	default:
		if len(f.suffixAggregates) == 0 {
			f.rebuildSuffixAggregates(elements[k.First:f.end])
			k.Sum, f.newerPartStart = f.combiner.New(), f.end
		}
		f.suffixAggregates = f.suffixAggregates[:len(f.suffixAggregates)-1]
	}
	k.First++
}

// rebuildSuffixAggregates computes the aggregate of each suffix of the given elements, and appends the results to
// f.suffixAggregates, shortest suffix first.
func (f *slidingAggregator[V, A, O]) rebuildSuffixAggregates(elements []overElement[V]) {
	for i := len(elements) - 1; i >= 0; i-- {
		*f.currentInput = elements[i].Value
		sum := f.combiner.Add(f.combiner.New(), *f.currentInput)
		if n := len(f.suffixAggregates); n > 0 {
			sum = f.combiner.Merge(sum, f.suffixAggregates[n-1])
		}
		f.suffixAggregates = append(f.suffixAggregates, sum)
	}
}

// removeBefore removes the elements earlier than the given time from the aggregated range.
func (f *slidingAggregator[V, A, O]) removeBefore(k *foldedKey[V, A], start model.Timestamp, elements []overElement[V]) {
	switch {
	case start <= k.Since:
	case f.mode == accumulateWindow || f.end == 0 || elements[f.end-1].At < start:
		f.resetRange(k, start, f.end)
	default:
		for elements[k.First].At < start {
			f.removeFirst(k, elements)
		}
		k.Since = start
	}
}

func (f *slidingAggregator[V, A, O]) result(k *foldedKey[V, A]) O {
	if f.retractor.Read != nil {
		return f.retractor.Read(&k.Exact)
	}
	n := len(f.suffixAggregates)
	if n == 0 {
		return f.combiner.Result(k.Sum)
	}
	all := f.combiner.Merge(f.combiner.New(), f.suffixAggregates[n-1])
	if f.newerPartStart < f.end {
		all = f.combiner.Merge(all, k.Sum)
	}
	return f.combiner.Result(all)
}
