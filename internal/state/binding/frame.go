package binding

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
)

// An Access gives state cells and timers access to the state that the engine or test harness stores for the key and
// window of the current DoFn call. It is used only during calls, from one goroutine. Cells are identified by their
// index in [Layout.Specs] or [Layout.Timers].
type Access interface {
	// CellState returns the state of a cell, or nil if the cell is empty.
	CellState(i int) CellState
	// Change returns a cell's state for modification, creating it if the cell is empty.
	Change(i int) CellState
	// Drop empties a cell.
	Drop(i int)
	// Wake asks the host to schedule a cleanup at t, when some of a cell's contents expire.
	Wake(c Clock, t model.Timestamp)
	// Time returns the event time or processing time of the current DoFn call.
	Time(c Clock) model.Timestamp
	// Expiry returns the time at which the state of the current key and window will be removed.
	Expiry() model.Timestamp
	// SetTimer sets or reschedules a timer. The tag is "" except in a timer family.
	SetTimer(i int, tag string, s TimerSetting) error
	// ClearTimer clears a timer, if it is set.
	ClearTimer(i int, tag string)
}

// A TimerSetting holds a timer's firing time and output timestamp.
type TimerSetting struct {
	At model.Timestamp
	// Output is the timestamp of the elements that OnTimer emits, and is valid only if HasOutput is set. The output
	// watermark is held at this time until the timer fires.
	Output    model.Timestamp
	HasOutput bool
}

// A Scope is a [Frame] or a type that embeds one. Scope and state.Scope are both aliases, so that they denote the same
// type. If they were distinct interface types, each use of a state cell would require a conversion.
type Scope = interface{ frame() *Frame }

// A Frame is the context through which a DoFn's calls in one task access state. It implements Scope. It serves one call
// at a time.
type Frame struct {
	layout     *Layout
	access     Access
	inCall     bool
	err        error
	changeLogs []ChangeLog // nil unless the operator saves the current cell states incrementally
	taskLocals []any       // by cell index; see TaskLocal

	attachments []attachment
}

// NewFrame returns a Frame for a DoFn with layout l, whose cells access the host through a.
func NewFrame(l *Layout, a Access) *Frame {
	return &Frame{layout: l, access: a, taskLocals: make([]any, len(l.Specs))}
}

func (f *Frame) frame() *Frame { return f }

// Begin marks the start of a DoFn call.
func (f *Frame) Begin() { f.inCall = true }

// End marks the end of a DoFn call. It returns and clears the first state access error since the previous End.
func (f *Frame) End() error {
	f.inCall = false
	err := f.err
	f.err = nil
	return err
}

// Err returns the first state access error since the previous End.
func (f *Frame) Err() error { return f.err }

// frameOf returns the Frame of scope s. If the cell d may not be used in that scope, it records an error and returns nil.
func (d *Declaration) frameOf(s Scope) *Frame {
	f := s.frame()
	if f.err != nil || d == nil || d.layout != f.layout || !f.inCall {
		f.recordMisuse(d)
		return nil
	}
	return f
}

// requireActiveCall returns f if a call is in progress and has not failed, and nil otherwise. The argument names the
// calling function in the error message.
func (f *Frame) requireActiveCall(funcName string) *Frame {
	if !f.inCall {
		f.fail(fmt.Errorf("state.%s is used outside a call of %s; a Scope is valid only during the call that gets it", funcName, f.layout.describeOwner()))
	}
	if f.err != nil {
		return nil
	}
	return f
}

// fail records an error with the user's source location. Only the first error is kept.
func (f *Frame) fail(err error) {
	if f.err == nil {
		f.err = fmt.Errorf("%w (at %v)", err, model.UserSite())
	}
}

// recordMisuse records an error that explains why the state cell d may not be used in the current call.
func (f *Frame) recordMisuse(d *Declaration) {
	switch {
	case f.err != nil:
	case d == nil:
		f.fail(errors.New("the state cell is not initialized; create it with a function such as state.NewValue"))
	case !f.inCall:
		f.fail(fmt.Errorf("the %v is used outside a call of %s; a Scope is valid only during the call that gets it", d, f.layout.describeOwner()))
	default:
		f.fail(f.layout.unlistedCellError(d))
	}
}

// unlistedCellError returns the error for using the state cell d, which the DoFn did not list among its cells.
func (l *Layout) unlistedCellError(d *Declaration) error {
	for _, c := range l.cells {
		if c.Name == d.Name {
			return fmt.Errorf("%s uses the %s, but the cell of this name in %s was declared at %v; create each cell once, and use the same one in both places", l.describeOwner(), d.describe(), l.describeCellList(), c.site)
		}
	}
	add := "add it there"
	if l.ownerIsFunc {
		add = "add it to the []state.Cell of transforms.DoKeyed"
	}
	return fmt.Errorf("%s uses the %s, which is not in %s; %s", l.describeOwner(), d.describe(), l.describeCellList(), add)
}
