package aggregation

import (
	"iter"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// unmergeable is a sum whose Merge panics.
type unmergeable struct{ intSumCombiner }

func (unmergeable) Merge(int, int) int { panic("no merge") }

// An element that is blamed for a failure may be quarantined. Blaming this panic on elements would quarantine them one
// after another.
func TestAPanicWhileSegmentsAreMergedIsBlamedOnNoElement(t *testing.T) {
	const keys, rounds = 2000, 50
	spec := NewCombine(&CombineSpec[int, int, int, int]{Combiner: unmergeable{}, Hash: operatortest.HashInt})
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, int]](), Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Windows: operatortest.TenTicks}}}
	// With an output for dropped elements, the task receives individual elements.
	node := &model.Node{Name: "Sum", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}, {}}}
	op := engine.NewStandaloneOp(node, engine.Config{Store: backendtest.New().Open(64 << 10)})
	task := engine.StandaloneTaskOf(op)
	g, w := spec.Receiver(op, [][]any{nil, nil}), model.Window{End: 10}
	var batch engine.Records[engine.Record[int, int]]
	for k := range keys {
		batch.Rows = append(batch.Rows, engine.Record[int, int]{Hash: operatortest.HashInt(&k), Key: k, Window: w, N: 1, Part: 1})
	}
	task.Step(func() {
		for range rounds {
			g.Receive(0, &batch)
		}
	})
	c := task.FailedElement()
	if c == nil || c.Err.Err.Error() != "no merge" {
		t.Fatalf("the task ended with %v", op.Err())
	}
	if c.Exempt == "" || c.Err.Element != "" || c.Err.Transform != "Sum" || c.Err.Window != w {
		t.Errorf("the element %q of %s in %v is blamed", c.Err.Element, c.Err.Transform, c.Err.Window)
	}
}

// The spill store copies a value several times, so storing a large group as one part would multiply its memory.
func TestAHugeGroupIsWrittenInSmallPartsThoughItFitsIntoMemory(t *testing.T) {
	const values, memory, part = 3_000_000, 1 << 30, 4 << 20 // each value takes 8 bytes
	spec, disk := NewGroupByKey(&GroupSpec[int, float64]{Hash: operatortest.HashInt}), backendtest.New()
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, float64]](), Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Windows: operatortest.TenTicks}}}
	node := &model.Node{Name: "Group", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}}}
	op := engine.NewStandaloneOp(node, engine.Config{Store: disk.Open(memory)})
	task := engine.StandaloneTaskOf(op)
	var got []float64
	collect := engine.Emit[model.KV[int, iter.Seq[float64]]](func(_ *model.Meta, g *model.KV[int, iter.Seq[float64]]) { got = slices.Collect(g.Value) })
	g, sent := spec.Receiver(op, [][]any{{collect}}), 0
	var batch engine.Records[engine.Record[int, float64]]
	send := func() {
		for batch.Reset(); len(batch.Rows) < 1000; sent++ {
			batch.Rows = append(batch.Rows, engine.Record[int, float64]{Hash: operatortest.HashInt(new(int)), Window: model.Window{End: 10}, N: 1, Part: float64(sent)})
		}
		g.Receive(0, &batch)
	}

	// Nothing can be spilled while a checkpoint is in progress, so the task reports that it is over budget instead.
	for disk.Freeze(); !task.Store().OverBudget(); send() {
		if sent*8 > 3*part {
			t.Fatalf("the task is not over budget after %d values", sent)
		}
	}
	disk.Save(t, 1<<30, false)
	task.Attach(g)
	if err := task.EvictExcess(); err != nil || task.Store().HasOversizedValue() { // a group left in memory would stall the task at every checkpoint until more elements arrive
		t.Fatalf("the group is still in memory: %v", err)
	}
	for sent < values {
		send()
	}
	written := 0
	for _, value := range disk.Now {
		if written += len(value); len(value) > 3*part {
			t.Errorf("a part has %d bytes", len(value))
		}
	}
	if written < 8*values-3*part || task.Store().OverBudget() {
		t.Errorf("%d bytes were written; over budget: %t", written, task.Store().OverBudget())
	}
	g.Advance(0, 10)
	if len(got) != values || !slices.IsSorted(got) || op.Err() != nil {
		t.Errorf("the group has %d values, in order: %t; %v", len(got), slices.IsSorted(got), op.Err())
	}
}

func TestARestoreReadsTheChunksOfHugeGroupsOnlyToFireThem(t *testing.T) {
	const keys, values, memory = 3, 3_000_000, 1 << 30 // each value takes 8 bytes
	spec, disk := NewGroupByKey(&GroupSpec[int, float64]{Hash: operatortest.HashInt}), backendtest.New()
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, float64]](), Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Windows: operatortest.TenTicks}}}
	node := &model.Node{Name: "Group", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}}}
	got := map[int][]float64{}
	collect := engine.Emit[model.KV[int, iter.Seq[float64]]](func(_ *model.Meta, g *model.KV[int, iter.Seq[float64]]) { got[g.Key] = slices.Collect(g.Value) })

	g := spec.Receiver(engine.NewStandaloneOp(node, engine.Config{Store: disk.Open(memory)}), [][]any{{collect}})
	want := map[int][]float64{}
	var batch engine.Records[engine.Record[int, float64]]
	for i := range values {
		key := i * keys / values
		want[key] = append(want[key], float64(i))
		batch.Rows = append(batch.Rows, engine.Record[int, float64]{Hash: operatortest.HashInt(&key), Key: key, Window: model.Window{End: 10}, N: 1, Part: float64(i)})
		if len(batch.Rows) == 1000 {
			g.Receive(0, &batch)
			batch.Reset()
		}
	}
	disk.Freeze()
	disk.Save(t, 1<<30, false)

	largeChunks := 0
	for _, value := range disk.Durable {
		if len(value) > 1<<20 {
			largeChunks++
		}
	}
	if largeChunks > keys {
		t.Errorf("%d chunks are large, although only the first one of each key should be", largeChunks)
	}

	store := disk.Open(memory)
	op := engine.NewStandaloneOp(node, engine.Config{Store: store})
	g = spec.Receiver(op, [][]any{{collect}})
	disk.Scans = 0
	if err := store.Load(backendtest.SortedEntries(disk.Now, new(int)), backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	for range 100 {
		store.PreloadSpilled()
	}
	if disk.Scans > keys+1 {
		t.Errorf("loading %d keys took %d scans", keys, disk.Scans)
	}

	g.Hooks().Restore(model.MinTimestamp, 0)
	g.Advance(0, model.MaxTimestamp)
	if op.Err() != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the groups differ from their input; the error is %v", op.Err())
	}
}
