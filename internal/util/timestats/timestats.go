// Package timestats keeps statistics of the event times that sources and transforms assign. They explain late data, and
// reveal timestamps in the wrong unit.
//
// The invariant: it only observes, and never changes a timestamp or a watermark.
package timestats

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
)

// A Range summarizes the event times of consecutive elements.
type Range struct {
	Earliest, Latest model.Timestamp
	// Disorder is the observed out-of-orderness, in microseconds: the most by which an element's event time lagged that
	// of a preceding element.
	Disorder model.Timestamp
}

// EmptyRange returns the Range of no elements.
func EmptyRange() Range { return Range{Earliest: model.MaxTimestamp, Latest: model.MinTimestamp} }

// Add adds the event time of the next element.
func (r *Range) Add(t model.Timestamp) {
	r.Earliest, r.Latest = min(r.Earliest, t), max(r.Latest, t)
	r.Disorder = max(r.Disorder, r.Latest-t)
}

// followedBy returns the Range of the elements of r followed by those of next.
func (r Range) followedBy(next Range) Range {
	disorder := max(r.Disorder, next.Disorder)
	if r.Latest > next.Earliest {
		disorder = max(disorder, r.Latest-next.Earliest)
	}
	return Range{min(r.Earliest, next.Earliest), max(r.Latest, next.Latest), disorder}
}

// A SplitLocation identifies where a split starts in an ordered input, such as a file, that is divided among several
// readers. The zero value denotes an input that has only one reader.
type SplitLocation struct {
	Input  string
	Offset int64
}

// A Source collects the event time ranges of all readers of a source. The zero Source is ready to use, by several goroutines.
type Source struct {
	UnitChecker

	mu                sync.Mutex
	maxOutOfOrderness model.Timestamp
	rangesBySplit     map[SplitLocation]Range
	delays            DelayHistogram
}

// maxTrackedSplits bounds the memory of a Source. Each split beyond this limit is treated as a separate input.
const maxTrackedSplits = 100_000

// Report records the range of event times that a reader has seen so far, and moves the counts of the reader's Delays into
// the Source.
func (s *Source) Report(p SplitLocation, r Range, delays *DelayHistogram) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delays.drainInto(&s.delays)
	s.maxOutOfOrderness = max(s.maxOutOfOrderness, r.Disorder)
	if _, known := s.rangesBySplit[p]; known || p != (SplitLocation{}) && len(s.rangesBySplit) < maxTrackedSplits {
		if s.rangesBySplit == nil {
			s.rangesBySplit = map[SplitLocation]Range{}
		}
		s.rangesBySplit[p] = r
	}
}

// MaxOutOfOrderness returns the smallest out-of-orderness setting under which none of the elements read so far would be
// late, regardless of how the inputs are divided into splits.
func (s *Source) MaxOutOfOrderness() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts := make([]SplitLocation, 0, len(s.rangesBySplit))
	for p := range s.rangesBySplit {
		parts = append(parts, p)
	}
	slices.SortFunc(parts, func(a, b SplitLocation) int {
		return cmp.Or(cmp.Compare(a.Input, b.Input), cmp.Compare(a.Offset, b.Offset))
	})
	disorder, input := s.maxOutOfOrderness, EmptyRange()
	for i, p := range parts {
		if i > 0 && parts[i-1].Input != p.Input {
			input = EmptyRange()
		}
		input = input.followedBy(s.rangesBySplit[p])
		disorder = max(disorder, input.Disorder)
	}
	return disorder.Sub(0)
}

// An OutOfOrdernessBound describes the out-of-orderness that a source allows.
type OutOfOrdernessBound struct {
	// Option is the name of the option that sets the out-of-orderness.
	Option string
	// Allowed is the option's value, and Needed is the result of [Source.MaxOutOfOrderness].
	Allowed, Needed time.Duration
	Delays          DelayHistogram
}

// OutOfOrdernessStats returns the source's out-of-orderness statistics, given the name and value of the option that limits it.
func (s *Source) OutOfOrdernessStats(option string, allowed time.Duration) OutOfOrdernessBound {
	s.mu.Lock()
	delays := s.delays // copy first, so that the result of MaxOutOfOrderness covers all of these delays
	s.mu.Unlock()
	return OutOfOrdernessBound{option, allowed, s.MaxOutOfOrderness(), delays}
}

// An OutOfOrdernessReporter is a source that reports out-of-orderness statistics, because it estimates its watermark
// from the event times that it has read.
type OutOfOrdernessReporter interface {
	// DisorderBound returns the allowed and the observed out-of-orderness. It returns false if the source's watermark is
	// not based on bounded out-of-orderness.
	DisorderBound() (OutOfOrdernessBound, bool)
}

// UnitChecker reports event times that look like Unix times in the wrong unit. It reports once, because a Range keeps its
// extremes, and one wrong time would otherwise renew the warning forever. The zero value is ready to use.
type UnitChecker struct{ warned atomic.Bool }

const (
	year2005 model.Timestamp = 1_104_537_600_000_000
	year2050 model.Timestamp = 2_524_608_000_000_000
	year3000 model.Timestamp = 32_503_680_000_000_000
)

// IsPlausible reports whether event time t is in a range that [UnitChecker.Check] never warns about.
func IsPlausible(t model.Timestamp) bool { return t >= year2050/1e3 && t < year3000 }

// Check reports a data warning if the event times in r are implausible. The arguments key and name form a log attribute that
// identifies where the event times came from.
func (u *UnitChecker) Check(ctx context.Context, r Range, key, name string) {
	if IsPlausible(r.Earliest) && IsPlausible(r.Latest) || r.Earliest > r.Latest || u.warned.Load() {
		return
	}
	if t, cause := findImplausibleTime(r); cause != "" && !u.warned.Swap(true) {
		warncode.EventTimeImplausible.Report(ctx, key, name).Warn("event times are implausible; they may be Unix times in the wrong unit", key, name, "time", t.String(), "likely cause", cause,
			"to do", "check the conversion: time.Unix takes seconds, time.UnixMilli milliseconds, and model.Timestamp counts microseconds")
	}
}

// findImplausibleTime returns an implausible time in r and its likely cause. The cause is "" if there is no such time.
// Tests often count time from 1970, so a time in the first hour of 1970 is suspicious only if the whole range is in
// that hour.
func findImplausibleTime(r Range) (model.Timestamp, string) {
	recentTimes := func(t, factor model.Timestamp) bool { return t >= year2005/factor && t < year2050/factor }
	switch {
	case r.Latest >= year3000:
		return r.Latest, "the unit is 1,000 or more times too large, as when milliseconds are read as seconds"
	case recentTimes(r.Earliest, 1e3):
		return r.Earliest, "the unit is 1,000 times too small, as when seconds are read as milliseconds"
	case recentTimes(r.Earliest, 1e6) && recentTimes(r.Latest, 1e6):
		return r.Earliest, "the unit is a million times too small, as when seconds are read as microseconds"
	case recentTimes(r.Earliest, 1e9) && recentTimes(r.Latest, 1e9):
		return r.Earliest, "seconds are read as nanoseconds"
	}
	return 0, ""
}
