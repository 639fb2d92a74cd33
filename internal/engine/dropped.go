package engine

import (
	"reflect"

	"github.com/millrace/millrace/model"
)

// A DroppedElementEmitter emits a dropped element to the late-data output. The row argument is the *Record that arrived
// too late for window w. The output timestamp is at least the watermark, so that the element is not dropped again
// downstream.
type DroppedElementEmitter func(row any, w model.Window, watermark model.Timestamp, reason model.DropReason)

// NewDroppedEmitter returns the emitter for the KV[K, V] elements that op drops, or nil if the pipeline does not
// consume them.
//
//go:noinline
func NewDroppedEmitter[K comparable, V any](op *Op, outs [][]any) DroppedElementEmitter {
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
		if c := op.Node.Outputs[port]; c.Late && c.Type == t {
			return port
		}
	}
	return 0
}
