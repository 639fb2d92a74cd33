package distributed

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// Flink drains a job by ending its impulses. Beam then resumes each keepAliveStep without delay, until the step finishes.
// The step must not finish, because sinks would commit before the savepoint exists, and a failure would repeat their
// output. It fails instead, so Flink abandons the savepoint and restarts the job from its last checkpoint.

var errDrainUnsupported = errors.New("distributed: Flink cannot drain a job with Beam sources; stop it without drain, and restore the savepoint")

const (
	// keepAliveInterval is the delay that a keepAliveStep requests before its next call.
	keepAliveInterval = 365 * 24 * time.Hour
	// keepAlivePrefix precedes the time of the last call in a restriction. Earlier releases store only the prefix.
	keepAlivePrefix = "second"
)

// renewKeepAlive returns the next restriction of a keepAliveStep on Flink, or an error if Flink is draining the job.
func renewKeepAlive(restriction []byte, now model.Timestamp) ([]byte, error) {
	lastCall, err := strconv.ParseInt(strings.TrimPrefix(string(restriction), keepAlivePrefix), 10, 64)

	// Half of the interval exceeds any difference between clocks.
	if err == nil && now.Sub(timestampFromMillis(lastCall)) < keepAliveInterval/2 {
		return nil, errDrainUnsupported
	}
	return strconv.AppendInt([]byte(keepAlivePrefix), floorMillis(now), 10), nil
}
