package declared

// What 15d1c06 offered in package runners.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"reflect"
	"time"
)

var _ runners.Level = runners.AtLeastOnce
var _ = map[bool]int{false: 0, runners.AtLeastOnce == "at least once": 1} // its value
var _ runners.Level = runners.AtMostOnce
var _ = map[bool]int{false: 0, runners.AtMostOnce == "at most once": 1} // its value
var _ runners.CheckpointReport
var _ = func(a, b runners.CheckpointReport) bool { return a == b }
var _ = func(x runners.CheckpointReport) runners.CheckpointReport {
	var f0 int64 = x.Taken
	var f1 int64 = x.Failed
	var f2 int64 = x.InARow
	var f3 string = x.LastFailure
	var f4 time.Duration = x.Last
	var f5 time.Duration = x.LongestPause
	var f6 time.Duration = x.LongestAlignment
	var f7 int64 = x.Bytes
	var f8 runners.PagingReport = x.Paging
	var f9 runners.ShippingReport = x.Shipping
	return runners.CheckpointReport{Taken: f0, Failed: f1, InARow: f2, LastFailure: f3, Last: f4, LongestPause: f5, LongestAlignment: f6, Bytes: f7, Paging: f8, Shipping: f9}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("Taken"); f.Tag != "json:\"taken\"" {
		panic("runners.CheckpointReport.Taken has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("Failed"); f.Tag != "json:\"failed\"" {
		panic("runners.CheckpointReport.Failed has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("InARow"); f.Tag != "json:\"inARow\"" {
		panic("runners.CheckpointReport.InARow has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("LastFailure"); f.Tag != "json:\"lastFailure,omitempty\"" {
		panic("runners.CheckpointReport.LastFailure has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("Last"); f.Tag != "json:\"lastNanos\"" {
		panic("runners.CheckpointReport.Last has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("LongestPause"); f.Tag != "json:\"longestPauseNanos\"" {
		panic("runners.CheckpointReport.LongestPause has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("LongestAlignment"); f.Tag != "json:\"longestAlignmentNanos\"" {
		panic("runners.CheckpointReport.LongestAlignment has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("Bytes"); f.Tag != "json:\"bytes\"" {
		panic("runners.CheckpointReport.Bytes has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("Paging"); f.Tag != "json:\"paging\"" {
		panic("runners.CheckpointReport.Paging has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.CheckpointReport]().FieldByName("Shipping"); f.Tag != "json:\"shipping\"" {
		panic("runners.CheckpointReport.Shipping has the tag " + f.Tag)
	}
}

var _ runners.EdgeReport
var _ = func(a, b runners.EdgeReport) bool { return a == b }
var _ = func(x runners.EdgeReport) runners.EdgeReport {
	var f0 int = x.From
	var f1 int = x.To
	var f2 int64 = x.Elements
	return runners.EdgeReport{From: f0, To: f1, Elements: f2}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.EdgeReport]().FieldByName("From"); f.Tag != "json:\"from\"" {
		panic("runners.EdgeReport.From has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.EdgeReport]().FieldByName("To"); f.Tag != "json:\"to\"" {
		panic("runners.EdgeReport.To has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.EdgeReport]().FieldByName("Elements"); f.Tag != "json:\"elements\"" {
		panic("runners.EdgeReport.Elements has the tag " + f.Tag)
	}
}

var _ *error = &runners.ErrStopped
var _ runners.Level = runners.ExactlyOnce
var _ = map[bool]int{false: 0, runners.ExactlyOnce == "exactly once": 1} // its value
var _ runners.State = runners.Failed
var _ = map[bool]int{false: 0, runners.Failed == "failed": 1} // its value
var _ runners.State = runners.Finished
var _ = map[bool]int{false: 0, runners.Finished == "finished": 1} // its value
var _ runners.GroupingReport
var _ = func(a, b runners.GroupingReport) bool { return a == b }
var _ = func(x runners.GroupingReport) runners.GroupingReport {
	var f0 string = x.Name
	var f1 int64 = x.OnTime
	var f2 int64 = x.Late
	var f3 int64 = x.Dropped
	var f4 int64 = x.Panes
	var f5 int64 = x.Waiting
	var f6 model.Timestamp = x.Watermark
	return runners.GroupingReport{Name: f0, OnTime: f1, Late: f2, Dropped: f3, Panes: f4, Waiting: f5, Watermark: f6}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("Name"); f.Tag != "json:\"name\"" {
		panic("runners.GroupingReport.Name has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("OnTime"); f.Tag != "json:\"onTime\"" {
		panic("runners.GroupingReport.OnTime has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("Late"); f.Tag != "json:\"late\"" {
		panic("runners.GroupingReport.Late has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("Dropped"); f.Tag != "json:\"dropped\"" {
		panic("runners.GroupingReport.Dropped has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("Panes"); f.Tag != "json:\"panes\"" {
		panic("runners.GroupingReport.Panes has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("Waiting"); f.Tag != "json:\"waiting\"" {
		panic("runners.GroupingReport.Waiting has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.GroupingReport]().FieldByName("Watermark"); f.Tag != "json:\"watermark\"" {
		panic("runners.GroupingReport.Watermark has the tag " + f.Tag)
	}
}

var _ runners.Guarantee
var _ func(runners.Guarantee) string = runners.Guarantee.String
var _ = func(a, b runners.Guarantee) bool { return a == b }
var _ = func(x runners.Guarantee) runners.Guarantee {
	var f0 string = x.Sink
	var f1 runners.Level = x.Level
	var f2 string = x.Why
	return runners.Guarantee{Sink: f0, Level: f1, Why: f2}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Guarantee]().FieldByName("Sink"); f.Tag != "json:\"sink\"" {
		panic("runners.Guarantee.Sink has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Guarantee]().FieldByName("Level"); f.Tag != "json:\"level\"" {
		panic("runners.Guarantee.Level has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Guarantee]().FieldByName("Why"); f.Tag != "json:\"why\"" {
		panic("runners.Guarantee.Why has the tag " + f.Tag)
	}
}

var _ runners.Job
var _ func(_ runners.Job, ctx context.Context, name string) (path string, err error) = runners.Job.Checkpoint
var _ func(runners.Job) <-chan struct{} = runners.Job.Done
var _ func(runners.Job) runners.Report = runners.Job.Report
var _ func(runners.Job) = runners.Job.Stop
var _ func(_ runners.Job, ctx context.Context, name string, drain bool) (path string, err error) = runners.Job.StopWithSavepoint
var _ func(runners.Job) (runners.Report, error) = runners.Job.Wait

type runnersStub1 struct{}

func (runnersStub1) Checkpoint(ctx context.Context, name string) (path string, err error) { panic(0) }
func (runnersStub1) Done() <-chan struct{}                                                { panic(0) }
func (runnersStub1) Report() runners.Report                                               { panic(0) }
func (runnersStub1) Stop()                                                                { panic(0) }
func (runnersStub1) StopWithSavepoint(ctx context.Context, name string, drain bool) (path string, err error) {
	panic(0)
}
func (runnersStub1) Wait() (runners.Report, error) { panic(0) }

var _ runners.Job = runnersStub1{} // a user's own
var _ runners.Level
var _ = func(x string) runners.Level { return runners.Level(x) }
var _ runners.Level = runners.NoGuarantee
var _ = map[bool]int{false: 0, runners.NoGuarantee == "no guarantee": 1} // its value
var _ runners.PagingReport
var _ = func(a, b runners.PagingReport) bool { return a == b }
var _ = func(x runners.PagingReport) runners.PagingReport {
	var f0 int64 = x.Evicted
	var f1 int64 = x.Loaded
	var f2 int64 = x.Budget
	var f3 int64 = x.Resident
	var f4 int64 = x.Most
	var f5 int64 = x.Over
	return runners.PagingReport{Evicted: f0, Loaded: f1, Budget: f2, Resident: f3, Most: f4, Over: f5}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.PagingReport]().FieldByName("Evicted"); f.Tag != "json:\"evicted\"" {
		panic("runners.PagingReport.Evicted has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.PagingReport]().FieldByName("Loaded"); f.Tag != "json:\"loaded\"" {
		panic("runners.PagingReport.Loaded has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.PagingReport]().FieldByName("Budget"); f.Tag != "json:\"budget\"" {
		panic("runners.PagingReport.Budget has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.PagingReport]().FieldByName("Resident"); f.Tag != "json:\"resident\"" {
		panic("runners.PagingReport.Resident has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.PagingReport]().FieldByName("Most"); f.Tag != "json:\"most\"" {
		panic("runners.PagingReport.Most has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.PagingReport]().FieldByName("Over"); f.Tag != "json:\"over\"" {
		panic("runners.PagingReport.Over has the tag " + f.Tag)
	}
}

var _ runners.Report
var _ func(runners.Report) int64 = runners.Report.Dropped
var _ func(runners.Report) (n int64) = runners.Report.Waiting
var _ func(_ runners.Report, name string) runners.GroupingReport = runners.Report.Grouping
var _ func(runners.Report) string = runners.Report.String
var _ = func(x runners.Report) runners.Report {
	var f0 runners.State = x.State
	var f1 time.Duration = x.Elapsed
	var f2 []runners.StageReport = x.Stages
	var f3 []runners.EdgeReport = x.Edges
	var f4 []runners.SourceReport = x.Sources
	var f5 []runners.GroupingReport = x.Groupings
	var f6 []runners.SinkReport = x.Sinks
	var f7 []runners.WindowlessReport = x.Windowless
	var f8 runners.CheckpointReport = x.Checkpoints
	var f9 runners.RestartReport = x.Restart
	var f10 []runners.Guarantee = x.Guarantees
	return runners.Report{State: f0, Elapsed: f1, Stages: f2, Edges: f3, Sources: f4, Groupings: f5, Sinks: f6, Windowless: f7, Checkpoints: f8, Restart: f9, Guarantees: f10}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("State"); f.Tag != "json:\"state\"" {
		panic("runners.Report.State has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Elapsed"); f.Tag != "json:\"elapsedNanos\"" {
		panic("runners.Report.Elapsed has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Stages"); f.Tag != "json:\"stages,omitempty\"" {
		panic("runners.Report.Stages has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Edges"); f.Tag != "json:\"edges,omitempty\"" {
		panic("runners.Report.Edges has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Sources"); f.Tag != "json:\"sources,omitempty\"" {
		panic("runners.Report.Sources has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Groupings"); f.Tag != "json:\"groupings,omitempty\"" {
		panic("runners.Report.Groupings has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Sinks"); f.Tag != "json:\"sinks,omitempty\"" {
		panic("runners.Report.Sinks has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Windowless"); f.Tag != "json:\"windowless,omitempty\"" {
		panic("runners.Report.Windowless has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Checkpoints"); f.Tag != "json:\"checkpoints\"" {
		panic("runners.Report.Checkpoints has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Restart"); f.Tag != "json:\"restart\"" {
		panic("runners.Report.Restart has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.Report]().FieldByName("Guarantees"); f.Tag != "json:\"guarantees,omitempty\"" {
		panic("runners.Report.Guarantees has the tag " + f.Tag)
	}
}

var _ runners.RestartReport
var _ = func(a, b runners.RestartReport) bool { return a == b }
var _ = func(x runners.RestartReport) runners.RestartReport {
	var f0 int = x.Restarts
	var f1 string = x.LastFailure
	return runners.RestartReport{Restarts: f0, LastFailure: f1}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.RestartReport]().FieldByName("Restarts"); f.Tag != "json:\"restarts\"" {
		panic("runners.RestartReport.Restarts has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.RestartReport]().FieldByName("LastFailure"); f.Tag != "json:\"lastFailure,omitempty\"" {
		panic("runners.RestartReport.LastFailure has the tag " + f.Tag)
	}
}

var _ runners.State = runners.Restarting
var _ = map[bool]int{false: 0, runners.Restarting == "restarting": 1} // its value
var _ runners.State = runners.Running
var _ = map[bool]int{false: 0, runners.Running == "running": 1} // its value
var _ runners.ShippingReport
var _ func(runners.ShippingReport) string = runners.ShippingReport.String
var _ = func(a, b runners.ShippingReport) bool { return a == b }
var _ = func(x runners.ShippingReport) runners.ShippingReport {
	var f0 string = x.To
	var f1 uint64 = x.Checkpoint
	var f2 time.Duration = x.Lag
	var f3 int64 = x.Failed
	var f4 int64 = x.InARow
	var f5 string = x.LastFailure
	var f6 bool = x.Ended
	return runners.ShippingReport{To: f0, Checkpoint: f1, Lag: f2, Failed: f3, InARow: f4, LastFailure: f5, Ended: f6}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("To"); f.Tag != "json:\"to,omitempty\"" {
		panic("runners.ShippingReport.To has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("Checkpoint"); f.Tag != "json:\"checkpoint\"" {
		panic("runners.ShippingReport.Checkpoint has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("Lag"); f.Tag != "json:\"lagNanos\"" {
		panic("runners.ShippingReport.Lag has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("Failed"); f.Tag != "json:\"failed\"" {
		panic("runners.ShippingReport.Failed has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("InARow"); f.Tag != "json:\"inARow\"" {
		panic("runners.ShippingReport.InARow has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("LastFailure"); f.Tag != "json:\"lastFailure,omitempty\"" {
		panic("runners.ShippingReport.LastFailure has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.ShippingReport]().FieldByName("Ended"); f.Tag != "json:\"ended\"" {
		panic("runners.ShippingReport.Ended has the tag " + f.Tag)
	}
}

var _ runners.SinkReport
var _ = func(a, b runners.SinkReport) bool { return a == b }
var _ = func(x runners.SinkReport) runners.SinkReport {
	var f0 string = x.Name
	var f1 int64 = x.Elements
	return runners.SinkReport{Name: f0, Elements: f1}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SinkReport]().FieldByName("Name"); f.Tag != "json:\"name\"" {
		panic("runners.SinkReport.Name has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SinkReport]().FieldByName("Elements"); f.Tag != "json:\"elements\"" {
		panic("runners.SinkReport.Elements has the tag " + f.Tag)
	}
}

var _ runners.SourceReport
var _ = func(x runners.SourceReport) runners.SourceReport {
	var f0 string = x.Name
	var f1 int64 = x.Elements
	var f2 int64 = x.Done
	var f3 int64 = x.Total
	var f4 model.Timestamp = x.Watermark
	var f5 []runners.SplitReport = x.Splits
	var f6 int = x.Waiting
	return runners.SourceReport{Name: f0, Elements: f1, Done: f2, Total: f3, Watermark: f4, Splits: f5, Waiting: f6}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Name"); f.Tag != "json:\"name\"" {
		panic("runners.SourceReport.Name has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Elements"); f.Tag != "json:\"elements\"" {
		panic("runners.SourceReport.Elements has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Done"); f.Tag != "json:\"done\"" {
		panic("runners.SourceReport.Done has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Total"); f.Tag != "json:\"total\"" {
		panic("runners.SourceReport.Total has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Watermark"); f.Tag != "json:\"watermark\"" {
		panic("runners.SourceReport.Watermark has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Splits"); f.Tag != "json:\"splits,omitempty\"" {
		panic("runners.SourceReport.Splits has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SourceReport]().FieldByName("Waiting"); f.Tag != "json:\"waiting\"" {
		panic("runners.SourceReport.Waiting has the tag " + f.Tag)
	}
}

var _ runners.SplitReport
var _ = func(a, b runners.SplitReport) bool { return a == b }
var _ = func(x runners.SplitReport) runners.SplitReport {
	var f0 string = x.ID
	var f1 int64 = x.Done
	var f2 int64 = x.Total
	var f3 model.Timestamp = x.Watermark
	var f4 bool = x.Idle
	return runners.SplitReport{ID: f0, Done: f1, Total: f2, Watermark: f3, Idle: f4}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SplitReport]().FieldByName("ID"); f.Tag != "json:\"id\"" {
		panic("runners.SplitReport.ID has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SplitReport]().FieldByName("Done"); f.Tag != "json:\"done\"" {
		panic("runners.SplitReport.Done has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SplitReport]().FieldByName("Total"); f.Tag != "json:\"total\"" {
		panic("runners.SplitReport.Total has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SplitReport]().FieldByName("Watermark"); f.Tag != "json:\"watermark\"" {
		panic("runners.SplitReport.Watermark has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.SplitReport]().FieldByName("Idle"); f.Tag != "json:\"idle\"" {
		panic("runners.SplitReport.Idle has the tag " + f.Tag)
	}
}

var _ runners.StageReport
var _ = func(x runners.StageReport) runners.StageReport {
	var f0 []string = x.Transforms
	var f1 int = x.Tasks
	var f2 int = x.Ended
	var f3 int = x.Blocked
	var f4 time.Duration = x.Busy
	var f5 int64 = x.Queued
	var f6 model.Timestamp = x.Watermark
	return runners.StageReport{Transforms: f0, Tasks: f1, Ended: f2, Blocked: f3, Busy: f4, Queued: f5, Watermark: f6}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Transforms"); f.Tag != "json:\"transforms\"" {
		panic("runners.StageReport.Transforms has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Tasks"); f.Tag != "json:\"tasks\"" {
		panic("runners.StageReport.Tasks has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Ended"); f.Tag != "json:\"ended\"" {
		panic("runners.StageReport.Ended has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Blocked"); f.Tag != "json:\"blocked\"" {
		panic("runners.StageReport.Blocked has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Busy"); f.Tag != "json:\"busyNanos\"" {
		panic("runners.StageReport.Busy has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Queued"); f.Tag != "json:\"queued\"" {
		panic("runners.StageReport.Queued has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.StageReport]().FieldByName("Watermark"); f.Tag != "json:\"watermark\"" {
		panic("runners.StageReport.Watermark has the tag " + f.Tag)
	}
}

var _ runners.State = runners.Starting
var _ = map[bool]int{false: 0, runners.Starting == "starting": 1} // its value
var _ runners.State
var _ = func(x string) runners.State { return runners.State(x) }
var _ runners.State = runners.Stopped
var _ = map[bool]int{false: 0, runners.Stopped == "stopped": 1} // its value
var _ runners.WindowlessReport
var _ = func(a, b runners.WindowlessReport) bool { return a == b }
var _ = func(x runners.WindowlessReport) runners.WindowlessReport {
	var f0 string = x.Name
	var f1 int64 = x.Elements
	return runners.WindowlessReport{Name: f0, Elements: f1}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.WindowlessReport]().FieldByName("Name"); f.Tag != "json:\"name\"" {
		panic("runners.WindowlessReport.Name has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[runners.WindowlessReport]().FieldByName("Elements"); f.Tag != "json:\"elements\"" {
		panic("runners.WindowlessReport.Elements has the tag " + f.Tag)
	}
}
