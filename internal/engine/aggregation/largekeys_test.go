package aggregation

import (
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var everyFifth = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 5}}

var groupingKinds = []operatortest.Kind{
	{Name: "grouping in sessions", Open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: operatortest.ShortSessions, Lateness: operatortest.Ticks(30), Panes: model.Accumulating}}, false), Window: operatortest.InSession},
	{Name: "grouping with discarding panes", Open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Fixed{Size: operatortest.Ticks(50)}, Lateness: operatortest.Ticks(100),
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 12}}}}, false), Window: operatortest.InFixed(50)},
	{Name: "grouping with retractions", Open: groupingOperatorFactory(model.Windowing{Retractions: true, Strategy: model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Never{}, Panes: model.Accumulating}}, false), Window: operatortest.InGlobal, Retracts: true},
	{Name: "sessions split by retractions", Open: groupingOperatorFactory(model.Windowing{Retractions: true, Strategy: model.WindowingStrategy{Windows: operatortest.ShortSessions, Lateness: operatortest.Ticks(30), Trigger: everyFifth, Panes: model.Retracting}}, false), Window: operatortest.InSession, Retracts: true},
	{Name: "two sorted inputs", Open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Global{}, Trigger: everyFifth, Panes: model.Accumulating}}, true), Window: operatortest.InGlobal},
}

// groupingOperatorFactory returns a constructor for a GroupByKey or, if two is set, for a CoGroup that receives the odd numbers on its
// second input.
func groupingOperatorFactory(w model.Windowing, two bool) func(testing.TB, *backend.Store) *operatortest.Operator {
	return func(t testing.TB, d *backend.Store) *operatortest.Operator {
		node := &model.Node{Name: "Group", Inputs: []*model.Collection{{Windowing: &w}}}
		op := engine.NewStandaloneOp(node, engine.Config{Store: d})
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
		return &operatortest.Operator{
			Receiver: g, Op: op, Keys: g.keys, RebuildAfterRestore: g.rebuildAfterRestore, Postpone: g.postponeAll,
			Whole: func(k backend.Entry) ([]byte, error) { return form.Append(nil, nil, k) },
			Element: func(key string, at model.Timestamp, w model.Window, v int, n int64) {
				g.Receive(v%len(g.ports), &engine.Records[engine.Record[string, int]]{Rows: []engine.Record[string, int]{{Hash: operatortest.HashOfString(key), Key: key, Window: w, At: at, N: n, Part: v}}})
			},
		}
	}
}

// postponeAll postpones the window wakeups as evicting the keys would.
func (g *triggerOp) postponeAll() (undo func()) {
	wakes := map[*openWindow]model.Timestamp{}
	g.keys.Each(func(k backend.Entry) bool {
		for _, n := range g.windows.OpenWindows(k) {
			wakes[g.windows.At(n)] = g.windows.At(n).eventWakeup
		}
		g.Postpone(k)
		return true
	})
	return func() {
		for o, at := range wakes {
			o.eventWakeup = at
		}
	}
}

func TestLargeKeysAreSavedAsTheyAre(t *testing.T) {
	operatortest.CheckLargeKeysAreSavedAsTheyAre(t, groupingKinds)
}

func TestStoredJournalsOpen(t *testing.T) {
	operatortest.CheckStoredJournalsOpen(t, groupingKinds)
}

func TestJournalsAreConvertedToOtherKeyGroups(t *testing.T) {
	operatortest.CheckJournalsAreConvertedToOtherKeyGroups(t, groupingKinds)
}

func TestLargeKeyIsCheckpointedIncrementally(t *testing.T) {
	for _, timeOf := range []func(int) int{operatortest.Apart, operatortest.Later, operatortest.Earlier, func(i int) int { return i }} {
		groupingKinds[0].CheckIncremental(t, timeOf)
	}
}
