package sink

import (
	"context"

	"github.com/millrace/millrace/model"
)

// An AllWriter is a [Writer] that accepts a batch of elements in one call, which saves a few nanoseconds per
// element.
//
// A runner calls WriteAll for elements that arrive in batches, such as those of a source.Filler, and Write for all
// others. A writer that embeds an AllWriter and overrides Write must override WriteAll too.
type AllWriter[T any] interface {
	// WriteAll is equivalent to calling Write for each element of the non-empty slice vs, in order. The caller owns
	// vs and m, which are valid only during the call. WriteAll may modify only m.At:
	//
	//	for m.At = range vs {
	//		if err := w.put(&vs[m.At]); err != nil {
	//			return err
	//		}
	//	}
	WriteAll(ctx context.Context, vs []T, m *Metas) error
}

// Metas holds the window, pane and timestamps of a batch of elements passed to an [AllWriter].
type Metas struct {
	// Window and Pane are the same for all elements of the batch.
	Window model.Window
	Pane   model.Pane
	// Times has the timestamp of each element.
	Times []model.Timestamp
	// At is the index of the element being written. After an error or panic, the job's error identifies that
	// element, and earlier ones count as written. At is initially -1, which identifies no element.
	At int
}
