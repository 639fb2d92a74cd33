package declared

// What 15d1c06 offered in package runners/direct.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"log/slog"
	"time"
)

var _ direct.Checkpoints
var _ = func(a, b direct.Checkpoints) bool { return a == b }
var _ = func(x direct.Checkpoints) direct.Checkpoints {
	var f0 string = x.Dir
	var f1 time.Duration = x.Every
	var f2 time.Duration = x.MinPause
	var f3 time.Duration = x.Timeout
	var f4 int = x.Tolerate
	var f5 int = x.Retain
	var f6 int64 = x.Memory
	var f7 string = x.Restore
	var f8 string = x.Ship
	var f9 bool = x.CommitShipped
	var f10 bool = x.AllowDropped
	var f11 bool = x.AllowChangedIO
	return direct.Checkpoints{Dir: f0, Every: f1, MinPause: f2, Timeout: f3, Tolerate: f4, Retain: f5, Memory: f6, Restore: f7, Ship: f8, CommitShipped: f9, AllowDropped: f10, AllowChangedIO: f11}
}
var _ func(ctx context.Context, c model.PCollection[string]) ([]string, error) = direct.Collect[string]
var _ int = direct.DefaultMemory
var _ = map[bool]int{false: 0, direct.DefaultMemory == 1073741824: 1} // its value
var _ func() direct.Restart = direct.DefaultRestart
var _ direct.Verdict = direct.Dropped
var _ = map[bool]int{false: 0, direct.Dropped == 4: 1} // its value
var _ *error = &direct.ErrStopped
var _ direct.ExponentialDelay
var _ func(direct.ExponentialDelay) string = direct.ExponentialDelay.String
var _ = func(a, b direct.ExponentialDelay) bool { return a == b }
var _ = func(x direct.ExponentialDelay) direct.ExponentialDelay {
	var f0 time.Duration = x.Initial
	var f1 time.Duration = x.Max
	var f2 float64 = x.Factor
	var f3 float64 = x.Jitter
	var f4 time.Duration = x.ResetAfter
	var f5 int = x.Attempts
	return direct.ExponentialDelay{Initial: f0, Max: f1, Factor: f2, Jitter: f3, ResetAfter: f4, Attempts: f5}
}
var _ direct.FailureCount
var _ = func(a, b direct.FailureCount) bool { return a == b }
var _ = func(x direct.FailureCount) direct.FailureCount {
	var f0 string = x.Text
	var f1 int = x.Count
	return direct.FailureCount{Text: f0, Count: f1}
}
var _ direct.FailureRate
var _ func(direct.FailureRate) string = direct.FailureRate.String
var _ = func(a, b direct.FailureRate) bool { return a == b }
var _ = func(x direct.FailureRate) direct.FailureRate {
	var f0 int = x.Failures
	var f1 time.Duration = x.Within
	var f2 time.Duration = x.Delay
	return direct.FailureRate{Failures: f0, Within: f1, Delay: f2}
}
var _ direct.FixedDelay
var _ func(direct.FixedDelay) string = direct.FixedDelay.String
var _ = func(a, b direct.FixedDelay) bool { return a == b }
var _ = func(x direct.FixedDelay) direct.FixedDelay {
	var f0 int = x.Attempts
	var f1 time.Duration = x.Delay
	return direct.FixedDelay{Attempts: f0, Delay: f1}
}
var _ direct.Verdict = direct.Kept
var _ = map[bool]int{false: 0, direct.Kept == 1: 1} // its value
var _ direct.Verdict = direct.Migrated
var _ = map[bool]int{false: 0, direct.Migrated == 2: 1} // its value
var _ direct.Verdict = direct.New
var _ = map[bool]int{false: 0, direct.New == 3: 1} // its value
var _ direct.NoRestart
var _ func(direct.NoRestart) string = direct.NoRestart.String
var _ func(s string) (direct.Restart, error) = direct.ParseRestart
var _ direct.PlanChange
var _ func(direct.PlanChange) string = direct.PlanChange.String
var _ = func(x direct.PlanChange) direct.PlanChange {
	var f0 direct.Verdict = x.Verdict
	var f1 string = x.What
	var f2 string = x.Name
	var f3 string = x.Site
	var f4 []string = x.Details
	return direct.PlanChange{Verdict: f0, What: f1, Name: f2, Site: f3, Details: f4}
}
var _ direct.PlanDiff
var _ func(*direct.PlanDiff) string = (*direct.PlanDiff).String
var _ func(_ *direct.PlanDiff, allowDropped bool) error = (*direct.PlanDiff).Err
var _ = func(x direct.PlanDiff) direct.PlanDiff {
	var f0 uint64 = x.Checkpoint
	var f1 string = x.Savepoint
	var f2 time.Time = x.Created
	var f3 bool = x.Finished
	var f4 []direct.PlanChange = x.Changes
	return direct.PlanDiff{Checkpoint: f0, Savepoint: f1, Created: f2, Finished: f3, Changes: f4}
}
var _ direct.Verdict = direct.Refused
var _ = map[bool]int{false: 0, direct.Refused == 5: 1} // its value
var _ direct.Restart
var _ func(direct.Restart) string = direct.Restart.String
var _ direct.RestartsError
var _ func(*direct.RestartsError) string = (*direct.RestartsError).Error
var _ func(*direct.RestartsError) error = (*direct.RestartsError).Unwrap
var _ = func(x direct.RestartsError) direct.RestartsError {
	var f0 int = x.Restarts
	var f1 time.Duration = x.Elapsed
	var f2 string = x.Why
	var f3 []direct.FailureCount = x.Failures
	var f4 error = x.Err
	return direct.RestartsError{Restarts: f0, Elapsed: f1, Why: f2, Failures: f3, Err: f4}
}
var _ func(ctx context.Context, p *model.Pipeline) error = direct.Run
var _ direct.Runner
var _ func(_ direct.Runner, ctx context.Context, p *model.Pipeline) (runners.Report, error) = direct.Runner.Run
var _ func(_ direct.Runner, p *model.Pipeline) ([]runners.Guarantee, error) = direct.Runner.Guarantees
var _ func(_ direct.Runner, p *model.Pipeline) (string, error) = direct.Runner.Explain
var _ func(_ direct.Runner, ctx context.Context, p *model.Pipeline) runners.Job = direct.Runner.Start
var _ func(_ direct.Runner, ctx context.Context, p *model.Pipeline) (*direct.PlanDiff, error) = direct.Runner.Diff
var _ = func(x direct.Runner) direct.Runner {
	var f0 int = x.Parallelism
	var f1 int = x.SourceBatch
	var f2 <-chan struct{} = x.Stop
	var f3 func(runners.Report) = x.Progress
	var f4 time.Duration = x.ProgressEvery
	var f5 *slog.Logger = x.Logger
	var f6 direct.Checkpoints = x.Checkpoints
	var f7 direct.Restart = x.Restart
	return direct.Runner{Parallelism: f0, SourceBatch: f1, Stop: f2, Progress: f3, ProgressEvery: f4, Logger: f5, Checkpoints: f6, Restart: f7}
}
var _ direct.Verdict
var _ func(direct.Verdict) string = direct.Verdict.String
var _ = func(x uint8) direct.Verdict { return direct.Verdict(x) }
