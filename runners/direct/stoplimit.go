package direct

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/runners"
)

// ErrStopTimeout is what a run ends with if its stop takes longer than Runner.StopTimeout.
var ErrStopTimeout = errors.New("the stop took too long")

// leaveAfter is how long user code has to return once the stop is given up.
const leaveAfter = time.Second

// limitStop ends the job if it outlasts the limit of a stop that begins now. The returned function withdraws that.
func (j *job) limitStop() (withdraw func()) {
	if j.stopLimit <= 0 {
		return func() {}
	}
	withdrawn := make(chan struct{})
	outlasts := func(d time.Duration, withdrawn <-chan struct{}) bool {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
			return true
		case <-withdrawn:
		case <-j.done:
		}
		return false
	}
	go func() {
		if !outlasts(j.stopLimit, withdrawn) {
			return
		}
		report := j.Report()
		err := stopTimeout(j.stopLimit, report)
		j.giveUp(err)
		j.cancel(err)
		if outlasts(leaveAfter, nil) {
			report.State = runners.Failed
			j.end(report, err)
		}
	}()
	return func() { close(withdrawn) }
}

// stopTimeout says what the stop waited for, and what the next run does again.
func stopTimeout(limit time.Duration, r runners.Report) error {
	c, waits := r.Checkpoints, ""
	if c.WaitsFor != "" {
		waits = "; it waited for " + c.WaitsFor
	}
	redone := "Without a state directory, what was not committed is lost"
	switch {
	case c.Newest > 0:
		redone = fmt.Sprintf("Nothing is lost: the next start goes on from checkpoint %d, commits what is left of it, and reads and processes again what came since %s",
			c.Newest, c.At.UTC().Format(time.RFC3339))
	case c.Every > 0:
		redone = "There is no checkpoint yet, so the next start begins anew"
	}
	return fmt.Errorf("%w, more than %v (-stop-timeout, or millrace.Options.StopTimeout)%s. The run ends as after a kill. %s", ErrStopTimeout, limit, waits, redone)
}
