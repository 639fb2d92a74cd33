package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Partition splits a collection into n collections: PCollection[T] -> PCollection[T] × n. Element v goes to output
// part(v). An index outside [0, n) fails the job.
//
// State: none.
func Partition[T any](c model.PCollection[T], n int, part func(T) int, opts ...model.Option) []model.PCollection[T] {
	d := model.Definition{
		Kind:    "Partition",
		Class:   model.Fused,
		Detail:  fmt.Sprintf("%d ways", n),
		Spec:    partition[T]{part},
		Inputs:  inputList(c),
		Err:     checkFunctionNotNil(part == nil),
		Traits:  model.Traits{KeepsKeys: true},
		Options: withRecordedFunction(part, opts),
	}
	if n < 1 {
		d.Err = errors.Join(fmt.Errorf("the number of parts is %d; it must be at least 1", n), d.Err)
	}
	for range n {
		d.Outputs = append(d.Outputs, reflect.TypeFor[T]())
	}
	p := c.Pipeline()
	node := p.Add(d)
	out := make([]model.PCollection[T], max(n, 0))
	for i := range out {
		out[i] = model.OutputOf[T](p, node, i)
	}
	return out
}

type partition[T any] struct{ partitionFn func(T) int }

// Fuse returns a task's function that routes each element to its output. It implements engine.FusedSpec.
func (s partition[T]) Fuse(op *engine.Op, outs [][]any) any {
	emitters := make([]engine.Emit[T], len(outs))
	for i := range outs {
		emitters[i] = engine.Tee[T](outs[i])
	}
	return engine.Emit[T](func(m *model.Meta, v *T) {
		op.Enter(m, v)
		i := s.partitionFn(*v)
		if i < 0 || i >= len(emitters) {
			op.Fail(m, *v, fmt.Errorf("the function returned %d, but there are %d parts, numbered from 0", i, len(emitters)))
			return
		}
		emitters[i](m, v)
	})
}
