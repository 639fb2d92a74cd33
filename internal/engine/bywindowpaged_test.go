package engine

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/engine/cells/cellstest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// unmergeable is a sum whose Merge panics.
type unmergeable struct{ adding }

func (unmergeable) Merge(int, int) int { panic("no merge") }

// An element that is blamed may be set aside, and so would be one after another.
func TestAPanicWhileSegmentsAreMergedIsBlamedOnNoElement(t *testing.T) {
	const keys, rounds = 2000, 50
	spec := &CombineSpec[int, int, int, int]{Combiner: unmergeable{}, Hash: hashInt}
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, int]](), Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Windows: tenTicks}}}
	// With an output for dropped elements, the task gets single elements.
	node := &model.Node{Name: "Sum", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}, {}}}
	task := &Task{cfg: Config{Store: cellstest.New().Open(64 << 10), Stage: &plan.Stage{Head: node}}}
	g, w := spec.Receiver(&Op{task: task, Node: node}, [][]any{nil, nil}), model.Window{End: 10}
	var batch Records[Record[int, int]]
	for k := range keys {
		batch.Rows = append(batch.Rows, Record[int, int]{Hash: hashInt(&k), Key: k, Window: w, N: 1, Part: 1})
	}
	func() {
		defer task.recover()
		for range rounds {
			g.Receive(0, &batch)
		}
	}()
	c := task.Culprit()
	if c == nil || c.Err.Err.Error() != "no merge" {
		t.Fatalf("the task ended with %v", task.err)
	}
	if c.Exempt == "" || c.Err.Element != "" || c.Err.Transform != "Sum" || c.Err.Window != w {
		t.Errorf("the element %q of %s in %v is blamed", c.Err.Element, c.Err.Transform, c.Err.Window)
	}
}
