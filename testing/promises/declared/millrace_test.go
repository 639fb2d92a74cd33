package declared

// What 15d1c06 offered in package millrace.

import (
	"context"
	"flag"
	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"io"
	"log/slog"
	"time"
)

var _ model.PaneMode = millrace.Accumulating
var _ = map[bool]int{false: 0, millrace.Accumulating == 2: 1} // its value
var _ func(ctx context.Context, p *model.Pipeline, o millrace.Options) (*millrace.PlanDiff, error) = millrace.Diff
var _ model.PaneMode = millrace.Discarding
var _ = map[bool]int{false: 0, millrace.Discarding == 1: 1} // its value
var _ *error = &millrace.ErrStopped
var _ int = millrace.ExitFailed
var _ = map[bool]int{false: 0, millrace.ExitFailed == 1: 1} // its value
var _ int = millrace.ExitOK
var _ = map[bool]int{false: 0, millrace.ExitOK == 0: 1} // its value
var _ int = millrace.ExitUsage
var _ = map[bool]int{false: 0, millrace.ExitUsage == 2: 1} // its value
var _ func(p *model.Pipeline) (string, error) = millrace.Explain
var _ func(millrace.GroupingReport) = func(runners.GroupingReport) {}
var _ func(millrace.Job) = func(runners.Job) {}
var _ func(millrace.KV[string, int]) = func(model.KV[string, int]) {}
var _ func(k string, v int) millrace.KV[string, int] = millrace.KVOf[string, int]
var _ func(build func(p *model.Pipeline) error) = millrace.Main
var _ millrace.MistakesError
var _ func(*millrace.MistakesError) string = (*millrace.MistakesError).Error
var _ func(*millrace.MistakesError) error = (*millrace.MistakesError).Unwrap
var _ = func(a, b millrace.MistakesError) bool { return a == b }
var _ = func(x millrace.MistakesError) millrace.MistakesError {
	var f0 error = x.Err
	return millrace.MistakesError{Err: f0}
}
var _ model.Timestamp = millrace.NoTimestamp
var _ = map[bool]int{false: 0, millrace.NoTimestamp == -9223372036854775000: 1} // its value
var _ millrace.Options
var _ func(_ *millrace.Options, fs *flag.FlagSet) = (*millrace.Options).AddFlags
var _ func(_ millrace.Options, p *model.Pipeline) (string, error) = millrace.Options.Explain
var _ = func(x millrace.Options) millrace.Options {
	var f0 string = x.Runner
	var f1 distributed.Runner = x.Engine
	var f2 bool = x.Work
	var f3 int = x.Parallelism
	var f4 int = x.SourceBatch
	var f5 func(millrace.Report) = x.Progress
	var f6 time.Duration = x.ProgressEvery
	var f7 *slog.Logger = x.Logger
	var f8 <-chan struct{} = x.Stop
	var f9 string = x.StateDir
	var f10 time.Duration = x.CheckpointEvery
	var f11 time.Duration = x.CheckpointPause
	var f12 time.Duration = x.CheckpointTimeout
	var f13 int = x.CheckpointFailures
	var f14 int = x.CheckpointRetain
	var f15 string = x.Restore
	var f16 string = x.CheckpointShip
	var f17 bool = x.CommitShipped
	var f18 millrace.Restart = x.Restart
	var f19 bool = x.AllowDroppedState
	var f20 bool = x.AllowChangedIO
	var f21 int64 = x.StateMemory
	return millrace.Options{Runner: f0, Engine: f1, Work: f2, Parallelism: f3, SourceBatch: f4, Progress: f5, ProgressEvery: f6, Logger: f7, Stop: f8, StateDir: f9, CheckpointEvery: f10, CheckpointPause: f11, CheckpointTimeout: f12, CheckpointFailures: f13, CheckpointRetain: f14, Restore: f15, CheckpointShip: f16, CommitShipped: f17, Restart: f18, AllowDroppedState: f19, AllowChangedIO: f20, StateMemory: f21}
}
var _ func(millrace.PCollection[string]) = func(model.PCollection[string]) {}
var _ func(millrace.Pipeline) = func(model.Pipeline) {}
var _ func(millrace.PlanChange) = func(direct.PlanChange) {}
var _ func(millrace.PlanDiff) = func(direct.PlanDiff) {}
var _ millrace.Program
var _ func(millrace.Program) = millrace.Program.Main
var _ func(_ millrace.Program, args []string, stdout io.Writer, stderr io.Writer) int = millrace.Program.Run
var _ = func(x millrace.Program) millrace.Program {
	var f0 func(p *model.Pipeline) error = x.Build
	var f1 millrace.Options = x.Options
	var f2 func(millrace.Report) error = x.Then
	var f3 *flag.FlagSet = x.Flags
	return millrace.Program{Build: f0, Options: f1, Then: f2, Flags: f3}
}
var _ func(millrace.Report) = func(runners.Report) {}
var _ func(millrace.Restart) = func(direct.Restart) {}
var _ model.PaneMode = millrace.Retracting
var _ = map[bool]int{false: 0, millrace.Retracting == 3: 1} // its value
var _ func(ctx context.Context, p *model.Pipeline, o millrace.Options) (millrace.Report, error) = millrace.Run
var _ func(ctx context.Context, p *model.Pipeline, o millrace.Options) (millrace.Job, error) = millrace.Start
var _ func(millrace.Timestamp) = func(model.Timestamp) {}
var _ func(t time.Time) millrace.Timestamp = millrace.TimestampOf
var _ func(millrace.WindowingStrategy) = func(model.WindowingStrategy) {}
