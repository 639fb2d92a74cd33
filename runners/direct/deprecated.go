package direct

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
)

// withDeprecatedFieldsApplied returns a copy of r in which the values of deprecated fields are copied to the fields
// that replace them.
func (r Runner) withDeprecatedFieldsApplied() Runner {
	c := &r.Checkpoints
	r.QuarantineAfter, r.QuarantineDir = cmp.Or(r.QuarantineAfter, r.SetAside), cmp.Or(r.QuarantineDir, r.SetAsideDir)
	c.Storage, c.CommitAfterUpload = cmp.Or(c.Storage, c.Ship), c.CommitAfterUpload || c.CommitShipped
	return r
}

// Deprecated: Use [restart.Strategy].
type Restart = restart.Strategy

// Deprecated: Use [restart.None].
type NoRestart = restart.None

// Deprecated: Use [restart.FixedDelay].
type FixedDelay = restart.FixedDelay

// Deprecated: Use [restart.ExponentialDelay].
type ExponentialDelay = restart.ExponentialDelay

// Deprecated: Use [restart.FailureRate].
type FailureRate = restart.FailureRate

// Deprecated: Use [restart.Default].
func DefaultRestart() restart.Strategy { return restart.Default() }

// Deprecated: Use [restart.Parse].
func ParseRestart(s string) (restart.Strategy, error) { return restart.Parse(s) }

// Deprecated: Use [restart.NewDecider].
func Delays(r restart.Strategy) (decide func(now time.Time, uptime time.Duration) (delay time.Duration, reason string), err error) {
	return restart.NewDecider(r)
}

// Deprecated: Use [runners.ErrStopped].
var ErrStopped = runners.ErrStopped

type (
	// Deprecated: Use [runners.PlanDiff].
	PlanDiff = runners.PlanDiff
	// Deprecated: Use [runners.PlanChange].
	PlanChange = runners.PlanChange
	// Deprecated: Use [runners.Verdict].
	Verdict = runners.Verdict
)

// Deprecated: Use the constants of [runners.Verdict].
const (
	Kept     = runners.Kept
	Migrated = runners.Migrated
	New      = runners.New
	Dropped  = runners.Dropped
	Refused  = runners.Refused
)
