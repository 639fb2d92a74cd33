package aggregation

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/model"
)

// A liftedCombiner implements combiner lifting: it pre-aggregates elements before the exchange and sends one
// accumulator per key and window (or slice).
//
// Lifting never changes results. Only on-time elements are buffered, and each accumulator is sent before the
// watermark reaches the end of its window. An element that may be late is sent immediately and individually, so late
// panes and drops still apply to single elements.
type liftedCombiner[K comparable, V, A any] struct {
	op   *engine.Op
	out  *engine.ExchangeOutput[engine.Record[K, A]]
	hash func(*K) uint64
	// localHash indexes the buffered keys. It is hash, unless hasLocalHash is set: a function that need not be stable
	// across versions can be faster.
	localHash    func(*K) uint64
	hasLocalHash bool
	adder        valueAdder[V, A]
	addInPlace   func(*A, *V) // used instead of adder.Add, if not nil

	bufferedWindows  []*liftedWindow[K, A] // buffered windows, in order of creation
	current          *liftedWindow[K, A]
	windowCache      [256]*liftedWindow[K, A] // direct-mapped cache of the buffered windows, indexed by windowHash
	accumulatorCount int
	free             []*liftedWindow[K, A]

	// sumBatch is addInt64s if the combiner adds int64 values, so that batches can skip Add.
	sumBatch func([]liftedAccumulator[A], []backend.Entry, []model.KV[K, V])
	// accumulatorFromCount returns the accumulator that results from adding n values. It is set only if the combiner just
	// counts its inputs, in which case a batch can be combined without calling Add.
	accumulatorFromCount func(n int64) A
	integerKeyField      *peek.Field // accessor for a batch's keys, if hashIntegers supports them
	hasSingleKey         bool        // all keys are equal, as in a global combine

	underTrigger *engine.PreAggregator // nil with combiner lifting
}

// A valueAdder is the subset of [model.Combiner] that a liftedCombiner needs.
type valueAdder[V, A any] interface {
	New() A
	Add(A, V) A
}

// An InPlaceCombiner is a [model.Combiner] that also has forms of Add and Merge that modify the first argument. They
// avoid copying a large accumulator several times for each value.
type InPlaceCombiner[V, A any] interface {
	InPlace() (add func(into *A, v *V), merge func(into, from *A))
}

// A Counter is a [model.Combiner] whose int64 accumulator is the number of values, which a liftedCombiner tracks anyway.
type Counter interface{ OnlyCounts() }

// A Summer is a [model.Combiner] whose Add returns the sum of its arguments.
type Summer interface{ OnlySums() }

type liftedWindow[K comparable, A any] struct {
	window       model.Window
	keys         backend.Index[K]
	accumulators []liftedAccumulator[A] // indexed like keys
	latest       []model.Timestamp      // of each accumulator's elements; only under a trigger
}

type liftedAccumulator[A any] struct {
	_   engine.Incomparable
	n   int64
	acc A
}

// maxLiftedAccumulators is the maximum number of accumulators that a liftedCombiner buffers.
const maxLiftedAccumulators = 1 << 16

// newCombineSender returns the Emit for the upstream side of a combine's shuffle. The operations on a liftedCombiner are
// functions instead of methods, to reduce generic instantiations; see [engine.Exchange].
func newCombineSender[K comparable, V, A, O any](s *CombineSpec[K, V, A, O], op *engine.Op, port int) any {
	var sendElement engine.Emit[model.KV[K, V]]
	if !engine.IsLifted(op.Node) {
		sendElement = engine.NewUnliftedSender[K, V](op, port, s.Hash)
		if !preAggregatesUnderTrigger(op, s.Combiner) {
			return sendElement
		}
	}
	l := &liftedCombiner[K, V, A]{op: op, out: engine.NewExchangeOutput[engine.Record[K, A]](op, port), hash: s.Hash, adder: s.Combiner}
	if sendElement != nil {
		l.underTrigger = engine.NewPreAggregator(op)
	}
	l.out.Writer.BeforeWatermark = func(watermark model.Timestamp) { flushLiftedWindows(l, watermark) }
	if _, ok := s.Combiner.(Counter); ok {
		l.accumulatorFromCount, _ = any(identity).(func(int64) A)
	}
	if c, ok := s.Combiner.(InPlaceCombiner[V, A]); ok {
		l.addInPlace, _ = c.InPlace()
	}
	if _, ok := s.Combiner.(Summer); ok {
		l.sumBatch, _ = any(addInt64s[K]).(func([]liftedAccumulator[A], []backend.Entry, []model.KV[K, V]))
	}
	if l.localHash, l.hasLocalHash = any(localStringHash).(func(*K) uint64); !l.hasLocalHash {
		l.localHash = s.Hash
	}
	if s.CodersHash {
		l.integerKeyField = peek.FieldOf(reflect.TypeFor[[]model.KV[K, V]](), "Key")
	}
	l.hasSingleKey = reflect.TypeFor[K]().Size() == 0
	assign := engine.NewWindowAssigner(engine.WindowingOf(op.Node))
	emit := func(m *model.Meta, kv *model.KV[K, V]) {
		p := l.underTrigger
		if p != nil && p.IsBypassed {
			sendElement(m, kv)
			return
		}
		op.Enter(m, kv)
		w, ok := assign.SingleWindow(m)
		if p != nil && (!ok || w.End <= op.Watermark()) { // a late element may fire the trigger
			sendElement(m, kv)
			return
		}
		if ok {
			preAggregateElement(l, w, kv, m.Timestamp)
			return
		}
		ws, err := assign.AssignWindows(op, m)
		if err != nil {
			op.Fail(m, *kv, err)
			return
		}
		for _, w := range ws {
			preAggregateElement(l, w, kv, m.Timestamp)
		}
	}
	var hashes [engine.MaxBatchLen]uint64
	var entries [engine.MaxBatchLen]backend.Entry
	op.OnBatch(func(in *engine.Elements) {
		if p := l.underTrigger; p != nil && p.IsBypassed {
			p.SendElements(in)
			return
		}
		kvs := in.Values.([]model.KV[K, V])[:len(in.Times)]
		for i := 0; i < len(kvs); {
			w, end := assign.WindowSpan(op, in, i)
			if end == i || w.End <= op.Watermark() {
				for end = max(end, i+1); i < end; i++ {
					emit(in.MetaOf(i), &kvs[i])
				}
				continue
			}
			if c := l.current; l.hasSingleKey && c != nil && c.window == w && len(c.accumulators) > 0 {
				acc, adder := c.accumulators[0].acc, l.adder
				for k := i; k < end && l.accumulatorFromCount == nil; k++ {
					in.At = k
					acc = adder.Add(acc, kvs[k].Value)
				}
				c.accumulators[0].acc = acc
				c.accumulators[0].n += int64(end - i)
				if l.underTrigger != nil {
					c.latest[0] = max(c.latest[0], slices.Max(in.Times[i:end]))
				}
			} else {
				preAggregateBatch(l, w, in, kvs[i:end], hashes[:end-i], entries[:end-i])
			}
			i = end
		}
	})
	return engine.Emit[model.KV[K, V]](emit)
}

func identity(n int64) int64 { return n }

// hashIntegers hashes the integer keys of a batch, starting at in.At.
func hashIntegers(hashes []uint64, keys *peek.Field, in *engine.Elements) {
	for i, k := range keys.Copy(hashes, reflect.ValueOf(in.Values), in.At) {
		hashes[i] = splitmix.Hash(k)
	}
}

// preAggregateBatch is preAggregateElement for on-time elements of one window, starting at in.At. Its loops are short
// so that the CPU can overlap the work for several elements.
func preAggregateBatch[K comparable, V, A any](l *liftedCombiner[K, V, A], w model.Window, in *engine.Elements, kvs []model.KV[K, V], hashes []uint64, entries []backend.Entry) {
	c, first := l.current, in.At
	if c == nil || c.window != w {
		c = liftedWindowOf(l, w)
	}
	if l.integerKeyField != nil {
		hashIntegers(hashes, l.integerKeyField, in)
	} else {
		for i := range kvs {
			in.At = first + i
			hashes[i] = l.localHash(&kvs[i].Key)
		}
	}
	backend.FindLikelyEntries(&c.keys, hashes, entries)
	for i, j := range entries {
		if key := &kvs[i].Key; int(j) >= len(c.accumulators) || *c.keys.At(j) != *key {
			in.At = first + i
			isNew := false
			if entries[i], isNew = c.keys.FindOrInsert(hashes[i], key); isNew {
				l.accumulatorCount++
				c.accumulators = append(c.accumulators, liftedAccumulator[A]{acc: l.adder.New()})
			}
		}
	}
	if l.underTrigger != nil {
		c.latest = withLatestTimes(c.latest, entries, in.Times[first:])
	}
	switch accumulators := c.accumulators; {
	case l.accumulatorFromCount != nil:
		for _, j := range entries {
			accumulators[j].n++
		}
	case l.sumBatch != nil:
		l.sumBatch(accumulators, entries, kvs)
	default:
		for i, j := range entries {
			v := &accumulators[j]
			if in.At, v.n = first+i, v.n+1; l.addInPlace != nil {
				l.addInPlace(&v.acc, &kvs[i].Value)
			} else {
				v.acc = l.adder.Add(v.acc, kvs[i].Value)
			}
		}
	}
	if l.accumulatorCount >= maxLiftedAccumulators {
		flushLiftedWindows(l, model.MaxTimestamp)
	}
}

// addInt64s adds the value of kvs[i] to the accumulator entries[i], for each i.
func addInt64s[K comparable](accumulators []liftedAccumulator[int64], entries []backend.Entry, kvs []model.KV[K, int64]) {
	for i, j := range entries {
		v := &accumulators[j]
		v.n, v.acc = v.n+1, v.acc+kvs[i].Value
	}
}

func preAggregateElement[K comparable, V, A any](l *liftedCombiner[K, V, A], w model.Window, kv *model.KV[K, V], at model.Timestamp) {
	if w.End <= l.op.Watermark() {
		hash := l.hash(&kv.Key)
		r := engine.AppendRecordForTask(l.out, l.out.Writer.TaskOf(hash))
		*r = engine.Record[K, A]{Hash: hash, Key: kv.Key, Window: w, N: 1, Part: l.adder.Add(l.adder.New(), kv.Value)}
		return
	}
	c := l.current
	if c == nil || c.window != w {
		c = liftedWindowOf(l, w)
	}
	i, isNew := c.keys.FindOrInsert(l.localHash(&kv.Key), &kv.Key)
	if isNew {
		l.accumulatorCount++
		c.accumulators = append(c.accumulators, liftedAccumulator[A]{acc: l.adder.New()})
	}
	if l.underTrigger != nil {
		c.latest = withLatestTime(c.latest, i, at)
	}
	v := &c.accumulators[i]
	if v.n++; l.addInPlace != nil {
		l.addInPlace(&v.acc, &kv.Value)
	} else {
		v.acc = l.adder.Add(v.acc, kv.Value)
	}
	if l.accumulatorCount >= maxLiftedAccumulators {
		flushLiftedWindows(l, model.MaxTimestamp)
	}
}

// liftedWindowOf returns the buffer for w. If there are many windows, the search may miss an older buffer for w and
// create a second one. That is harmless, because buffers are sent in order of creation and the receiver merges them.
func liftedWindowOf[K comparable, V, A any](l *liftedCombiner[K, V, A], w model.Window) *liftedWindow[K, A] {
	cached := &l.windowCache[windowHash(w)]
	if o := *cached; o != nil && o.window == w {
		l.current = o
		return o
	}
	for i := len(l.bufferedWindows) - 1; i >= max(0, len(l.bufferedWindows)-liftedWindowSearchLimit); i-- {
		if o := l.bufferedWindows[i]; o.window == w {
			l.current, *cached = o, o
			return o
		}
	}
	if len(l.bufferedWindows) >= maxLiftedWindows {
		flushLiftedWindows(l, model.MaxTimestamp)
	}
	var o *liftedWindow[K, A]
	if n := len(l.free); n > 0 {
		o, l.free = l.free[n-1], l.free[:n-1]
	} else {
		o = &liftedWindow[K, A]{}
	}
	o.window = w
	l.bufferedWindows = append(l.bufferedWindows, o)
	l.current, *cached = o, o
	return o
}

func windowHash(w model.Window) uint8 {
	return uint8(uint64(3*w.Start+w.End) * 0x9e3779b97f4a7c15 >> 56)
}

const (
	// maxLiftedWindows is the maximum number of windows that a liftedCombiner buffers.
	maxLiftedWindows = 1024
	// liftedWindowSearchLimit is how many of the newest windows are searched after a cache miss.
	liftedWindowSearchLimit = 16
)

// flushLiftedWindows sends downstream the pre-aggregated accumulators of the windows that end at or before the given
// watermark.
func flushLiftedWindows[K comparable, V, A any](l *liftedCombiner[K, V, A], watermark model.Timestamp) {
	kept := l.bufferedWindows[:0]
	for _, o := range l.bufferedWindows {
		if o.window.End > watermark {
			kept = append(kept, o)
			continue
		}
		for i := range o.accumulators {
			hash, v := o.keys.Hash(backend.Entry(i)), &o.accumulators[i]
			if l.hasLocalHash {
				hash = l.hash(o.keys.At(backend.Entry(i)))
			}
			if l.accumulatorFromCount != nil {
				v.acc = l.accumulatorFromCount(v.n)
			}
			r := engine.AppendRecordForTask(l.out, l.out.Writer.TaskOf(hash))
			r.Hash, r.Key, r.Window, r.N, r.Part = hash, *o.keys.At(backend.Entry(i)), o.window, v.n, v.acc
			if l.underTrigger != nil {
				r.At = o.latest[i]
				l.underTrigger.Combined += v.n
			}
		}
		o.latest = o.latest[:0]
		l.accumulatorCount -= len(o.accumulators)
		clear(o.accumulators)
		o.accumulators = o.accumulators[:0]
		if !o.keys.Clear() {
			o.accumulators = nil
		}
		o.window = model.Window{} // invalidates the entry in l.windowCache
		l.free = append(l.free, o)
	}
	clear(l.bufferedWindows[len(kept):])
	l.bufferedWindows = kept
	l.current = nil
}
