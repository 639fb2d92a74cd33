package engine

import (
	"flag"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var journalSeeds = flag.Int("journals", 6, "the number of random seeds for each operator with large keys")

// An operatorUnderTest is an operator under test, whose elements are numbers.
type operatorUnderTest struct {
	Receiver
	op                  *Op
	keys                *backend.Table
	whole               func(k backend.Entry) ([]byte, error) // encodes a key's entire state as a single value
	rebuildAfterRestore func(watermark, now model.Timestamp)
	element             func(key string, at model.Timestamp, w model.Window, v int, n int64)
}

// A testOperatorKind describes how to create an operator under test. Its window function returns the window of an element.
type testOperatorKind struct {
	name     string
	open     func(t testing.TB, d *backend.Store) *operatorUnderTest
	window   func(at model.Timestamp) model.Window
	retracts bool
}

func inGlobal(model.Timestamp) model.Window { return model.GlobalWindow }
func inSession(at model.Timestamp) model.Window {
	return model.Window{Start: at, End: at + 6}
}

func inFixed(size model.Timestamp) func(model.Timestamp) model.Window {
	return func(at model.Timestamp) model.Window {
		return model.Window{Start: at / size * size, End: at/size*size + size}
	}
}

var (
	shortSessions = windowing.Sessions{Gap: ticks(6)}
	everyFifth    = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 5}}
	tenTicks      = windowing.Fixed{Size: ticks(10)}
)

var testOperatorKinds = []testOperatorKind{
	{name: "cells", open: allCells(global()), window: inGlobal},
	{name: "cells with event-time TTL", open: allCells(global(), state.ExpireAfterEventTime(ticks(160))), window: inGlobal},
	{name: "cells with processing-time TTL", open: allCells(global(), state.ExpireAfterProcessingTime(ticks(400))), window: inGlobal},
	{name: "cells in many windows", open: allCells(model.WindowingStrategy{Windows: tenTicks, Lateness: ticks(100)}), window: inFixed(10)},
	{name: "cells in sessions", open: allCells(model.WindowingStrategy{Windows: shortSessions, Lateness: ticks(30)}), window: inSession},
	{name: "grouping in sessions", open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: shortSessions, Lateness: ticks(30), Panes: model.Accumulating}}, false), window: inSession},
	{name: "grouping with discarding panes", open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Fixed{Size: ticks(50)}, Lateness: ticks(100),
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 12}}}}, false), window: inFixed(50)},
	{name: "grouping with retractions", open: groupingOperatorFactory(model.Windowing{Retractions: true, Strategy: model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Never{}, Panes: model.Accumulating}}, false), window: inGlobal, retracts: true},
	{name: "sessions split by retractions", open: groupingOperatorFactory(model.Windowing{Retractions: true, Strategy: model.WindowingStrategy{Windows: shortSessions, Lateness: ticks(30), Trigger: everyFifth, Panes: model.Retracting}}, false), window: inSession, retracts: true},
	{name: "two sorted inputs", open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Global{}, Trigger: everyFifth, Panes: model.Accumulating}}, true), window: inGlobal},
}

// allCells returns a constructor for a DoFn with state cells of every kind. Each element is the seed for a set of state
// changes.
func allCells(w model.WindowingStrategy, opts ...state.Option) func(testing.TB, *backend.Store) *operatorUnderTest {
	return func(t testing.TB, d *backend.Store) *operatorUnderTest {
		bag, set := state.NewBag[[]int]("bag", opts...), state.NewSet[int]("set", opts...)
		multi, list := state.NewMultimap[int, []int]("multimap", opts...), state.NewOrderedList[[]int]("list", opts...)
		table, value, timer := state.NewMap[int, []int]("map", opts...), state.NewValue[int]("value", opts...), state.NewEventTimer("timer")
		all := []state.Cell{bag, set, multi, list}
		_, merging := w.Windows.(windowing.Sessions)
		if !merging {
			all = append(all, table, value, timer)
		}
		change := func(s state.Scope, now model.Timestamp, r *rand.Rand) {
			k, v, at := r.IntN(30), []int{r.IntN(1000)}, now+model.Timestamp(r.IntN(20))
			switch n := r.IntN(300); {
			case n < 40:
				bag.Add(s, v)
			case n < 70:
				set.Add(s, k)
			case n < 90:
				set.Remove(s, k)
			case n < 120:
				multi.Add(s, k, v)
			case n < 130:
				multi.Remove(s, k)
			case n < 170:
				list.Add(s, at, v)
			case n < 175:
				list.ClearRange(s, at-30, at-model.Timestamp(k))
			case n < 190: // modify values in place
				changeFirst(k, [...]func(func([]int) bool){
					bag.All(s), multi.Values(s, k),
					func(yield func([]int) bool) { multi.All(s)(func(_ int, v []int) bool { return yield(v) }) },
					func(yield func([]int) bool) {
						list.Range(s, at-30, at)(func(_ model.Timestamp, v []int) bool { return yield(v) })
					},
				}[n%4])
			case n < 192:
				[...]func(state.Scope){bag.Clear, set.Clear, multi.Clear, list.Clear}[k%4](s)
			case merging:
			case n < 240:
				table.Put(s, k, v)
			case n < 270:
				table.Remove(s, k)
			case n < 280:
				if v, ok := table.Lookup(s, k); ok {
					v[0]++
				}
			case n < 283:
				changeFirst(k, func(yield func([]int) bool) { table.All(s)(func(_ int, v []int) bool { return yield(v) }) })
			case n < 284:
				table.Clear(s)
			case n < 292:
				value.Set(s, k)
			case at < state.Expiry(s):
				timer.Set(s, at)
			}
		}
		k := newKeyedTestIn(d, t, w, all, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
			return KeyedCalls[string, int]{
				Process: func(m *model.Meta, e *KeyedElement[string, int]) error {
					r := rand.New(rand.NewPCG(uint64(e.Value), 0))
					for range 4 {
						change(s, m.Timestamp, r)
					}
					return nil
				},
				OnTimer: func(*model.Meta, *KeyedFiring) error { bag.Add(s, []int{-1}); return nil },
			}
		})
		return &operatorUnderTest{
			Receiver: k.keyedOp, op: k.op, keys: k.keys, rebuildAfterRestore: k.rebuildAfterRestore,
			whole:   func(key backend.Entry) ([]byte, error) { return k.appendKey(nil, key) },
			element: func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) },
		}
	}
}

// changeFirst modifies the first few values.
func changeFirst(n int, values func(func([]int) bool)) {
	values(func(v []int) bool { v[0]++; n -= 8; return n > 0 })
}

// groupingOperatorFactory returns a constructor for a GroupByKey or, if two is set, for a CoGroup that receives the odd numbers on its
// second input.
func groupingOperatorFactory(w model.Windowing, two bool) func(testing.TB, *backend.Store) *operatorUnderTest {
	return func(t testing.TB, d *backend.Store) *operatorUnderTest {
		op := &Op{
			task: &Task{cfg: Config{Store: d, Stage: &plan.Stage{Head: &model.Node{}}}, lateThreshold: model.MinTimestamp},
			Node: &model.Node{Name: "Group", Inputs: []*model.Collection{{Windowing: &w}}},
		}
		ints, _ := coder.ForType(reflect.TypeFor[int]())
		spec := NewGroupByKey(&GroupSpec[string, int]{Encode: ints})
		if two {
			spec = NewCoGroup(&CoGroupSpec[string, int, int, int]{Fire: func(_ string, a, _ []int, _ func(int)) { slices.Sort(a) }})
		}
		g := spec.Receiver(op, [][]any{nil}).(*triggerOp)
		form, err := g.newCodec()
		if err != nil {
			t.Fatal(err)
		}
		return &operatorUnderTest{
			Receiver: g, op: op, keys: g.keys, rebuildAfterRestore: g.rebuildAfterRestore,
			whole: func(k backend.Entry) ([]byte, error) { return form.Append(nil, nil, k) },
			element: func(key string, at model.Timestamp, w model.Window, v int, n int64) {
				g.Receive(v%len(g.ports), &Records[Record[string, int]]{Rows: []Record[string, int]{{Hash: hashOfString(key), Key: key, Window: w, At: at, N: n, Part: v}}})
			},
		}
	}
}

// contents returns the complete encoded state of each key in memory.
func (s *operatorUnderTest) contents(t *testing.T) map[string][]byte {
	all := map[string][]byte{}
	s.keys.Each(func(k backend.Entry) bool {
		b, err := s.whole(k)
		if err != nil {
			t.Fatal(err)
		}
		all[backend.KeyOf(s.keys.Keys, k).(string)] = b
		return true
	})
	return all
}

// postponed is like contents, but first postpones the window wakeups as evicting the keys would.
func (s *operatorUnderTest) postponed(t *testing.T) map[string][]byte {
	if g, ok := s.Receiver.(*triggerOp); ok {
		wakes := map[*openWindow]model.Timestamp{}
		s.keys.Each(func(k backend.Entry) bool {
			for _, n := range g.windows.openWindows(k) {
				wakes[g.windows.at(n)] = g.windows.at(n).eventWakeup
			}
			g.Postpone(k)
			return true
		})
		defer func() {
			for o, at := range wakes {
				o.eventWakeup = at
			}
		}()
	}
	return s.contents(t)
}

// loadAll loads saved state into an operator with spilling disabled.
func (kind testOperatorKind) loadAll(t *testing.T, saved map[string][]byte) (*operatorUnderTest, *backend.Store, error) {
	d := backend.NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
	s := kind.open(t, d)
	return s, d, d.Load(backendtest.SortedEntries(saved, nil), backendtest.NeverCanceled)
}

// reopen creates a spilling operator that resumes from the last checkpoint.
func (kind testOperatorKind) reopen(t *testing.T, dir *backendtest.State, room int64, watermark model.Timestamp) (*operatorUnderTest, *backend.Store) {
	d := dir.Open(room)
	s := kind.open(t, d)
	if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	s.rebuildAfterRestore(watermark, watermark)
	return s, d
}

func sameContents(t *testing.T, got, want map[string][]byte) {
	t.Helper()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Fatalf("the keys have\n%x\nwant\n%x", got, want)
	}
}

// live runs a spilling operator through restarts and checkpoints, some of which fail. Each checkpoint must equal the
// state that an identical in-memory operator had when the checkpoint began. After each checkpoint, visit is called with
// both states.
func (kind testOperatorKind) live(t *testing.T, seed uint64, steps int, visit func(saved, contents map[string][]byte)) {
	r, dir := rand.New(rand.NewPCG(seed, 1)), backendtest.New()
	room := []int64{1, 8000, 40_000}[seed%3]
	now, watermark := model.Timestamp(100), model.Timestamp(0)
	s, d := kind.reopen(t, dir, room, watermark)
	twin := kind.open(t, nil)
	twin.rebuildAfterRestore(watermark, watermark)
	var frozen map[string][]byte
	var taken []func()
	save := func(budget int, fails bool) {
		if !dir.Frozen {
			dir.Freeze()
			frozen = twin.postponed(t)
		} else if dir.Save(t, budget, fails) {
			loaded, _, err := kind.loadAll(t, dir.Durable)
			if err != nil {
				t.Fatal(err)
			}
			sameContents(t, loaded.postponed(t), frozen)
			visit(dir.Durable, loaded.contents(t))
		}
	}
	for range steps {
		switch n := r.IntN(100); {
		case n < 8 && kind.retracts && len(taken) > 0:
			i := max(0, len(taken)-1-r.IntN(8))
			taken[i]()
			taken = slices.Delete(taken, i, i+1)
		case n < 70:
			key, at, v := []string{"a", "a", "a", "a", "b", "c"}[r.IntN(6)], now-model.Timestamp(r.IntN(3)*r.IntN(12)), r.IntN(1<<20)
			both := func(n int64) {
				s.element(key, at, kind.window(at), v, n)
				twin.element(key, at, kind.window(at), v, n)
			}
			both(1)
			taken = append(taken, func() { both(-1) })
		case n < 78:
			now += model.Timestamp(r.IntN(5) * r.IntN(5))
			watermark = now - 10
			for _, s := range []*operatorUnderTest{s, twin} {
				s.Advance(0, watermark)
				s.AdvanceProcessingTime(watermark)
			}
		case n < 98:
			save(1+r.IntN(4), r.IntN(5) == 0)
		default:
			for range 2 { // the first checkpoint may have started before the latest changes
				for save(100, false); dir.Frozen; {
					save(100, false)
				}
			}
			if s, d = kind.reopen(t, dir, room, watermark); r.IntN(3) == 0 { // simulate a clock that was ahead before the restart
				s.Receiver.(clockRewinder).rewindClock(watermark, ticks(3))
				twin.Receiver.(clockRewinder).rewindClock(watermark, ticks(3))
			}
		}
		if s.op.task.err != nil || d.Failure() != nil {
			t.Fatal(s.op.task.err, d.Failure())
		}
	}
	s.Advance(0, model.MaxTimestamp)
	twin.Advance(0, model.MaxTimestamp)
	for range 4 {
		save(100, false)
	}
	if len(frozen) == 0 && len(dir.Durable) > 0 {
		t.Fatalf("%d entries are left at the end", len(dir.Durable))
	}
}

// partsIn returns the sorted storage keys of the saved entries that hold a part of a large key's state.
func partsIn(saved map[string][]byte) (keys []string) {
	for _, k := range slices.Sorted(maps.Keys(saved)) {
		if v := saved[k]; len(v) > 0 && v[0] == 254 {
			keys = append(keys, k)
		}
	}
	return keys
}

func TestLargeKeysAreSavedAsTheyAre(t *testing.T) {
	for _, kind := range testOperatorKinds {
		t.Run(kind.name, func(t *testing.T) {
			most := 0
			for seed := range uint64(*journalSeeds) {
				kind.live(t, seed, 500, func(saved, _ map[string][]byte) { most = max(most, len(partsIn(saved))) })
			}
			if most < 4 {
				t.Errorf("no checkpoint had more than %d parts", most)
			}
		})
	}
}
