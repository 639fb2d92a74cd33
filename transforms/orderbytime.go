package transforms

import (
	"context"

	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/engine/timesort"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// OrderByTime emits the values of each key in timestamp order: PCollection[KV[K, V]] -> PCollection[KV[K, V]].
//
//	ordered := transforms.OrderByTime(positions, nil)
//
// Use it upstream of a [DoKeyed] or [ParDoKeyed] that compares consecutive values or has timeouts. For a
// [CoParDoKeyed], apply it to both inputs.
//
// A value is emitted when the watermark passes its timestamp. The ties function orders values with equal timestamps,
// as for [slices.SortFunc]; if it is nil or returns 0, they keep their arrival order.
//
// A late value is emitted immediately, out of order. Each window is ordered separately. Merging windows and inputs
// with retractions are construction errors.
//
// # Stateful functions
//
// The next stateful function sees the elements and event-time timers of each key and window in one order of time, whether
// the input is live or a backlog. It processes each element as if the watermark stood at the element's timestamp:
//
//   - Timers up to and including that timestamp fire first, including those that other timers set.
//   - A timer that is set for the current time or earlier fires before the next element.
//   - State that expires by event time at or before that timestamp is gone. OnWindowExpiration is the last call.
//
// Stateless transforms may be in between, even if they change the keys. Equal timestamps from different keys then have no
// defined order. The guarantee ends at [WithTimestamps], merging windows, a [Flatten] with an unsorted collection, and any
// stateful transform; apply OrderByTime after those. See docs/guide/state.md.
//
// State: the buffered values, plus a few hundred bytes per key and window that has any at a checkpoint. The values
// of one key are read back from disk together.
func OrderByTime[K comparable, V any](c model.PCollection[model.KV[K, V]], ties func(a, b V) int, opts ...model.Option) model.PCollection[model.KV[K, V]] {
	if err := requireNonMerging(c); err != nil {
		return model.Add1[model.KV[K, V]](c.Pipeline(), model.Definition{Kind: orderByTimeKind, Inputs: inputList(c), Err: err, Options: opts})
	}
	stored := orderByTime[K, V]{&timesort.Ties[V]{Compare: ties}, state.NewOrderedList[V]("waiting"), state.NewEventTimer("passed")}
	out := parDoKeyed(c, orderByTimeKind, model.Traits{KeepsAll: true, KeepsKeys: true, AwaitsTime: true}, stored, opts)
	if added := out.Collection(); added != nil {
		timesort.InstallForOrderByTime[K](added.Producer, stored.ties, dofn.RunKeysAhead)
	}
	return out
}

const orderByTimeKind = "OrderByTime"

// orderByTime is the KeyedDoFn of OrderByTime. It gets only the values that package timesort does not emit from memory.
type orderByTime[K comparable, V any] struct {
	ties          *timesort.Ties[V]
	pendingValues state.OrderedList[V]
	releaseTimer  state.EventTimer // fires when the watermark passes the earliest buffered value
}

func (o orderByTime[K, V]) Cells() []state.Cell { return []state.Cell{o.pendingValues, o.releaseTimer} }

func (o orderByTime[K, V]) Process(_ context.Context, e *Keyed[K, V], _ Output[model.KV[K, V]]) error {
	first, hasPending := o.pendingValues.Earliest(e)
	o.pendingValues.Add(e, e.Timestamp, e.Value)
	if !hasPending || e.Timestamp < first {
		o.resetTimer(e, e.Window, e.Timestamp)
	}
	return nil
}

// resetTimer sets the timer for a value with timestamp at.
func (o orderByTime[K, V]) resetTimer(s state.Scope, w model.Window, at model.Timestamp) {
	switch {
	case at+1 < state.Expiry(s):
		o.releaseTimer.SetWithOutput(s, at+1, at)
	case w == model.GlobalWindow: // the input has ended, so no other value has this timestamp
		o.releaseTimer.SetWithOutput(s, at, at)
	default: // the value is at the window's last instant, so OnWindowExpiration emits it
		o.releaseTimer.Clear(s)
	}
}

func (o orderByTime[K, V]) OnTimer(_ context.Context, f *Firing[K], out Output[model.KV[K, V]]) error {
	if at, ok := o.pendingValues.Earliest(f); ok {
		o.emit(f, at, out)
	}
	if next, ok := o.pendingValues.Earliest(f); ok {
		o.resetTimer(f, f.Window, next)
	}
	return nil
}

func (o orderByTime[K, V]) OnWindowExpiration(_ context.Context, f *Firing[K], out Output[model.KV[K, V]]) error {
	for {
		at, ok := o.pendingValues.Earliest(f)
		if !ok {
			return nil
		}
		o.emit(f, at, out)
	}
}

// emit emits and removes the values with timestamp at.
func (o orderByTime[K, V]) emit(f *Firing[K], at model.Timestamp, out Output[model.KV[K, V]]) {
	values := make([]V, 0, 4) // small enough to be allocated on the stack
	for _, v := range o.pendingValues.Range(f, at, at+1) {
		values = append(values, v)
	}
	o.pendingValues.ClearRange(f, at, at+1)
	for _, v := range o.ties.Resolve(values) {
		out.EmitAt(at, model.KV[K, V]{Key: f.Key, Value: v})
	}
}
