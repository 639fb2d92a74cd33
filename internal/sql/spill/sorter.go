package spill

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/millrace/millrace/internal/util/flat"
)

// A Sorter is an external merge sort of records by their bytes. No record may be a proper prefix of another.
//
// Each task fills a buffer, sorts it, and stores it as a run. Groups are divided among shards by their hash, so that
// several tasks can merge the runs. A sort with one shard is a total order.
type Sorter struct {
	memory *Memory
	limit  int

	mu      sync.Mutex
	writers []*SortWriter
	finish  sync.Once
	runs    [][]list // by shard
	// longest is the size of the longest record in the runs.
	longest int
}

// NewSorter returns an empty sorter. If limit is positive, it may drop all but that many first records of each group.
func NewSorter(m *Memory, shards, limit int) *Sorter {
	return &Sorter{memory: m, limit: limit, runs: make([][]list, shards)}
}

// A SortWriter adds the records of one task.
type SortWriter struct {
	sorter *Sorter
	// arena has the bytes of each record, followed by the ends of its group and its key. Spare is its replacement.
	arena, spare []byte
	radixSorter
	shards []listWriter
	bound  string
	// prefetched only keeps the compiler from removing the loads of prefetch.
	prefetched byte
}

// trailerBytes is the size of the two ends that follow a record in the arena.
const trailerBytes = 8

// minPrunedRecords keeps a small limit from causing a sort after every few records.
const minPrunedRecords = 512

// NewWriter returns a writer. It need not be closed.
func (s *Sorter) NewWriter() *SortWriter {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &SortWriter{sorter: s, shards: make([]listWriter, len(s.runs))}
	s.writers = append(s.writers, w)
	return w
}

// Add copies a record. The first groupLen bytes of the key are its group.
func (w *SortWriter) Add(key []byte, groupLen int, row string) {
	size := len(key) + len(row)
	w.entries = append(w.entries, entry{start: uint32(len(w.arena)), size: uint32(size)})
	if needed := size + trailerBytes; needed > cap(w.arena)-len(w.arena) { // append would grow it in many small steps
		untilFull := max(int(w.sorter.memory.WorkingBytes())-len(w.arena), 0)
		capacity := len(w.arena) + needed + min(len(w.arena), untilFull)
		w.arena = append(make([]byte, 0, capacity+capacity/16), w.arena...)
	}
	b := append(w.arena, key...)
	b = append(b, row...)
	w.arena = binary.LittleEndian.AppendUint64(b, uint64(len(key))<<32|uint64(groupLen))

	limit := w.sorter.limit
	isFull := int64(len(w.arena)) >= w.sorter.memory.WorkingBytes()
	canRaiseBound := limit > 0 && groupLen == 0 && len(w.entries) >= max(2*limit, minPrunedRecords)
	if !isFull && !canRaiseBound {
		return
	}
	w.sortAndPrune()
	if int64(len(w.arena)) >= w.sorter.memory.WorkingBytes()/2 {
		w.storeRun()
	}
}

// Bound returns the row of a record that no record within the limit follows, or "". It is set only without groups.
func (w *SortWriter) Bound() string { return w.bound }

func (w *SortWriter) record(e entry) Record {
	b := w.arena[e.start:]
	ends := binary.LittleEndian.Uint64(b[e.size:])
	return Record{Data: unsafe.String(unsafe.SliceData(b), e.size), groupEnd: int(uint32(ends)), keyEnd: int(ends >> 32)}
}

// sortAndPrune sorts the buffer, and drops the records beyond the limit of their group.
func (w *SortWriter) sortAndPrune() {
	w.sort(w.arena)
	limit := w.sorter.limit
	if limit == 0 {
		return
	}

	kept := w.entries[:0]
	w.spare = w.spare[:0]
	group := ""
	rank := 0
	for _, e := range w.entries {
		r := w.record(e)
		if r.Group() != group {
			group = r.Group()
			rank = 0
		}
		rank++
		if rank > limit {
			continue
		}
		if rank == limit && group == "" {
			w.bound = strings.Clone(r.Row())
		}
		kept = append(kept, entry{start: uint32(len(w.spare)), size: e.size})
		w.spare = append(w.spare, w.arena[e.start:][:e.size+trailerBytes]...)
	}
	w.entries = kept
	w.arena, w.spare = w.spare, w.arena
}

// prefetchLen is the number of records whose cache misses overlap.
const prefetchLen = 32

// prefetch reads both ends of the first records, which are scattered over the arena once they are sorted.
func (w *SortWriter) prefetch(entries []entry) {
	for _, e := range entries[:min(len(entries), prefetchLen)] {
		w.prefetched += w.arena[e.start] + w.arena[e.start+e.size]
	}
}

// storeRun moves the sorted buffer to a new run of each shard.
func (w *SortWriter) storeRun() {
	s := w.sorter
	shard := &w.shards[0]
	group := ""
	longest := 0
	for i, e := range w.entries {
		longest = max(longest, int(e.size))
		if i%prefetchLen == 0 {
			w.prefetch(w.entries[i:])
		}
		r := w.record(e)
		if r.Group() != group {
			group = r.Group()
			shard = &w.shards[flat.Hash(group)%uint64(len(w.shards))]
		}
		shard.add(s.memory, group, r.Key(), r.Row())
	}
	w.entries = w.entries[:0]
	w.arena = w.arena[:0]

	for i := range w.shards {
		w.shards[i].flush(s.memory)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, longest)
	for i := range w.shards {
		s.runs[i] = append(s.runs[i], w.shards[i].list)
		w.shards[i].list = list{}
	}
}

// collect stores the last run of each writer.
func (s *Sorter) collect() {
	for _, w := range s.writers {
		w.sortAndPrune()
		w.storeRun()
		*w = SortWriter{}
	}
}

// minMergeWidth is the number of runs that are merged at once however small the budget is.
const minMergeWidth = 16

// Sorted returns the records of a shard in order. The writers must have finished.
func (s *Sorter) Sorted(shard int) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		s.finish.Do(s.collect)
		runs := s.runs[shard]
		s.runs[shard] = nil

		// A merge holds a chunk of each run, so too many runs are first merged into longer ones. A long record is a chunk.
		largestChunk := int64(max(chunkBytes, s.longest))
		width := int(max(s.memory.budget/16/largestChunk, minMergeWidth))
		for len(runs) > width {
			var longer listWriter
			count := min(width, len(runs)-width+1)
			s.merge(runs[:count], func(r Record) bool {
				longer.add(s.memory, r.Group(), r.Key(), r.Row())
				return true
			})
			longer.flush(s.memory)
			runs = append(runs[count:], longer.list)
		}
		s.merge(runs, yield)
	}
}

func (s *Sorter) merge(runs []list, yield func(Record) bool) {
	var heap runHeap
	for _, run := range runs {
		r := &listReader{memory: s.memory, chunks: run.chunks}
		if r.next() {
			heap = append(heap, r)
		}
	}
	for i := range slices.Backward(heap) {
		heap.siftDown(i)
	}

	for len(heap) > 0 && yield(heap[0].Record) {
		if !heap[0].next() {
			heap[0] = heap[len(heap)-1]
			heap = heap[:len(heap)-1]
		}
		heap.siftDown(0)
	}
}

// A runHeap has the run with the smallest next record at its top.
type runHeap []*listReader

func (h runHeap) siftDown(i int) {
	for child := 2*i + 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && h[child+1].Data < h[child].Data {
			child++
		}
		if h[i].Data <= h[child].Data {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}
