package distributed

import (
	"strings"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
)

// Flink identifies operator state by operator ID. The ID of a Beam Impulse depends on the operators chained to it, and
// therefore on the parallelism. With chaining, a job started with one task could thus not be restored with two.
// Disabling chaining keeps the IDs stable.
//
// Older versions enabled chaining. If Flink rejects one of their savepoints because the IDs differ, the job is
// resubmitted with chaining.

// optionChaining is the pipeline option that enables Flink's operator chaining.
const optionChaining = "operator_chaining"

// unmappedStateMessage appears in Flink's error when a savepoint has state for an unknown operator ID.
const unmappedStateMessage = "Cannot map checkpoint/savepoint state"

// needsOperatorChaining reports whether Flink rejected the savepoint but may accept it with chaining. The caller holds j.mu.
func (j *job) needsOperatorChaining() bool {
	return j.state == jobpb.JobState_FAILED && strings.Contains(j.lastErrorMessage, unmappedStateMessage) && j.canResubmitWithChaining()
}

// canResubmitWithChaining reports whether the job can be resubmitted with chaining. The caller holds j.mu.
func (j *job) canResubmitWithChaining() bool {
	return j.runner.Savepoint != "" && j.runner.Options[optionChaining] == nil && !j.operatorChainingEnabled && !j.isAttached
}

// prepareResubmit reports whether the job should be resubmitted with chaining and, if so, resets its state.
func (j *job) prepareResubmit() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.needsOperatorChaining() || j.stopRequested || j.ctx.Err() != nil {
		return false
	}
	j.runner.Logger.Info("the savepoint does not match a job without operator chaining; resubmitting the job with chaining", "savepoint", j.runner.Savepoint)
	j.operatorChainingEnabled, j.state, j.lastErrorMessage = true, jobpb.JobState_UNSPECIFIED, ""
	return true
}

// cancelIfStopped cancels a resubmitted job if Stop was called during the resubmission. It does nothing for a stop with
// a savepoint, because Stop itself keeps retrying until the savepoint succeeds.
func (j *job) cancelIfStopped() {
	j.mu.Lock()
	stopped := j.stopRequested && (j.flinkREST == nil || !hasUnboundedSource(j.plan))
	j.mu.Unlock()
	if stopped || j.ctx.Err() != nil {
		j.cancelJob()
	}
}
