package kafkaio

import (
	"math/bits"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// slabs has the slices into which clients decode fetched batches. A reader gives each record back once it has copied
// its fields. Such a record is larger than most values, so this spares much of the garbage of reading.
//
// The invariant: only the records are used again. Their keys, values and headers are not, so users may keep those.
var slabs slabPool

// A slabPool has a pool for each class of sizes.
type slabPool [classes]sync.Pool

var _ kgo.PoolRecords = (*slabPool)(nil)

// classes covers batches of any int32 of records.
const classes = 4 * 31

// classOf returns the class of the least size that holds n records. There are four sizes to each power of two, so less
// than a fifth of a slab is unused.
func classOf(n int) (class, size int) {
	shift := max(0, bits.Len(uint(max(n, 1)-1))-3)
	units := (n + 1<<shift - 1) >> shift
	return 4*shift + units, units << shift
}

// GetRecords implements kgo.PoolRecords.
func (p *slabPool) GetRecords(n int) []kgo.Record {
	class, size := classOf(n)
	if slab, ok := p[class].Get().(*[]kgo.Record); ok {
		return (*slab)[:n]
	}
	return make([]kgo.Record, n, size)
}

// PutRecords implements kgo.PoolRecords.
func (p *slabPool) PutRecords(slab []kgo.Record) {
	if class, size := classOf(cap(slab)); size == cap(slab) {
		p[class].Put(&slab)
	}
}
