package state

import (
	"time"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// A Cell is a declared state cell or timer: a [Value], [Bag], [Map], [Set], [Multimap], [OrderedList], [Combining],
// [EventTimer], [ProcessingTimer], [EventTimerFamily] or [ProcessingTimerFamily].
type Cell interface {
	// Name returns the name that the cell was declared with. A timer firing has the name of its timer.
	Name() string
	cell
}

// A Scope identifies the key and window of the element or timer firing that a DoFn is processing. It is valid only
// during that call.
type Scope = interface{ scope }

// The state types embed types of package binding through these unexported aliases, so that the embedded fields do not
// appear in this package's documentation.
type (
	cell   = binding.Cell
	scope  = binding.Scope
	handle = binding.Handle
)

// Expiry returns the time at which the state of the key and window of s is released: the end of the window plus the
// allowed lateness. Event-time timers must be set before it.
//
// In the global window, Expiry is the end of that window while input continues. Once the input has ended, Expiry is
// just after the key's latest element or event-time timer. A timer that keeps rescheduling itself must stop at that
// time; other timers may still be set for later.
func Expiry(s Scope) model.Timestamp { return binding.StateExpiry(s) }

// Now returns the processing time of the call.
func Now(s Scope) model.Timestamp { return binding.CurrentProcessingTime(s) }

// An Option configures a state cell.
type Option func(*cellDeclaration)

// ExpireAfterEventTime sets an event-time TTL: the contents of a cell expire d after the event time of the call that
// wrote them. Calls at or after the expiry time do not see the contents. Their memory is released when the watermark
// reaches the expiry time, or up to d/8 later. If they have been spilled, their disk space may be released d/2 later.
//
// In a Value or Combining cell, each write renews the whole cell. In a Map or Set, it renews one entry. In a Bag or
// Multimap, each value expires individually. In an OrderedList, the TTL counts from the value's timestamp.
//
// With out-of-order Adds to a Combining cell, or of the same value to a Set, the TTL counts from the latest event
// time.
func ExpireAfterEventTime(d time.Duration) Option {
	return func(cell *cellDeclaration) { cell.ExpireAfter(binding.EventTime, d) }
}

// ExpireAfterProcessingTime is like [ExpireAfterEventTime], but uses processing time. The TTL counts from the write,
// even in an OrderedList.
func ExpireAfterProcessingTime(d time.Duration) Option {
	return func(cell *cellDeclaration) { cell.ExpireAfter(binding.ProcessingTime, d) }
}

// A cellDeclaration describes a declared state cell. All copies of the cell value refer to the same declaration.
type cellDeclaration = binding.Declaration

// declareCell declares a cell with its options. The caller registers the types that the cell holds.
func declareCell(name string, k binding.Kind, opts []Option) *cellDeclaration {
	d := binding.Declare(name, k)
	for _, o := range opts {
		o(d)
	}
	return d
}

const (
	neverExpires   = binding.Never
	alreadyExpired = binding.AlreadyExpired
)
