package distributed

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// A watermarkTimerSet is a set of timers from which a key group infers its watermark, which the Fn API does not expose.
// The timers are set at the next multiples of 1, 4, 16, ... seconds of event time. The latest timer that has fired
// approximates the watermark to within a few seconds, even after the watermark has jumped by years. A timer is
// rescheduled only after it has fired.
//
// Tasks need the watermark to identify late elements. The estimate is never too high, so an element counts as on
// time slightly longer than on the direct runner.
type watermarkTimerSet struct{ minIntervalMillis int64 } // tick is the shortest timer interval, in milliseconds

const (
	timerIntervalFactor = 4
	maxTimerInterval    = math.MaxInt64 / 1000 / timerIntervalFactor
	watermarkTimerTag   = "rung"
)

func newWatermarkTimerSet(tick time.Duration) watermarkTimerSet {
	return watermarkTimerSet{max(tick.Milliseconds(), 1)}
}

// setInitialTimers calls set with the initial time of each timer.
func (l watermarkTimerSet) setInitialTimers(set func(tag string, fire int64)) {
	for i, step := 0, l.minIntervalMillis; step <= maxTimerInterval; i, step = i+1, step*timerIntervalFactor {
		l.rescheduleTimer(watermarkTimerTag+strconv.Itoa(i), fnapi.MinTime+earliestTimerOffset, set)
	}
}

// rescheduleTimer calls set to move the watermark timer with the given tag to the first multiple of its interval after
// the given time. It ignores the tags of other kinds of timers.
func (l watermarkTimerSet) rescheduleTimer(tag string, at int64, set func(tag string, fire int64)) {
	number, ok := strings.CutPrefix(tag, watermarkTimerTag)
	i, err := strconv.Atoi(number)
	if !ok || err != nil {
		return
	}
	step := l.minIntervalMillis
	for ; i > 0 && step <= maxTimerInterval; i-- {
		step *= timerIntervalFactor
	}
	if next := (floorDiv(at, step) + 1) * step; next < fnapi.EndOfGlobalWindow {
		set(tag, next)
	}
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}
