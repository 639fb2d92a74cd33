package sink

import (
	"context"

	"github.com/millrace/millrace/model"
)

// An AllWriter is a [Writer] that can take a run of elements at once. That saves some nanoseconds for each element.
//
// A runner calls WriteAll for elements that come in runs, such as those of a source.Filler, and Write for all others.
// A writer that embeds an AllWriter and has a Write of its own needs a WriteAll of its own, too.
type AllWriter[T any] interface {
	// WriteAll does what a Write of each element would do, in order. There is at least one. Vs and m are the caller's,
	// and valid during the call only. WriteAll changes nothing of them but m.At:
	//
	//	for m.At = range vs {
	//		if err := w.put(&vs[m.At]); err != nil {
	//			return err
	//		}
	//	}
	WriteAll(ctx context.Context, vs []T, m *Metas) error
}

// Metas are the windows, panes and timestamps of the elements that an [AllWriter] gets.
type Metas struct {
	// Window and Pane are those of all elements.
	Window model.Window
	Pane   model.Pane
	// Times has the timestamp of each element.
	Times []model.Timestamp
	// At is the index of the element that WriteAll is at. After an error or a panic, the run's error names that element,
	// and those before it count as written. At is -1 until WriteAll sets it, and then the error names no element.
	At int
}
