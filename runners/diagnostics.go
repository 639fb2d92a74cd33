package runners

import (
	"time"

	"github.com/millrace/millrace/model"
)

// A Diagnostic describes a current problem of a job. The status page, the health check and the progress line all
// show the same text. Text between backticks is code or a command.
type Diagnostic struct {
	Kind     DiagnosticKind `json:"kind"`
	Severity Severity       `json:"level"`
	// Subject is the responsible transform, an unavailable input or output, the code of a data warning, or "". Stage is
	// its index in Report.Stages, or -1.
	Subject string    `json:"subject,omitempty"`
	Stage   int       `json:"stage"`
	Since   time.Time `json:"since"`
	// What is a one-sentence summary without a full stop. It names transforms and splits, but never contains a key,
	// an element or error text, because the health check is unauthenticated.
	What string   `json:"what"`
	Why  string   `json:"why"`
	ToDo []string `json:"todo,omitempty"`
	// Stuck reports that the process has made no progress for so long that restarting it may help.
	Stuck bool `json:"stuck,omitempty"`
}

// A Severity ranks a [Diagnostic].
type Severity string

// The severities.
const (
	SeverityWarning Severity = "watch" // results are produced, but the job needs attention
	SeverityError   Severity = "wrong" // results are blocked or lost
)

// A DiagnosticKind identifies a cause. Programs and alerts may depend on it, whereas the text of a diagnostic may
// change.
type DiagnosticKind string

// The kinds of diagnostics.
const (
	RunFails             DiagnosticKind = "run-fails"             // the job is waiting to restart, or failed recently
	CheckpointsFail      DiagnosticKind = "checkpoints-fail"      // the last checkpoint failed
	CommitsFail          DiagnosticKind = "commits-fail"          // a sink's last commit failed, and the job retries it without a restart
	ClusterUnreachable   DiagnosticKind = "cluster-unreachable"   // the cluster does not report on the job
	ServerUnavailable    DiagnosticKind = "server-unavailable"    // the job waits for the server of a source or sink
	UploadFails          DiagnosticKind = "shipping-fails"        // the last checkpoint upload failed
	CommitHangs          DiagnosticKind = "commit-hangs"          // a sink's Commit does not return
	StepHangs            DiagnosticKind = "step-hangs"            // user code, a source or a sink's Write does not return
	CallHangs            DiagnosticKind = "call-hangs"            // a service does not respond
	TransactionHangs     DiagnosticKind = "transaction-hangs"     // a Kafka transaction that should have ended blocks reading
	WatermarkStalled     DiagnosticKind = "watermark-stands"      // the watermark does not advance; Report.Holds gives the cause
	FallsBehind          DiagnosticKind = "falls-behind"          // the input grows faster than it is read
	ResultsLag           DiagnosticKind = "results-lag"           // the job makes progress, but results are delayed by 30 s or more
	HotKeyFound          DiagnosticKind = "hot-key"               // one key overloads its task
	ElementsDropped      DiagnosticKind = "elements-dropped"      // late elements were dropped in the last minute
	RetractionsDropped   DiagnosticKind = "retractions-dropped"   // late retractions were dropped, so results keep old values
	RetractionsUnmatched DiagnosticKind = "retractions-unmatched" // retractions differ from their elements, so results may keep old values
	ElementQuarantined   DiagnosticKind = "set-aside"             // an element was quarantined in the last hour
	DataWarning          DiagnosticKind = "data-warning"          // rows are lost, changed or held back; see package model/warning
)

// DiagnosticKinds lists all kinds.
func DiagnosticKinds() []DiagnosticKind {
	return []DiagnosticKind{
		RunFails, CheckpointsFail, UploadFails, CommitHangs, StepHangs, CallHangs,
		WatermarkStalled, FallsBehind, HotKeyFound, ElementsDropped, ElementQuarantined, ResultsLag, TransactionHangs,
		RetractionsDropped, RetractionsUnmatched, CommitsFail, ClusterUnreachable, ServerUnavailable, DataWarning,
	}
}

// A Hold explains what holds back the results of an aggregation, or of a sink with no aggregation upstream.
type Hold struct {
	Name string `json:"name"`
	// Since is when the watermark last advanced. Stands is set if the watermark has stalled.
	Since  time.Time `json:"since"`
	Stands bool      `json:"stands"`
	// Links is the dependency chain from the delayed results to the root cause. Each link waits for the next one.
	Links []Link `json:"links"`
}

// A Link is one object, such as a window, transform or split, in the dependency chain that delays results; see [Hold].
type Link struct {
	Kind LinkKind `json:"kind"`
	Name string   `json:"name"`
	// Stage is an index into Report.Stages, or -1.
	Stage     int             `json:"stage"`
	Watermark model.Timestamp `json:"watermark"`
	// Text describes the link for the user, in one or two sentences. Text between backticks is code.
	Text string `json:"text"`
}

// A LinkKind is the kind of object that a [Link] represents.
type LinkKind string

// The kinds of links.
const (
	WindowLink     LinkKind = "window"
	ResultLink     LinkKind = "result"
	TransformLink  LinkKind = "transform"
	SourceLink     LinkKind = "source"
	SplitLink      LinkKind = "split"
	TimerLink      LinkKind = "timer"
	PaneLink       LinkKind = "pane"
	CallLink       LinkKind = "call"
	TaskLink       LinkKind = "task"
	CheckpointLink LinkKind = "checkpoint"
	SinkLink       LinkKind = "sink"
	RunLink        LinkKind = "run"
	MemberLink     LinkKind = "member" // a key group owned by another Kafka-runner worker
)

// A DroppedElement is an element that an aggregation recently dropped as late.
type DroppedElement struct {
	Grouping string `json:"grouping"`
	// Key and Element are formatted and truncated. Element is "" if elements were pre-combined before the lateness
	// check; Time is then the end of their window.
	Key     string          `json:"key"`
	Element string          `json:"element,omitempty"`
	Time    model.Timestamp `json:"time"`
	// Late is how far the watermark was past Time.
	Late time.Duration `json:"lateNanos"`
}

// A Failure summarizes the job failures with the same transform and error text. Fields other than Times describe the
// latest one.
type Failure struct {
	At    time.Time `json:"at"`
	Times int       `json:"times"`
	// Transform and Line are "" if the failure is not attributed to a transform.
	Transform string `json:"transform,omitempty"`
	Line      string `json:"line,omitempty"`
	Error     string `json:"error"`
	// Element and Time identify the element that user code was processing, if any.
	Element string          `json:"element,omitempty"`
	Time    model.Timestamp `json:"time,omitzero"`
}

// A CommitReport describes how much of a sink's output is committed. Jobs without a state directory have none.
type CommitReport struct {
	Sink string `json:"sink"`
	// Committed is when the sink last finished committing a checkpoint, or zero if the sink has not committed in this
	// process. Complete is the sink's watermark at that checkpoint.
	Committed time.Time       `json:"committed,omitzero"`
	Complete  model.Timestamp `json:"complete"`
	// Committing is the start time of the Commit call in progress, or zero.
	Committing time.Time `json:"committing,omitzero"`
	// Progressed is when that call last delivered part of its output, or zero. Only some sinks report it.
	Progressed time.Time `json:"progressed,omitzero"`
}

// A Histogram counts durations.
type Histogram struct {
	// Counts[i] is the number of durations in (Bounds[i-1], Bounds[i]]. The last bucket has no upper bound.
	Bounds []time.Duration `json:"boundsNanos"`
	Counts []int64         `json:"counts"`
	// Seconds is the sum of all durations.
	Seconds float64 `json:"seconds"`
}
