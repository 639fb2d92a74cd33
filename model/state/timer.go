package state

import (
	"time"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// An EventTimer calls OnTimer when the watermark reaches the time that it is set for.
//
// State: a few hundred bytes per pending timer.
type EventTimer struct{ handle }

// NewEventTimer declares an EventTimer.
func NewEventTimer(name string) EventTimer {
	return EventTimer{newTimer(name, binding.KindEventTimer, binding.EventTime)}
}

// Set schedules or reschedules the timer for the given time, which must be before the [Expiry] of the window. Elements
// that OnTimer emits have that time as their timestamp, but no later than the last timestamp of the window and no
// earlier than the timestamp of the current call.
func (t EventTimer) Set(s Scope, at model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, "", binding.TimerSetting{At: at})
}

// SetWithOutput is like Set, but also specifies the output timestamp of the elements that OnTimer emits. That timestamp
// must lie in the window, and must not precede the timestamp of the current call. The transform's output watermark is
// held at the output timestamp until the timer fires or is cleared, so that these elements are not late.
func (t EventTimer) SetWithOutput(s Scope, at, output model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, "", binding.TimerSetting{At: at, Output: output, HasOutput: true})
}

// Clear clears the timer, if it is set.
func (t EventTimer) Clear(s Scope) { binding.DeclarationOfHandle(t.handle).Unset(s, "") }

// A ProcessingTimer calls OnTimer when processing time reaches the time that it is set for. It never fires after its
// window has expired, so a DoFn with such timers must implement OnWindowExpiration.
//
// State: a few hundred bytes per pending timer.
type ProcessingTimer struct{ handle }

// NewProcessingTimer declares a ProcessingTimer.
func NewProcessingTimer(name string) ProcessingTimer {
	return ProcessingTimer{newTimer(name, binding.KindProcessingTimer, binding.ProcessingTime)}
}

// Set schedules or reschedules the timer for the given time. Elements that OnTimer emits have the watermark at the time
// of firing as their timestamp, but no later than the last timestamp of the window and no earlier than the timestamp of
// the current call.
func (t ProcessingTimer) Set(s Scope, at model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, "", binding.TimerSetting{At: at})
}

// SetAfter schedules or reschedules the timer for [Now] plus d.
func (t ProcessingTimer) SetAfter(s Scope, d time.Duration) {
	binding.DeclarationOfHandle(t.handle).SetTimerAfter(s, "", d)
}

// SetWithOutput is like Set, but also specifies the output timestamp of the elements that OnTimer emits. That timestamp
// must lie in the window, and must not precede the timestamp of the current call. The transform's output watermark is
// held at the output timestamp until the timer fires or is cleared, so that these elements are not late.
func (t ProcessingTimer) SetWithOutput(s Scope, at, output model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, "", binding.TimerSetting{At: at, Output: output, HasOutput: true})
}

// Clear clears the timer, if it is set.
func (t ProcessingTimer) Clear(s Scope) { binding.DeclarationOfHandle(t.handle).Unset(s, "") }

// An EventTimerFamily has any number of [EventTimer]s, each with its own tag.
//
// State: a few hundred bytes plus the tag per pending timer.
type EventTimerFamily struct{ handle }

// NewEventTimerFamily declares an EventTimerFamily.
func NewEventTimerFamily(name string) EventTimerFamily {
	return EventTimerFamily{newTimer(name, binding.KindEventTimerFamily, binding.EventTime)}
}

// Set is [EventTimer.Set] for the timer with the tag.
func (t EventTimerFamily) Set(s Scope, tag string, at model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, tag, binding.TimerSetting{At: at})
}

// SetWithOutput is [EventTimer.SetWithOutput] for the timer with the tag.
func (t EventTimerFamily) SetWithOutput(s Scope, tag string, at, output model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, tag, binding.TimerSetting{At: at, Output: output, HasOutput: true})
}

// Clear clears the timer with the tag, if it is set.
func (t EventTimerFamily) Clear(s Scope, tag string) {
	binding.DeclarationOfHandle(t.handle).Unset(s, tag)
}

// A ProcessingTimerFamily has any number of [ProcessingTimer]s, each with its own tag.
//
// State: a few hundred bytes plus the tag per pending timer.
type ProcessingTimerFamily struct{ handle }

// NewProcessingTimerFamily declares a ProcessingTimerFamily.
func NewProcessingTimerFamily(name string) ProcessingTimerFamily {
	return ProcessingTimerFamily{newTimer(name, binding.KindProcessingTimerFamily, binding.ProcessingTime)}
}

// Set is [ProcessingTimer.Set] for the timer with the tag.
func (t ProcessingTimerFamily) Set(s Scope, tag string, at model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, tag, binding.TimerSetting{At: at})
}

// SetAfter is [ProcessingTimer.SetAfter] for the timer with the tag.
func (t ProcessingTimerFamily) SetAfter(s Scope, tag string, d time.Duration) {
	binding.DeclarationOfHandle(t.handle).SetTimerAfter(s, tag, d)
}

// SetWithOutput is [ProcessingTimer.SetWithOutput] for the timer with the tag.
func (t ProcessingTimerFamily) SetWithOutput(s Scope, tag string, at, output model.Timestamp) {
	binding.DeclarationOfHandle(t.handle).SetTimer(s, tag, binding.TimerSetting{At: at, Output: output, HasOutput: true})
}

// Clear clears the timer with the tag, if it is set.
func (t ProcessingTimerFamily) Clear(s Scope, tag string) {
	binding.DeclarationOfHandle(t.handle).Unset(s, tag)
}

func newTimer(name string, k binding.Kind, c binding.Clock) handle {
	d := binding.Declare(name, k)
	d.Clock = c
	return binding.HandleOf(d)
}
