package source

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/internal/util/timestats"
)

// DefaultMaxAhead is the default of [Watermarks.MaxAhead] for an unbounded [External] source. No clock is off by that much,
// even one in the wrong time zone.
const DefaultMaxAhead = 24 * time.Hour

// An External source reads events that have happened elsewhere, so an event time far ahead of the clock is a mistake. All
// connectors are External. A generator is not, because it may produce a year of events in a second.
type External interface{ External() }

// aheadLimit returns the limit on the event times of a reader of s that is opened with ctx.
func aheadLimit(ctx context.Context, s *eventTimeConfig) timestats.AheadLimit {
	w := s.watermarks
	if w.hasMaxAhead {
		return timestats.ChosenAheadLimit(w.maxAhead)
	}
	if _, isExternal := As[External](s.inner); !isExternal || s.inner.Bounded() || w.basis != eventTimes {
		return timestats.ChosenAheadLimit(0)
	}

	// A connector may have a tighter limit for the timestamps that it assigns itself.
	timeFunc, _ := s.Unwrap().(sourceForwarder).EventTimePolicy()
	if own, ok := As[interface{ MaxAhead() time.Duration }](s.inner); ok && own.MaxAhead() > 0 && timeFunc == nil {
		return timestats.ChosenAheadLimit(own.MaxAhead())
	}
	return timestats.DefaultAheadLimit(DefaultMaxAhead, stamping.IsClockScripted(ctx))
}
