package dofn

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	engcells "github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/windowing"
)

// A keyedTest runs a DoFn's operator in isolation, with elements of type V.
type keyedTest[V any] struct {
	*keyedOp
	log []string
}

// newKeyedTest returns a keyedTest. The calls function receives the Scope that all DoFn calls use.
func newKeyedTest[V any](t interface{ Fatal(...any) }, s model.WindowingStrategy, cells []state.Cell, calls func(k *keyedTest[V], s state.Scope) KeyedCalls[string, V]) *keyedTest[V] {
	return newKeyedTestIn(nil, t, s, cells, calls)
}

func newKeyedTestIn[V any](store *engcells.Store, t interface{ Fatal(...any) }, s model.WindowingStrategy, cells []state.Cell, calls func(k *keyedTest[V], s state.Scope) KeyedCalls[string, V]) *keyedTest[V] {
	layout, err := binding.Bind(nil, cells)
	if err != nil {
		t.Fatal(err)
	}
	k := &keyedTest[V]{}
	node := &model.Node{Name: "DoKeyed", Inputs: []*model.Collection{{Windowing: &model.Windowing{Strategy: s}}}}
	op := engine.NewStandaloneOp(node, engine.Config{Store: store, KeyGroups: 1, Of: 1})
	spec := KeyedSpec[string, V]{Layout: layout, Calls: func(_ *engine.Op, _ [][]any, scope binding.Scope) KeyedCalls[string, V] {
		return calls(k, scope)
	}}
	k.keyedOp = NewKeyedExchange(&spec).Receiver(op, [][]any{nil}).(*keyedOp)
	return k
}

// element sends one element to the operator.
func (k *keyedTest[V]) element(key string, at model.Timestamp, w model.Window, v V) {
	k.Receive(0, &engine.Records[engine.KeyedElement[string, V]]{Rows: []engine.KeyedElement[string, V]{{
		Hash: operatortest.HashOfString(key), Key: key, Meta: model.Meta{Timestamp: at, Window: w, Pane: model.NoPane}, Value: v,
	}}})
}

// said returns the log entries added since the previous call.
func (k *keyedTest[V]) said() []string {
	log := k.log
	k.log = nil
	return log
}

func (k *keyedTest[V]) err() error { return k.op.Err() }

func TestKeysWithoutStateAreNotKept(t *testing.T) {
	value := state.NewValue[int]("value", state.ExpireAfterEventTime(operatortest.Ticks(10)))
	byClock := state.NewValue[int]("by clock", state.ExpireAfterProcessingTime(operatortest.Ticks(10)))
	set := state.NewSet[int]("set")
	timer := state.NewEventTimer("timer")
	cells := []state.Cell{value, byClock, set, timer}
	k := newKeyedTest(t, operatortest.Global(), cells, func(k *keyedTest[string], s state.Scope) KeyedCalls[string, string] {
		return KeyedCalls[string, string]{
			Process: func(m *model.Meta, e *engine.KeyedElement[string, string]) error {
				switch e.Value {
				case "read":
					set.Len(s)
					value.Get(s)
				case "value":
					value.Set(s, 1)
				case "by clock":
					byClock.Set(s, 1)
				case "clear value":
					value.Clear(s)
				case "add":
					set.Add(s, 1)
				case "remove":
					set.Remove(s, 1)
				case "timer":
					timer.Set(s, m.Timestamp+10)
				case "clear timer":
					timer.Clear(s)
				}
				return nil
			},
			OnTimer: func(*model.Meta, *KeyedFiring) error { return nil },
		}
	})
	k.AdvanceProcessingTime(0)
	for i, step := range []struct {
		do   string
		at   model.Timestamp
		keys int
	}{
		{"read", 0, 0},
		{"value", 0, 1},
		{"clear value", 0, 0},
		{"add", 0, 1},
		{"remove", 0, 0},
		{"timer", 0, 1},
		{"clear timer", 0, 0},
		{"timer", 1, 1},
		{"value", 2, 1},
		{"watermark", 11, 1}, // the timer fires
		{"watermark", 12, 0}, // the value expires
		{"by clock", 0, 1},
		{"time", 9, 1},
		{"time", 10, 0},
		{"timer", 2, 0}, // a timer set before the watermark fires immediately
	} {
		switch step.do {
		case "watermark":
			k.Advance(0, step.at)
		case "time":
			k.AdvanceProcessingTime(step.at)
		default:
			k.element("k", step.at, model.GlobalWindow, step.do)
		}
		if k.err() != nil {
			t.Fatal(k.err())
		}
		if k.keys.Len() != step.keys || k.openWindowCount != step.keys {
			t.Errorf("after step %d, %s at %d: %d keys, %d windows, want %d", i, step.do, step.at, k.keys.Len(), k.openWindowCount, step.keys)
		}
	}
}

// Stale queue entries must not accumulate.
func TestQueuesDoNotGrow(t *testing.T) {
	timer := state.NewEventTimer("timer")
	soon := state.NewProcessingTimer("soon")
	value := state.NewValue[int]("value")
	k := newKeyedTest(t, model.WindowingStrategy{Windows: windowing.Fixed{Size: operatortest.Ticks(1e9)}}, []state.Cell{timer, soon, value}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		nothing := func(*model.Meta, *KeyedFiring) error { return nil }
		return KeyedCalls[string, int]{OnTimer: nothing, Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
			timer.SetWithOutput(s, 1e8-model.Timestamp(e.Value), 1e7)
			timer.SetWithOutput(s, 1e8-model.Timestamp(e.Value), 1e7-model.Timestamp(e.Value))
			soon.Set(s, model.Timestamp(1e8-e.Value))
			if e.Value%2 == 0 {
				timer.Clear(s)
				soon.Clear(s)
			}
			return nil
		}}
	})
	w := model.Window{End: 1e9}
	held := map[int]model.Timestamp{}
	for i := range 10_000 {
		k.element([]string{"a", "b", "c"}[i%3], 0, w, i)
		held[i%3] = 1e7 - model.Timestamp(i)
		if i%2 == 0 {
			held[i%3] = model.MaxTimestamp
		}
		if got, want := k.Hold(), slices.Min(slices.Collect(maps.Values(held))); got != want {
			t.Fatalf("held at %d after element %d, want %d", got, i, want)
		}
	}
	if k.err() != nil {
		t.Fatal(k.err())
	}
	for what, n := range map[string]int{"event": len(k.wakeupQueues[0].Items), "processing": len(k.wakeupQueues[1].Items), "holds": len(k.holds.Items)} {
		if n > 100 {
			t.Errorf("%s: %d entries for three keys", what, n)
		}
	}
	if k.holds.liveCount > 3 || k.holds.liveCount < 1 {
		t.Errorf("%d holds for up to three timers", k.holds.liveCount)
	}
	k.Advance(0, 2e9)
	if k.holds.liveCount != 0 || k.Hold() != model.MaxTimestamp || k.keys.Len() != 0 {
		t.Errorf("in the end: %d holds, %v, %d keys", k.holds.liveCount, k.Hold(), k.keys.Len())
	}
}

func TestValueOfAKnownKeyCostsNoAllocation(t *testing.T) {
	count := state.NewValue[int64]("count", state.ExpireAfterEventTime(time.Hour))
	sum := state.NewCombining("sum", adds{})
	flag := state.NewValue[bool]("flag")
	timer := state.NewEventTimer("timer")
	k := newKeyedTest(t, operatortest.Global(), []state.Cell{count, sum, flag, timer}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
			count.Set(s, count.Get(s)+1)
			sum.Add(s, int64(e.Value))
			if !flag.Get(s) {
				flag.Set(s, true)
			} else {
				flag.Clear(s)
			}
			timer.Set(s, m.Timestamp+1000)
			return nil
		}}
	})
	batch := &engine.Records[engine.KeyedElement[string, int]]{}
	for i := range 100 {
		key := fmt.Sprint(i % 7)
		batch.Rows = append(batch.Rows, engine.KeyedElement[string, int]{Hash: operatortest.HashOfString(key), Key: key, Meta: model.Meta{Window: model.GlobalWindow}, Value: i})
	}
	k.Receive(0, batch)
	if n := testing.AllocsPerRun(100, func() { k.Receive(0, batch) }); n != 0 {
		t.Errorf("%v allocations for %d elements", n, len(batch.Rows))
	}
	if k.err() != nil {
		t.Fatal(k.err())
	}
}

// A new key reuses the memory of a removed key.
func TestShortLivedKeysDoNotAllocate(t *testing.T) {
	count := state.NewValue[int64]("count")
	timer := state.NewEventTimer("timer")
	k := newKeyedTest(t, operatortest.Global(), []state.Cell{count, timer}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{
			Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
				count.Set(s, 1)
				timer.Set(s, m.Timestamp+5)
				return nil
			},
			OnTimer: func(*model.Meta, *KeyedFiring) error {
				count.Clear(s)
				return nil
			},
		}
	})
	row := &engine.Records[engine.KeyedElement[string, int]]{Rows: make([]engine.KeyedElement[string, int], 1)}
	at := model.Timestamp(0)
	names := []string{"a", "b", "c", "d", "e"}
	step := func() {
		at += 2
		key := names[at/2%5]
		row.Rows[0] = engine.KeyedElement[string, int]{Hash: operatortest.HashOfString(key), Key: key, Meta: model.Meta{Timestamp: at, Window: model.GlobalWindow}}
		k.Receive(0, row)
		k.Advance(0, at)
	}
	for range 100 {
		step()
	}
	// Only the list of the key's windows is allocated.
	if n := testing.AllocsPerRun(1000, step); n > 1 {
		t.Errorf("%v allocations for a key", n)
	}
	if k.err() != nil {
		t.Fatal(k.err())
	}
}

type adds struct{}

func (adds) New() int64             { return 0 }
func (adds) Add(a, v int64) int64   { return a + v }
func (adds) Merge(a, b int64) int64 { return a + b }
func (adds) Result(a int64) int64   { return a }

// again returns an operator that sets a timer at each element's timestamp. On firing, the timer reschedules itself. The
// by argument is the delay, and times is the number of repetitions.
func again(t *testing.T, by model.Timestamp, times int) *keyedTest[int] {
	timer := state.NewEventTimer("again")
	return newKeyedTest(t, operatortest.Global(), []state.Cell{timer}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{
			Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
				timer.Set(s, m.Timestamp)
				return nil
			},
			OnTimer: func(m *model.Meta, f *KeyedFiring) error {
				if times--; times >= 0 {
					timer.Set(s, f.At+by)
				}
				return nil
			},
		}
	})
}

func TestEndlessTimerLoopFailsTheJob(t *testing.T) {
	k := again(t, 0, math.MaxInt)
	k.element("k", 5, model.GlobalWindow, 0)
	k.Advance(0, 10)
	if err := k.err(); err == nil || !strings.Contains(err.Error(), "without time advancing") {
		t.Fatalf("got %v", err)
	}
}

// Timers set after the end of the input also fire, but only a limited number of times. With an element timestamp of -1,
// the effective end of the global window is 0.
func TestTimersAfterTheInput(t *testing.T) {
	k := again(t, 100, 5000)
	k.element("k", -1, model.GlobalWindow, 0)
	k.Advance(0, model.MaxTimestamp)
	if k.err() != nil || k.keys.Len() != 0 {
		t.Errorf("long timer chain: %v", k.err())
	}
	k = again(t, 100, math.MaxInt)
	k.element("k", -1, model.GlobalWindow, 0)
	k.Advance(0, model.MaxTimestamp)
	if err := k.err(); err == nil || !strings.Contains(err.Error(), "since the input ended") {
		t.Errorf("infinite timer chain: %v", err)
	}
}

// If a new session bridges two sessions of a key, they merge into one session with the contents of both.
func TestMergedWindowsKeepTheHoldsOfTheirParts(t *testing.T) {
	bag := state.NewBag[int]("bag")
	k := newKeyedTest(t, model.WindowingStrategy{Windows: windowing.Sessions{Gap: operatortest.Ticks(10)}, Lateness: operatortest.Ticks(5)}, []state.Cell{bag}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{
			Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
				if e.Value > 0 {
					bag.Add(s, e.Value)
				}
				k.log = append(k.log, fmt.Sprintf("%s%d-%d", e.Key, m.Window.Start, m.Window.End))
				return nil
			},
			OnExpiry: func(m *model.Meta, f *KeyedFiring) error {
				k.log = append(k.log, fmt.Sprintf("%s%d-%d%v%d", FiringKey[string](f), m.Window.Start, m.Window.End, slices.Collect(bag.All(s)), f.At))
				return nil
			},
		}
	})
	add := func(key string, at model.Timestamp, v int) {
		k.element(key, at, model.Window{Start: at, End: at + 10}, v)
	}
	expect := func(want ...string) {
		t.Helper()
		if got := k.said(); !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	add("a", 0, 1)
	add("a", 18, 2)
	add("b", 18, 3)
	add("a", 9, 4) // bridges the two sessions of key a
	expect("a0-10", "a18-28", "b18-28", "a0-28")
	k.Advance(0, 15) // the first session would expire now if it had not been merged
	expect()
	add("a", 2, 5) // its own window has expired, but the merged session has not
	expect("a0-28")
	add("c", 2, 6) // late, since its session has no other element
	k.Advance(0, 17)
	expect("c2-12", "c2-12[6]17")
	add("c", 2, 7)
	add("a", 40, 8)
	add("a", 60, 0) // the value 0 is not stored, so this session has no state
	expect("a40-50", "a60-70")
	k.Advance(0, 50)
	expect("a0-28[1 2 4 5]33", "b18-28[3]33")
	k.Advance(0, 55)
	expect("a40-50[8]55")
	if k.op.Counts.Dropped != 1 || k.op.Counts.Late != 1 || k.keys.Len() != 0 || k.openWindowCount != 0 {
		t.Errorf("%+v, %d keys, %d windows", k.op.Counts, k.keys.Len(), k.openWindowCount)
	}
}

func TestAKeyedWindowIsSmall(t *testing.T) {
	if size := unsafe.Sizeof(keyedWindow{}); size > 48 {
		t.Errorf("the size is %d bytes, want at most 48", size)
	}
}
