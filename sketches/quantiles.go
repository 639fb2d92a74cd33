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

// Quantiles returns a constructor for a [model.Combiner] that estimates quantiles, such as the median and the 99th
// percentile:
//
//	latencies := transforms.CombinePerKey(millis, sketches.Quantiles[int](0.01, 0.5, 0.99))
//
// It uses the nearest-rank definition: the 0.99 quantile is the smallest value that is at least as large as 99 % of the
// values. With fewer than 100 values, that is the maximum. The accuracy argument bounds the relative error: with 0.01,
// a result of 200 means 198 to 202. Results are in the order of the quantiles arguments. A NaN or infinite value fails
// the job.
//
// The accumulator has up to 2048 buckets, which take a few kilobytes regardless of the number of values. If the values
// span more buckets, the smallest values lose accuracy. On an input with retractions, all values are stored.
//
// It uses DDSketch (Masson, Rim and Lee, VLDB 2019).
func Quantiles[N transforms.Number](accuracy float64, quantiles ...float64) func() model.Combiner[N, Histogram, []float64] {
	return func() model.Combiner[N, Histogram, []float64] { return quantilesOf[N]{accuracy, quantiles} }
}

// maxBins is the maximum number of buckets in a Histogram, for each sign.
const maxBins = 2048

// A Histogram is the accumulator of [Quantiles]. The zero Histogram is empty.
type Histogram struct{ s *ddsketch.DDSketch }

type quantilesOf[N transforms.Number] struct {
	accuracy  float64
	quantiles []float64
}

// Validate checks the arguments of Quantiles.
func (q quantilesOf[N]) Validate() error {
	var errs []error
	if !(q.accuracy > 0 && q.accuracy < 1) {
		errs = append(errs, fmt.Errorf("sketches.Quantiles: the accuracy is %v; it must be between 0 and 1, such as 0.01 for results that are off by 1 %% at most", q.accuracy))
	}
	if len(q.quantiles) == 0 {
		errs = append(errs, errors.New("sketches.Quantiles: no quantiles given; pass at least one, such as 0.5 for the median"))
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
		h.s = must(ddsketch.LogCollapsingLowestDenseDDSketch(q.accuracy, maxBins))
	}
	if err := h.s.Add(float64(v)); err != nil {
		panic(fmt.Errorf("sketches.Quantiles: cannot add the value %v: %w; filter out such values upstream", v, err))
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
		panic(fmt.Errorf("sketches.Quantiles: the restored state has a different accuracy: %w", err))
	}
	return a
}

func (q quantilesOf[N]) Result(h Histogram) []float64 {
	if h.s == nil || h.s.IsEmpty() {
		return nil
	}
	n, at := h.s.GetCount(), make([]float64, len(q.quantiles))
	negativeCount := h.s.GetNegativeValueStore().TotalCount()
	for i, f := range q.quantiles {
		rank := max(0, math.Ceil(f*n-1e-9*n)-1) // subtract an epsilon, because f*n may round to just above an integer
		// The sketch converts a quantile to a rank by multiplying it by n-1 and rounding away from zero. Offset the rank by
		// 0.25, so that floating-point error cannot select a neighboring rank.
		if rank < negativeCount {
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
		h.s, err = ddsketch.DecodeDDSketch(b, func() store.Store { return store.NewCollapsingLowestDenseStore(maxBins) }, nil)
	}
	return err
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(fmt.Errorf("sketches: %w", err))
	}
	return v
}
