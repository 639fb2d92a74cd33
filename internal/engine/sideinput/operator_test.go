package sideinput

import (
	"context"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A sideInputFixture holds one task of a transform with an iterable side input, and that task's output.
type sideInputFixture struct {
	*Operator
	seen  [][]int
	quiet bool // disables recording in the seen field
}

const tick = 10 // the size of a rig's windows, in microseconds

func newSideInputFixture(lateness time.Duration, side model.WindowingStrategy) *sideInputFixture {
	main := model.WindowingStrategy{Windows: windowing.Fixed{Size: tick * time.Microsecond}, Lateness: lateness}
	n := &model.Node{Class: model.Exchange, Inputs: []*model.Collection{{Windowing: &model.Windowing{Strategy: main}}, {Windowing: &model.Windowing{Strategy: side}}}}
	op := engine.NewStandaloneOp(n, engine.Config{Context: context.Background(), Of: 1, KeyGroups: backend.DefaultKeyGroups, Store: nil})
	r := &sideInputFixture{}
	spec := &SideSpec[int, []int]{
		View: NewSideView[int](reflect.TypeFor[int](), NewSideList[int], func(l *SideList[int]) ([]int, error) { return l.Values(), nil }),
		Process: func(*engine.Op, [][]any) func(*model.Meta, *int, *[]int) {
			return func(_ *model.Meta, _ *int, side *[]int) {
				if !r.quiet {
					r.seen = append(r.seen, *side)
				}
			}
		},
	}
	r.Operator = NewSideInputExchange(spec).Receiver(op, [][]any{nil}).(*Operator)
	return r
}

func fixedTicks(n int) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Duration(n*tick) * time.Microsecond}}
}

func (r *sideInputFixture) add(at ...model.Timestamp) {
	b := engine.ForwardedBatch(1, at...)
	r.Receive(0, b)
}

func (r *sideInputFixture) addSide(at model.Timestamp) {
	r.Receive(1, &engine.Records[sideInputRecord]{Rows: []sideInputRecord{{hasElement: true, sideInputElement: sideInputElement{model.Meta{Timestamp: at}, new(int)}}}})
}

// kept returns the number of retained side input windows and the number of waiting main input windows.
func (r *sideInputFixture) kept() (side, waiting int) {
	return r.replicas[0].windowStates.Len(), r.bufferedElements.Len()
}

// want checks the task's output watermark, the number of processed elements, and the number of retained windows.
func (r *sideInputFixture) want(t *testing.T, when string, watermark model.Timestamp, seen, side, waiting int) {
	t.Helper()
	is := min(r.watermark, r.Hold())
	keptSide, keptWaiting := r.kept()
	if is != watermark || len(r.seen) != seen || keptSide != side || keptWaiting != waiting {
		t.Errorf("%s: watermark %v, %d elements processed, %d side windows and %d that wait; want %v, %d, %d, %d",
			when, is, len(r.seen), keptSide, keptWaiting, watermark, seen, side, waiting)
	}
}

func TestSidedHoldsTheWatermarkAtTheEarliestThatWaits(t *testing.T) {
	r := newSideInputFixture(0, fixedTicks(1))
	r.Advance(0, 5)
	r.add(25, 15, 12, 8, 9)
	r.want(t, "elements of three windows", 5, 0, 0, 3)
	r.Advance(0, 30)
	r.want(t, "the main input is past them", 8, 0, 0, 3)
	r.Advance(1, 10)
	r.want(t, "the first is ready", 12, 2, 0, 2)
	r.Advance(1, 29)
	r.want(t, "the second is ready", 25, 4, 0, 1)
	r.Advance(1, 30)
	r.want(t, "the third is ready", 30, 5, 0, 0)
}

func TestUnreachableSideInputWindowsAreReleased(t *testing.T) {
	r := newSideInputFixture(3*time.Microsecond, fixedTicks(2))
	r.addSide(4)
	r.addSide(18)
	r.addSide(22)
	r.want(t, "two side windows", model.MinTimestamp, 0, 2, 0)
	r.Advance(1, 60)
	r.Advance(0, 22)
	r.want(t, "an element may be late by 3", 22, 0, 2, 0)
	r.add(2)
	r.Advance(0, 23)
	r.want(t, "nor any more", 23, 1, 1, 0)
	r.add(2)
	if c := r.op.Counts; c.Late != 1 || c.Dropped != 1 {
		t.Errorf("counted %+v", c)
	}
	r.Advance(0, model.MaxTimestamp)
	r.want(t, "at the end", model.MaxTimestamp, 1, 0, 0)
}

func TestAwaitedSideInputWindowsAreKept(t *testing.T) {
	r := newSideInputFixture(0, fixedTicks(2))
	r.addSide(4)
	r.add(3, 13)
	r.Advance(0, 100)
	r.want(t, "two windows wait for one", 3, 0, 1, 2)
	r.addSide(5)
	r.addSide(25)
	r.want(t, "what is of use to nobody is not kept", 3, 0, 1, 2)
	r.Advance(1, 20)
	r.want(t, "it is ready", 100, 2, 0, 0)
	if len(r.seen[0]) != 2 || len(r.seen[1]) != 2 {
		t.Errorf("saw %v", r.seen)
	}
}

// A side input window is opened for waiting elements after the main input's watermark has already passed it. The window
// is released together with those elements.
func TestLateSideInputWindowsAreReleased(t *testing.T) {
	r := newSideInputFixture(0, fixedTicks(1))
	r.add(3)
	r.Advance(0, 100)
	r.addSide(5)
	r.want(t, "opened for the one that waits", 3, 0, 1, 1)
	r.Advance(1, 10)
	r.Advance(0, 101)
	r.want(t, "it is ready", 101, 1, 0, 0)
}

func TestReadySideInputDoesNotAllocate(t *testing.T) {
	r := newSideInputFixture(0, fixedTicks(1))
	for at := range model.Timestamp(4 * tick) {
		r.addSide(at)
	}
	r.Advance(1, 4*tick)
	r.quiet = true
	var at []model.Timestamp
	for i := range model.Timestamp(4 * tick) {
		at = append(at, i*7%(4*tick)) // consecutive elements are rarely in the same window
	}
	b := engine.ForwardedBatch(1, at...)
	if n := testing.AllocsPerRun(10, func() { r.Receive(0, b) }); n > 0 {
		t.Errorf("%d elements take %v allocations", len(at), n)
	}
}

func TestFiresAtEnd(t *testing.T) {
	again := func(of model.Trigger) model.Trigger { return triggers.Repeatedly{Trigger: of} }
	for _, tt := range []struct {
		trigger model.Trigger
		want    bool
	}{
		{nil, true},
		{triggers.Default{}, true},
		{triggers.Never{}, false},
		{triggers.Always{}, true},
		{triggers.AfterWatermark{}, true},
		{triggers.AfterWatermark{Early: again(triggers.AfterCount{N: 100})}, true},
		{again(triggers.AfterCount{N: 1}), true},
		{again(triggers.AfterCount{N: 2}), false},
		{again(triggers.AfterProcessingTime{Delay: time.Second}), false},
		{again(triggers.AfterAny{triggers.AfterCount{N: 2}, triggers.AfterWatermark{}}), true},
		{again(triggers.AfterAll{triggers.AfterCount{N: 2}, triggers.AfterWatermark{}}), false},
	} {
		if got := firesAtEnd(tt.trigger); got != tt.want {
			t.Errorf("%v: got %t", tt.trigger, got)
		}
	}
}

// TestSideContents adds and removes elements, and compares the contents with a list of the
// elements that are left.
func TestSideContents(t *testing.T) {
	type pair = model.KV[int, int]
	rapid.Check(t, func(t *rapid.T) {
		same := func(a, b any) bool { return *a.(*pair) == *b.(*pair) }
		sameValue := func(a, b any) bool { return *a.(*int) == *b.(*int) }
		list, value := NewSideList[pair](same), NewSideValue[pair](same)
		byKey, multi := NewSideMap[int, int](sameValue), NewSideMultimap[int, int](sameValue)
		var left []pair
		for range rapid.IntRange(0, 30).Draw(t, "steps") {
			kv := pair{Key: rapid.IntRange(0, 3).Draw(t, "key"), Value: rapid.IntRange(0, 3).Draw(t, "value")}
			if rapid.Bool().Draw(t, "add") {
				left = append(left, kv)
				list.add(&kv, 0)
				value.add(&kv, 0)
				byKey.add(&kv, 0)
				multi.add(&kv, 0)
				continue
			}
			left = removeEqualValue(same, left, &kv)
			list.remove(&kv)
			value.remove(&kv)
			byKey.remove(&kv)
			multi.remove(&kv)
		}
		checkContents(t, left, list.Values(), value, byKey, multi)
	})
}

func checkContents(t *rapid.T, left, list []model.KV[int, int], value *SideValue[model.KV[int, int]], byKey *SideMap[int, int], multi *SideMultimap[int, int]) {
	if len(list) != len(left) {
		t.Fatalf("the list holds %v, want %v", list, left)
	}
	if v, n := value.Value(); n != len(left) || n > 0 && v != left[0] {
		t.Fatalf("the singleton is %v, of %d; want the first of %v", v, n, left)
	}
	keys := map[int][]int{}
	several := 0
	for i, kv := range left {
		if list[i] != kv {
			t.Fatalf("the list holds %v, want %v", list, left)
		}
		if keys[kv.Key] = append(keys[kv.Key], kv.Value); len(keys[kv.Key]) == 2 {
			several++
		}
	}
	if k, n := byKey.FindDuplicateKey(); (n > 0) != (several > 0) || n > 0 && n != len(keys[k]) {
		t.Fatalf("the map has %d values of %d; want those of %v", n, k, keys)
	}
	if byKey.Len() != len(keys) || multi.Len() != len(keys) {
		t.Fatalf("%d and %d keys, want %d", byKey.Len(), multi.Len(), len(keys))
	}
	for k, vs := range multi.All() {
		v, ok := byKey.Get(k)
		if len(vs) != len(keys[k]) || len(multi.Get(k)) != len(vs) || !ok || v != keys[k][0] {
			t.Fatalf("key %d has %v and %d, want %v", k, vs, v, keys[k])
		}
	}
	if _, ok := byKey.Get(9); ok || multi.Get(9) != nil {
		t.Fatal("found a value for a key that was never added")
	}
}

func TestPanesReplaceEarlierOnes(t *testing.T) {
	kv := model.KVOf("a", 1)
	byKey, multi := NewSideMap[string, int](nil), NewSideMultimap[string, int](nil)
	value := NewSideValue[model.KV[string, int]](nil)
	for i, pane := range []int64{0, 2, 1, 2, 3} { // pane 1 arrives out of order, and pane 2 is duplicated
		kv.Value = i
		byKey.add(&kv, pane)
		multi.add(&kv, pane)
		value.add(&kv, pane)
		if _, n := byKey.FindDuplicateKey(); (n > 0) != (i == 3) {
			t.Errorf("after pane %d there are %d values", pane, n)
		}
	}
	v, _ := byKey.Get("a")
	w, n := value.Value()
	if vs := multi.Get("a"); v != 4 || len(vs) != 1 || vs[0] != 4 || n != 1 || w.Value != 4 {
		t.Errorf("the remaining contents are %d, %v and %v of %d", v, vs, w, n)
	}
}
