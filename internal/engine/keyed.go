package engine

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// A KeyedSpec describes a user's DoFn with state and timers.
type KeyedSpec[K comparable, V any] struct {
	Hash   func(*K) uint64
	Layout *binding.Layout
	// IsSweep, if set, selects the elements that go to all tasks, whatever their key, and there to KeyedCalls.Sweep.
	IsSweep func(*V) bool
	// Calls returns the functions that invoke the user's code in one task. The outs argument lists the consumers of each
	// output, and s gives the user's code access to its state cells.
	Calls func(op *Op, outs [][]any, s binding.Scope) KeyedCalls[K, V]
}

// KeyedCalls holds the functions that invoke a user's DoFn. Pointers are valid only during the call. The argument m
// is the default Meta of the call's output.
type KeyedCalls[K comparable, V any] struct {
	Process func(m *model.Meta, e *KeyedElement[K, V]) error
	// OnTimer is nil if the DoFn has no timers.
	OnTimer func(m *model.Meta, f *KeyedFiring) error
	// OnExpiry is nil if the DoFn has no OnWindowExpiration.
	OnExpiry func(m *model.Meta, f *KeyedFiring) error
	// Replay emits the current rows of a key without changing state, and reports whether the current code would compute
	// other rows. It is nil unless the transform has the trait Replays.
	Replay func(m *model.Meta, f *KeyedFiring) (outdated bool)
	// Packed is nil unless the transform keeps its rows outside its state cell.
	Packed PackedRows
	// PackedType, if not nil, is the type that Packed has for each key.
	PackedType reflect.Type
	// Sweep returns the effect of an element on all packed rows, or nil if it concerns only its key. It is set with IsSweep.
	Sweep func(e *KeyedElement[K, V]) *Sweep
}

// A KeyedElement is an element and its key, as delivered to the task that owns the key.
type KeyedElement[K comparable, V any] struct {
	_     incomparable
	Hash  uint64
	Key   K
	Meta  model.Meta // has exactly one window
	Value V
}

//go:noinline
func (e *KeyedElement[K, V]) keyAndValue() (key, part any) { return e.Key, model.KVOf(e.Key, e.Value) }

// A KeyedFiring describes a timer firing or a window expiration.
type KeyedFiring struct {
	Timer  string // timer name; "" for a window expiration
	Tag    string
	At     model.Timestamp
	keys   backend.Keys
	k      backend.Entry
	expiry bool
	replay bool
}

// FiringKey returns the key of a KeyedFiring. K must be the key's type.
func FiringKey[K comparable](f *KeyedFiring) K { return *f.keys.Key(f.k).(*K) }

// AnyKey returns the key.
func (f KeyedFiring) AnyKey() any { return backend.KeyOf(f.keys, f.k) }

func (f KeyedFiring) String() string {
	switch {
	case f.replay:
		return "the stored rows"
	case f.expiry:
		return "the expiry of the window"
	case f.Tag != "":
		return fmt.Sprintf("the timer %q, tag %q, at %v", f.Timer, f.Tag, f.At)
	}
	return fmt.Sprintf("the timer %q at %v", f.Timer, f.At)
}

// NewKeyedExchange returns the exchange that s describes.
//
//go:noinline
func NewKeyedExchange[K comparable, V any](s *KeyedSpec[K, V]) *Exchange {
	return &Exchange{
		sender:   func(op *Op, port int) any { return newKeyedSender[K, V](op, port, s.Hash, s.IsSweep) },
		receiver: func(op *Op, outs [][]any) Receiver { return newKeyedReceiver(s, op, outs) },
		batches:  [2]any{(*Records[KeyedElement[K, V]])(nil)},
		layout:   s.Layout,
		hash:     s.Hash,
	}
}

// newKeyedSender sends an element once for each of its windows, since state is kept by window.
//
//go:noinline
func newKeyedSender[K comparable, V any](op *Op, port int, hash func(*K) uint64, isSweep func(*V) bool) any {
	out := newExchangeOutput[KeyedElement[K, V]](op, port)
	return ExplodeWindows(op, op.Node.Inputs[port].Windowing, Emit[model.KV[K, V]](func(m *model.Meta, kv *model.KV[K, V]) {
		h := hash(&kv.Key)
		if isSweep != nil && isSweep(&kv.Value) {
			for task := range out.batches {
				r := appendRecordForTask(out, task)
				r.Hash, r.Key, r.Meta, r.Value = h, kv.Key, *m, kv.Value
			}
			return
		}
		r := appendRecordForTask(out, out.writer.taskOf(h))
		r.Hash, r.Key, r.Meta, r.Value = h, kv.Key, *m, kv.Value
	}))
}

func newKeyedReceiver[K comparable, V any](s *KeyedSpec[K, V], op *Op, outs [][]any) Receiver {
	g, drop := newKeyedOp(op, s.Layout, new(backend.Index[K])), newDroppedEmitter[K, V](op, outs)
	calls := s.Calls(op, outs, g.frame)
	g.processBatch = func(batch any) { processKeyedRecords(g, batch, calls.Process, calls.Sweep, drop) }
	g.onReplay, g.packed = calls.Replay, calls.Packed
	if g.packed != nil {
		g.configurePackedRows(calls.PackedType)
	}
	g.setCallbacks(calls.OnTimer, calls.OnExpiry)
	return g
}

// setCallbacks installs the non-generic callbacks. It must be called after the DoFn has registered its
// [Op.OnFlush] hook, which it wraps.
//
//go:noinline
func (g *keyedOp) setCallbacks(onTimer, onExpiry func(m *model.Meta, f *KeyedFiring) error) {
	op := g.op
	g.onTimer, g.onExpiry = onTimer, onExpiry
	flush := op.onFlush
	op.OnFlush(func() {
		if flush != nil {
			flush()
		}
		if err := g.frame.End(); err != nil { // state was accessed outside a callback
			op.Fail(&model.Meta{}, nil, err)
		}
	})
}

// processKeyedRecords processes the records of a batch. It is the generic part of keyedOp.
func processKeyedRecords[K comparable, V any](g *keyedOp, batch any, process func(m *model.Meta, e *KeyedElement[K, V]) error, sweepOf func(*KeyedElement[K, V]) *Sweep, drop droppedElementEmitter) {
	keys := g.keys.Keys.(*backend.Index[K])
	rows := batch.(*Records[KeyedElement[K, V]]).Rows
	for i := range rows {
		if g.op.Failed() || g.op.task.stopsBefore(batch, i) {
			return
		}
		if i%prefetchKeys == 0 && g.shouldPrefetch() {
			g.prefetcher.loadKeyHashes(batch, i)
			g.prefetch(g.prefetcher.prefetchKeys(g.keys))
		}
		r := &rows[i]
		if g.sides != nil && g.sides.bufferIfNotReady(&r.Meta, r.Hash, r) {
			continue
		}
		g.call.meta = r.Meta
		g.op.Enter(&g.call.meta, r)
		if sweepOf != nil && g.trySweep(sweepOf(r)) {
			continue
		}
		k, isNew := keys.FindOrInsert(r.Hash, &r.Key)
		g.call.k = k
		g.keys.PrepareForUpdate(k, isNew)
		var w *keyedWindow
		if g.packed == nil {
			w = g.beginElement(&r.Meta)
		}
		if g.op.Failed() { // the WindowFn returned an invalid merge
			return
		}
		if w == nil && (g.packed == nil || !g.admitToPackedKey()) {
			g.op.Counts.countDropped(&r.Meta)
			g.op.task.traceDropped(r)
			if g.op.NeedsDroppedSample() {
				g.op.RecordDroppedSample(r.Key, r.Value, r.Meta.Timestamp, g.lateWatermark())
			}
			if drop != nil {
				drop(&Record[K, V]{Key: r.Key, At: r.Meta.Timestamp, Part: r.Value}, r.Meta.Window, g.lateWatermark(), model.WindowExpired)
			}
			g.removeIfEmpty(k)
		} else {
			err := process(&g.call.meta, r)
			if misuse := g.frame.End(); err == nil {
				err = misuse
			}
			if err != nil {
				g.op.Fail(&g.call.meta, r, err)
				return
			}
			if w == nil {
				g.removeOrSchedulePackedKey(k)
			} else {
				g.fireDueTimers(w)
				g.storeOrRemoveWindow(w)
			}
		}
		g.evictExcess()
	}
}

func newKeyedOp(op *Op, layout *binding.Layout, keys backend.Keys) *keyedOp {
	w := windowingOf(op.Node)
	g := &keyedOp{
		op:             op,
		layout:         layout,
		lifetime:       windowLifetimeOf(op, w),
		watermark:      model.MinTimestamp,
		now:            model.MinTimestamp,
		freeCellStates: make([][]binding.CellState, len(layout.Specs)),
	}
	op.keyed = g
	g.windows.windowLists, g.windows.cellsPerWindow = newWindowLists(g, w, false), len(layout.Specs)
	g.keys = backend.OpenSpillable(op.store(), op.declareState("cells", g.newCodec), keys, g, g, keyedEntrySize)
	g.wakeupQueues[0].heapLimit, g.wakeupQueues[1].heapLimit = maxHeapLen, maxHeapLen
	g.keys.BeforeSave = g.prefetch
	for _, spec := range layout.Specs {
		if spec.TTL > 0 {
			g.hasTTL[spec.Clock] = true
		}
	}
	g.frame = binding.NewFrame(layout, (*keyedAccess)(g))
	return g
}
