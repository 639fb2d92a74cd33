// Package reference defines what a grouping must emit. The engine is compared with it. So
// it is slow: it follows the definitions and not the engine, and shares no code with it.
// From packages windowing and triggers it uses the fields of types, but calls no methods.
//
// It records everything that happens to a window, as a story. To answer a question, it
// reads the whole story: what is in the window, what has not been emitted, whether the
// trigger is ready. A story is never changed, only continued. When windows merge, their
// stories become the parts of a new one.
//
// The invariant: the result of [Evaluate] depends only on the order of each key's
// elements, watermarks and times. So it is right for any number of tasks and any size of
// batches.
//
// # Lateness and panes
//
//   - An element is late for a window when the watermark has reached the window's end. It is dropped when the watermark
//     has reached the end plus the lateness, or when the window's trigger has finished. Every drop is counted.
//   - An element that the WindowFn gives no window is dropped by the first transform that needs its windows.
//   - Windows merge before an element is dropped. So an element that falls into an open session belongs to it, however
//     late it is.
//   - If merging changes the bounds of a window, it is a new window, and its panes are numbered from 0. Behind the
//     grouping that merged them, windows do not merge again.
//   - Between elements of a key with equal timestamps, the order of arrival decides. So Merge of a combiner gets the
//     earlier accumulator first.
//   - Triggers are asked after every element and at the times that they asked for, never at the end of a batch. If a
//     WindowFn merges other windows than the element's, their triggers are asked, too.
//   - A pane has the last timestamp of its window, or the earliest or latest one of its new elements. Panes that are
//     still to come hold the watermark, unless their elements were late.
//
// # Retractions
//
//   - Each pane comes after a retraction of the pane before, which has the old pane's number. Both are one update, and
//     travel in one batch. A grouping takes a whole update before it asks its triggers, so it emits nothing while a value
//     is only being replaced.
//   - A pane is not emitted if it would replace an equal one with the same window and timestamp. In a table, the
//     timestamp does not matter. Strategies that always fire emit it all the same. So do windows with the timestamps
//     Earliest or Latest outside of tables, since their late panes have the watermark's time.
//   - A window with nothing left in it emits no pane. A table then forgets the row.
//   - The first pane of a merged window comes after retractions of the panes of its parts. Until then it holds the
//     watermark just before the first part expires, so a later grouping can still take the parts back. It emits that pane
//     even without a new element: when its trigger next fires, or else when it expires.
//   - A session shrinks or comes apart if elements are taken back that made it grow, unless a smaller one would have
//     expired. If it has emitted panes, each piece emits one at once, after the retractions. For this, the engine keeps an
//     accumulator for each timestamp of such a session.
//   - A combine takes a retracted value out of its accumulator if its combiner is a model.Inverter; sums and means of
//     floats are exact then. Otherwise the grouping keeps the values. Two values are equal if their encodings are.
//   - Reshuffle sends a retraction to the task of its element, so it never overtakes that.
package reference

import "github.com/millrace/millrace/model"

// A Step is a step in the input of a grouping. First processing time moves to Now, then
// Elements arrive, then the watermark rises to Watermark. A time or watermark that is
// earlier than before changes nothing.
type Step struct {
	Now       model.Timestamp
	Elements  []Element
	Watermark model.Timestamp
}

// An Element is a value with a key. If it comes from another grouping, it has that one's
// Window, and may be a Retraction. Otherwise its windows follow from its timestamp At.
type Element struct {
	Key, Value int
	At         model.Timestamp
	Window     model.Window
	Retraction bool
	// Update, if it is not 0, is the same for elements that take effect as one: triggers are
	// asked when the last one has arrived.
	Update int
}

// A Pane is emitted by the grouping in a step, for a key and window. Its Values are in
// the order of their arrival.
type Pane struct {
	Step   int
	Key    int
	Window model.Window
	model.Pane
	At     model.Timestamp
	Values []int
}

// A Drop is an element that the grouping did not take.
type Drop struct {
	Step, Key, Value int
	At               model.Timestamp
	Window           model.Window
	Watermark        model.Timestamp
	Reason           model.DropReason
}

// A Result is everything that a grouping does.
type Result struct {
	// Panes and Drops are ordered by key. For each key, they are in the order in which
	// they happen.
	Panes []Pane
	Drops []Drop
	// Watermarks has the output watermark after each step.
	Watermarks []model.Timestamp
	// OnTime, Late and Dropped count elements, once for each of their windows: those that
	// arrived before the watermark reached the window's end, later ones, and those that
	// the window did not take.
	OnTime, Late, Dropped int64
	// Windowless counts elements without a window.
	Windowless int64
}
