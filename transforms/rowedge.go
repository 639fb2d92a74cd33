package transforms

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/windowing"
)

// A rowEdge knows the type of the rows of a table. The code that remembers rows gets them as pointers, and is compiled once for
// all types.
type rowEdge struct {
	typ reflect.Type
	// take returns the Emit that hands rows to f.
	take func(f func(m *model.Meta, v any)) any
	// give returns a function that hands rows to the Emits of an output.
	give func(next []any) func(m *model.Meta, v any)
}

//go:noinline
func edgeOf[T any]() rowEdge {
	return rowEdge{
		reflect.TypeFor[T](),
		func(f func(*model.Meta, any)) any { return engine.Emit[T](func(m *model.Meta, v *T) { f(m, v) }) },
		func(next []any) func(*model.Meta, any) {
			emit := engine.Tee[T](next)
			return func(m *model.Meta, v any) { emit(m, v.(*T)) }
		},
	}
}

// An appendKey appends the key of a row to dst. V points to the row.
type appendKey func(dst []byte, v any) ([]byte, error)

// keyOf returns the appendKey for rows of type t. It returns nil if t is no [model.KV], or if its keys have no encoding.
func keyOf(t reflect.Type) appendKey {
	if _, ok := reflect.Zero(t).Interface().(interface{ AnyKey() any }); !ok {
		return nil
	}
	key, err := coder.ForFirstField(t)
	if err != nil {
		return nil
	}
	return key.Append
}

// A rowFuse is the FusedSpec of a transform whose types are known to a rowEdge.
type rowFuse func(op *engine.Op, outs [][]any) any

// Fuse implements engine.FusedSpec.
func (f rowFuse) Fuse(op *engine.Op, outs [][]any) any { return f(op, outs) }

// rowWindows are those of rows that were encoded. A row has its window in itself, since it may replace one of another window.
var rowWindows = model.WindowingStrategy{Windows: windowing.Global{}}

// encodedRows adds the transform that turns the elements of c into values of type V, by key. Make returns the function that
// takes an element.
func encodedRows[V any](c model.Input, edge rowEdge, make func(op *engine.Op, next engine.Emit[model.KV[string, V]]) func(m *model.Meta, v any)) model.PCollection[model.KV[string, V]] {
	return model.Add1[model.KV[string, V]](c.Pipeline(), model.Definition{
		Kind:      "RowChanges",
		Class:     model.Fused,
		Inputs:    in(c),
		Settles:   true,
		Windowing: &model.Windowing{Strategy: rowWindows, Assigned: true},
		Spec: rowFuse(func(op *engine.Op, outs [][]any) any {
			take := make(op, engine.Tee[model.KV[string, V]](outs[0]))
			return edge.take(func(m *model.Meta, v any) {
				op.Enter(m, v)
				take(m, v)
			})
		}),
	})
}

// decodedRows adds the transform that turns encoded values into elements again.
func decodedRows[V any](rows model.PCollection[V], edge rowEdge, traits model.Traits, decode func(from *V, to any) error) *model.Node {
	return rows.Pipeline().Add(model.Definition{
		Kind:    "Row",
		Class:   model.Fused,
		Inputs:  in(rows),
		Outputs: []reflect.Type{edge.typ},
		Traits:  traits,
		Spec: rowFuse(func(op *engine.Op, outs [][]any) any {
			next := edge.give(outs[0])
			return engine.Emit[V](func(m *model.Meta, r *V) {
				v := reflect.New(edge.typ).Interface() // the one before may have been kept
				if err := decode(r, v); err != nil {
					op.Fail(m, nil, err)
					return
				}
				next(m, v)
			})
		}),
	})
}
