package spill

import (
	"sync"

	"github.com/millrace/millrace/internal/util/flat"
)

// PartitionCount is the number of partitions. The highest bits of a key's hash select one, and the next bits select a part
// of it if it must be split.
const PartitionCount = 1 << partitionBits

const partitionBits = 6

// maxDepth limits the splits of a partition to the bits of a hash that a table does not use.
const maxDepth = 32/partitionBits - 1

// PartitionOf returns the partition of a key with the given [flat.Hash].
func PartitionOf(hash uint64) int { return indexAt(hash, 0) }

func indexAt(hash uint64, depth int) int {
	return int(hash << (depth * partitionBits) >> (64 - partitionBits))
}

// Partitions divides rows by the hash of their keys, so that each partition can be processed by itself.
type Partitions struct {
	memory  *Memory
	mu      sync.Mutex
	writers []*PartitionWriter
	finish  sync.Once
	lists   [PartitionCount]list
	// bytes and records are the totals of lists.
	bytes, records int64
}

// NewPartitions returns empty partitions.
func NewPartitions(m *Memory) *Partitions { return &Partitions{memory: m} }

// A PartitionWriter adds the rows of one task.
type PartitionWriter struct {
	memory *Memory
	depth  int
	lists  [PartitionCount]listWriter
}

// NewWriter returns a writer. It need not be closed.
func (p *Partitions) NewWriter() *PartitionWriter {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &PartitionWriter{memory: p.memory}
	p.writers = append(p.writers, w)
	return w
}

// Add copies a row whose key has the given [flat.Hash].
func (w *PartitionWriter) Add(hash uint64, key, row string) {
	w.lists[indexAt(hash, w.depth)].add(w.memory, "", key, row)
}

// collect takes the rows from the writers.
func (p *Partitions) collect() {
	for _, w := range p.writers {
		for i := range w.lists {
			from := &w.lists[i]
			from.flush(p.memory)
			p.bytes += from.bytes
			p.records += from.records
			p.lists[i].append(&from.list)
			from.buffer = nil
		}
	}
}

// Size returns the bytes and the number of all rows. The writers must have finished.
func (p *Partitions) Size() (bytes, records int64) {
	p.finish.Do(p.collect)
	return p.bytes, p.records
}

// SizeOf is like Size, for partition i before it is taken.
func (p *Partitions) SizeOf(i int) (bytes, records int64) {
	p.finish.Do(p.collect)
	return p.lists[i].bytes, p.lists[i].records
}

// Take returns partition i. The writers must have finished.
func (p *Partitions) Take(i int) *Partition {
	p.finish.Do(p.collect)
	taken := &Partition{memory: p.memory}
	taken.append(&p.lists[i])
	return taken
}

// A Partition has all rows of some keys.
type Partition struct {
	list
	memory *Memory
	depth  int // the number of splits that have led to it
	// isIndivisible is set if the latest split left most rows in it, so that they probably have one key.
	isIndivisible bool
}

// Size returns the bytes and the number of the rows.
func (p *Partition) Size() (bytes, records int64) { return p.bytes, p.records }

// NeedsSplit reports whether p is too large to be loaded, and a split may help.
func (p *Partition) NeedsSplit() bool {
	return p.bytes > p.memory.WorkingBytes() && p.depth < maxDepth && !p.isIndivisible
}

// PartOf returns the index in the result of Split of a key with the given hash.
func (p *Partition) PartOf(hash uint64) int { return indexAt(hash, p.depth+1) }

// Split moves the rows to PartitionCount smaller partitions.
func (p *Partition) Split() []*Partition {
	w := &PartitionWriter{memory: p.memory, depth: p.depth + 1}
	for r := range p.Records {
		w.Add(flat.Hash(r.Key()), r.Key(), r.Row())
	}

	parts := make([]*Partition, PartitionCount)
	for i := range parts {
		w.lists[i].flush(p.memory)
		part := w.lists[i].list
		parts[i] = &Partition{list: part, memory: p.memory, depth: w.depth, isIndivisible: part.bytes > p.bytes/2}
	}
	return parts
}

// Cut moves the first rows to a new partition: as many as the function accepts, but at least one chunk if there is any.
func (p *Partition) Cut(fits func(bytes, records int64) bool) *Partition {
	first := &Partition{memory: p.memory, depth: p.depth}
	for len(p.chunks) > 0 {
		c := p.chunks[0]
		if first.records > 0 && !fits(first.bytes+int64(c.size), first.records+int64(c.records)) {
			break
		}
		first.addChunk(c)
		p.chunks[0] = chunk{}
		p.chunks = p.chunks[1:]
	}
	p.bytes -= first.bytes
	p.records -= first.records
	return first
}

// Records calls f with each row, and releases it.
func (p *Partition) Records(f func(Record) bool) { p.read(false, f) }

// Scan is like Records, but the rows can be read again, in the same order.
func (p *Partition) Scan(f func(Record) bool) { p.read(true, f) }

func (p *Partition) read(keepsChunks bool, f func(Record) bool) {
	r := listReader{memory: p.memory, chunks: p.chunks, keepsChunks: keepsChunks}
	for r.next() {
		if !f(r.Record) {
			return
		}
	}
}
