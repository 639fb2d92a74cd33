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
	for i, index := range indexes {
		if index >= 0 {
			in.Columns[i] = vector.Column(index)
		}
	}
	in.Provide = func(column string) expr.Eval { return vector.Column(provide(column)) }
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
