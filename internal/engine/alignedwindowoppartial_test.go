package engine

import (
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// keyGroupsAtPausePoints fires spilled windows. For each point at which the operator could pause, it returns the first key group that
// has not fired yet.
func keyGroupsAtPausePoints(t *testing.T, windows ...model.Window) (yields []int) {
	const keys, groups = 2000, 4
	spec := NewCombine(&CombineSpec[int, int, int, int]{Combiner: intSumCombiner{}, Hash: hashInt})
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, int]](), Windowing: &model.Windowing{Assigned: true, Strategy: model.WindowingStrategy{Windows: tenTicks}}}
	node := &model.Node{Name: "Sum", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}}}
	task := &Task{cfg: Config{Store: backendtest.New().Open(16 << 10), Stage: &plan.Stage{Head: node}, KeyGroups: groups, Of: 1}}
	var unfired [groups]int
	note := Emit[model.KV[int, int]](func(_ *model.Meta, kv *model.KV[int, int]) { unfired[backend.KeyGroup(hashInt(&kv.Key), groups)]-- })
	g := spec.Receiver(&Op{task: task, Node: node}, [][]any{{note}}).(*alignedWindowOp)
	var batch Records[Record[int, int]]
	for _, w := range windows {
		for k := range keys {
			batch.Rows = append(batch.Rows, Record[int, int]{Hash: hashInt(&k), Key: k, Window: w, N: 1, Part: 1})
			unfired[backend.KeyGroup(hashInt(&k), groups)]++
		}
	}
	g.Receive(0, &batch)
	all := unfired
	for task.pause.paused = true; task.pause.paused; {
		task.pause = pauseState{inResumableCall: true, keysProcessed: maxStepWork}
		g.Advance(0, 10)
		if m, ok := g.watermarkAdvanceProgress(); ok && task.pause.paused {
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
