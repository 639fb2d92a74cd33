package sketches

import (
	"errors"
	"fmt"
	"math"

	"github.com/DataDog/sketches-go/ddsketch"
	"github.com/DataDog/sketches-go/ddsketch/store"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// Quantiles makes the [model.Combiner] of quantiles, such as the median and the 99th
// percentile:
//
//	latencies := transforms.CombinePerKey(millis, sketches.Quantiles[int](0.01, 0.5, 0.99))
//
// The quantile 0.99 is the lowest value that at least 99 % of all are not above. So of fewer than a hundred values, it
// is the highest. Each result is at most accuracy away from the true one, as a part of it: with 0.01, a result
// of 200 stands for 198 to 202. The results are in the order of the quantiles. NaN and infinities
// end the run, since they have no place among the others.
//
// The accumulator has a count for each range of values, up to 2048 of them: some kilobytes, however
// many values there are. If values are spread over more ranges, the smallest ones become less
// exact. Over an input with retractions, all values are kept.
//
// It is a DDSketch: Masson, Rim and Lee, VLDB 2019.
func Quantiles[N transforms.Number](accuracy float64, quantiles ...float64) func() model.Combiner[N, Histogram, []float64] {
	return func() model.Combiner[N, Histogram, []float64] { return quantilesOf[N]{accuracy, quantiles} }
}

// mostBins is how many ranges of positive values a Histogram counts, and how many of negative ones.
const mostBins = 2048

// A Histogram is the accumulator of [Quantiles]. The zero Histogram is empty.
type Histogram struct{ s *ddsketch.DDSketch }

type quantilesOf[N transforms.Number] struct {
	accuracy  float64
	quantiles []float64
}

// Validate reports what is wrong with the arguments of Quantiles.
func (q quantilesOf[N]) Validate() error {
	var errs []error
	if !(q.accuracy > 0 && q.accuracy < 1) {
		errs = append(errs, fmt.Errorf("sketches.Quantiles: the accuracy is %v; it must be between 0 and 1, such as 0.01 for results that are off by 1 %% at most", q.accuracy))
	}
	if len(q.quantiles) == 0 {
		errs = append(errs, errors.New("sketches.Quantiles: no quantile is asked for; name some, such as 0.5 for the median"))
	}
	for _, f := range q.quantiles {
		if !(f >= 0 && f <= 1) {
			errs = append(errs, fmt.Errorf("sketches.Quantiles: the quantile %v is not between 0 and 1; write 0.99 for the 99th percentile", f))
		}
	}
	return errors.Join(errs...)
}

func (quantilesOf[N]) New() Histogram { return Histogram{} }

func (q quantilesOf[N]) Add(h Histogram, v N) Histogram {
	if h.s == nil {
		h.s = must(ddsketch.LogCollapsingLowestDenseDDSketch(q.accuracy, mostBins))
	}
	if err := h.s.Add(float64(v)); err != nil {
		panic(fmt.Errorf("sketches.Quantiles: %v has no place among the other values: %w; filter such values out before", v, err))
	}
	return h
}

func (quantilesOf[N]) Merge(a, b Histogram) Histogram {
	switch {
	case b.s == nil:
		return a
	case a.s == nil:
		return Histogram{b.s.Copy()}
	}
	if err := a.s.MergeWith(b.s); err != nil {
		panic(fmt.Errorf("sketches.Quantiles: the accuracy was another one when the state was saved: %w", err))
	}
	return a
}

func (q quantilesOf[N]) Result(h Histogram) []float64 {
	if h.s == nil || h.s.IsEmpty() {
		return nil
	}
	n, at := h.s.GetCount(), make([]float64, len(q.quantiles))
	below := h.s.GetNegativeValueStore().TotalCount()
	for i, f := range q.quantiles {
		rank := max(0, math.Ceil(f*n-1e-9*n)-1) // 0.99 of 100 is more than 99 in floating point
		// The sketch multiplies by n-1, and rounds away from the zeros. A quarter keeps errors from mattering.
		if rank < below {
			rank -= 0.25
		} else {
			rank += 0.25
		}
		at[i] = min(max(0, rank/max(n-1, 1)), 1)
	}
	return must(h.s.GetValuesAtQuantiles(at))
}

// AppendBinary implements encoding.BinaryAppender.
func (h *Histogram) AppendBinary(b []byte) ([]byte, error) {
	if h.s != nil {
		h.s.Encode(&b, false)
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (h *Histogram) UnmarshalBinary(b []byte) (err error) {
	h.s = nil
	if len(b) > 0 {
		h.s, err = ddsketch.DecodeDDSketch(b, func() store.Store { return store.NewCollapsingLowestDenseStore(mostBins) }, nil)
	}
	return err
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(fmt.Errorf("sketches: %w", err))
	}
	return v
}
