package source

import "time"

// A CaughtUp reader can distinguish a split without new data from a split whose server is unresponsive.
// [Idling] and [Watermarks.FollowClock] use this so that the watermark does not pass unread elements.
// Other readers count as caught up whenever Read returns a positive [Status.ResumeAfter].
type CaughtUp interface {
	// CaughtUp returns how long ago the reader was last known to have emitted all available elements. The second result
	// is false if more elements are available or the status is unknown. CaughtUp is called after a Read.
	CaughtUp() (ago time.Duration, known bool)
}
