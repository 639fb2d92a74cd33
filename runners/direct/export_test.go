package direct

import (
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// These limits bound how far a source runs ahead.
const (
	BatchSize    = scheduler.BatchSize
	MailboxLimit = scheduler.MailboxLimit
	StepMessages = scheduler.MessagesPerStep
)

// On returns c with the state directory in fs.
func (c Checkpoints) On(fs vfs.FS) Checkpoints {
	c.fs = fs
	return c
}

// ShippingEvery returns c with the given backoff between failed upload attempts.
func (c Checkpoints) ShippingEvery(pause time.Duration) Checkpoints {
	c.uploadBackoff = pause
	return c
}

// By returns r with a custom clock. The read function returns the wall-clock time and the monotonic elapsed time.
func (r Runner) By(read func() (wall time.Time, passed time.Duration)) Runner {
	r.readClock = read
	return r
}

// ProcessingTime returns the processing-time clock that a job would derive from the read function. See [Runner.By].
func ProcessingTime(read func() (time.Time, time.Duration), log *slog.Logger) func() model.Timestamp {
	return env.NewClock(env.Host{}, read, log).Now
}
