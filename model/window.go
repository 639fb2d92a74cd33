package model

import (
	"fmt"
	"time"
)

// A Window is the half-open interval [Start, End) of event time. The zero
// Window is empty; on an element it means that windows have not been assigned
// yet and follow from its timestamp.
type Window struct{ Start, End Timestamp }

// GlobalWindow is the window that spans all time.
var GlobalWindow = Window{MinTimestamp, EndOfGlobalWindow}

// MaxTimestamp is the last timestamp inside w.
func (w Window) MaxTimestamp() Timestamp { return w.End - 1 }

// IsZero reports whether w is the zero Window.
func (w Window) IsZero() bool { return w == Window{} }

// Contains reports whether t lies in w.
func (w Window) Contains(t Timestamp) bool { return w.Start <= t && t < w.End }

// Overlaps reports whether w and o share an instant; windows that only touch do not.
func (w Window) Overlaps(o Window) bool { return w.Start < o.End && o.Start < w.End }

// Span returns the smallest window that covers both.
func (w Window) Span(o Window) Window { return Window{min(w.Start, o.Start), max(w.End, o.End)} }

// Compare orders windows by end, then by start.
func (w Window) Compare(o Window) int {
	switch {
	case w == o:
		return 0
	case w.End < o.End || w.End == o.End && w.Start < o.Start:
		return -1
	}
	return 1
}

// String is "[start, end)", or "global".
func (w Window) String() string {
	if w == GlobalWindow {
		return "global"
	}
	return fmt.Sprintf("[%v, %v)", w.Start, w.End)
}

// Timing describes when a pane fired relative to the watermark.
type Timing uint8

const (
	// Unknown is the timing of an element that was not produced by a trigger firing.
	Unknown Timing = iota
	// Early panes fire before the watermark passes the end of their window.
	Early
	// OnTime is the timing of the first pane after the watermark passes the end of the window. If all the new elements in
	// that pane are late, the pane is Late instead.
	OnTime
	// Late panes are all others.
	Late
)

var timingNames = [...]string{"unknown", "early", "on-time", "late"}

func (t Timing) String() string {
	if int(t) < len(timingNames) {
		return timingNames[t]
	}
	return fmt.Sprintf("Timing(%d)", uint8(t))
}

// A Pane identifies one firing of one key and window.
type Pane struct {
	// Index numbers the panes of the key and window from 0. A session that grows or shrinks counts as a new window,
	// even if it returns to earlier bounds.
	Index int64
	// NonSpeculativeIndex numbers the on-time and late panes; it is -1 for early panes.
	NonSpeculativeIndex int64
	Timing              Timing
	// First and Last mark the first and the final pane. If the allowed lateness permits another pane, an on-time
	// pane is not Last, even when one watermark advance passes both the window's end and its expiry.
	First, Last bool
	// Retraction marks an element that retracts one from an earlier pane.
	Retraction bool
}

// NoPane is the pane of an element that was not produced by a trigger firing. It is both First and Last.
var NoPane = Pane{Timing: Unknown, First: true, Last: true}

func (p Pane) String() string {
	s := fmt.Sprintf("%v #%d", p.Timing, p.Index)
	if p.Retraction {
		s = "retraction of " + s
	}
	if p.Last {
		s += " last"
	}
	return s
}

// A PaneMode is the accumulation mode, which determines how a pane relates to earlier panes of its window.
type PaneMode uint8

const (
	// Discarding panes contain only the elements since the previous pane. The zero mode is equivalent.
	Discarding PaneMode = iota + 1
	// Accumulating panes contain all elements of the window so far.
	Accumulating
	// Retracting panes contain all elements of the window so far. Each is preceded by retractions of the previous pane
	// or, after a merge, of each source window's previous pane. Pending retractions hold back the watermark. A pane equal
	// to the previous one is omitted, unless [WindowingStrategy.OnTime] or [WindowingStrategy.Closing] is FireAlways. In
	// the global window with the trigger Always, an equal pane is omitted even if its timestamp differs, so the table row
	// keeps the earlier timestamp. Downstream aggregations apply the retractions.
	//
	// The previous pane is stored with its window. In a downstream aggregation, each retraction scans the values of
	// its key and window, and a combine must store those values instead of an accumulator. An [Inverter] avoids both
	// costs.
	Retracting
)

func (m PaneMode) String() string {
	switch m {
	case 0, Discarding:
		return "discarding"
	case Accumulating:
		return "accumulating"
	case Retracting:
		return "retracting"
	}
	return fmt.Sprintf("PaneMode(%d)", uint8(m))
}

// A WindowFn assigns windows to timestamps. Package windowing has the standard ones. A custom WindowFn must be
//
//   - plain data: copyable, safe for concurrent use, printed by String and compared by reflect.DeepEqual;
//   - deterministic: a timestamp must always map to the same windows, because state is stored by window.
//
// A WindowFn may also implement [ElementWindowFn], [MergingWindowFn] and [SlicingWindowFn].
type WindowFn interface {
	// AssignWindows appends the windows of timestamp t to dst. They must be distinct and non-empty, contain t, and
	// lie within MinTimestamp and MaxTimestamp; otherwise the job fails. MaxTimestamp itself gets the windows of the
	// preceding instant. An element without a window is dropped and counted.
	AssignWindows(dst []Window, t Timestamp) []Window
	// Validate returns an error if the WindowFn's fields are invalid.
	Validate() error
	String() string
}

// An ElementWindowFn assigns windows based on the element as well as its timestamp. T must be the element type of
// the windowed collection; any other is a construction error.
type ElementWindowFn[T any] interface {
	WindowFn
	// AssignElementWindows is AssignWindows for element v, and called in its place.
	AssignElementWindows(dst []Window, v T, t Timestamp) []Window
}

// An ElementAware WindowFn is an ElementWindowFn for some T. This marker lets the pipeline detect a wrong T at
// construction.
type ElementAware interface {
	WindowFn
	// ElementType names T for the error message: "an Order".
	ElementType() string
}

// A MergingWindowFn has windows that merge, such as sessions. The windows of a key merge as elements arrive. They
// split again only on retractions, and only if the WindowFn is [OverlapMerging].
type MergingWindowFn interface {
	WindowFn
	// MergeWindows receives the open windows of one key, ordered by Start and then End. It sets into[i] to the window
	// that windows[i] merges into, or to windows[i] itself. A merged window must contain its pre-merge windows and lie
	// within MinTimestamp and MaxTimestamp; otherwise the job fails. Overlapping windows need not merge, because elements
	// follow their assigned window and are not reassigned by timestamp.
	MergeWindows(windows, into []Window)
}

// An OverlapMerging WindowFn merges two windows exactly when they overlap, directly or transitively. The engine then
// examines only the neighbors of a new window, instead of all windows of its key. Leaving overlapping windows
// unmerged fails the job.
type OverlapMerging interface {
	MergingWindowFn
	MergesOverlapping()
}

// A SlicingWindowFn's windows are made of slices that they share: a sliding
// window of 10 s every 2 s is five slices of 2 s. A combine then keeps one
// accumulator per slice, not one per window.
type SlicingWindowFn interface {
	WindowFn
	// Slice returns the slice that contains t. Every window either contains that slice or is disjoint from it.
	Slice(t Timestamp) Window
	// SliceWindows appends to dst the windows that contain slice s, ordered by end.
	SliceWindows(dst []Window, s Window) []Window
	// WindowSlices appends to dst the slices of window w, ordered by end.
	WindowSlices(dst []Window, w Window) []Window
}

// A WindowingStrategy defines how a collection is divided into windows and panes.
type WindowingStrategy struct {
	// Windows assigns the windows.
	Windows WindowFn
	// Trigger decides when a window emits a pane. Nil means one pane as the watermark
	// passes the end of the window, and one more per late element.
	Trigger Trigger
	// Lateness is the allowed lateness: how long after its end, in event time, a window still accepts elements and
	// keeps its state.
	Lateness time.Duration
	// Panes must be set when Trigger or Lateness allow more than one pane.
	Panes PaneMode
	// OnTime controls whether a key gets an on-time pane even if early panes already contained all its elements. It
	// applies only if the trigger fires at the end of the window. Closing controls whether a key gets a final pane when
	// the window expires without new elements. Set these fields to [FireAlways] if downstream code requires a final pane
	// for every key.
	OnTime, Closing PaneBehavior
	// Timestamps selects the output timestamp of a pane.
	Timestamps TimestampCombiner
	// MayFinish allows a Trigger that may finish before its window expires. Elements that arrive afterwards are
	// dropped and counted.
	MayFinish bool
}

// A PaneBehavior determines whether a pane without new elements is emitted.
type PaneBehavior uint8

const (
	// IfNotEmpty emits a pane only if something arrived since the last one.
	IfNotEmpty PaneBehavior = iota
	// FireAlways emits a pane even if it has no new elements.
	FireAlways
)

// A TimestampCombiner selects the output timestamp of a pane.
type TimestampCombiner uint8

const (
	// EndOfWindow is the last instant of the window.
	EndOfWindow TimestampCombiner = iota
	// Earliest is the earliest timestamp of the on-time elements since the previous pane. If all were late, it is
	// the watermark, capped at the last instant of the window. Earliest holds the watermark until the pane fires, so
	// that on-time elements remain on time downstream.
	Earliest
	// Latest is like Earliest, but uses the latest timestamp. In the global window with Retracting panes, it is
	// never before the timestamp of the retracted pane.
	Latest
)

var timestampNames = [...]string{"end-of-window", "earliest", "latest"}

func (c TimestampCombiner) String() string {
	if int(c) < len(timestampNames) {
		return timestampNames[c]
	}
	return fmt.Sprintf("TimestampCombiner(%d)", uint8(c))
}

func (s WindowingStrategy) String() string {
	out := "global"
	if s.Windows != nil {
		out = s.Windows.String()
	}
	if s.Trigger != nil {
		out += " trigger=" + s.Trigger.String()
	}
	if s.Lateness > 0 {
		out += fmt.Sprintf(" lateness=%v", s.Lateness)
	}
	if s.Panes != 0 {
		out += " " + s.Panes.String()
	}
	if s.OnTime == FireAlways {
		out += " on-time=always"
	}
	if s.Closing == FireAlways {
		out += " closing=always"
	}
	if s.Timestamps != EndOfWindow {
		out += " timestamps=" + s.Timestamps.String()
	}
	return out
}

// Expiry returns the end of w plus the allowed lateness. When the watermark reaches that time, the state of w is
// released and further elements are dropped.
func (s WindowingStrategy) Expiry(w Window) Timestamp { return w.End.Add(s.Lateness) }
