package dofn

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/keywindows"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// A KeyedSpec describes a user's DoFn with state and timers.
type KeyedSpec[K comparable, V any] struct {
	Hash   func(*K) uint64
	Layout *binding.Layout
	Order  TimeOrder
	// Calls returns the functions that invoke the user's code in one task. The outs argument lists the consumers of each
	// output, and s gives the user's code access to its state cells.
	Calls func(op *engine.Op, outs [][]any, s binding.Scope) KeyedCalls[K, V]
}

// KeyedCalls holds the functions that invoke a user's DoFn. Pointers are valid only during the call. The argument m
// is the default Meta of the call's output.
type KeyedCalls[K comparable, V any] struct {
	Process func(m *model.Meta, e *engine.KeyedElement[K, V]) error
	// ProcessRecord is Process for callers that are not generic. Only a DoFn with a [TimeOrder] needs it.
	ProcessRecord func(m *model.Meta, record any) error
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
	// Sweep returns the effect of an element on all packed rows, or nil if it concerns only its key. All tasks must
	// receive such an element; see [engine.NewBroadcastingSender].
	Sweep func(e *engine.KeyedElement[K, V]) *Sweep
}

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
func NewKeyedExchange[K comparable, V any](s *KeyedSpec[K, V]) *engine.Exchange {
	return &engine.Exchange{
		NewSender:   func(op *engine.Op, port int) any { return engine.NewKeyedSender[K, V](op, port, s.Hash) },
		NewReceiver: func(op *engine.Op, outs [][]any) engine.Receiver { return newKeyedReceiver(s, op, outs) },
		Batches:     [2]any{(*engine.Records[engine.KeyedElement[K, V]])(nil)},
		Layout:      s.Layout,
		Hash:        s.Hash,
	}
}

func newKeyedReceiver[K comparable, V any](s *KeyedSpec[K, V], op *engine.Op, outs [][]any) engine.Receiver {
	g, drop := newKeyedOp(op, s.Layout, s.Order, new(backend.Index[K])), engine.NewDroppedEmitter[K, V](op, outs)
	calls := s.Calls(op, outs, g.frame)
	g.processBatch = func(batch any) { processKeyedRecords(g, batch, calls.Process, calls.Sweep, drop) }
	g.processRecord = calls.ProcessRecord
	g.onReplay, g.packed = calls.Replay, calls.Packed
	if g.packed != nil {
		g.configurePackedRows(calls.PackedType)
	}
	g.setCallbacks(calls.OnTimer, calls.OnExpiry)
	return g
}

// setCallbacks installs the non-generic callbacks. It must be called after the DoFn has registered its
// [engine.Op.OnFlush] hook, which it extends.
//
//go:noinline
func (g *keyedOp) setCallbacks(onTimer, onExpiry func(m *model.Meta, f *KeyedFiring) error) {
	op := g.op
	g.onTimer, g.onExpiry = onTimer, onExpiry
	if g.packed == nil {
		g.configureSingleCell()
	}
	op.AfterFlush(func() {
		if err := g.frame.End(); err != nil { // state was accessed outside a callback
			op.Fail(&model.Meta{}, nil, err)
		}
	})
}

// processKeyedRecords processes the records of a batch. It is the generic part of keyedOp.
func processKeyedRecords[K comparable, V any](g *keyedOp, batch any, process func(m *model.Meta, e *engine.KeyedElement[K, V]) error, sweepOf func(*engine.KeyedElement[K, V]) *Sweep, drop engine.DroppedElementEmitter) {
	keys := g.keys.Keys.(*backend.Index[K])
	rows := batch.(*engine.Records[engine.KeyedElement[K, V]]).Rows
	for i := range rows {
		if g.op.Failed() || g.op.StopsBefore(batch, i) {
			return
		}
		if i%prefetch.BatchLen == 0 && g.shouldPrefetch() {
			g.prefetcher.LoadKeyHashes(batch, i)
			g.prefetch(g.prefetcher.PrefetchKeys(g.keys))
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
			g.op.Counts.CountDropped(&r.Meta)
			g.op.TraceDroppedRecord(r)
			if g.op.NeedsDroppedSample() {
				g.op.RecordDroppedSample(r.Key, r.Value, r.Meta.Timestamp, g.lateWatermark())
			}
			if drop != nil {
				drop(&engine.Record[K, V]{Key: r.Key, At: r.Meta.Timestamp, Part: r.Value}, r.Meta.Window, g.lateWatermark(), model.WindowExpired)
			}
			g.removeIfEmpty(k)
		} else if g.isTimeOrdered {
			g.receiveInTimeOrder(w, r, &r.Value)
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

func newKeyedOp(op *engine.Op, own *binding.Layout, order TimeOrder, keys backend.Keys) *keyedOp {
	layout := own
	if order.Sorting != nil {
		layout = order.Sorting.layout
	}
	w := engine.WindowingOf(op.Node)
	g := &keyedOp{
		op:             op,
		layout:         layout,
		isTimeOrdered:  order.Enabled,
		lifetime:       engine.WindowLifetimeOf(op, w),
		watermark:      model.MinTimestamp,
		now:            model.MinTimestamp,
		freeCellStates: make([][]binding.CellState, len(layout.Specs)),
		maxFreeListLen: keywindows.MaxFreeListLen,
	}
	op.Owner = g
	g.windows.Lists, g.windows.CellsPerWindow = keywindows.NewLists(g, w, false), len(layout.Specs)
	g.keys = backend.OpenSpillable(op.Store(), op.DeclareState("cells", g.newCodec), keys, g, g, keyedEntrySize)
	g.resetWakeupQueues()
	g.keys.BeforeSave = g.prefetch
	for _, spec := range layout.Specs {
		if spec.TTL > 0 {
			g.hasTTL[spec.Clock] = true
		}
	}
	if !slices.ContainsFunc(layout.Specs, func(s *binding.Spec) bool { return s.DiffersWhenDecoded }) {
		g.keys.CompressEarly()
	}
	g.frame = binding.NewFrame(own, (*keyedAccess)(g))
	if order.Sorting != nil {
		g.sorter = newSorter(g, order.Sorting)
	}
	return g
}

// StandaloneKeyedOp is like [engine.StandaloneOp], for the callbacks of a keyed operator. Its [PackedKey] is always key 0.
func StandaloneKeyedOp() *engine.Op {
	op := engine.StandaloneOp()
	op.Owner = &keyedOp{watermark: model.MinTimestamp}
	return op
}
