package pipeline

import (
	"math/bits"
	"time"
)

// histogramPrecisionBits is the number of significant bits that a histogram keeps, which bounds its error to 1%.
const histogramPrecisionBits = 8

// A histogram counts durations in constant memory, because Q1 emits a result for nearly every event.
type histogram struct {
	buckets [64 << (histogramPrecisionBits - 1)]int64
	count   int64
	longest time.Duration
}

// add records d, which must not be negative.
func (h *histogram) add(d time.Duration) {
	dropped := max(0, bits.Len64(uint64(d))-histogramPrecisionBits)
	h.buckets[dropped<<(histogramPrecisionBits-1)+int(d>>dropped)]++
	h.count++
	h.longest = max(h.longest, d)
}

func (h *histogram) merge(other *histogram) {
	for i, n := range &other.buckets {
		h.buckets[i] += n
	}
	h.count += other.count
	h.longest = max(h.longest, other.longest)
}

// quantile returns the given quantile, in thousandths, rounded up.
func (h *histogram) quantile(thousandths int64) time.Duration {
	rank := (h.count*thousandths + 999) / 1000
	for i, n := range &h.buckets {
		if rank -= n; rank <= 0 {
			dropped := max(0, i>>(histogramPrecisionBits-1)-1)
			leading := time.Duration(i - dropped<<(histogramPrecisionBits-1))
			return min(h.longest, (leading+1)<<dropped-1)
		}
	}
	return h.longest
}
