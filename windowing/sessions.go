package windowing

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// Sessions groups the elements of a key that are less than Gap apart. Each element opens a window of length Gap at
// its timestamp, and overlapping windows merge. Windows that only touch do not merge.
//
// Out-of-order elements can produce overlapping sessions. Without allowed lateness, a session's state is released when
// the watermark passes the session's end. An element with a timestamp before that end may still be on time, because the
// window that the element opens ends later. Such an element starts a new session. With an allowed lateness of at least
// Gap, it is merged into the old session instead.
//
// Retractions can shrink or split a session.
//
// State: one entry per key and open session, until the watermark passes its end plus the allowed lateness. If the
// input has retractions, also one per distinct timestamp in the session.
type Sessions struct{ Gap time.Duration }

// AssignWindows implements [model.WindowFn].
func (s Sessions) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, windowAround(clampTimestamp(t), 0, durationToMicros(s.Gap)))
}

// Validate implements [model.WindowFn].
func (s Sessions) Validate() error { return checkPositive("Sessions.Gap", s.Gap) }

func (s Sessions) String() string { return fmt.Sprintf("sessions(%v)", s.Gap) }

// MergeWindows implements [model.MergingWindowFn].
func (Sessions) MergeWindows(windows, into []model.Window) { MergeOverlapping(windows, into) }

// MergesOverlapping declares that exactly the overlapping windows merge. It implements [model.OverlapMerging].
func (Sessions) MergesOverlapping() {}

// MergeOverlapping merges windows that overlap, directly or transitively. A [model.MergingWindowFn] can use it as
// its MergeWindows.
func MergeOverlapping(windows, into []model.Window) {
	for i := 0; i < len(windows); {
		span := windows[i]
		j := i + 1
		for ; j < len(windows) && windows[j].Start < span.End; j++ {
			span = span.Span(windows[j])
		}
		for ; i < j; i++ {
			into[i] = span
		}
	}
}
