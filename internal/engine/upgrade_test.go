package engine

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	engcells "github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A savedCells is an in-memory stand-in for a state directory. It holds the saved entries of one state declaration, and
// their schemas.
type savedCells struct {
	entries map[string][]byte
	schemas []string
}

// open returns the store of the next version of the pipeline.
func (s *savedCells) open() *engcells.Store {
	d := engcells.NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
	d.EnableSchemaMigration(func(string) []string { return s.schemas })
	return d
}

func (s *savedCells) load(t *testing.T, d *engcells.Store) {
	t.Helper()
	err := d.Load(backendtest.SortedEntries(s.entries, nil), backendtest.NeverCanceled)
	if err != nil {
		t.Fatal(err)
	}
}

// save takes a checkpoint and returns the number of entries written.
func (s *savedCells) save(t *testing.T, d *engcells.Store) int {
	t.Helper()
	d.Freeze()
	if _, err := d.Save(1 << 62); err != nil {
		t.Fatal(err)
	}
	c := d.Changes()
	for k := range c.DeletedKeys() {
		delete(s.entries, string(k))
	}
	n := 0
	for k, v := range c.Puts() {
		s.entries[string(k)] = slices.Clone(v)
		n++
	}
	d.Schemas(func(_ uint32, schemas []string) { s.schemas = schemas })
	return n
}

// openKeyed returns the operator for a DoFn with the given state cells.
func openKeyed(t *testing.T, d *engcells.Store, cells ...state.Cell) *keyedOp {
	t.Helper()
	layout, err := binding.Bind(nil, cells)
	if err != nil {
		t.Fatal(err)
	}
	op := &Op{
		task: &Task{cfg: Config{Store: d, Stage: &plan.Stage{Head: &model.Node{}}}},
		Node: &model.Node{Name: "DoKeyed", Inputs: []*model.Collection{{Windowing: &model.Windowing{}}}},
	}
	return newKeyedOp(op, layout, new(engcells.Index[string]))
}

// On restore, a DoFn's state cells and timers are matched by name.
func TestCellsOfADoFnAreMatchedByName(t *testing.T) {
	type visit struct{ At int32 }
	type visit2 struct {
		At   int64
		Page string
	}
	saved := &savedCells{entries: map[string][]byte{}}
	d := saved.open()
	first := openKeyed(t, d, state.NewValue[int]("gone"), state.NewBag[visit]("visits"), state.NewEventTimer("old"), state.NewEventTimer("flush"))
	w := first.newWindow(model.GlobalWindow)
	bag, err := coder.For[visit]()
	if err != nil {
		t.Fatal(err)
	}
	b, _ := bag.Append([]byte{1}, &visit{5}) // a bag of one
	if first.cellStates(w)[1], _, err = first.layout.Specs[1].Decode(b); err != nil {
		t.Fatal(err)
	}
	if first.cellStates(w)[0], _, err = first.layout.Specs[0].Decode([]byte{14}); err != nil { // a value of 7
		t.Fatal(err)
	}
	first.mutableTimersAndTTLs(w).timers[binding.EventTime].set(timer{declarationIndex: 0, at: 10})
	first.mutableTimersAndTTLs(w).timers[binding.EventTime].set(timer{declarationIndex: 1, at: 20})
	key := "k"
	k, fresh := first.keys.Keys.(*engcells.Index[string]).FindOrInsert(hashSaved(key), &key)
	first.keys.PrepareForUpdate(k, fresh)
	first.windows.insert(k, 0, w.number, w.window)
	saved.save(t, d)

	d = saved.open()
	second := openKeyed(t, d, state.NewEventTimer("flush"), state.NewSet[string]("new"), state.NewBag[visit2]("visits"))
	saved.load(t, d)
	u := d.Upgrades()[0]
	if got := fmt.Sprint(u.Changes, u.Added, u.Dropped, u.Incompatible); got != `[the bag "visits": the field At was an int32 and is now an int64 the bag "visits": the field Page (string) is new] [the set "new"] [the value "gone" the timer "old"] <nil>` {
		t.Error(got)
	}
	got := second.windows.at(second.windows.singleWindow(0))
	timers := got.readTimersAndTTLs().timers[binding.EventTime].items
	if second.cellStates(got)[0] != nil || len(timers) != 1 || timers[0].declarationIndex != 0 || timers[0].at != 20 {
		t.Errorf("%+v", got)
	}
	want, err := coder.For[visit2]()
	if err != nil {
		t.Fatal(err)
	}
	wantBag, _ := want.Append([]byte{1}, &visit2{At: 5})
	if b, err := second.layout.Specs[1].Append(nil, second.cellStates(got)[1]); err != nil || !slices.Equal(b, wantBag) {
		t.Errorf("the bag is %x instead of %x: %v", b, wantBag, err)
	}

	for _, c := range []struct {
		cell state.Cell
		want string
	}{
		{state.NewOrderedList[visit]("visits"), `the bag "visits": its kind is now ordered list`},
		{state.NewBag[visit]("visits", state.ExpireAfterEventTime(ticks(9))), `the bag "visits": its expiry setting changed: enabled was false when it was saved and is true now`},
		{state.NewBag[string]("visits"), `the bag "visits": the value was an engine.visit and is now a string, which cannot hold its values`},
		{state.NewProcessingTimer("flush"), `the timer "flush": its time domain changed from event time to processing time`},
	} {
		d = savedBy(saved)
		openKeyed(t, d, c.cell)
		if err := d.Upgrades()[0].Incompatible; fmt.Sprint(err) != c.want {
			t.Errorf("got  %v\nwant %s", err, c.want)
		}
	}
}

// A TTL cannot be changed from event time to processing time, because the saved expiry times would be meaningless.
func TestAnExpiryKeepsItsClock(t *testing.T) {
	saved := &savedCells{entries: map[string][]byte{}}
	d := saved.open()
	openKeyed(t, d, state.NewSet[string]("seen", state.ExpireAfterEventTime(ticks(9))))
	saved.save(t, d)
	for _, c := range []struct {
		by   state.Option
		want string
	}{
		{state.ExpireAfterEventTime(ticks(5)), "<nil>"},
		{state.ExpireAfterProcessingTime(ticks(9)), `the set "seen": its contents expired by event time when it was saved, and by processing time now`},
	} {
		d := savedBy(saved)
		openKeyed(t, d, state.NewSet[string]("seen", c.by))
		if err := d.Upgrades()[0].Incompatible; fmt.Sprint(err) != c.want {
			t.Errorf("got  %v\nwant %s", err, c.want)
		}
	}
}

func savedBy(s *savedCells) *engcells.Store { return (&savedCells{schemas: s.schemas[:1]}).open() }

// hashSaved returns the hash that a key has when it is loaded.
func hashSaved(k string) uint64 {
	c, err := coder.ForKey[string]()
	if err != nil {
		panic(err)
	}
	return c.Hash(&k)
}

// A row was emitted, and its deletion is pending. A new version with another trigger must emit the deletion, although
// no further element arrives.
func TestChangedTriggerEmitsPendingElements(t *testing.T) {
	saved := &savedCells{entries: map[string][]byte{}}
	open := func(delay model.Timestamp) *mergingWindowFixture {
		d := saved.open()
		m := mergingIn(d, &model.Windowing{Strategy: model.WindowingStrategy{
			Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: ticks(delay)}},
			Panes: model.Retracting, Timestamps: model.Latest,
		}})
		saved.load(t, d)
		return m
	}
	first := open(10)
	first.AdvanceProcessingTime(0)
	first.add("a", 1, 5)
	first.AdvanceProcessingTime(12)
	first.add("a", -1, 6)
	saved.save(t, first.op.store())

	second := open(50)
	second.rebuildAfterRestore(model.MinTimestamp, 12)
	for _, at := range []model.Timestamp{61, 62} {
		second.said = nil
		second.AdvanceProcessingTime(at)
		if sent := len(second.said) == 1 && strings.HasPrefix(second.said[0], "-"); sent != (at == 62) || sent != (second.keys.Len() == 0) {
			t.Errorf("at %d, the operator emitted %q and has %d keys", at, second.said, second.keys.Len())
		}
	}
}

// Older versions saved the side input watermarks without recording which windows had been released.
func TestOlderWatermarksOfSideInputs(t *testing.T) {
	type older struct {
		Main  model.Timestamp
		Sides []model.Timestamp
	}
	saved := &savedCells{entries: map[string][]byte{}}
	open := func(d *engcells.Store, progress reflect.Type) *engcells.TaskCells {
		return engcells.OpenTaskCells(d, engcells.Declaration{Name: "watermarks", Codec: engcells.PlainCodec(progress)}, engcells.TaskKind{
			New: func() any { return reflect.New(progress).Interface() }, Replicated: true, Merge: mergeSideInputWatermarks,
		})
	}
	d := saved.open()
	cell, _ := open(d, reflect.TypeFor[older]()).Window(model.GlobalWindow)
	*cell.V.(*older) = older{7, []model.Timestamp{8, 9}}
	saved.save(t, d)

	d = saved.open()
	now := open(d, reflect.TypeFor[sideProgress]())
	saved.load(t, d)
	if got, want := now.Lookup(model.GlobalWindow).V, (&sideProgress{Main: 7, Sides: []model.Timestamp{8, 9}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
