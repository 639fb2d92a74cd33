package aggregation

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// A task has taken over keys from two other tasks. One was at watermark 97 and had fired the window that ends at 95.
// The other was at watermark 90.
func TestWindowsThatHaveFiredDoNotFireAgain(t *testing.T) {
	var said []string
	fold := &backend.AccumulatorOps[string]{Init: func(into *string) { *into = "" }, Merge: func(into, from *string) { *into += *from }}
	acc := newAggregator[string](fold, callbackPaneEmitter(func(at *model.Meta, what string) {
		said = append(said, fmt.Sprintf("%d-%d %s", at.Window.Start, at.Window.End, what))
	}))
	acc.tables = tableOpsFor[string](fold)
	cfg := engine.Config{Context: context.Background(), Of: 1, KeyGroups: 2}
	op := engine.NewStandaloneOp(&model.Node{Name: "group"}, cfg)
	g := newAlignedWindowOp(op, &model.Windowing{Strategy: model.WindowingStrategy{Windows: windowing.Sliding{Size: operatortest.Ticks(10), Every: operatortest.Ticks(5)}}}, acc)
	g.Advance(0, 90)
	const high = 1 << 63
	for _, hash := range []uint64{1, high} {
		key := fmt.Sprint("of ", hash/high)
		slice := g.tableForSlice(model.Window{Start: 90, End: 95}, 1)
		k, fresh := slice.Keys.(*backend.Index[string]).FindOrInsert(hash, &key)
		initOpenAccumulator(slice, k, slice.PrepareForUpdate(k, fresh))
		*slice.Values.(*backend.Slab[string]).At(k) = key
	}
	g.keyGroupWatermarks = []model.Timestamp{97, 90}
	g.Advance(0, 97)
	g.Advance(0, 100)
	slices.Sort(said)
	if want := []string{"85-95 of 1", "90-100 of 0", "90-100 of 1"}; !slices.Equal(said, want) {
		t.Errorf("got %q, want %q", said, want)
	}
}
