package direct

import (
	"time"

	"github.com/millrace/millrace/runners"
)

// QuarantineStats returns the number of elements that a job has quarantined, and the transform and time of the latest one.
func QuarantineStats(of runners.Job) (count int64, transform string, at time.Time) {
	j := of.(*job)
	transform, at = j.lastQuarantined()
	return j.quarantinedCount(), transform, at
}
