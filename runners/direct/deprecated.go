package direct

import "github.com/millrace/millrace/runners"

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
