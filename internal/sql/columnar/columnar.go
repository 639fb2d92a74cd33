// Package columnar has the operators of SQL that work on column batches: selection, aggregation, the hash join, sorting
// and window functions. They serve bounded inputs without retractions, in a job that runs in one process and stores no
// state. The tasks of an operator can then share its rows and tables, instead of exchanging them.
//
// An operator that needs all its input has two halves. Each task passes batches to a [Sink] of its own. When all input has
// arrived, a [Source] produces the results, one partition at a time:
//
//	task 1: scan -> select -> probe -> sink \                / task 1: partition 0 -> select -> ...
//	                                          end of the input
//	task 2: scan -> select -> probe -> sink /                \ task 2: partition 1 -> select -> ...
//
// The package starts no goroutines. Package plan wraps the halves in transforms, and a watermark marks the end of the input.
// Expressions, aggregates and window functions are the same as for streams, so both give the same results.
//
// Invariant: no partition of a source is read before all sinks of its operator have received their last batch.
package columnar

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// A Sink consumes the batches of one task. A batch is valid only during the call. Like an expression, it fails by panicking.
type Sink func(*vector.Batch)

// A Stage returns a sink for one task, which passes its results to the next sink.
type Stage func(next Sink) Sink

// A Source produces the results of an operator whose input has ended.
type Source struct {
	// Partitions is the number of parts that can be read concurrently. Each must be read once.
	Partitions int
	// NewReader returns the function with which one task passes a partition to the next sink.
	NewReader func(next Sink) func(partition int)
}

// allRows numbers the rows of any batch. It is never changed.
var allRows = sync.OnceValue(func() []int32 {
	rows := make([]int32, vector.MaxBatchLen)
	for i := range rows {
		rows[i] = int32(i)
	}
	return rows
})

// perTask holds a value for each task of an operator.
type perTask[T any] struct {
	mu     sync.Mutex
	values []*T
}

func (p *perTask[T]) add(v *T) *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.values = append(p.values, v)
	return v
}

// maxBufferedBytes ends a batch of long rows before it has [vector.BatchLen] of them.
const maxBufferedBytes = 1 << 20

// A rowBuffer collects rows, and passes them on as vectors.
type rowBuffer struct {
	decoder vector.Decoder
	rows    []value.Row
	bytes   int
	batch   vector.Batch
}

func newRowBuffer(types []value.Type) *rowBuffer {
	return &rowBuffer{decoder: vector.Decoder{Types: types}}
}

func (b *rowBuffer) add(row value.Row, next Sink) {
	b.rows = append(b.rows, row)
	b.bytes += len(row)
	if len(b.rows) == vector.BatchLen || b.bytes >= maxBufferedBytes {
		b.flush(next)
	}
}

func (b *rowBuffer) flush(next Sink) {
	if len(b.rows) == 0 {
		return
	}
	b.batch.Len = len(b.rows)
	b.batch.Columns = b.decoder.AppendColumns(b.batch.Columns[:0], b.rows)
	b.rows = b.rows[:0]
	b.bytes = 0
	next(&b.batch)
}

// A pairBuffer collects pairs, and passes them on in batches.
type pairBuffer struct {
	next  Sink
	batch vector.Batch
	bytes int
}

func (b *pairBuffer) add(key, row value.Row) {
	b.batch.Pairs = append(b.batch.Pairs, vector.Pair{Key: key, Value: row})
	b.bytes += len(key) + len(row)
	if len(b.batch.Pairs) == vector.BatchLen || b.bytes >= maxBufferedBytes {
		b.flush()
	}
}

func (b *pairBuffer) flush() {
	b.batch.Len = len(b.batch.Pairs)
	if b.batch.Len > 0 {
		b.next(&b.batch)
	}
	b.batch.Pairs = b.batch.Pairs[:0]
	b.bytes = 0
}

// A Collector converts rows that arrive one at a time to batches.
type Collector struct {
	types   []value.Type
	buffers perTask[rowBuffer]
}

// NewCollector returns a collector of rows with the given columns.
func NewCollector(types []value.Type) *Collector { return &Collector{types: types} }

// NewWriter returns the function to which one task passes its rows.
func (c *Collector) NewWriter(next Sink) func(value.Row) {
	b := c.buffers.add(newRowBuffer(c.types))
	return func(row value.Row) { b.add(row, next) }
}

// Remainder produces the rows that did not fill a batch.
func (c *Collector) Remainder() Source {
	return Source{Partitions: 1, NewReader: func(next Sink) func(int) {
		return func(int) {
			for _, b := range c.buffers.values {
				b.flush(next)
			}
		}
	}}
}

// hasNullIn reports whether a row is NULL in one of the given columns.
func hasNullIn(columns []*vector.Vector, row int) bool {
	return slices.ContainsFunc(columns, func(v *vector.Vector) bool { return v.IsNull(row) })
}
