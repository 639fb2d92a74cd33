package foreignkey

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// A fanOut sends one response to all subscribers of a right key. A response is much larger than a key, so beyond the first
// part it only collects the keys, and sends to them as fast as the consumers can follow.
type fanOut struct {
	op       *engine.Op
	emit     func(*model.Meta, any)
	meta     *model.Meta
	response any // points to a model.KV

	count int // the subscribers so far
	// waiting has the subscribers after the first part, of which sent have had their response.
	waiting *peek.Array
	sent    int
}

// newFanOut returns a fanOut that passes meta and response to the engine.Emit next.
func newFanOut(op *engine.Op, next any, meta *model.Meta, response any) *fanOut {
	key := reflect.TypeOf(response).Elem().Field(0).Type
	return &fanOut{op: op, emit: peek.Untyped[model.Meta](next), meta: meta, response: response, waiting: peek.NewArray(key)}
}

func (f *fanOut) key() reflect.Value { return reflect.ValueOf(f.response).Elem().Field(0) }

// add sends the response to its current key, now or later.
func (f *fanOut) add() {
	i := f.count - engine.MaxPartSize
	f.count++
	if i < 0 {
		f.emit(f.meta, f.response)
		return
	}
	f.waiting.Grow(i)
	f.waiting.Set(i, f.key().Addr().Interface())
}

// finish follows the last call of add. The response must not change until [engine.Op.FinishParts] has been called.
func (f *fanOut) finish() {
	if f.count <= engine.MaxPartSize {
		f.count = 0
		return
	}
	f.op.EmitParts(f.sendPart)
}

func (f *fanOut) sendPart() (isLast bool) {
	total := f.count - engine.MaxPartSize
	key := f.key()
	for end := min(total, f.sent+engine.MaxPartSize); f.sent < end; f.sent++ {
		key.Set(reflect.ValueOf(f.waiting.At(f.sent)).Elem())
		f.emit(f.meta, f.response)
	}
	if f.sent < total {
		return false
	}
	f.waiting.Clear()
	f.count = 0
	f.sent = 0
	return true
}
