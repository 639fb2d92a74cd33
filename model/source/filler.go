package source

import (
	"context"

	"github.com/millrace/millrace/model"
)

// A Filler is a [Reader] that can hand over a run of elements at once. Transforms such as Map and Filter then
// work through the run in one loop, which saves some nanoseconds for each element.
//
// A runner may call Fill in place of any Read, and may change between the two. It looks for Fill only in the reader that
// [Source.Open] returns, not in what that wraps. Only [WithEventTime] and [WithWatermarks] pass it on. A reader that embeds a
// Filler and has a Read of its own needs a Fill of its own, too.
type Filler[T any] interface {
	// Fill sets the first n elements of vs, and their timestamps in times, which is as long as vs. Both still hold
	// earlier elements, so Fill must set all fields. It must not keep them. The n elements count as read, also with an error.
	// In all else, Fill is like Read with len(vs) as max.
	//
	// The elements go through the transforms after Fill returns, and before the reader is called again. A transform may
	// keep an element for longer. So Fill must not overwrite memory that an earlier element points to, as
	// append(vs[i].Data[:0], ...) would.
	Fill(ctx context.Context, vs []T, times []model.Timestamp) (n int, s Status, err error)
}
