package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// A Local is an in-memory Scope for unit tests of a DoFn. It represents one key in the global window. Timers do not
// fire automatically: [Local.AdvanceWatermark] and [Local.AdvanceProcessingTime] return the timers that are due.
type Local struct {
	scope
	frame      *binding.Frame
	layout     *binding.Layout
	cellStates []binding.CellState
	timers     []LocalTimer
	clocks     [2]model.Timestamp
	err        error
}

// A LocalTimer is a timer that is set in a Local.
type LocalTimer struct {
	Name, Tag string
	At        model.Timestamp
	// Output is the timestamp of the elements that OnTimer emits. It is valid only if HasOutput is set.
	Output    model.Timestamp
	HasOutput bool

	clock binding.Clock
	index int
}

// NewLocal returns a Local for a DoFn. Pass all the cells that its Cells method returns.
func NewLocal(cells ...Cell) *Local {
	l := &Local{clocks: [2]model.Timestamp{model.MinTimestamp, model.MinTimestamp}}
	layout, err := binding.Bind(nil, cells)
	if err != nil {
		l.err = err
		layout = &binding.Layout{}
	}
	l.layout, l.cellStates = layout, make([]binding.CellState, len(layout.Specs))
	l.frame = binding.NewFrame(layout, (*localAccess)(l))
	l.scope = l.frame
	l.frame.Begin()
	return l
}

// Err returns any errors in the cell declarations, and the first error in their use.
func (l *Local) Err() error { return errors.Join(l.err, l.frame.Err()) }

// Timers returns the pending timers, event-time timers first. Each kind is ordered by time, then by position in the
// list of cells.
func (l *Local) Timers() []LocalTimer { return slices.Clone(l.timers) }

// AdvanceWatermark moves the watermark to t. It removes the timers that are due and returns
// them in the order in which they would fire. It also removes expired contents from cells.
func (l *Local) AdvanceWatermark(t model.Timestamp) (due []LocalTimer) {
	return l.advanceClock(binding.EventTime, t)
}

// AdvanceProcessingTime is like [Local.AdvanceWatermark] for processing time.
func (l *Local) AdvanceProcessingTime(t model.Timestamp) (due []LocalTimer) {
	return l.advanceClock(binding.ProcessingTime, t)
}

func (l *Local) advanceClock(c binding.Clock, t model.Timestamp) (due []LocalTimer) {
	l.clocks[c] = max(l.clocks[c], t)
	l.timers = slices.DeleteFunc(l.timers, func(s LocalTimer) bool {
		if s.clock != c || s.At > l.clocks[c] {
			return false
		}
		due = append(due, s)
		return true
	})
	for i, spec := range l.layout.Specs {
		if l.cellStates[i] == nil || spec.Clock != c {
			continue
		}
		if spec.Expire(l.cellStates[i], l.clocks[c]); l.cellStates[i].Empty() {
			l.cellStates[i] = nil
		}
	}
	return due
}

// localAccess implements [binding.Access] for a Local. It is a separate type so that these methods are not part of
// Local's API.
type localAccess Local

func (l *localAccess) CellState(i int) binding.CellState { return l.cellStates[i] }

func (l *localAccess) Change(i int) binding.CellState {
	if l.cellStates[i] == nil {
		l.cellStates[i] = l.layout.Specs[i].New()
	}
	return l.cellStates[i]
}

func (l *localAccess) Drop(i int)                           { l.cellStates[i] = nil }
func (l *localAccess) Wake(binding.Clock, model.Timestamp)  {}
func (l *localAccess) Time(c binding.Clock) model.Timestamp { return l.clocks[c] }
func (l *localAccess) Expiry() model.Timestamp              { return model.EndOfGlobalWindow }

func (l *localAccess) SetTimer(i int, tag string, s binding.TimerSetting) error {
	spec := l.layout.Timers[i]
	if spec.Clock == binding.EventTime && s.At >= l.Expiry() {
		return fmt.Errorf("the timer %q cannot be set for %v, when its window has expired; set it for a time before state.Expiry", spec.Name, s.At)
	}
	l.ClearTimer(i, tag)
	t := LocalTimer{Name: spec.Name, Tag: tag, At: s.At, Output: s.Output, HasOutput: s.HasOutput, clock: spec.Clock, index: i}
	at, _ := slices.BinarySearchFunc(l.timers, t, func(a, b LocalTimer) int {
		return cmp.Or(cmp.Compare(a.clock, b.clock), cmp.Compare(a.At, b.At), cmp.Compare(a.index, b.index), cmp.Compare(a.Tag, b.Tag))
	})
	l.timers = slices.Insert(l.timers, at, t)
	return nil
}

func (l *localAccess) ClearTimer(i int, tag string) {
	l.timers = slices.DeleteFunc(l.timers, func(t LocalTimer) bool { return t.index == i && t.Tag == tag })
}
