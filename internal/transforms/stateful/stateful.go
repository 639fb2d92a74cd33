// Package stateful has the helpers that the built-in stateful transforms share: for their timers, for the indexes of their
// state cells, and for comparing stored values.
//
// Invariant: nothing here is generic or has state of its own, so it adds no compile time to a user's program.
package stateful

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// ReadOnlyIndex is embedded in an dofn.CellIndex whose state cells are always current.
type ReadOnlyIndex struct{}

// Flush does nothing. It implements dofn.CellIndex.
func (ReadOnlyIndex) Flush() {}

// DropCellIndex flushes and removes the index of the current key, if it has one.
func DropCellIndex(op *engine.Op) {
	if x := dofn.CellIndexOf(op); x != nil {
		x.Flush()
		dofn.SetCellIndex(op, nil)
	}
}

// InputEnded reports whether the input has ended. The current callback must be in the global window.
func InputEnded(s state.Scope) bool { return state.Expiry(s) < model.EndOfGlobalWindow }

// RequireEventTime returns an error if the given timestamp shows that the element has no event time. The string names
// the operation that needs an event time, for the error message.
func RequireEventTime(at model.Timestamp, feature string) error {
	if at > model.MinTimestamp {
		return nil
	}
	return fmt.Errorf("element has no event time, which %s requires; set the source's EventTime option, or add transforms.WithTimestamps upstream", feature)
}

// SetOrClearTimer sets timer t to the given time, or clears the timer if that time is at or after the end of the global
// window.
func SetOrClearTimer(t state.EventTimer, s state.Scope, at model.Timestamp) {
	if at < model.EndOfGlobalWindow {
		t.Set(s, at)
	} else {
		t.Clear(s)
	}
}

// SetTimerWithHold sets t to fire when the watermark passes at, and holds the watermark there. The timer is capped at
// the end of the global window, after which no value can arrive.
func SetTimerWithHold(s state.Scope, t state.EventTimer, at model.Timestamp) {
	t.SetWithOutput(s, min(at+1, model.GlobalWindow.MaxTimestamp()), at)
}

// A Comparer compares values of a type by their encodings.
type Comparer coder.Untyped

// NewComparer returns the Comparer of the type that a coder encodes.
func NewComparer(encode *coder.Untyped) *Comparer { return (*Comparer)(encode) }

// Equal reports whether *a and *b have the same encoding.
func (e *Comparer) Equal(a, b any) bool {
	equal, err := (*coder.Untyped)(e).Equal(a, b)
	if err != nil {
		panic(err)
	}
	return equal
}
