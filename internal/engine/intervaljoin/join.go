package intervaljoin

import (
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/slicepool"
	"github.com/millrace/millrace/model"
)

// An IntervalJoinSpec describes an interval join. The join pairs elements a and b that have the same key if b's
// timestamp lies in [t-Before, t+After], where t is a's timestamp.
type IntervalJoinSpec[K comparable, A, B, O any] struct {
	Hash          func(*K) uint64
	Before, After time.Duration
	Pair          func(K, A, B) O
}

// NewIntervalJoin returns the exchange that s describes.
func NewIntervalJoin[K comparable, A, B, O any](s *IntervalJoinSpec[K, A, B, O]) *engine.Exchange {
	return engine.NewTwoInputExchange[K, A, B](s.Hash, func(op *engine.Op, outs [][]any) engine.Receiver { return newIntervalJoinReceiver(s, op, outs) })
}

func newIntervalJoinReceiver[K comparable, A, B, O any](s *IntervalJoinSpec[K, A, B, O], op *engine.Op, outs [][]any) engine.Receiver {
	j := &intervalJoin{op: op, watermark: model.MinTimestamp}
	leftChunks, rightChunks := new(slicepool.Pool[stamped[A]]), new(slicepool.Pool[stamped[B]])
	j.sides[0] = newIntervalJoinSide(op, "left", s.After, sliceLength(s.Before, s.After), listValueKind[A](), sliceTableFactory[K](leftChunks))
	j.sides[1] = newIntervalJoinSide(op, "right", s.Before, sliceLength(s.Before, s.After), listValueKind[B](), sliceTableFactory[K](rightChunks))
	next := engine.Tee[O](outs[0])
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var row model.KV[K, A] // the current left element, for error messages
	var out O
	pair := func(at model.Timestamp, k *K, a *A, b *B) {
		meta.Timestamp = at
		row.Key, row.Value = *k, *a
		op.Enter(&meta, &row)
		out = s.Pair(*k, *a, *b)
		next(&meta, &out)
	}
	j.batchHandlers[0] = intervalJoinBatchHandler(j, 0, leftChunks, engine.NewDroppedEmitter[K, A](op, outs), pair)
	j.batchHandlers[1] = intervalJoinBatchHandler(j, 1, rightChunks, engine.NewDroppedEmitter[K, B](op, outs), func(at model.Timestamp, k *K, b *B, a *A) { pair(at, k, a, b) })
	return j
}

// sliceLength returns the length of new time slices. The length is normally half the join interval, so that a lookup
// scans few elements outside the interval. A greater length is used if the interval is short but lies far from the
// element's timestamp, to keep the number of slices small.
func sliceLength(before, after time.Duration) time.Duration {
	return max(before/2+after/2, before/64, after/64, minSliceLength)
}

// A stampedList holds a key's elements in one time slice, sorted by timestamp. Most keys have only one element, so the
// first element is stored inline. Further elements are stored in chunks in the Runs field, so that an out-of-order
// insertion moves few elements. After the elements are spilled to disk, the list is empty and First.At is
// [backend.Never].
type stampedList[T any] struct {
	First stamped[T]
	Runs  [][]stamped[T]
}

type stamped[T any] struct {
	At    model.Timestamp
	Value T
}

// maxChunkLen is the maximum number of elements in a chunk of a stampedList.
const maxChunkLen = slicepool.MaxCap

// add inserts an element after those with the same timestamp. The known argument is true if the list is already
// initialized.
func (l *stampedList[T]) add(e stamped[T], known bool, chunks *slicepool.Pool[stamped[T]]) {
	switch {
	case !known || l.First.At == backend.Never:
		l.reset(chunks)
		l.First = e
		return
	case e.At < l.First.At:
		l.First, e = e, l.First
		l.insert(0, 0, e, chunks)
		return
	}
	r, i := l.insertPosition(e.At)
	l.insert(r, i, e, chunks)
}

// reset empties the list, and adds its chunks to the pool.
func (l *stampedList[T]) reset(chunks *slicepool.Pool[stamped[T]]) {
	l.First = stamped[T]{At: backend.Never}
	for _, chunk := range l.Runs {
		chunks.Put(chunk)
	}
	clear(l.Runs)
	if l.Runs = l.Runs[:0]; cap(l.Runs) > 1 {
		l.Runs = nil
	}
}

// insertPosition returns the chunk and index at which to insert an element with the given timestamp.
func (l *stampedList[T]) insertPosition(at model.Timestamp) (r, i int) {
	if r = len(l.Runs) - 1; r < 0 {
		return 0, 0
	}
	if l.Runs[r][0].At > at {
		r = max(l.searchChunk(at+1)-1, 0)
	}
	chunk := l.Runs[r]
	end := len(chunk)
	if chunk[end-1].At <= at {
		return r, end
	}
	for i < end {
		if mid := (i + end) >> 1; chunk[mid].At <= at {
			i = mid + 1
		} else {
			end = mid
		}
	}
	return r, i
}

// insert inserts an element into chunk r, splitting the chunk if it is full.
func (l *stampedList[T]) insert(r, i int, e stamped[T], chunks *slicepool.Pool[stamped[T]]) {
	if len(l.Runs) == 0 {
		l.Runs = append(l.Runs, chunks.Get(2))
	}
	if chunk := l.Runs[r]; len(chunk) >= maxChunkLen {
		half := maxChunkLen / 2
		if i == len(chunk) { // keep chunks full when elements arrive in order
			half = i
		}
		l.Runs = slices.Insert(l.Runs, r+1, append(chunks.Get(maxChunkLen), chunk[half:]...))
		clear(chunk[half:])
		if l.Runs[r] = chunk[:half]; i >= half {
			r, i = r+1, i-half
		}
	} else if n := len(chunk); n == cap(chunk) { // grow quickly: a key with several elements tends to get many more
		l.Runs[r] = chunks.Grow(chunk, min(4*n, maxChunkLen))
	}
	chunk := &l.Runs[r]
	if *chunk = append(*chunk, e); i < len(*chunk)-1 {
		copy((*chunk)[i+1:], (*chunk)[i:])
		(*chunk)[i] = e
	}
}

// searchChunk returns the index of the first chunk that starts at or after the given timestamp.
func (l *stampedList[T]) searchChunk(from model.Timestamp) int {
	lo, hi := 0, len(l.Runs)
	for lo < hi {
		if mid := (lo + hi) / 2; l.Runs[mid][0].At < from {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// forEachInRange calls the given function for each element whose timestamp lies in [from, to].
func (l *stampedList[T]) forEachInRange(from, to model.Timestamp, visit func(*stamped[T])) {
	if from <= l.First.At && l.First.At <= to {
		visit(&l.First)
	}
	for r := max(l.searchChunk(from)-1, 0); r < len(l.Runs) && l.Runs[r][0].At <= to; r++ {
		for i := range l.Runs[r] {
			if e := &l.Runs[r][i]; from <= e.At && e.At <= to {
				visit(e)
			}
		}
	}
}

// listValueKind describes the per-key element lists of one join input to the state backend.
func listValueKind[T any]() backend.ValueKind {
	return backend.ValueKind{Type: reflect.TypeFor[stampedList[T]](), Appends: true, Len: func(lists backend.Values, k backend.Entry) int {
		switch l := lists.(*backend.Slab[stampedList[T]]).At(k); {
		case l.First.At == backend.Never:
			return 0
		case len(l.Runs) == 0:
			return 1
		default:
			return 1 + len(l.Runs[0]) + (len(l.Runs)-1)*maxChunkLen
		}
	}}
}

// sliceTableFactory returns a function that creates the keys and values of one time slice.
func sliceTableFactory[K comparable, T any](chunks *slicepool.Pool[stamped[T]]) func() (backend.Keys, backend.Values) {
	ops := &backend.AccumulatorOps[stampedList[T]]{
		Reuses: true,
		Init:   func(l *stampedList[T]) { l.reset(chunks) },
		Merge: func(into, from *stampedList[T]) {
			into.add(from.First, true, chunks)
			for _, chunk := range from.Runs {
				for _, e := range chunk {
					into.add(e, true, chunks)
				}
			}
		},
	}
	return func() (backend.Keys, backend.Values) { return new(backend.Index[K]), backend.NewSlab(ops) }
}

// intervalJoinBatchHandler returns the function that processes one side's batches. It calls pair for each element of the
// other side that lies within the join interval.
//
// It must not be inlined, because the compiler does not inline calls within the resulting copy of the closure.
//
//go:noinline
func intervalJoinBatchHandler[K comparable, T, U any](j *intervalJoin, side int, chunks *slicepool.Pool[stamped[T]], drop engine.DroppedElementEmitter, pair func(at model.Timestamp, k *K, v *T, u *U)) func(batch any) {
	own, other := &j.sides[side], &j.sides[1-side]
	var r *engine.Record[K, T]
	emitMatch := func(e *stamped[U]) { pair(max(r.At, e.At), &r.Key, &r.Part, &e.Value) }
	own.prefetchChunks = func(values backend.Values, entries []backend.Entry) (checksum int) {
		lists := values.(*backend.Slab[stampedList[T]])
		for _, k := range entries {
			if chunkList := lists.At(k).Runs; len(chunkList) > 0 && len(chunkList[0]) > 0 {
				checksum += int(chunkList[0][0].At)
			}
		}
		return checksum
	}
	return func(batch any) {
		rows := batch.(*engine.Records[engine.Record[K, T]]).Rows
		for i := range rows {
			if j.op.Failed() {
				return
			}
			r = &rows[i]
			from, to := r.At.Add(-other.maxMatchOffset), r.At.Add(own.maxMatchOffset)
			if i%prefetch.BatchLen == 0 {
				j.prefetcher.LoadKeyHashes(batch, i)
				j.prefetcher.CollectNonResidentKeys(own.lastUsedSlice)
				other.prefetch(&j.prefetcher, from, to)
				own.prefetch(&j.prefetcher, r.At, r.At)
			}
			if r.At < j.watermark {
				j.dropLate(r, drop)
				continue
			}
			j.op.Counts.OnTime++
			for l := range other.slicesByLength {
				for _, t := range other.slicesByLength[l].slicesFrom(from) {
					if t.Window().Start > to {
						break
					}
					lists := t.Values
					k, found := t.Keys.(*backend.Index[K]).Find(r.Hash, &r.Key)
					if !found && t.HasSpilledKeys() {
						lists, k, found = t.Fetch(r.Hash, &r.Key)
					}
					if !found {
						continue
					}
					if earlier := t.LoadValueChunks(lists, k); earlier != nil {
						earlier.(*backend.Slab[stampedList[U]]).At(0).forEachInRange(from, to, emitMatch)
					}
					lists.(*backend.Slab[stampedList[U]]).At(k).forEachInRange(from, to, emitMatch)
				}
			}
			if t := own.sliceFor(r.At, j.watermark); t != nil {
				k, isNew := t.Keys.(*backend.Index[K]).FindOrInsert(r.Hash, &r.Key)
				known, due := t.PrepareForUpdate(k, isNew), own.slices.ShouldSampleSize()
				if due {
					t.MeasureBeforeAdd(k, known)
				}
				t.Values.(*backend.Slab[stampedList[T]]).At(k).add(stamped[T]{r.At, r.Part}, known, chunks)
				if due {
					t.MeasureAfterAdd(k)
					j.evictExcess()
				}
			}
		}
	}
}

// intervalJoin is the Receiver of an IntervalJoinSpec. It stores each side's elements by event-time slice and drops a slice
// once none of its elements can match. This needs no per-key timers and deletes a whole slice from the saved state
// at once, at the cost of retaining elements for up to one extra slice length.
type intervalJoin struct {
	op            *engine.Op
	watermark     model.Timestamp
	sides         [2]intervalJoinSide
	batchHandlers [2]func(batch any) // by port
	prefetcher    prefetch.Prefetcher
}

// minSliceLength is the minimum slice length, which limits the number of slices.
const minSliceLength = time.Second

type intervalJoinSide struct {
	// maxMatchOffset is the maximum amount by which the timestamp of a match may exceed the timestamp of an element on
	// this side. It is negative if all matches precede the element.
	maxMatchOffset time.Duration
	newSliceLength time.Duration // length of new time slices, while fewer than maxSlices slices have this length
	slices         *backend.Windows
	// slicesByLength groups the time slices by length. A slice can be longer than newSliceLength if the watermark lags
	// far behind the elements, as when reading a file, or if an earlier pipeline version created the slice.
	slicesByLength []equalLengthSlices
	lastUsedSlice  *backend.Table // the slice that was used last, or nil
	// prefetchChunks prefetches the first chunk of each of the given lists.
	prefetchChunks func(lists backend.Values, entries []backend.Entry) (seen int)
}

type equalLengthSlices struct {
	sliceLength    time.Duration
	open           []*backend.Table
	lastFoundIndex int // index in open that the last search returned; the next search tries it first
}

const (
	// maxSlices is the maximum number of slices of one length. Once it is reached, new slices are longer.
	maxSlices         = 256
	sliceGrowthFactor = 8
	// maxSliceLength is the maximum duration of a time slice. Once slices reach this duration, the maxSlices limit no
	// longer applies.
	maxSliceLength = 100 * 365 * 24 * time.Hour
)

func newIntervalJoinSide(op *engine.Op, name string, maxMatchOffset, size time.Duration, kind backend.ValueKind, table func() (backend.Keys, backend.Values)) intervalJoinSide {
	tables := backend.OpenSpillableWindows(op.Store(), op.DeclareState(name, backend.PlainCodec(kind.Type)), table, kind)
	tables.Reuses = true
	return intervalJoinSide{maxMatchOffset: maxMatchOffset, newSliceLength: size, slices: tables}
}

// slicesFrom returns the time slices that may hold elements at or after the given timestamp.
func (s *equalLengthSlices) slicesFrom(from model.Timestamp) []*backend.Table {
	from = min(from, model.MaxTimestamp-1) // the last slice also holds the elements at MaxTimestamp
	if i := s.lastFoundIndex; i < len(s.open) && s.open[i].Window().Contains(from) {
		return s.open[i:]
	}
	lo, hi := 0, len(s.open)
	for lo < hi {
		if mid := (lo + hi) / 2; s.open[mid].Window().End <= from {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	s.lastFoundIndex = lo
	return s.open[lo:]
}

// sliceFor returns the time slice that stores an element. It is nil if nothing can match the element any more.
func (s *intervalJoinSide) sliceFor(at, watermark model.Timestamp) *backend.Table {
	if s.lastUsedSlice != nil && s.lastUsedSlice.Window().Contains(at) {
		return s.lastUsedSlice
	}
	for size := s.newSliceLength; ; size = min(size, maxSliceLength/sliceGrowthFactor) * sliceGrowthFactor {
		w := sliceAt(at, size)
		if s.sliceExpiry(w) <= watermark {
			return nil
		}
		if s.lastUsedSlice = s.slices.Lookup(w); s.lastUsedSlice != nil {
			return s.lastUsedSlice
		}
		if sameLength := s.slicesWithLength(size); len(sameLength.open) < maxSlices || size >= maxSliceLength {
			s.lastUsedSlice, _ = s.slices.Window(w)
			sameLength.add(s.lastUsedSlice)
			return s.lastUsedSlice
		}
	}
}

// sliceAt returns the time slice of the given length that contains the given timestamp.
func sliceAt(at model.Timestamp, length time.Duration) model.Window {
	start, size := model.MinTimestamp, model.Timestamp(length/time.Microsecond)
	if at >= start+size {
		start = at - (at%size+size)%size
	}
	return model.Window{Start: start, End: start.Add(length)}
}

// slicesWithLength returns the slices of the given length.
func (s *intervalJoinSide) slicesWithLength(size time.Duration) *equalLengthSlices {
	for i := range s.slicesByLength {
		if s.slicesByLength[i].sliceLength == size {
			return &s.slicesByLength[i]
		}
	}
	s.slicesByLength = append(s.slicesByLength, equalLengthSlices{sliceLength: size})
	return &s.slicesByLength[len(s.slicesByLength)-1]
}

func (s *equalLengthSlices) add(t *backend.Table) {
	i, _ := slices.BinarySearchFunc(s.open, t.Window(), func(t *backend.Table, w model.Window) int { return keywindows.CompareWindowStarts(t.Window(), w) })
	s.open = slices.Insert(s.open, i, t)
}

// sliceExpiry returns the watermark at which time slice w is dropped.
func (s *intervalJoinSide) sliceExpiry(w model.Window) model.Timestamp {
	return min(w.End.Add(s.maxMatchOffset), model.EndOfGlobalWindow)
}

// nextExpiry returns the watermark at which the next time slice is dropped.
func (s *intervalJoinSide) nextExpiry() model.Timestamp {
	at := model.MaxTimestamp
	for i := range s.slicesByLength {
		if open := s.slicesByLength[i].open; len(open) > 0 {
			at = min(at, s.sliceExpiry(open[0].Window()))
		}
	}
	return at
}

func (s *intervalJoinSide) dropExpiredSlices(watermark model.Timestamp) {
	for i := range s.slicesByLength {
		open := s.slicesByLength[i].open
		n := 0
		for ; n < len(open) && s.sliceExpiry(open[n].Window()) <= watermark; n++ {
			s.slices.Drop(open[n].Window())
			s.lastUsedSlice = nil
		}
		s.slicesByLength[i].open = slices.Delete(open, 0, n)
	}
}

// Receive implements [engine.Receiver].
func (j *intervalJoin) Receive(port int, batch any) {
	j.batchHandlers[port](batch)
	j.evictExcess() // looking up matches loads spilled keys, even if the element itself is not stored
	j.op.PreloadSpilledState()
}

// dropLate drops a record that is behind the watermark.
func (j *intervalJoin) dropLate(row any, drop engine.DroppedElementEmitter) {
	j.op.Counts.Dropped++
	j.op.ReportDroppedRecord(row, j.watermark)
	if drop != nil {
		drop(row, model.GlobalWindow, j.watermark, model.TooLate)
	}
}

// evictExcess evicts state that exceeds the memory budget. It is called between elements.
func (j *intervalJoin) evictExcess() { j.op.EvictWindows() }

// Advance implements [engine.Receiver].
func (j *intervalJoin) Advance(_ int, watermark model.Timestamp) {
	j.watermark = watermark
	for i := range j.sides {
		j.sides[i].dropExpiredSlices(watermark)
	}
	j.evictExcess() // reclaims the compressed entries of the dropped slices
	j.op.PreloadSpilledState()
}

// NextWatermark implements [engine.Receiver].
func (j *intervalJoin) NextWatermark() model.Timestamp {
	return min(j.sides[0].nextExpiry(), j.sides[1].nextExpiry())
}

// AdvanceProcessingTime implements [engine.Receiver].
func (*intervalJoin) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [engine.Receiver].
func (*intervalJoin) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }

// Hold implements [engine.Receiver]. Pairs are emitted at once, so there is nothing to wait for.
func (*intervalJoin) Hold() model.Timestamp { return model.MaxTimestamp }

// rebuildAfterRestore rebuilds the slice lists from the loaded state.
func (j *intervalJoin) rebuildAfterRestore(watermark, _ model.Timestamp) {
	j.watermark = watermark
	for i := range j.sides {
		s := &j.sides[i]
		s.slices.EachCheckpointed(func(w model.Window) { s.slicesWithLength(w.End.Sub(w.Start)).add(s.slices.Lookup(w)) })
	}
}

// prefetch loads upcoming keys and their element lists into the CPU caches, for the time slices that overlap [from,
// to]. The prefetcher l holds the hashes of the keys.
func (s *intervalJoinSide) prefetch(l *prefetch.Prefetcher, from, to model.Timestamp) {
	for i := range s.slicesByLength {
		for _, t := range s.slicesByLength[i].slicesFrom(from) {
			if t.Window().Start > to {
				break
			}
			if t.HasSpilledKeys() {
				l.Checksum = t.PrefetchStored(l.NonResident)
			}
			if t.Len() > prefetch.KeysFittingCPUCache/8 { // a lower threshold, because several time slices share the CPU caches and their lists are large
				entries := l.PrefetchKeys(t)
				l.Checksum = backend.PrefetchSlab(t.Values, entries) + s.prefetchChunks(t.Values, entries)
			}
		}
	}
}

// Hooks implements [engine.Receiver].
func (j *intervalJoin) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:     j.rebuildAfterRestore,
		EvictExcess: j.evictExcess,
	}
}
