package engine

import (
	"reflect"

	"github.com/millrace/millrace/model"
)

// A droppedOutlet emits the element of row, a *Record, which window w refused. The output gets a
// timestamp that is not behind the watermark, so that it is not late a second time.
type droppedOutlet func(row any, w model.Window, watermark model.Timestamp, reason model.DropReason)

// droppedOut returns the outlet for the elements KV[K, V] that op's node drops. It is nil
// if the pipeline does not ask for them.
//
//go:noinline
func droppedOut[K comparable, V any](op *Op, outs [][]any) droppedOutlet {
	port := droppedPort(op, reflect.TypeFor[model.LateElement[model.KV[K, V]]]())
	if port == 0 {
		return nil
	}
	next := Tee[model.LateElement[model.KV[K, V]]](outs[port])
	var out model.LateElement[model.KV[K, V]]
	var meta model.Meta
	return func(row any, w model.Window, watermark model.Timestamp, reason model.DropReason) {
		r := row.(*Record[K, V])
		meta = model.Meta{Timestamp: max(watermark, r.At), Window: model.GlobalWindow, Pane: model.NoPane}
		out = model.LateElement[model.KV[K, V]]{
			Value:     model.KV[K, V]{Key: r.Key, Value: r.Part},
			Timestamp: r.At,
			Window:    w,
			Watermark: watermark,
			Reason:    reason,

			Retraction: r.N < 0,
		}
		next(&meta, &out)
	}
}

// droppedPort returns the output port of op's node that has type t, or 0 if there is none.
//
//go:noinline
func droppedPort(op *Op, t reflect.Type) int {
	for port := 1; port < len(op.Node.Outputs); port++ {
		if op.Node.Outputs[port].Type == t {
			return port
		}
	}
	return 0
}
