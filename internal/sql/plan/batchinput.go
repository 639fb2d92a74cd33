package plan

import (
	"context"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// BatchInput returns a collection of column batches as an input; see [Use.AcceptsBatches]. Indexes has the position in a
// batch of each column of the table, or -1 if it is not needed. Provide is like [Input.Provide], but returns a position.
func BatchInput(c model.PCollection[*vector.Batch], indexes []int, provide func(column string) int) Input {
	in := Input{Columns: make([]expr.Eval, len(indexes)), collection: c.Collection()}
	in.flow = flow{{batches: c}}
	in.provideVector = provide
	in.vectorOf = func(column int) int {
		if column >= len(indexes) { // a generated column
			return -1
		}
		return indexes[column]
	}
	for i, index := range indexes {
		if index >= 0 {
			in.Columns[i] = vector.Column(index)
		}
	}
	in.filterMap = func(fn func(unsafe.Pointer, *Pair) bool, opts ...model.Option) model.PCollection[Pair] {
		return transforms.Do(c, func(_ context.Context, e model.Element[*vector.Batch], out transforms.Output[Pair]) error {
			cursor := &vector.Cursor{Batch: e.Value}
			pair := new(Pair)
			for ; cursor.Row < e.Value.Len; cursor.Row++ {
				if fn(unsafe.Pointer(cursor), pair) {
					out.Emit(*pair)
				}
			}
			return nil
		}, opts...)
	}
	return in
}

// column returns column i of the input's table.
func (in Input) column(i int) compiledColumn {
	c := compiledColumn{eval: in.Columns[i]}
	if i < len(in.Fields) {
		c.field = in.Fields[i]
	}
	if in.vectorOf != nil {
		c.vectorIndex = in.vectorOf(i)
		c.isVector = c.vectorIndex >= 0
	}
	return c
}

// provided returns a column of [Input.Provide].
func (in Input) provided(name string) compiledColumn {
	if in.provideVector == nil {
		return compiledColumn{eval: in.Provide(name)}
	}
	index := in.provideVector(name)
	return compiledColumn{eval: vector.Column(index), isVector: true, vectorIndex: index}
}

// setGate records the gate that the source of a table has received.
func (in *Input) setGate(gate *Gate) {
	in.gate = gate
	if in.flow != nil {
		in.flow[0].gate = gate
	}
}
