package plan

import (
	"slices"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// A calendarFilter computes the intervals of a time filter that has a [physical.CalendarShift]. A comparison may then change
// several times, but only within a few days, and at most once between two steps of the shifts.
type calendarFilter struct {
	comparisons []physical.TimeComparison
	tests       []timeTest
	// offsets return the amount of each shift.
	offsets []func(*timedPair) int64
}

// daysPerShift bounds the distance between the changes of a comparison: March 28 to 31 all follow February 28 by a month.
const daysPerShift = 4

func (r *relation) calendarFilter(f *physical.TimeFilter) *calendarFilter {
	offsetOf := func(shift physical.CalendarShift) func(*timedPair) int64 {
		result := r.eval(shift.Result)
		original := r.eval(shift.Time)
		return func(row *timedPair) int64 { return result(unsafe.Pointer(row)).N - original(unsafe.Pointer(row)).N }
	}
	return &calendarFilter{comparisons: f.Comparisons, tests: lists.Map(f.Comparisons, r.timeTest), offsets: lists.Map(f.Shifts, offsetOf)}
}

// intervalAfter returns the first interval of a *Pair that ends after the given time, or an empty interval.
func (f *calendarFilter) intervalAfter(pair any, after model.Timestamp) (from, until model.Timestamp) {
	row := &timedPair{Pair: *pair.(*Pair)}
	changes := []model.Timestamp{model.MinTimestamp}
	for _, test := range f.tests {
		moment, isNull := firstMoment(row, test)
		if isNull {
			return model.MinTimestamp, model.MinTimestamp
		}
		if moment > model.MinTimestamp && moment < model.MaxTimestamp {
			changes = f.appendChangesNear(changes, row, test, moment)
		}
	}
	slices.Sort(changes)

	passed := false
	for _, at := range changes {
		passes := f.passes(row, max(at, earliestTime))
		if passes && !passed {
			from = at
		}
		if passed && !passes && at > after {
			return from, at
		}
		passed = passes
	}
	if passed {
		return from, model.MaxTimestamp
	}
	return model.MinTimestamp, model.MinTimestamp
}

func (f *calendarFilter) passes(row *timedPair, at model.Timestamp) bool {
	row.now = at
	for i, test := range f.tests {
		if test.holds(row) != f.comparisons[i].Begins {
			return false
		}
	}
	return true
}

// appendChangesNear appends all times at which a test may change, given one at which it does.
func (f *calendarFilter) appendChangesNear(changes []model.Timestamp, row *timedPair, test timeTest, moment model.Timestamp) []model.Timestamp {
	distance := time.Duration(daysPerShift*len(f.offsets)) * 24 * time.Hour
	start := moment.Add(-distance)
	end := moment.Add(distance)
	steps := f.steps(row, start, end)
	if steps == nil {
		return append(changes, moment)
	}
	for _, step := range append(steps, end) {
		changes = append(changes, searchTime(row, start, step, test.holds), step)
		start = step
	}
	return changes
}

// steps returns the times in (start, end] at which the amount of a shift changes, in order.
func (f *calendarFilter) steps(row *timedPair, start, end model.Timestamp) (steps []model.Timestamp) {
	for _, offset := range f.offsets {
		row.now = start
		current := offset(row)
		differs := func(row *timedPair) bool { return offset(row) != current }

		// An amount lasts for at least a local day, so it cannot change and change back between two probes.
		for at := start; at < end; {
			next := min(at.Add(22*time.Hour), end)
			row.now = next
			if differs(row) {
				next = searchTime(row, at, next, differs)
				steps = append(steps, next)
				row.now = next
				current = offset(row)
			}
			at = next
		}
	}
	slices.Sort(steps)
	return steps
}
