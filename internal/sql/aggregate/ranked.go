package aggregate

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// This file lets a percentile or the mode have more values than fit in memory. The caller regularly drains the values
// from the slots, and sorts them externally. A Reducer then gives each slot one or two values that have the same result.

// A ranking describes a call whose result takes one pass over its sorted values.
type ranking struct {
	order value.Order
	// firstNeeded returns the position among n values of the first that the result depends on. It may also depend on
	// the next one. It is nil for the mode.
	firstNeeded func(n int64) int64
}

// canDrain is false with DISTINCT, because the slot then needs its values to count them.
func (c *boundCall) canDrain() bool { return c.ranking != nil && c.counted && !c.distinct }

// CanDrain reports whether any call supports [BatchCombiner.Drain].
func (c *BatchCombiner) CanDrain() bool { return slices.ContainsFunc(c.calls, (*boundCall).canDrain) }

// Drainable returns the number of values that Drain would remove from the slots of one group.
func (c *BatchCombiner) Drainable(slots []Slot) (values int) {
	for i, call := range c.calls {
		if m := slots[i].More; m != nil && call.canDrain() {
			values += len(m.Words) + len(m.Texts)
		}
	}
	return values
}

// Drain removes the values of percentiles and modes from the slots of all groups. It passes each to the function, with
// the index of its slot, its sort key, and a row for [Reducer.Add]. Those are valid only during the call.
func (c *BatchCombiner) Drain(slots []Slot, emit func(slot int, key []byte, row value.Row)) {
	var key, row []byte
	for i := range slots {
		call := c.calls[i%len(c.calls)]
		if !call.canDrain() {
			continue
		}
		for _, o := range call.values(&slots[i]) {
			key = call.appendExactKey(key[:0], o.Value)
			row = value.StartRow(row[:0], 2)
			row = value.Set(row, 0, 0, call.arg.Type.Kind, o.Value)
			row = value.Set(row, 0, 1, value.BigInt, value.Value{N: o.times})
			emit(i, key, value.Row(value.View(row)))
		}
		slots[i].More = nil
	}
}

// appendExactKey appends a sort key with the order of [Call.compareExactly].
func (c *Call) appendExactKey(key []byte, v value.Value) []byte {
	key = c.ranking.order.AppendKey(key, v)
	if c.arg.Type.Kind.IsNormal() {
		return key
	}
	descending := value.Order{Type: value.BigInt.Type(), Desc: true}
	key = descending.AppendKey(key, value.Value{N: int64(v.Aux)})
	key = descending.AppendKey(key, value.Value{N: v.N})
	text := value.Order{Type: value.Text.Type()}
	return text.AppendKey(key, value.Value{S: v.S})
}

// A Reducer receives all values that were drained from one slot, in the order of their keys.
type Reducer struct {
	call *boundCall
	slot *Slot
	mode modeFinder
	// seen counts the values so far. For a percentile, first is the position of the first needed one, and needed has the
	// values at that position and the next.
	seen, first int64
	needed      [2]value.Value
}

// NewReducer returns the reducer of a slot that has been drained after its last row.
func (c *BatchCombiner) NewReducer(slots []Slot, index int) *Reducer {
	r := &Reducer{call: c.calls[index%len(c.calls)], slot: &slots[index]}
	if firstNeeded := r.call.ranking.firstNeeded; firstNeeded != nil {
		r.first = firstNeeded(r.slot.Count)
	}
	return r
}

// Add adds a row of [BatchCombiner.Drain], which it may retain.
func (r *Reducer) Add(row value.Row) {
	o := occurrence{row.Get(0), row.Word(1).N}
	if r.call.ranking.firstNeeded == nil {
		r.mode.add(o, r.call.compare)
		return
	}
	for i := range r.needed {
		if r.seen <= r.first+int64(i) {
			r.needed[i] = o.Value
		}
	}
	r.seen += o.times
}

// Finish refills the slot.
func (r *Reducer) Finish() {
	count := r.slot.Count
	r.slot.Count = 0
	if r.call.ranking.firstNeeded == nil {
		r.refill(r.mode.best.Value, count)
		return
	}
	r.refill(r.needed[0], r.first+1)
	r.refill(r.needed[1], count-r.first-1)
}

func (r *Reducer) refill(v value.Value, times int64) {
	if times > 0 {
		v.S = strings.Clone(v.S) // it would retain the rows around it
		r.call.count(r.slot, v, times)
	}
}

// A modeFinder finds the first of the most frequent values in a sorted list.
type modeFinder struct{ best, run occurrence }

func (m *modeFinder) add(o occurrence, compare func(a, b value.Value) int) {
	if m.run.times == 0 || compare(o.Value, m.run.Value) != 0 {
		m.run = occurrence{Value: o.Value}
	}
	m.run.times += o.times
	if m.run.times > m.best.times {
		m.best = m.run
	}
}
