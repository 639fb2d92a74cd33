package enginetest

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// TestReferenceDetectsMutations injects bugs that have occurred in stream processing engines, one at a time. It checks
// that the comparison with the reference detects each one.
func TestReferenceDetectsMutations(t *testing.T) {
	const most = 3000
	for name, plant := range engineMutations {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(most) {
				c := drawCase(seed + 1)
				if name == fastestSplit {
					w := model.MinTimestamp
					c.fastest = &w
				}
				if c.check(plant) != nil {
					t.Logf("found by case %d", seed+1)
					return
				}
			}
			t.Errorf("the mutation was not detected in %d cases", most)
		})
	}
}

const fastestSplit = "the watermark follows the fastest split"

var engineMutations = map[string]harnessMutation{
	"the watermark overtakes a batch": mutateEachMessage(func(h *harness, to *lane, m engine.Message) {
		batch := m
		m.Batch = nil
		batch.Watermark, batch.End = model.MinTimestamp, false
		to.queue = append(to.queue, engine.Message{Channel: m.Channel, Port: m.Port, Watermark: m.Watermark}, batch)
		if m.End {
			to.queue = append(to.queue, engine.Message{Channel: m.Channel, Port: m.Port, Watermark: model.MinTimestamp, End: true})
		}
	}),
	"a batch is lost":      mutateFirstBatch(func(m *engine.Message) { m.Batch = nil }),
	"a watermark is early": mutateEachMessage(func(_ *harness, to *lane, m engine.Message) { m.Watermark++; to.queue = append(to.queue, m) }),
	"the last batch is never flushed": mutateEachMessage(func(_ *harness, to *lane, m engine.Message) {
		if m.End {
			m.Batch = nil
		}
		to.queue = append(to.queue, m)
	}),
	"watermarks wait for the end of the channel": mutateEachMessage(func(_ *harness, to *lane, m engine.Message) {
		if m.Watermark < model.MaxTimestamp {
			m.Watermark = model.MinTimestamp
		}
		to.queue = append(to.queue, m)
	}),
	"a batch arrives twice": mutateEachMessage(func(_ *harness, to *lane, m engine.Message) {
		if m.Batch != nil {
			to.queue = append(to.queue, engine.Message{Channel: m.Channel, Port: m.Port, Batch: copied(m.Batch), Watermark: model.MinTimestamp})
		}
		to.queue = append(to.queue, m)
	}),
	"a batch is reused while in flight": mutateEachMessage(func(h *harness, to *lane, m engine.Message) {
		for _, s := range h.pools {
			if m.Batch != nil {
				s.Put(m.Batch)
			}
		}
		to.queue = append(to.queue, m)
	}),
	"a key group belongs to two tasks":             wrongOwner,
	"two messages of a channel are swapped":        swapFirstTwoMessages,
	"the highest of the channels' watermarks wins": broadcastHighestWatermark,
	fastestSplit: nil,
}

// mutateEachMessage returns a mutation that passes every message through f.
func mutateEachMessage(f func(h *harness, to *lane, m engine.Message)) harnessMutation {
	return func(h *harness) {
		h.tamper = func(to *lane, m engine.Message) { f(h, to, m) }
	}
}

// mutateFirstBatch returns a mutation that modifies the first message that contains a batch.
func mutateFirstBatch(change func(*engine.Message)) harnessMutation {
	return func(h *harness) {
		changed := false
		h.tamper = func(to *lane, m engine.Message) {
			if m.Batch != nil && !changed {
				changed = true
				change(&m)
			}
			to.queue = append(to.queue, m)
		}
	}
}

func copied(batch any) any {
	b := reflect.New(reflect.TypeOf(batch).Elem())
	rows := reflect.ValueOf(batch).Elem().FieldByName("Rows")
	b.Elem().FieldByName("Rows").Set(reflect.AppendSlice(reflect.MakeSlice(rows.Type(), 0, rows.Len()), rows))
	return b.Interface()
}

// wrongOwner sends every other batch to the next task.
func wrongOwner(h *harness) {
	turn := 0
	h.tamper = func(to *lane, m engine.Message) {
		if turn++; m.Batch != nil && turn%2 == 0 {
			next := (to.task + 1) % len(h.tasks[to.stage])
			other := h.lane(engine.Envelope{Stage: to.stage, Task: next, Message: m})
			other.queue = append(other.queue, engine.Message{Channel: m.Channel, Port: m.Port, Batch: m.Batch, Watermark: model.MinTimestamp})
			m.Batch = nil
		}
		to.queue = append(to.queue, m)
	}
}

// swapFirstTwoMessages holds the first message of each channel back until the second one was sent.
func swapFirstTwoMessages(h *harness) {
	held := map[*lane]*engine.Message{}
	h.tamper = func(to *lane, m engine.Message) {
		first, seen := held[to]
		switch {
		case !seen && !m.End:
			held[to] = &m
			return
		case first != nil && m.End: // the channel ends before a second message arrives
			to.queue = append(to.queue, *first)
			first = nil
		}
		to.queue = append(to.queue, m)
		if first != nil {
			first.Watermark = model.MinTimestamp
			to.queue = append(to.queue, *first)
		}
		held[to] = nil
	}
}

// broadcastHighestWatermark is a mutation that sends every watermark on all input channels of the receiving task.
func broadcastHighestWatermark(h *harness) {
	type address struct{ stage, task int }
	high := map[address]model.Timestamp{}
	h.tamper = func(to *lane, m engine.Message) {
		a := address{to.stage, to.task}
		if w, ok := high[a]; !ok || m.Watermark > w {
			high[a] = m.Watermark
		}
		m.Watermark = high[a]
		for _, l := range h.lanes {
			if l.stage == to.stage && l.task == to.task && l != to && !l.ended {
				l.queue = append(l.queue, engine.Message{Channel: l.channel, Watermark: high[a]})
			}
		}
		to.queue = append(to.queue, m)
	}
}
