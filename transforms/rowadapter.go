package transforms

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// A rowAdapter adapts a table's row type to non-generic code, which handles rows as pointers.
type rowAdapter struct {
	typ reflect.Type
	// toTypedEmit returns a typed engine.Emit that passes a pointer to each row to f.
	toTypedEmit func(f func(m *model.Meta, v any)) any
	// toUntypedEmit returns a function that takes a pointer to a row and passes it to the given typed engine.Emit functions of an
	// output.
	toUntypedEmit func(next []any) func(m *model.Meta, v any)
}

//go:noinline
func rowAdapterFor[T any]() rowAdapter {
	return rowAdapter{
		reflect.TypeFor[T](),
		func(f func(*model.Meta, any)) any { return engine.Emit[T](func(m *model.Meta, v *T) { f(m, v) }) },
		func(next []any) func(*model.Meta, any) {
			emit := engine.Tee[T](next)
			return func(m *model.Meta, v any) { emit(m, v.(*T)) }
		},
	}
}

// A rowFusedSpec is the FusedSpec of a transform that accesses its rows through a rowAdapter.
type rowFusedSpec func(op *engine.Op, outs [][]any) any

// Fuse returns a task's function that processes the rows. It implements engine.FusedSpec.
func (f rowFusedSpec) Fuse(op *engine.Op, outs [][]any) any { return f(op, outs) }

// encodedRowWindowing is the windowing strategy of encoded rows. They are all in the global window, because a row may replace a
// row of another window. Each encoded row records its original window.
var encodedRowWindowing = model.WindowingStrategy{Windows: windowing.Global{}}

// addRowEncodingTransform adds a transform that converts the elements of c to keyed values of type V. The make argument returns a task's
// per-element function.
func addRowEncodingTransform[K comparable, V any](c model.Input, edge rowAdapter, make func(op *engine.Op, next engine.Emit[model.KV[K, V]]) func(m *model.Meta, v any)) model.PCollection[model.KV[K, V]] {
	return model.Add1[model.KV[K, V]](c.Pipeline(), model.Definition{
		Kind:      "RowChanges",
		Class:     model.Fused,
		Inputs:    inputList(c),
		Settles:   true,
		Windowing: &model.Windowing{Strategy: encodedRowWindowing, Assigned: true},
		Spec: rowFusedSpec(func(op *engine.Op, outs [][]any) any {
			process := make(op, engine.Tee[model.KV[K, V]](outs[0]))
			return edge.toTypedEmit(func(m *model.Meta, v any) {
				op.Enter(m, v)
				process(m, v)
			})
		}),
	})
}

// addRowDecodingTransform adds a transform that decodes values back into elements.
func addRowDecodingTransform[V any](rows model.PCollection[V], edge rowAdapter, traits model.Traits, decode func(from *V, to any) error) *model.Node {
	return rows.Pipeline().Add(model.Definition{
		Kind:    "Row",
		Class:   model.Fused,
		Inputs:  inputList(rows),
		Outputs: []reflect.Type{edge.typ},
		Traits:  traits,
		Spec: rowFusedSpec(func(op *engine.Op, outs [][]any) any {
			next := edge.toUntypedEmit(outs[0])
			return engine.Emit[V](func(m *model.Meta, r *V) {
				v := reflect.New(edge.typ).Interface() // a consumer may have retained the previous value
				if err := decode(r, v); err != nil {
					op.Fail(m, nil, err)
					return
				}
				next(m, v)
			})
		}),
	})
}
