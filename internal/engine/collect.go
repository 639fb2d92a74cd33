package engine

import (
	"reflect"
	"time"

	"github.com/millrace/millrace/model"
)

// This file keeps batches flowing through operators that process one element at a time, such as TryMap, FlatMap and
// Do. AcceptBatches unpacks the operator's input, and CollectOutput batches the elements of its main output.

// An outputBatcher collects an operator's output elements into batches. It is the non-generic state of [CollectOutput].
type outputBatcher struct {
	op     *Op
	active bool // op is processing a batch, and its consumers accept batches
	// out holds the elements that are not emitted yet.
	out Elements
}

// AcceptBatches makes o accept batches by calling emit for each element, and returns emit.
//
//go:noinline
func AcceptBatches[T any](o *Op, emit Emit[T]) Emit[T] {
	o.unpacksBatches = true
	o.OnBatch(func(in *Elements) {
		vs := in.Values.([]T)[:len(in.Times)]
		o.collector.begin()
		for i := 0; i < len(vs) && !o.Failed(); i++ {
			emit(in.MetaOf(i), &vs[i])
		}
		o.collector.end()
	})
	return emit
}

// CollectOutput wraps the Emit of o's first output. While o is processing a batch, the returned Emit collects the
// output elements into batches. All output elements for one input batch must have the same window and pane.
//
// User code may reuse the memory that an element refers to as soon as it is emitted, so only elements that cannot
// change are collected. For other types, CollectOutput returns next.
//
//go:noinline
func CollectOutput[U any](o *Op, next Emit[U]) Emit[U] {
	c := o.newOutputBatcher(reflect.TypeFor[U]())
	if c == nil {
		return next
	}
	var values []U
	return func(m *model.Meta, v *U) {
		if !c.active {
			next(m, v)
			return
		}
		n := len(c.out.Times)
		if n == 0 {
			if c.out.Meta = *m; values == nil {
				values = make([]U, MaxBatchLen)
				c.out.Values, c.out.Times = values, make([]model.Timestamp, 0, MaxBatchLen)
			}
		}
		values[n], c.out.Times = *v, append(c.out.Times, m.Timestamp)
		if n+1 == MaxBatchLen {
			c.flush()
		}
	}
}

//go:noinline
func (o *Op) newOutputBatcher(element reflect.Type) *outputBatcher {
	if isImmutable(element) {
		o.collector = &outputBatcher{op: o}
	}
	return o.collector
}

// isImmutable reports whether a copy of a value of type t shares no modifiable memory with the original.
func isImmutable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return isImmutable(t.Elem())
	case reflect.Struct:
		for i := 0; i < t.NumField() && t != reflect.TypeFor[time.Time](); i++ {
			if !isImmutable(t.Field(i).Type) {
				return false
			}
		}
	case reflect.Pointer, reflect.UnsafePointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Func, reflect.Chan:
		return false
	}
	return true
}

// begin starts collecting output elements into a batch. In this and the following methods, c may be nil.
func (c *outputBatcher) begin() {
	if c != nil {
		c.active = c.op.emitsBatches()
	}
}

func (c *outputBatcher) end() {
	if c != nil {
		c.flush()
		c.active = false
	}
}

func (c *outputBatcher) flush() {
	if c == nil || len(c.out.Times) == 0 {
		return
	}
	cursor := c.op.task.cursor
	c.op.EmitAcceptedBatch(&c.out)
	c.op.task.cursor, c.out.Times = cursor, c.out.Times[:0]
	reflect.ValueOf(c.out.Values).Clear() // release the memory that the elements refer to
}
