package runners

import (
	"slices"
	"time"

	"github.com/millrace/millrace/model"
)

// A Report is a snapshot of a job's progress. It is plain data that round-trips through JSON, where durations are
// nanoseconds and timestamps are RFC 3339, "-inf" or "+inf".
type Report struct {
	State State `json:"state"`
	// Elapsed is the time since the job started or last restarted.
	Elapsed time.Duration `json:"elapsedNanos"`
	// Stages are the groups of fused transforms, in topological order. Edges are the connections between stages.
	Stages []StageReport `json:"stages,omitempty"`
	Edges  []EdgeReport  `json:"edges,omitempty"`
	// Sources, Groupings and Sinks are in pipeline order.
	Sources   []SourceReport   `json:"sources,omitempty"`
	Groupings []GroupingReport `json:"groupings,omitempty"`
	Sinks     []SinkReport     `json:"sinks,omitempty"`
	// Windowless lists, in pipeline order, the transforms that dropped elements because the WindowFn assigned them no
	// window.
	Windowless []WindowlessReport `json:"windowless,omitempty"`
	// Unmatched lists the transforms that have received retractions that equal none of their elements.
	Unmatched []UnmatchedReport `json:"unmatched,omitempty"`
	// Failing lists the transforms that withhold rows of an updating input, because an SQL expression fails on them.
	Failing []FailingReport `json:"failing,omitempty"`
	// Skipped counts the elements that user functions discarded with transforms.ErrSkip, such as blank log lines.
	Skipped int64 `json:"skipped,omitempty"`
	// Checkpoints is zero if the job keeps its state in memory only.
	Checkpoints CheckpointReport `json:"checkpoints"`
	// Restart describes the job's restarts. The rest of the report covers the current or last attempt, except for
	// the totals of dropped elements.
	Restart RestartReport `json:"restart"`
	// Guarantees has the delivery guarantee of each sink and ForEach.
	Guarantees []Guarantee `json:"guarantees,omitempty"`
	// Unmet lists what the pipeline needs and the runner lacks.
	Unmet UnmetNeeds `json:"unmet,omitempty"`
	// Metrics are the user metrics, in the order of their declaration. They span all attempts.
	Metrics []MetricReport `json:"metrics,omitempty"`
	// DataWarnings lists the warnings that rows are lost, changed or held back, sorted by code. They span all attempts.
	DataWarnings []DataWarningReport `json:"dataWarnings,omitempty"`
	// SQL is nil unless the pipeline has SQL statements.
	SQL *SQLReport `json:"sql,omitempty"`

	// Of the remaining fields, the distributed runner sets only Unverified, Findings, Failures and SetAside.

	// Now is when the report was made.
	Now time.Time `json:"now,omitzero"`
	// Endless reports that some source is unbounded. Only then is a watermark's lag behind Now meaningful.
	Endless bool `json:"endless,omitempty"`
	// CatchingUp reports that the job is still processing input that existed when the attempt started.
	CatchingUp bool `json:"catchingUp,omitempty"`
	// InboxOpen reports that the job has an inbox that stores messages, even while the job restarts.
	InboxOpen bool `json:"inboxOpen,omitempty"`
	// Rebuild is the progress of an upgrade that verifies or rebuilds results from tables. It is nil at other times.
	Rebuild *RebuildReport `json:"rebuild,omitempty"`
	// Partial lists the transforms that an upgrade started without their earlier input.
	Partial []PartialReport `json:"partial,omitempty"`
	// Unverified lists the consumers of tables whose results may differ from those of a run from scratch.
	Unverified []UnverifiedReport `json:"unverified,omitempty"`
	// Findings are the current diagnostics, most severe first. Holds lists the reasons why results are delayed, in
	// pipeline order. Both fields are refreshed every second, as are the ten-second rates in other fields.
	Findings []Diagnostic `json:"findings,omitempty"`
	Holds    []Hold       `json:"holds,omitempty"`
	// Commits has the commit progress of each sink, in pipeline order.
	Commits []CommitReport `json:"commits,omitempty"`
	// Latency measures, per element, the time from reading it to committing the checkpoint that contains its effect.
	// It excludes the time that a result waits for the end of its window. It is nil without a state directory.
	Latency *Histogram `json:"latency,omitempty"`
	// LastDropped has up to three dropped elements per aggregation, newest first.
	LastDropped []DroppedElement `json:"lastDropped,omitempty"`
	// Failures has up to ten failures across all attempts, newest first.
	Failures []Failure `json:"failures,omitempty"`
	// SetAside counts the elements quarantined across all attempts.
	SetAside int64         `json:"setAside,omitempty"`
	Tables   []TableReport `json:"tables,omitempty"`

	// Member is set only by the Kafka runner, which reports no edges, commits or checkpoints.
	Member *MemberReport `json:"member,omitempty"`
}

// A State is a phase in the life cycle of a job.
type State string

// The states.
const (
	Starting   State = "starting"   // nothing has been read yet
	Running    State = "running"    //
	Restarting State = "restarting" // failed, and waiting to restart
	Finished   State = "finished"   // all input was processed
	Stopped    State = "stopped"    // stopped on request
	Failed     State = "failed"     //
)

// A StageReport describes a stage: a group of fused transforms with no queue between them.
type StageReport struct {
	// Transforms has the transform names, in order.
	Transforms []string `json:"transforms"`
	// Line is the source location of the first transform, such as main.go:42.
	Line string `json:"line,omitempty"`
	// Tasks is the stage's parallelism. Ended counts its finished tasks, and Blocked those that are backpressured by
	// a downstream stage. Source tasks also count as blocked while they pause for side inputs.
	Tasks   int `json:"tasks"`
	Ended   int `json:"ended"`
	Blocked int `json:"blocked"`
	// Busy is the total working time of the tasks. The bottleneck is the stage with the highest utilization, Busy /
	// (Tasks * elapsed time). Busy is 0 in a simulation.
	Busy time.Duration `json:"busyNanos"`
	// Queued is the number of elements in the stage's input queues.
	Queued int64 `json:"queued"`
	// Wait is the delay between sending the stage's latest input record and processing it, as a maximum over the key
	// groups. Only the Kafka runner sets it.
	Wait time.Duration `json:"waitNanos,omitempty"`
	// Watermark is the minimum over the tasks that are not idle.
	Watermark model.Timestamp `json:"watermark"`
	// Elements counts the elements read or received. PerSecond is the throughput over the last ten seconds or, if
	// the elements arrive only when windows fire, over the last interval between firings.
	Elements  int64   `json:"elements"`
	PerSecond float64 `json:"perSecond"`
	// Busiest is the utilization of the busiest task over the last ten seconds, from 0 to 1. The Limits field is true for
	// the stage where that utilization is highest, which is the actual or potential bottleneck.
	Busiest float64 `json:"busiest"`
	Limits  bool    `json:"limits,omitempty"`
	// StateBytes estimates the size of the stage's state in the newest checkpoint.
	StateBytes int64 `json:"stateBytes"`
	// Calls describes the service calls in progress, or is nil.
	Calls *CallsReport `json:"calls,omitempty"`
	// HotKey is nil unless one key gives its task twice the load of the other tasks.
	HotKey *HotKeyReport `json:"hotKey,omitempty"`
}

// A CallsReport describes the pending asynchronous calls of a stage.
type CallsReport struct {
	// Name is the name of the transform with the oldest pending call. Oldest is the time since that call became the
	// oldest one.
	Name   string        `json:"name"`
	Oldest time.Duration `json:"oldestNanos"`
	// Waiting counts the calls that are in progress or queued.
	Waiting int64 `json:"waiting"`
}

// A HotKeyReport describes a hot key. Share is the fraction of the stage's elements in the last ten seconds that had
// this key, from 0 to 1.
type HotKeyReport struct {
	Key   string  `json:"key"`
	Share float64 `json:"share"`
}

// An EdgeReport describes the traffic between two stages.
type EdgeReport struct {
	// From and To are indexes into Report.Stages.
	From int `json:"from"`
	To   int `json:"to"`
	// Elements counts the elements sent; with combiner lifting, it counts accumulators. PerSecond is as in
	// StageReport.
	Elements  int64   `json:"elements"`
	PerSecond float64 `json:"perSecond"`
}

// A SourceReport describes the progress of a source.
type SourceReport struct {
	Name     string `json:"name"`
	Elements int64  `json:"elements"`
	// Done and Total are in bytes for byte-based sources. Total is 0 if unknown.
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
	// Watermark is the minimum over the source's tasks. It is MaxTimestamp once all input is read, and 0 if a
	// portable runner does not report it.
	Watermark model.Timestamp `json:"watermark"`
	// Splits are the splits being read. Waiting counts the unassigned splits.
	Splits  []SplitReport `json:"splits,omitempty"`
	Waiting int           `json:"waiting"`
	// Disorder describes how far out of order the elements arrive. It is nil unless the source estimates its watermark
	// from event times and this process has read elements from the source.
	Disorder *DisorderReport `json:"disorder,omitempty"`
}

// A SplitReport describes the progress of a split that is being read.
type SplitReport struct {
	ID string `json:"id"`
	// Done and Total are as in SourceReport.
	Done      int64           `json:"done"`
	Total     int64           `json:"total"`
	Watermark model.Timestamp `json:"watermark"`
	// Idle reports that the split has exceeded its idle timeout and no longer holds back the watermark.
	Idle bool `json:"idle"`
	// Elements counts the elements read since the split was assigned. PerSecond is the throughput over the last ten
	// seconds.
	Elements  int64   `json:"elements"`
	PerSecond float64 `json:"perSecond"`
	// Last is the arrival time of the last element, to the second, or the time when the split was assigned.
	Last time.Time `json:"last,omitzero"`
	// Silent reports that the split has delivered no elements for a long time but has not been marked idle, so it still
	// holds back the watermark.
	Silent bool `json:"silent,omitempty"`
}

// A GroupingReport holds the element counts of an aggregation. An element that belongs to several windows is counted as
// on time if at least one of its windows had not fired yet. It is also counted as late or dropped once for each window
// that had already fired.
type GroupingReport struct {
	Name   string `json:"name"`
	OnTime int64  `json:"onTime"`
	Late   int64  `json:"late"`
	// Dropped is the total since the first start of the job, and is saved with the state. On the Kafka runner, it
	// covers the worker's key groups. The other counts restart at zero with each attempt.
	Dropped int64 `json:"dropped"`
	// DroppedRestored is the part of Dropped that was restored from saved state rather than counted in this attempt. On
	// the Kafka runner, the counts move with their key groups, so DroppedRestored can be negative after this worker loses
	// key groups.
	DroppedRestored int64 `json:"droppedRestored,omitempty"`
	// DroppedRetractions is the number of retractions that this attempt has dropped. Dropped includes them.
	DroppedRetractions int64 `json:"droppedRetractions,omitempty"`
	// ExpectsDrops is set if the aggregation has the option [model.ExpectDrops].
	ExpectsDrops bool  `json:"expectsDrops,omitempty"`
	Panes        int64 `json:"panes"`
	// Waiting counts the elements buffered in memory until side inputs are ready.
	Waiting int64 `json:"waiting"`
	// Watermark is the minimum over the aggregation's tasks.
	Watermark model.Timestamp `json:"watermark"`
}

// A SinkReport counts the elements written to a sink.
type SinkReport struct {
	Name     string `json:"name"`
	Elements int64  `json:"elements"`
}

// A WindowlessReport counts the elements dropped because their WindowFn assigned no window. Such an element is counted
// at the first downstream transform that needs its window.
type WindowlessReport struct {
	Name string `json:"name"`
	// Elements and Restored are like Dropped and DroppedRestored of a [GroupingReport].
	Elements int64 `json:"elements"`
	Restored int64 `json:"restored,omitempty"`
}

// A FailingReport counts the rows that the results currently lack, because a transform fails on them.
type FailingReport struct {
	Name string `json:"name"`
	Rows int64  `json:"rows"`
}

// An UnmatchedReport counts the retractions that a transform could not match with an element in this attempt. The usual
// cause is an upstream function that is not deterministic.
type UnmatchedReport struct {
	Name        string `json:"name"`
	Retractions int64  `json:"retractions"`
}

// A RestartReport describes the restarts of a job.
type RestartReport struct {
	// Restarts is the number of restarts so far.
	Restarts int `json:"restarts"`
	// LastFailure is the error that caused the last restart.
	LastFailure string `json:"lastFailure,omitempty"`
	// Next is the time of the next restart. It is zero unless the state is Restarting.
	Next time.Time `json:"next,omitzero"`
}

// Dropped returns the total number of elements dropped as late or for lack of a window.
func (r Report) Dropped() int64 { return r.lateElementCount() + r.windowlessElementCount() }

// ThisAttempt returns r with its drop counts limited to the current attempt. Use it to compute rates.
func (r Report) ThisAttempt() Report {
	r.Groupings, r.Windowless = slices.Clone(r.Groupings), slices.Clone(r.Windowless)
	for i := range r.Groupings {
		g := &r.Groupings[i]
		g.Dropped, g.DroppedRestored = g.Dropped-g.DroppedRestored, 0
	}
	for i := range r.Windowless {
		w := &r.Windowless[i]
		w.Elements, w.Restored = w.Elements-w.Restored, 0
	}
	return r
}

// lateElementCount returns the number of elements dropped as late.
func (r Report) lateElementCount() (n int64) {
	for _, g := range r.Groupings {
		n += g.Dropped
	}
	return n
}

// windowlessElementCount returns the number of elements that had no window.
func (r Report) windowlessElementCount() (n int64) {
	for _, w := range r.Windowless {
		n += w.Elements
	}
	return n
}

// Waiting returns the number of elements waiting for side inputs.
func (r Report) Waiting() (n int64) {
	for _, g := range r.Groupings {
		n += g.Waiting
	}
	return n
}

// Grouping returns the report of the named aggregation, or the zero value.
func (r Report) Grouping(name string) GroupingReport {
	for _, g := range r.Groupings {
		if g.Name == name {
			return g
		}
	}
	return GroupingReport{}
}

// idleSplitCount returns the number of idle splits.
func (s SourceReport) idleSplitCount() (n int) {
	for _, x := range s.Splits {
		if x.Idle {
			n++
		}
	}
	return n
}
