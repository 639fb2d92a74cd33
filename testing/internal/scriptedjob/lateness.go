package scriptedjob

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// A latenessWatcher is the [engine.Interceptor] that counts the elements which OrderByTime cannot sort, because they are behind
// the watermark. The transform drops none of them, so production has no such count.
type latenessWatcher struct{ lateElements map[*model.Node]int64 }

func (w *latenessWatcher) WrapInput(op *engine.Op, _ int, emit any) any {
	if op.Node.Kind != "OrderByTime" || plan.OperatorOf(op.Node) != nil { // SQL has dropped its late rows before
		return emit
	}
	if w.lateElements == nil {
		w.lateElements = map[*model.Node]int64{}
	}
	next := reflect.ValueOf(emit)
	return reflect.MakeFunc(next.Type(), func(args []reflect.Value) []reflect.Value {
		if args[0].Interface().(*model.Meta).Timestamp < op.Watermark() {
			w.lateElements[op.Node]++
		}
		return next.Call(args)
	}).Interface()
}

func (*latenessWatcher) WatchOutput(*engine.Op, int) func(*model.Meta, any) { return nil }
