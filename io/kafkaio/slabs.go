package kafkaio

import (
	"math/bits"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// sharedRecordSlicePool pools the record slices into which Kafka clients decode fetched batches. A reader returns each record to the
// pool after copying its fields. This avoids much garbage, because a kgo.Record struct is larger than most record
// values.
//
// Invariant: only the record structs are reused. Keys, values and headers are not, so users may retain them.
var sharedRecordSlicePool recordSlicePool

// A recordSlicePool recycles slices of kgo.Record, with one sync.Pool per size class.
type recordSlicePool [numSizeClasses]sync.Pool

var _ kgo.PoolRecords = (*recordSlicePool)(nil)

// numSizeClasses is enough size classes for any int32 record count.
const numSizeClasses = 4 * 31

// sizeClassOf returns the smallest size class that holds n records. There are four classes per power of two, so less
// than a fifth of a slice's capacity is unused.
func sizeClassOf(n int) (class, size int) {
	shift := max(0, bits.Len(uint(max(n, 1)-1))-3)
	units := (n + 1<<shift - 1) >> shift
	return 4*shift + units, units << shift
}

// GetRecords implements kgo.PoolRecords.
func (p *recordSlicePool) GetRecords(n int) []kgo.Record {
	class, size := sizeClassOf(n)
	if slab, ok := p[class].Get().(*[]kgo.Record); ok {
		return (*slab)[:n]
	}
	return make([]kgo.Record, n, size)
}

// PutRecords implements kgo.PoolRecords.
func (p *recordSlicePool) PutRecords(slab []kgo.Record) {
	if class, size := sizeClassOf(cap(slab)); size == cap(slab) {
		p[class].Put(&slab)
	}
}
