package source

import (
	"context"

	"github.com/millrace/millrace/model"
)

// A Filler is a [Reader] that can return a batch of elements in one call. Transforms such as Map and Filter then
// process the batch in one loop, which saves a few nanoseconds per element.
//
// A runner may call Fill instead of any Read, and may alternate between them. It looks for Fill only on the reader
// that [Source.Open] returns, not on wrapped readers; only [WithEventTime] and [WithWatermarks] forward it. A reader
// that embeds a Filler and overrides Read must override Fill too.
type Filler[T any] interface {
	// Fill stores n elements at the start of vs, and their timestamps in the times slice, which has the same length. Both
	// slices hold stale data, so Fill must set all fields of each element. Fill must not retain the slices. The n
	// elements count as read even if Fill returns an error. In all other respects, Fill is like a Read of at most len(vs)
	// elements.
	//
	// The elements are processed after Fill returns and before the next call to the reader, but a transform may
	// retain them longer. Fill must therefore not overwrite memory that an earlier element points to, as
	// append(vs[i].Data[:0], ...) would.
	Fill(ctx context.Context, vs []T, times []model.Timestamp) (n int, s Status, err error)
}
