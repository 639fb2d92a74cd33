// Package reference is a naive model of windowed aggregation, used as the oracle for the engine. It follows the
// definitions directly, is slow, and shares no code with the engine. It reads the fields of types in packages
// windowing and triggers, but calls none of their methods.
//
// It records every event of a window in an append-only history, and derives everything else by rereading that
// history: the window's contents, its unemitted elements and whether its trigger is ready. When windows merge, their
// histories are nested in a new one.
//
// Invariant: the result of [Evaluate] depends only on the order of each key's elements, watermarks and processing
// times, so it holds for any parallelism and batch size.
//
// # Lateness and panes
//
//   - An element is late for a window when the watermark has reached the window's end. It is dropped when the
//     watermark has reached the end plus the allowed lateness, or when the window's trigger has finished. Every drop
//     is counted.
//   - An element to which the WindowFn assigns no window is dropped by the first transform that needs its windows.
//   - Windows merge before an element is dropped, so an element that falls into an open session joins it, however
//     late it is.
//   - If merging changes a window's bounds, the result is a new window whose panes are numbered from 0. Windows do
//     not merge again downstream of the aggregation that merged them.
//   - Elements with the same key and timestamp are ordered by arrival, so a combiner's Merge receives the earlier
//     accumulator first.
//   - Triggers are evaluated after every element and at the times they requested, never at the end of a batch. If a
//     WindowFn merges windows other than the element's, their triggers are evaluated too.
//   - A pane's timestamp is the maximum timestamp of its window, or the earliest or latest timestamp of its new
//     elements. A pane that has not fired yet holds back the watermark, unless its elements were late.
//
// # Retractions
//
//   - Each pane is preceded by a retraction of the previous pane, which carries the previous pane's index. The
//     retraction and the new pane form one update and are sent in one batch. An aggregation applies a whole update
//     before it evaluates triggers, so it never emits a result that reflects only part of an update.
//   - A pane is suppressed if it would replace an equal pane with the same window and timestamp. In a table, the
//     timestamp is ignored. There are two exceptions: strategies with FireAlways, and windows that are not tables and
//     have Earliest or Latest timestamps, because their late panes use the watermark as their timestamp.
//   - An empty window emits no pane. A table then deletes the row.
//   - The first pane of a merged window is preceded by retractions of the original windows' panes. Until that pane
//     fires, the merged window holds the watermark just before the earliest expiry of an original window, so that a
//     downstream aggregation can still apply the retractions. The pane is emitted even if no new element arrives:
//     when the trigger next fires, or else when the merged window expires.
//   - A session shrinks or splits when elements that extended it are retracted, unless the smaller session would
//     have expired. If the original session has emitted panes, they are retracted, and each resulting session emits
//     a pane immediately afterwards. To support this, the engine keeps an accumulator for each timestamp of such a
//     session.
//   - A combine subtracts a retracted value from its accumulator if its combiner is a model.Inverter; floating-point
//     sums and means are then exact. Otherwise the aggregation stores the values. Two values are equal if their
//     encodings are equal.
//   - Reshuffle sends a retraction to the same task as its element, so the retraction never overtakes the element.
package reference

import "github.com/millrace/millrace/model"

// A Step is one unit of an aggregation's input: processing time advances to Now, Elements arrive, and then the
// watermark advances to Watermark. A time or watermark that would move backward is ignored.
type Step struct {
	Now       model.Timestamp
	Elements  []Element
	Watermark model.Timestamp
}

// An Element is a keyed value. An element from an upstream aggregation carries its Window and may be a Retraction.
// Otherwise its windows are assigned from its timestamp At.
type Element struct {
	Key, Value int
	At         model.Timestamp
	Window     model.Window
	Retraction bool
	// Update, if nonzero, identifies a group of elements that take effect atomically: triggers are evaluated after
	// the last of them.
	Update int
}

// A Pane is the aggregation's output for one key and window in one step. Values are in arrival order.
type Pane struct {
	Step   int
	Key    int
	Window model.Window
	model.Pane
	At     model.Timestamp
	Values []int
}

// A Drop is an element that the aggregation dropped.
type Drop struct {
	Step, Key, Value int
	At               model.Timestamp
	Window           model.Window
	Watermark        model.Timestamp
	Reason           model.DropReason
}

// A Result is the complete observable behavior of an aggregation.
type Result struct {
	// Panes and Drops are sorted by key, and are chronological within a key.
	Panes []Pane
	Drops []Drop
	// Watermarks holds the output watermark after each step.
	Watermarks []model.Timestamp
	// OnTime counts the elements that arrived before the watermark reached the window's end, Late counts those accepted
	// afterward, and Dropped counts those dropped. An element is counted once for each of its windows.
	OnTime, Late, Dropped int64
	// DroppedRetractions counts the retractions among Dropped.
	DroppedRetractions int64
	// Windowless counts elements without a window.
	Windowless int64
}
