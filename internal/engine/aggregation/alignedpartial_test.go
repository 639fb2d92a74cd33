package aggregation

import (
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// keyGroupsAtPausePoints fires spilled windows. For each point at which the operator could pause, it returns the first key group that
// has not fired yet.
func keyGroupsAtPausePoints(t *testing.T, windows ...model.Window) (yields []int) {
	const keys, groups = 2000, 4
	spec := NewCombine(&CombineSpec[int, int, int, int]{Combiner: intSumCombiner{}, Hash: operatortest.HashInt})
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, int]](), Windowing: &model.Windowing{Assigned: true, Strategy: model.WindowingStrategy{Windows: operatortest.TenTicks}}}
	node := &model.Node{Name: "Sum", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}}}
	op := engine.NewStandaloneOp(node, engine.Config{Store: backendtest.New().Open(16 << 10), KeyGroups: groups, Of: 1})
	task := engine.StandaloneTaskOf(op)
	var unfired [groups]int
	note := engine.Emit[model.KV[int, int]](func(_ *model.Meta, kv *model.KV[int, int]) {
		unfired[backend.KeyGroup(operatortest.HashInt(&kv.Key), groups)]--
	})
	g := spec.Receiver(op, [][]any{{note}}).(*alignedWindowOp)
	var batch engine.Records[engine.Record[int, int]]
	for _, w := range windows {
		for k := range keys {
			batch.Rows = append(batch.Rows, engine.Record[int, int]{Hash: operatortest.HashInt(&k), Key: k, Window: w, N: 1, Part: 1})
			unfired[backend.KeyGroup(operatortest.HashInt(&k), groups)]++
		}
	}
	g.Receive(0, &batch)
	all := unfired
	task.Attach(g)
	for isFirst := true; isFirst || task.Paused(); isFirst = false {
		task.AllowPauses(true)
		op.EndStep() // pause at the first opportunity
		step := task.Resume
		if isFirst {
			step = func() error { return task.Receive(engine.Message{Watermark: 10}) }
		}
		if err := step(); err != nil {
			t.Fatal(err)
		}
		if m, ok := g.watermarkAdvanceProgress(); ok && task.Paused() {
			if slices.Max(append(unfired[:m.Fired:m.Fired], 0)) > 0 || !slices.Equal(unfired[m.Fired:], all[m.Fired:]) {
				t.Errorf("the operator paused at %+v, with %v of %v still to fire", m, unfired, all)
			}
			yields = append(yields, m.Fired)
		}
	}
	return yields
}

func TestSpilledWindowYieldsBetweenKeyGroups(t *testing.T) {
	if got, want := keyGroupsAtPausePoints(t, model.Window{End: 10}), []int{0, 1, 2, 3, 4}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSpilledWindowsWithOneEndYieldOnlyAfterTheLast(t *testing.T) {
	if got, want := keyGroupsAtPausePoints(t, model.Window{End: 10}, model.Window{Start: 5, End: 10}), []int{4}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
