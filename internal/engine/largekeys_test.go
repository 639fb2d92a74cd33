package engine

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/internal/engine/cells/cellstest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var journalSeeds = flag.Int("journals", 6, "how many lives each operator with large keys has")

// A subject is an operator on its own, whose elements are numbers.
type subject struct {
	Receiver
	op       *Op
	keys     *cells.Table
	whole    func(k cells.Entry) ([]byte, error) // the encoding of a key that is not in parts
	restored func(watermark, now model.Timestamp)
	element  func(key string, at model.Timestamp, w model.Window, v int, n int64)
}

// A subjectKind makes an operator. Window returns that of an element.
type subjectKind struct {
	name     string
	open     func(t testing.TB, d *cells.Store) *subject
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

var subjectKinds = []subjectKind{
	{name: "cells", open: allCells(global()), window: inGlobal},
	{name: "cells that expire", open: allCells(global(), state.ExpireAfterEventTime(ticks(160))), window: inGlobal},
	{name: "cells that expire by the clock", open: allCells(global(), state.ExpireAfterProcessingTime(ticks(400))), window: inGlobal},
	{name: "cells in many windows", open: allCells(model.WindowingStrategy{Windows: tenTicks, Lateness: ticks(100)}), window: inFixed(10)},
	{name: "cells in sessions", open: allCells(model.WindowingStrategy{Windows: shortSessions, Lateness: ticks(30)}), window: inSession},
	{name: "a group in sessions", open: groups(model.Windowing{Strategy: model.WindowingStrategy{Windows: shortSessions, Lateness: ticks(30), Panes: model.Accumulating}}, false), window: inSession},
	{name: "a group with panes that discard", open: groups(model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Fixed{Size: ticks(50)}, Lateness: ticks(100),
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 12}}}}, false), window: inFixed(50)},
	{name: "a group with retractions", open: groups(model.Windowing{Retractions: true, Strategy: model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Never{}, Panes: model.Accumulating}}, false), window: inGlobal, retracts: true},
	{name: "sessions that come apart", open: groups(model.Windowing{Retractions: true, Strategy: model.WindowingStrategy{Windows: shortSessions, Lateness: ticks(30), Trigger: everyFifth, Panes: model.Retracting}}, false), window: inSession, retracts: true},
	{name: "two sides that are sorted", open: groups(model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Global{}, Trigger: everyFifth, Panes: model.Accumulating}}, true), window: inGlobal},
}

// allCells makes a DoFn with cells of each kind. An element is the seed of some changes.
func allCells(w model.WindowingStrategy, opts ...state.Option) func(testing.TB, *cells.Store) *subject {
	return func(t testing.TB, d *cells.Store) *subject {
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
			case n < 190: // values are changed where they lie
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
		return &subject{
			Receiver: k.keyedOp, op: k.op, keys: k.keys, restored: k.restored,
			whole:   func(key cells.Entry) ([]byte, error) { return k.appendKey(nil, key) },
			element: func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) },
		}
	}
}

// changeFirst changes a few of the first values.
func changeFirst(n int, values func(func([]int) bool)) {
	values(func(v []int) bool { v[0]++; n -= 8; return n > 0 })
}

// groups makes a GroupByKey, or a CoGroup with the odd numbers on its second side.
func groups(w model.Windowing, two bool) func(testing.TB, *cells.Store) *subject {
	return func(t testing.TB, d *cells.Store) *subject {
		op := &Op{
			task: &Task{cfg: Config{Store: d, Stage: &plan.Stage{Head: &model.Node{}}}, late: model.MinTimestamp},
			Node: &model.Node{Name: "Group", Inputs: []*model.Collection{{Windowing: &w}}},
		}
		ints, _ := coder.ForType(reflect.TypeFor[int]())
		var spec ExchangeSpec = &GroupSpec[string, int]{Encode: ints}
		if two {
			spec = &CoGroupSpec[string, int, int, int]{Fire: func(_ string, a, _ []int, _ func(int)) { slices.Sort(a) }}
		}
		g := spec.Receiver(op, [][]any{nil}).(*paned)
		form, err := g.form()
		if err != nil {
			t.Fatal(err)
		}
		return &subject{
			Receiver: g, op: op, keys: g.keys, restored: g.restored,
			whole: func(k cells.Entry) ([]byte, error) { return form.Append(nil, nil, k) },
			element: func(key string, at model.Timestamp, w model.Window, v int, n int64) {
				g.Receive(v%len(g.ports), &Records[Record[string, int]]{Rows: []Record[string, int]{{Hash: hashOfString(key), Key: key, Window: w, At: at, N: n, Part: v}}})
			},
		}
	}
}

// contents returns the whole encodings of the keys in memory.
func (s *subject) contents(t *testing.T) map[string][]byte {
	all := map[string][]byte{}
	s.keys.Each(func(k cells.Entry) bool {
		b, err := s.whole(k)
		if err != nil {
			t.Fatal(err)
		}
		all[cells.KeyOf(s.keys.Keys, k).(string)] = b
		return true
	})
	return all
}

// loadAll reads saved state into an operator that does not page.
func (kind subjectKind) loadAll(t *testing.T, saved map[string][]byte) (*subject, *cells.Store, error) {
	d := cells.NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
	s := kind.open(t, d)
	return s, d, d.Load(cellstest.InOrder(saved, nil), cellstest.Always)
}

// reopen makes an operator that pages, and goes on from the last checkpoint.
func (kind subjectKind) reopen(t *testing.T, dir *cellstest.State, room int64, watermark model.Timestamp) (*subject, *cells.Store) {
	d := dir.Open(room)
	s := kind.open(t, d)
	if err := d.Load(nil, cellstest.Always); err != nil {
		t.Fatal(err)
	}
	s.restored(watermark, watermark)
	return s, d
}

func sameContents(t *testing.T, got, want map[string][]byte) {
	t.Helper()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Fatalf("the keys have\n%x\nwant\n%x", got, want)
	}
}

// live runs an operator that pages through checkpoints, some of which fail, and through restarts. Each checkpoint must have
// what a twin without a store had when it began. Visit gets the two after each one.
func (kind subjectKind) live(t *testing.T, seed uint64, steps int, visit func(saved, contents map[string][]byte)) {
	r, dir := rand.New(rand.NewPCG(seed, 1)), cellstest.New()
	room := []int64{1, 8000, 40_000}[seed%3]
	now, watermark := model.Timestamp(100), model.Timestamp(0)
	s, d := kind.reopen(t, dir, room, watermark)
	twin := kind.open(t, nil)
	twin.restored(watermark, watermark)
	var frozen map[string][]byte
	var taken []func()
	save := func(budget int, fails bool) {
		if !dir.Frozen {
			dir.Freeze()
			frozen = twin.contents(t)
		} else if dir.Save(t, budget, fails) {
			loaded, _, err := kind.loadAll(t, dir.Durable)
			if err != nil {
				t.Fatal(err)
			}
			sameContents(t, loaded.contents(t), frozen)
			visit(dir.Durable, frozen)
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
			for _, s := range []*subject{s, twin} {
				s.Advance(0, watermark)
				s.AdvanceProcessingTime(watermark)
			}
		case n < 98:
			save(1+r.IntN(4), r.IntN(5) == 0)
		default:
			for range 2 { // the first may have begun earlier
				for save(100, false); dir.Frozen; {
					save(100, false)
				}
			}
			if s, d = kind.reopen(t, dir, room, watermark); r.IntN(3) == 0 { // the clock was ahead
				s.Receiver.(turner).turnBack(watermark, ticks(3))
				twin.Receiver.(turner).turnBack(watermark, ticks(3))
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

// partsIn returns the keys of the parts in saved state, in order.
func partsIn(saved map[string][]byte) (keys []string) {
	for _, k := range slices.Sorted(maps.Keys(saved)) {
		if v := saved[k]; len(v) > 0 && v[0] == 254 {
			keys = append(keys, k)
		}
	}
	return keys
}

func TestLargeKeysAreSavedAsTheyAre(t *testing.T) {
	for _, kind := range subjectKinds {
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

// A journalSample is saved state with journals, and the whole encodings of its keys.
type journalSample struct {
	Keys, Values [][]byte
	Contents     map[string][]byte
}

// sample returns the stored sample of a kind. It is recorded only if there is none.
func (kind subjectKind) sample(t *testing.T) (saved, contents map[string][]byte) {
	path := "testdata/journals/" + strings.ReplaceAll(kind.name, " ", "_") + ".json"
	var s journalSample
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		most := 0
		kind.live(t, 1, 300, func(saved, contents map[string][]byte) {
			if n := len(partsIn(saved)); n > most {
				most, s = n, journalSample{Contents: contents}
				for _, k := range slices.Sorted(maps.Keys(saved)) {
					s.Keys, s.Values = append(s.Keys, []byte(k)), append(s.Values, saved[k])
				}
			}
		})
		b, _ = json.Marshal(s)
		t.Fatalf("%s was missing, and is recorded now: %v", path, os.WriteFile(path, append(b, '\n'), 0o644))
	}
	if err := json.Unmarshal(b, &s); err != nil {
		t.Fatal(err)
	}
	saved = map[string][]byte{}
	for i, k := range s.Keys {
		saved[string(k)] = s.Values[i]
	}
	return saved, s.Contents
}

func TestStoredJournalsOpen(t *testing.T) {
	for _, kind := range subjectKinds {
		t.Run(kind.name, func(t *testing.T) {
			dir := cellstest.New()
			saved, want := kind.sample(t)
			dir.Durable = saved
			s, d := kind.reopen(t, dir, 1<<30, model.MinTimestamp)
			for s.keys.RecallAny() {
			}
			if d.Failure() != nil {
				t.Fatal(d.Failure())
			}
			sameContents(t, s.contents(t), want)
		})
	}
}

func TestAStoreThatDoesNotPageReplacesJournals(t *testing.T) {
	kind := subjectKinds[0]
	saved, want := kind.sample(t)
	_, d, err := kind.loadAll(t, saved)
	d.Freeze()
	if done, failed := d.Save(100); err != nil || !done || failed != nil {
		t.Fatal(err, done, failed)
	}
	changes := d.Changes()
	for k := range changes.Gone() {
		delete(saved, string(k))
	}
	for k, v := range changes.Puts() {
		saved[string(k)] = v
	}
	s, _, err := kind.loadAll(t, saved)
	if left := partsIn(saved); err != nil || len(left) > 0 {
		t.Fatalf("%d parts are left: %v", len(left), err)
	}
	sameContents(t, s.contents(t), want)
}

func TestAMissingPartIsAnError(t *testing.T) {
	kind := subjectKinds[0]
	whole, _ := kind.sample(t)
	for _, part := range partsIn(whole) {
		dir := cellstest.New()
		dir.Durable = maps.Clone(whole)
		delete(dir.Durable, part)
		s, d := kind.reopen(t, dir, 1<<30, model.MinTimestamp)
		for s.keys.RecallAny() {
		}
		_, _, err := kind.loadAll(t, dir.Durable)
		if got := fmt.Sprint(d.Failure(), err); strings.Count(got, "is missing") != 2 {
			t.Fatalf("without the part %x: %s", part, got)
		}
	}
}

func TestACheckpointOfALargeKeyHasWhatChanged(t *testing.T) {
	const values = 20_000
	for _, c := range []struct {
		kind subjectKind
		at   func(i int) model.Timestamp
	}{
		{subjectKinds[3], func(i int) model.Timestamp { return model.Timestamp(10 * i) }},
		{subjectKinds[5], func(i int) model.Timestamp { return model.Timestamp(i) }},
		{subjectKinds[5], func(i int) model.Timestamp { return model.Timestamp(-max(i-values, 0)) }}, // its start moves
		{subjectKinds[5], func(i int) model.Timestamp { return model.Timestamp(10 * i) }},
		{subjectKind{name: "cells", open: growingCells, window: inGlobal}, func(i int) model.Timestamp { return model.Timestamp(i) }},
	} {
		dir := cellstest.New()
		s, d := c.kind.reopen(t, dir, 1<<30, model.MinTimestamp)
		i := 0
		written := func(elements int) int {
			for end := i + elements; i < end; i++ {
				s.element("k", c.at(i), c.kind.window(c.at(i)), i, 1)
			}
			d.Freeze()
			if _, err := d.Save(100); err != nil {
				t.Fatal(err)
			}
			changes := d.Changes()
			return changes.Size()
		}
		all := written(values)
		for range 3 {
			if few := written(5); few > all/50 {
				t.Errorf("%s: %d bytes were written for five elements, and %d for all", c.kind.name, few, all)
			}
		}
	}
}

// growingCells makes a DoFn whose cells get a value for each element, and lose some.
func growingCells(t testing.TB, d *cells.Store) *subject {
	bag, set, table := state.NewBag[[]int]("bag"), state.NewSet[int]("set"), state.NewMap[int, []int]("map")
	multi, list := state.NewMultimap[int, []int]("multimap"), state.NewOrderedList[[]int]("list")
	k := newKeyedTestIn(d, t, global(), []state.Cell{bag, set, table, multi, list}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		return KeyedCalls[string, int]{Process: func(m *model.Meta, e *KeyedElement[string, int]) error {
			v := []int{e.Value}
			bag.Add(s, v)
			set.Add(s, e.Value)
			table.Put(s, e.Value, v)
			table.Put(s, e.Value/2, table.Get(s, e.Value/3))
			multi.Add(s, e.Value/2, v)
			list.Add(s, m.Timestamp, v)
			list.Add(s, m.Timestamp/2, v)
			set.Remove(s, e.Value/4)
			list.ClearRange(s, 0, m.Timestamp/4)
			return nil
		}}
	})
	return &subject{restored: k.restored, element: func(key string, at model.Timestamp, w model.Window, v int, _ int64) { k.element(key, at, w, v) }}
}
