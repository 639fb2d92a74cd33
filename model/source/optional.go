package source

import (
	"errors"
	"time"

	"github.com/millrace/millrace/model"
)

// A Splitter is a [Reader] of a bounded split that supports dynamic work rebalancing: it can hand the end of its
// split to another reader while reading.
//
// Together, the reader and a reader of the residual must produce exactly the elements that the reader would have
// produced without splitting, in that order. After a split, Position describes only the part that the reader keeps.
type Splitter interface {
	// TrySplit divides the unread part in two. The reader keeps approximately the given fraction, in [0, 1),
	// depending on the available split points, and returns the rest as the residual. The residual's ID must differ
	// from that of every current or past split of the source. The reader's watermark before the split is a lower
	// bound for both parts. TrySplit is called between Reads.
	//
	// If ok is false, the reader is unchanged, and later attempts to split it would not be worthwhile either.
	TrySplit(fraction float64) (residual Split, ok bool, err error)
}

// ErrChanged reports that the input differs from the one that the source planned to read. Sources wrap it in their
// errors ([errors.Is]). A runner does not retry after it.
var ErrChanged = errors.New("source: the input has changed")

// A Clocked reader depends on processing time, which the runner supplies. The reader must not read the system clock, so
// that tests can control its time and its behavior is reproducible.
type Clocked interface {
	// AdvanceProcessingTime sets the current time. It is called before each Read, with non-decreasing times.
	// [Status.ResumeAfter] is relative to it.
	AdvanceProcessingTime(now model.Timestamp)
}

// A Corrected reader is a [Clocked] reader that compares event times with processing time. Processing time never
// decreases, so if the wall clock is set back, processing time is ahead of it. The runner passes the difference to
// SetAhead.
type Corrected interface {
	// SetAhead is called before each AdvanceProcessingTime.
	SetAhead(by time.Duration)
}

// An Idling source has splits that may go idle while others still produce elements.
//
// A split is idle once its Reads have returned nothing for IdleAfter of processing time, and only while its reader sees
// that it is at its end ([CaughtUp]). The watermark passes an idle split as far as the other splits had come before that
// sighting. So a split that is unassigned, restoring or unreadable holds the watermark.
//
// The watermark does not regress for a reactivated split; it waits until the
// split's own watermark catches up, and the split's older elements are late. If all splits are idle, the watermark
// stays at the highest split watermark.
type Idling interface {
	// IdleAfter returns the idle timeout, or 0 if splits never become idle.
	IdleAfter() time.Duration
}
