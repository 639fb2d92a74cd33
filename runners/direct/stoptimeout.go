package direct

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/runners"
)

// ErrStopTimeout is the error of a job whose stop takes longer than Runner.StopTimeout.
var ErrStopTimeout = errors.New("the stop took too long")

// userCodeGracePeriod is how long user code has to return after the stop has timed out.
const userCodeGracePeriod = time.Second

// startStopTimeout starts the stop timeout, which ends the job when it expires. The returned function cancels it.
func (j *job) startStopTimeout() (cancel func()) {
	if j.stopTimeout <= 0 {
		return func() {}
	}
	canceled := make(chan struct{})
	waitFor := func(d time.Duration, canceled <-chan struct{}) bool {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
			return true
		case <-canceled:
		case <-j.done:
		}
		return false
	}
	go func() {
		if !waitFor(j.stopTimeout, canceled) {
			return
		}
		report := j.Report()
		err := stopTimeoutError(j.stopTimeout, report)
		j.signalStopTimeout(err)
		j.cancel(err)
		if waitFor(userCodeGracePeriod, nil) {
			report.State = runners.Failed
			j.setResult(report, err)
		}
	}()
	return func() { close(canceled) }
}

// stopTimeoutError returns an error that describes what blocked the stop, and which work the job will repeat when it is
// next started.
func stopTimeoutError(limit time.Duration, r runners.Report) error {
	c, blockedBy := r.Checkpoints, ""
	if c.WaitsFor != "" {
		blockedBy = "; it waited for " + c.WaitsFor
	}
	consequence := "Without a state directory, uncommitted output is lost"
	switch {
	case c.Newest > 0:
		consequence = fmt.Sprintf("Nothing is lost: the next start resumes from checkpoint %d, finishes its commits, and reprocesses the input since %s",
			c.Newest, c.At.UTC().Format(time.RFC3339))
	case c.Every > 0:
		consequence = "There is no checkpoint yet, so the next start begins from scratch"
	}
	return fmt.Errorf("%w, more than %v (-stop-timeout, or millrace.Options.StopTimeout)%s. The job ends as if killed. %s", ErrStopTimeout, limit, blockedBy, consequence)
}
