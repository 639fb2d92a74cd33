package dofn

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/windowing"
)

// When many values expire in succession, the operator must not scan all values for each expiry.
func TestManyValuesExpireInFewScans(t *testing.T) {
	const values = 4000
	for name, expiry := range map[string]func(time.Duration) state.Option{"event": state.ExpireAfterEventTime, "processing": state.ExpireAfterProcessingTime} {
		t.Run(name, func(t *testing.T) {
			bag := state.NewBag[int]("bag", expiry(operatortest.Ticks(values)))
			k := newKeyedTest(t, operatortest.Global(), []state.Cell{bag}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
				return KeyedCalls[string, int]{Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
					bag.Add(s, e.Value)
					return nil
				}}
			})
			clock, advance := binding.EventTime, func(t model.Timestamp) { k.Advance(0, t) }
			if name == "processing" {
				clock, advance = binding.ProcessingTime, k.AdvanceProcessingTime
			}
			for i := range values {
				advance(model.Timestamp(i))
				k.element("k", model.Timestamp(i), model.GlobalWindow, i)
			}
			looks := 0
			var gone model.Timestamp
			for k.keys.Len() > 0 {
				looks++
				gone = k.wakeupQueues[clock].EarliestTime()
				advance(gone)
			}
			if most := model.Timestamp(2*values + values/8); k.err() != nil || looks > 12 || gone > most {
				t.Errorf("%d scans until %d, %v; want at most 12, until %d", looks, gone, k.err(), most)
			}
		})
	}
}

// OnWindowExpiration does not see values that have expired.
func TestExpiredStateIsRemovedWithItsWindow(t *testing.T) {
	bag := state.NewBag[int]("bag", state.ExpireAfterEventTime(operatortest.Ticks(80)))
	k := newKeyedTest(t, model.WindowingStrategy{Windows: windowing.Fixed{Size: operatortest.Ticks(100)}}, []state.Cell{bag}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{
			Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
				bag.Add(s, e.Value)
				return nil
			},
			OnExpiry: func(m *model.Meta, f *KeyedFiring) error {
				k.log = append(k.log, fmt.Sprint(FiringKey[string](f), slices.Collect(bag.All(s))))
				return nil
			},
		}
	})
	w := model.Window{End: 100}
	for key, second := range map[string]model.Timestamp{"a": 19, "b": 20, "c": 21} {
		k.element(key, 14, w, 1) // this value expires at 94, but the next expiry check is at 104
		k.element(key, second, w, 2)
	}
	k.Advance(0, 100)
	if got, want := k.said(), []string{"c[2]"}; !slices.Equal(got, want) || k.err() != nil {
		t.Errorf("%q, want %q, %v", got, want, k.err())
	}
}

// The TTL of a value written by a late element is measured from the watermark.
func TestExpiryCountsFromTheWatermarkForLateElements(t *testing.T) {
	value := state.NewValue[int]("value", state.ExpireAfterEventTime(operatortest.Ticks(10)))
	k := newKeyedTest(t, operatortest.Global(), []state.Cell{value}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
			value.Set(s, e.Value)
			return nil
		}}
	})
	k.Advance(0, 20)
	k.element("k", 5, model.GlobalWindow, 1)
	for _, step := range []struct {
		watermark model.Timestamp
		keys      int
	}{{29, 1}, {30, 0}} {
		if k.Advance(0, step.watermark); k.keys.Len() != step.keys || k.err() != nil {
			t.Errorf("at %d: %d keys, %v", step.watermark, k.keys.Len(), k.err())
		}
	}
}

// A timer must fire before its window expires. Setting a later timer is an error, in both Process and OnTimer.
func TestTimersAtTheExpiryOfTheirWindow(t *testing.T) {
	for name, tt := range map[string]struct {
		element, timer model.Timestamp // the times to which Process and OnTimer set the timer; 0 means not set
		fails          bool
	}{
		"latest valid time, set in Process": {element: 104},
		"too late, set in Process":          {element: 105, fails: true},
		"latest valid time, set in OnTimer": {element: 50, timer: 104},
		"too late, set in OnTimer":          {element: 50, timer: 105, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			timer := state.NewEventTimer("timer")
			k := newKeyedTest(t, model.WindowingStrategy{Windows: windowing.Fixed{Size: operatortest.Ticks(100)}, Lateness: operatortest.Ticks(5)}, []state.Cell{timer}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
				return KeyedCalls[string, int]{
					Process: func(*model.Meta, *engine.KeyedElement[string, int]) error {
						timer.Set(s, tt.element)
						return nil
					},
					OnTimer: func(m *model.Meta, f *KeyedFiring) error {
						k.log = append(k.log, fmt.Sprintf("%d, emits at %d", f.At, m.Timestamp))
						if tt.timer > 0 && f.At < tt.timer {
							timer.Set(s, tt.timer)
						}
						return nil
					},
					OnExpiry: func(*model.Meta, *KeyedFiring) error {
						k.log = append(k.log, "something is left")
						return nil
					},
				}
			})
			k.element("k", 10, model.Window{End: 100}, 0)
			k.Advance(0, model.MaxTimestamp)
			if failed := k.err() != nil; failed != tt.fails {
				t.Fatalf("%v", k.err())
			}
			if said := k.said(); !tt.fails && said[len(said)-1] != "104, emits at 99" {
				t.Errorf("%q", said)
			}
		})
	}
}

// After the input has ended, an unbounded window expires after its last element and its last timer.
func TestExpiryAfterTheInput(t *testing.T) {
	for name, tt := range map[string]struct{ element, first, second, want model.Timestamp }{
		"element is latest":                   {element: 70, first: 20, second: 30, want: 71},
		"second timer is latest":              {element: 10, first: 20, second: 30, want: 31},
		"first timer is latest":               {element: 10, first: 20, second: 5, want: 21},
		"before the epoch":                    {element: -5, first: -9, second: -4, want: -3},
		"element just after the latest timer": {element: 70, first: 69, second: 3, want: 71},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := state.NewEventTimer("a"), state.NewEventTimer("b")
			k := newKeyedTest(t, operatortest.Global(), []state.Cell{a, b}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
				return KeyedCalls[string, int]{
					Process: func(*model.Meta, *engine.KeyedElement[string, int]) error {
						a.Set(s, tt.first)
						b.Set(s, tt.second)
						if e := state.Expiry(s); e != model.EndOfGlobalWindow {
							t.Errorf("the window expires at %d before the input has ended", e)
						}
						return nil
					},
					OnTimer: func(*model.Meta, *KeyedFiring) error {
						if e := state.Expiry(s); e != tt.want {
							t.Errorf("the window expires at %d, want %d", e, tt.want)
						}
						return nil
					},
				}
			})
			k.element("k", tt.element, model.GlobalWindow, 0)
			k.Advance(0, model.MaxTimestamp)
			if k.err() != nil {
				t.Error(k.err())
			}
		})
	}
}

// State in the global window is removed when the input ends.
func TestStateAtEndOfInput(t *testing.T) {
	value := state.NewValue[int]("value")
	k := newKeyedTest(t, operatortest.Global(), []state.Cell{value}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{
			Process: func(_ *model.Meta, e *engine.KeyedElement[string, int]) error {
				value.Set(s, e.Value)
				return nil
			},
			OnExpiry: func(m *model.Meta, f *KeyedFiring) error {
				k.log = append(k.log, fmt.Sprintf("%s%d at %v", FiringKey[string](f), value.Get(s), m.Timestamp == model.GlobalWindow.MaxTimestamp()))
				value.Set(s, 0) // state written during expiry must also be removed
				return nil
			},
		}
	})
	k.element("b", 1, model.GlobalWindow, 1)
	k.element("a", 2, model.GlobalWindow, 2)
	k.Advance(0, model.EndOfGlobalWindow-1)
	if k.keys.Len() != 2 {
		t.Errorf("%d keys before the end", k.keys.Len())
	}
	k.Advance(0, model.MaxTimestamp)
	got := k.said()
	slices.Sort(got)
	if want := []string{"a2 at true", "b1 at true"}; !slices.Equal(got, want) || k.keys.Len() != 0 || k.err() != nil {
		t.Errorf("%q, want %q; %d keys, %v", got, want, k.keys.Len(), k.err())
	}
}

// A value with a TTL still expires after its window is merged into another.
func TestMergedWindowsReleaseExpiredState(t *testing.T) {
	kept, brief := state.NewBag[int]("kept"), state.NewBag[int]("brief", state.ExpireAfterEventTime(operatortest.Ticks(20)))
	k := newKeyedTest(t, model.WindowingStrategy{Windows: windowing.Sessions{Gap: operatortest.Ticks(10)}, Lateness: operatortest.Ticks(100)}, []state.Cell{kept, brief}, func(k *keyedTest[state.Bag[int]], s state.Scope) KeyedCalls[string, state.Bag[int]] {
		return KeyedCalls[string, state.Bag[int]]{Process: func(m *model.Meta, e *engine.KeyedElement[string, state.Bag[int]]) error {
			e.Value.Add(s, 1)
			return nil
		}}
	})
	add := func(at model.Timestamp, to state.Bag[int]) {
		k.element("k", at, model.Window{Start: at, End: at + 10}, to)
	}
	add(0, kept)
	add(15, brief)
	add(8, kept) // bridges the two sessions
	for _, at := range []model.Timestamp{34, 35} {
		k.Advance(0, at)
		if k.err() != nil || k.openWindowCount != 1 {
			t.Fatalf("%d windows, %v", k.openWindowCount, k.err())
		}
		slots := k.windows.CellStatesOf(k.windows.SingleWindow(0))
		if there := slots[1] != nil; there != (at < 35) || slots[0] == nil {
			t.Errorf("at %d, value present: %v", at, there)
		}
	}
}

// The job restarts with a smaller allowed lateness, under which a saved session has already expired. A late element
// does not join that session, and the DoFn is notified of its expiry.
func TestASmallerLatenessEndsSessions(t *testing.T) {
	saved := &operatortest.SavedCells{Entries: map[string][]byte{}}
	open := func(lateness model.Timestamp) *keyedTest[int] {
		sum := state.NewValue[int]("sum")
		strategy := model.WindowingStrategy{Windows: windowing.Sessions{Gap: operatortest.Ticks(10)}, Lateness: operatortest.Ticks(lateness)}
		d := saved.Open()
		k := newKeyedTestIn(d, t, strategy, []state.Cell{sum}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{
				Process: func(_ *model.Meta, e *engine.KeyedElement[string, int]) error {
					sum.Set(s, sum.Get(s)+e.Value)
					return nil
				},
				OnExpiry: func(m *model.Meta, f *KeyedFiring) error {
					k.log = append(k.log, fmt.Sprintf("%s has %d in %v", FiringKey[string](f), sum.Get(s), m.Window))
					return nil
				},
			}
		})
		saved.Load(t, d)
		return k
	}
	first := open(100)
	first.element("k", 5, model.Window{Start: 5, End: 15}, 7)
	first.Advance(0, 50)
	saved.Save(t, first.op.Store())

	second := open(20)
	second.rebuildAfterRestore(50, 0)
	second.element("k", 8, model.Window{Start: 8, End: 18}, 1)
	want := []string{"k has 7 in " + model.Window{Start: 5, End: 15}.String()}
	if got := second.said(); !slices.Equal(got, want) || second.op.Counts.Dropped != 1 || second.keys.Len() != 0 || second.err() != nil {
		t.Errorf("%q, want %q; %d dropped, %d keys, %v", got, want, second.op.Counts.Dropped, second.keys.Len(), second.err())
	}
}

// The watermark advances to 100, and a late element adds a value that expires at 50. A processing-time timer must not
// see the value.
func TestExpiredValueStaysExpiredAcrossABarrier(t *testing.T) {
	for _, passes := range []bool{false, true} {
		list := state.NewOrderedList[int]("list", state.ExpireAfterEventTime(operatortest.Ticks(10)))
		early, soon := state.NewEventTimer("early"), state.NewProcessingTimer("soon")
		k := newKeyedTest(t, operatortest.Global(), []state.Cell{list, early, soon}, func(k *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{
				Process: func(m *model.Meta, e *engine.KeyedElement[string, int]) error {
					switch e.Key {
					case "early":
						early.Set(s, 10)
					case "late":
						list.Add(s, 40, 1)
						list.Add(s, 45, 2)
						soon.SetAfter(s, operatortest.Ticks(5))
					}
					return nil
				},
				OnTimer: func(_ *model.Meta, f *KeyedFiring) error {
					k.log = append(k.log, fmt.Sprint(f.Timer, " sees ", list.Len(s)))
					return nil
				},
			}
		})
		task := engine.StandaloneTaskOf(k.op)
		task.Attach(k.keyedOp)
		send := func(key string) error {
			return task.Receive(engine.Message{Watermark: model.MinTimestamp, Batch: &engine.Records[engine.KeyedElement[string, int]]{Rows: []engine.KeyedElement[string, int]{{
				Hash: operatortest.HashOfString(key), Key: key, Meta: model.Meta{Timestamp: 5, Window: model.GlobalWindow, Pane: model.NoPane},
			}}}})
		}
		err := errors.Join(task.AdvanceProcessingTime(1), send("early"))
		if task.AllowPauses(true); passes {
			task.RequestInterruptForBarrier()
		}
		err = errors.Join(err, task.Receive(engine.Message{Watermark: 100}), task.Resume(), send("late"), task.AdvanceProcessingTime(10), send("other"),
			task.Receive(engine.Message{Watermark: model.MinTimestamp, Barrier: 1}))
		if err != nil || (task.Snapshot().PartialAdvance != nil) != passes {
			t.Fatalf("barrier expected to pass: %t; %v", passes, err)
		}
		task.AllowPauses(false)
		err = errors.Join(task.Resume(), task.Receive(engine.Message{Watermark: 101}))
		if got, want := k.said(), []string{"early sees 0", "soon sees 0"}; !slices.Equal(got, want) || k.keys.Len() > 0 || err != nil {
			t.Errorf("the barrier passes: %t: %q, want %q; %d keys are left; %v", passes, got, want, k.keys.Len(), err)
		}
	}
}
