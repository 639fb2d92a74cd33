package binding

import (
	"math"
	"time"

	"github.com/millrace/millrace/model"
)

// The functions in this file are called by the methods of state cells. Each method starts with StateForRead or
// StateForUpdate, which returns the call's frame, or nil if the cell may not be used there.

const (
	// Never is the expiry of contents that do not expire. It is after the end of time.
	Never model.Timestamp = math.MaxInt64
	// AlreadyExpired is the expiry of removed contents. It is before the beginning of time.
	AlreadyExpired model.Timestamp = math.MinInt64
)

// StateForRead returns the Frame of scope s, and the state of the cell d for the current key and window. The state is
// nil if the cell is empty.
func StateForRead[S any](d *Declaration, s Scope) (*Frame, *S) {
	f := d.frameOf(s)
	if f == nil {
		return nil, nil
	}
	slot, _ := any(f.access.CellState(d.index)).(*S)
	return f, slot
}

// StateForUpdate is like StateForRead, but for a cell that is about to change. It creates the state of an empty cell, so
// the state is nil only if the Frame is nil.
func StateForUpdate[S any](d *Declaration, s Scope) (*Frame, *S) {
	f := d.frameOf(s)
	if f == nil {
		return nil, nil
	}
	return f, any(f.access.Change(d.index)).(*S)
}

// TaskLocal returns a variable that all keys and windows of the cell d share within one task. The variable is initially
// zero and is not checkpointed. S must be the same in all calls for one cell.
func TaskLocal[S any](d *Declaration, f *Frame) *S {
	local, ok := f.taskLocals[d.index].(*S)
	if !ok {
		local = new(S)
		f.taskLocals[d.index] = local
	}
	return local
}

// Clear empties the cell d for the key and window of scope s.
func (d *Declaration) Clear(s Scope) {
	if f := d.frameOf(s); f != nil {
		f.access.Drop(d.index)
	}
}

// MarkModified notifies the engine that the cell state returned by StateForRead is about to be modified.
func (d *Declaration) MarkModified(f *Frame) { f.access.Change(d.index) }

// Drop empties the cell d. The Frame f must be one that StateForRead returned.
func (d *Declaration) Drop(f *Frame) { f.access.Drop(d.index) }

// ExpiryForWrite returns the expiry of contents written now, or Never if the cell has no TTL. It also schedules the removal
// of the contents.
func (d *Declaration) ExpiryForWrite(f *Frame) model.Timestamp {
	if d.TTL == 0 {
		return Never
	}
	return d.ScheduleExpiry(f, f.access.Time(d.Clock).Add(d.TTL))
}

// ScheduleExpiry notifies the engine that some of the cell's contents expire at t. It returns t.
func (d *Declaration) ScheduleExpiry(f *Frame, t model.Timestamp) model.Timestamp {
	f.access.Wake(d.Clock, t)
	return t
}

// TTLTime returns the current time for TTL checks: contents that expire at or before it are invisible. It returns
// AlreadyExpired if the cell has no TTL.
func (d *Declaration) TTLTime(f *Frame) model.Timestamp {
	if d.TTL == 0 {
		return AlreadyExpired
	}
	return f.access.Time(d.Clock)
}

// SetTimer sets or reschedules the timer d.
func (d *Declaration) SetTimer(s Scope, tag string, to TimerSetting) {
	f := d.frameOf(s)
	if f == nil {
		return
	}
	if err := f.access.SetTimer(d.index, tag, to); err != nil {
		f.fail(err)
	}
}

// SetTimerAfter sets the timer d to fire the given duration after the processing time of the current call.
func (d *Declaration) SetTimerAfter(s Scope, tag string, after time.Duration) {
	if f := d.frameOf(s); f != nil {
		d.SetTimer(s, tag, TimerSetting{At: f.access.Time(ProcessingTime).Add(after)})
	}
}

// Unset clears the timer d, if it is set.
func (d *Declaration) Unset(s Scope, tag string) {
	if f := d.frameOf(s); f != nil {
		f.access.ClearTimer(d.index, tag)
	}
}

// StateExpiry returns the time at which the state of the current key and window of scope s will be removed.
func StateExpiry(s Scope) model.Timestamp {
	if f := s.frame().requireActiveCall("Expiry"); f != nil {
		return f.access.Expiry()
	}
	return model.MinTimestamp
}

// CurrentEventTime returns the event time of the call: that of its element or timer, or the watermark if that is later.
func CurrentEventTime(s Scope) model.Timestamp {
	if f := s.frame().requireActiveCall("Reached"); f != nil {
		return f.access.Time(EventTime)
	}
	return model.MinTimestamp
}

// CurrentProcessingTime returns the processing time of the call.
func CurrentProcessingTime(s Scope) model.Timestamp {
	if f := s.frame().requireActiveCall("Now"); f != nil {
		return f.access.Time(ProcessingTime)
	}
	return model.MinTimestamp
}
