package diagnostics

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// This file samples a job every second to measure throughput and detect stalls. holds.go and diagnostics.go turn the
// samples into text.

// The durations after which a condition is reported.
const (
	// hangThreshold applies to a scheduling step, a call or a commit, which normally take milliseconds.
	hangThreshold = 10 * time.Second
	// stallThreshold applies to a stalled watermark and to a split that produces no elements.
	stallThreshold = 30 * time.Second
	// unhealthyHangThreshold is how long a hang may last before the health check fails.
	unhealthyHangThreshold = 5 * time.Minute
)

// A TaskSnapshot is a snapshot of a task's status.
type TaskSnapshot struct {
	engine.TaskStatus
	// Out is the task's output watermark.
	Out   model.Timestamp
	Ended bool
	// Remote reports that the task does not run in this process. Only Out, Idle and Ended are then valid.
	Remote bool
	// Busy is the total time of finished scheduling steps, and InStep the time of the step in progress.
	Busy, InStep time.Duration
}

// An Observation is a runner's snapshot of a job.
type Observation struct {
	Report runners.Report
	// Tasks is indexed by stage ID. It is nil between attempts.
	Tasks [][]TaskSnapshot
	// Holder returns the timer, pane or side input that is responsible for a task's watermark hold.
	Holder func(stage, task int) engine.HoldCause
	// Quarantines reports that quarantine is enabled.
	Quarantines bool
	// QuarantinedIn and QuarantinedAt are the transform and time of the last quarantined element.
	QuarantinedIn string
	QuarantinedAt time.Time
	// Stalls are the open transactions that block reading.
	Stalls []stalls.Stall
	// Outages lists the unavailable servers.
	Outages []outage.Outage
}

// An Analyzer derives diagnostics from observations of a job, across all attempts. It takes the time from the
// reports and never reads a clock. It is not safe for concurrent use.
type Analyzer struct {
	plan                 *plan.Plan
	log                  *slog.Logger
	lastLogMessages      map[diagnosticKey]*lastLogMessage
	diagnosticStartTimes map[diagnosticKey]time.Time // start times of the current diagnostics

	// State of the current attempt.
	attempt             int
	samples             []counterSample        // samples of the last minute, oldest first
	localTasks          []int                  // indexes of the local tasks that the samples cover
	stageWatermarks     []watermarkObservation // by stage
	oldestPendingCalls  map[[2]int]oldestPendingCall
	splitThroughputs    map[splitID]*splitThroughput
	lags                lagHistory
	burstRateEstimators map[[2]int]*burstRateEstimator // keyed by source and target stage IDs; the key (s, s) holds the rate of stage s itself
}

// A counterSample holds the counters of one observation.
type counterSample struct {
	at                                    time.Time
	stageElementCounts, edgeElementCounts []int64
	watermarks                            []model.Timestamp
	taskBusyTimes                         [][]time.Duration
	aggregationReports                    []runners.GroupingReport
	sourceProgress                        map[string]source.Progress
}

// A watermarkObservation is a stage's watermark and the time at which it last changed. For a source or a side-input
// lookup, it is the output watermark. For other stages, it is the input watermark.
type watermarkObservation struct {
	watermark model.Timestamp
	since     time.Time
}

// An oldestPendingCall is the oldest pending call of a task.
type oldestPendingCall struct {
	engine.PendingCallStats
	since time.Time
}

type splitID struct{ source, id string }

type splitThroughput struct {
	lastElementAt time.Time      // arrival of the last element
	counts        []counterValue // element counts of the last ten seconds
}

type counterValue struct {
	at time.Time
	n  int64
}

// NewAnalyzer returns an Analyzer for a job that executes pl.
func NewAnalyzer(pl *plan.Plan, log *slog.Logger) *Analyzer {
	return &Analyzer{plan: pl, log: log, lastLogMessages: map[diagnosticKey]*lastLogMessage{}}
}

// An Analysis is an immutable report that includes an Analyzer's results.
type Analysis struct{ report runners.Report }

// resetIfTasksMoved discards the samples if tasks have moved to or from this process, because their counters would
// distort the rates.
func (j *Analyzer) resetIfTasksMoved(tasks [][]TaskSnapshot) {
	var localTasks []int
	for _, stage := range tasks[:min(1, len(tasks))] {
		for i, t := range stage {
			if !t.Remote {
				localTasks = append(localTasks, i)
			}
		}
	}
	if !slices.Equal(localTasks, j.localTasks) {
		j.localTasks, j.samples, j.lags = localTasks, nil, lagHistory{}
		clear(j.burstRateEstimators)
	}
}

// Analyze analyzes an observation, and takes ownership of its report. Call it about once a second.
func (j *Analyzer) Analyze(s Observation) *Analysis {
	if s.Tasks == nil || s.Report.Restart.Restarts != j.attempt || j.stageWatermarks == nil {
		j.attempt, j.samples, j.stageWatermarks = s.Report.Restart.Restarts, nil, make([]watermarkObservation, len(j.plan.Stages))
		j.oldestPendingCalls, j.splitThroughputs, j.lags, j.burstRateEstimators = map[[2]int]oldestPendingCall{}, nil, lagHistory{}, map[[2]int]*burstRateEstimator{}
	}
	t := &analysisPass{Analyzer: j, Observation: s, now: s.Report.Now, holdCauseByTask: map[[2]int]engine.HoldCause{}}
	if s.Tasks != nil {
		j.resetIfTasksMoved(s.Tasks)
		t.recordSample()
		t.computeRates()
		t.trackWatermarks()
		t.trackPendingCalls()
		t.trackSplits()
	}
	t.Report.Holds = t.watermarkHolds()
	t.Report.Findings = t.diagnostics()
	j.logDiagnostics(t.Report.Findings, t.now)
	return &Analysis{t.Report}
}

// Add copies the analysis into r, a newer report of the same job. If the working argument is true, meaning that the
// job's tasks are running, Add also copies the throughput rates, which modifies the slices of r in place. Add does
// nothing if v is nil.
func (v *Analysis) Add(r *runners.Report, working bool) {
	if v == nil {
		return
	}
	analyzed := &v.report
	r.Findings, r.Holds = analyzed.Findings, analyzed.Holds
	if !working || analyzed.State != r.State || analyzed.Restart.Restarts != r.Restart.Restarts || len(analyzed.Stages) != len(r.Stages) {
		return
	}
	for i, previous := range analyzed.Stages {
		s := &r.Stages[i]
		s.PerSecond, s.Busiest, s.Limits, s.Calls, s.StateBytes = previous.PerSecond, previous.Busiest, previous.Limits, previous.Calls, previous.StateBytes
	}
	for i, previous := range analyzed.Edges {
		r.Edges[i].PerSecond = previous.PerSecond
	}
	for i, src := range analyzed.Sources {
		known := make(map[string]*runners.SplitReport, len(src.Splits))
		for k := range src.Splits {
			known[src.Splits[k].ID] = &src.Splits[k]
		}
		for k := range r.Sources[i].Splits {
			x := &r.Sources[i].Splits[k]
			if previous := known[x.ID]; previous != nil {
				x.PerSecond, x.Last, x.Silent = previous.PerSecond, previous.Last, previous.Silent
			}
		}
	}
}

// An analysisPass holds the state of one call to Analyze.
type analysisPass struct {
	*Analyzer
	Observation
	now                    time.Time
	cachedDelayCauseChains []delayCauseChain
	holdCauseByTask        map[[2]int]engine.HoldCause // by stage and task
}

func (t *analysisPass) recordSample() {
	r := &t.Report
	x := counterSample{at: t.now, aggregationReports: r.ThisAttempt().Groupings, sourceProgress: map[string]source.Progress{}}
	for id, s := range r.Stages {
		busy := make([]time.Duration, len(t.Tasks[id]))
		for i, task := range t.Tasks[id] {
			busy[i] = task.Busy + task.InStep
		}
		x.stageElementCounts, x.taskBusyTimes = append(x.stageElementCounts, s.Elements), append(x.taskBusyTimes, busy)
		x.watermarks = append(x.watermarks, s.Watermark)
	}
	for _, e := range r.Edges {
		x.edgeElementCounts = append(x.edgeElementCounts, e.Elements)
	}
	for _, s := range r.Sources {
		x.sourceProgress[s.Name] = source.Progress{Done: s.Done, Total: s.Total}
	}
	if t.samples == nil && (r.Member == nil || r.Elapsed < rateWindow) { // do not date the first sample back if a Kafka worker may have long had no key groups
		t.samples = []counterSample{x.initialSample(t.now.Add(-r.Elapsed))}
	}
	for len(t.samples) > 1 && t.now.Sub(t.samples[1].at) >= time.Minute {
		t.samples = t.samples[1:]
	}
	t.samples = append(t.samples, x)
}

// initialSample returns the sample for the start of the attempt, with unknown source progress and watermarks.
func (x counterSample) initialSample(at time.Time) counterSample {
	z := counterSample{at: at, watermarks: slices.Repeat([]model.Timestamp{model.MinTimestamp}, len(x.watermarks)), stageElementCounts: make([]int64, len(x.stageElementCounts)), edgeElementCounts: make([]int64, len(x.edgeElementCounts)), aggregationReports: make([]runners.GroupingReport, len(x.aggregationReports))}
	for _, tasks := range x.taskBusyTimes {
		z.taskBusyTimes = append(z.taskBusyTimes, make([]time.Duration, len(tasks)))
	}
	return z
}

// sampleOlderThan returns the newest sample that is at least d old, or else the oldest.
func (t *analysisPass) sampleOlderThan(d time.Duration) counterSample {
	for _, x := range slices.Backward(t.samples) {
		if t.now.Sub(x.at) >= d {
			return x
		}
	}
	return t.samples[0]
}

// rateWindow is the interval over which rates are measured.
const rateWindow = 10 * time.Second

func (t *analysisPass) computeRates() {
	r, previous, is := &t.Report, t.sampleOlderThan(rateWindow), t.samples[len(t.samples)-1]
	seconds := t.now.Sub(previous.at).Seconds()
	if seconds <= 0 {
		return
	}
	limits := -1
	for id := range r.Stages {
		s := &r.Stages[id]
		s.PerSecond = float64(is.stageElementCounts[id]-previous.stageElementCounts[id]) / seconds
		if t.followsExchange(id) {
			s.PerSecond = t.burstRate(id, id).update(t.now, s.Elements, s.PerSecond)
		}
		for i, busy := range is.taskBusyTimes[id] {
			s.Busiest = max(s.Busiest, min(1, (busy-previous.taskBusyTimes[id][i]).Seconds()/seconds))
		}
		if s.Busiest > 0 && (limits < 0 || s.Busiest > r.Stages[limits].Busiest) {
			limits = id
		}
	}
	if limits >= 0 {
		r.Stages[limits].Limits = true
	}
	for i := range r.Edges {
		e := &r.Edges[i]
		e.PerSecond = float64(is.edgeElementCounts[i]-previous.edgeElementCounts[i]) / seconds
		if t.plan.Stages[e.From].Head.Class != model.Source {
			e.PerSecond = t.burstRate(e.From, e.To).update(t.now, e.Elements, e.PerSecond)
		}
	}
}

// followsExchange reports whether a stage receives the output of a keyed transform.
func (t *analysisPass) followsExchange(stage int) bool {
	return slices.ContainsFunc(t.plan.Stages[stage].Head.Inputs, func(c *model.Collection) bool {
		from := t.stageOf(c.Producer.Name)
		return from >= 0 && t.plan.Stages[from].Head.Class != model.Source
	})
}

func (t *analysisPass) burstRate(from, to int) *burstRateEstimator {
	key := [2]int{from, to}
	if t.burstRateEstimators[key] == nil {
		t.burstRateEstimators[key] = new(burstRateEstimator)
	}
	return t.burstRateEstimators[key]
}

func (t *analysisPass) trackWatermarks() {
	for id, s := range t.plan.Stages {
		at := t.outputWatermark(id)
		if s.Head.Class != model.Source {
			in := t.Tasks[id][t.taskWithMinInputWatermark(id)].In
			if !s.Head.Traits.LooksUp || at > in { // a stage whose elements may wait for a side input uses the lower of the two watermarks
				at = in
			}
		}
		if m := &t.stageWatermarks[id]; at != m.watermark || m.since.IsZero() {
			*m = watermarkObservation{at, t.now}
		}
	}
}

func (t *analysisPass) trackPendingCalls() {
	for id, tasks := range t.Tasks {
		var all runners.CallsReport
		for i, task := range tasks {
			c := t.oldestPendingCalls[[2]int{id, i}]
			if c.Of != task.Calls.Of || c.Oldest != task.Calls.Oldest {
				c.since = t.now
			}
			c.PendingCallStats = task.Calls
			t.oldestPendingCalls[[2]int{id, i}] = c
			if all.Waiting += c.Waiting; c.Of != nil && t.now.Sub(c.since) >= all.Oldest {
				all.Name, all.Oldest = c.Of.Name, t.now.Sub(c.since)
			}
		}
		if all.Waiting > 0 {
			t.Report.Stages[id].Calls = &all
		}
	}
}

func (t *analysisPass) trackSplits() {
	watched := map[splitID]*splitThroughput{}
	for _, src := range t.Report.Sources {
		stage := t.stageOf(src.Name)
		// A split is not reported as silent (producing no elements) if its source is bounded or cannot read because of
		// backpressure or a hang.
		reads := isUnbounded(t.plan.Stages[stage].Head) && t.Report.Stages[stage].Blocked == 0 && t.explainHungTask(stage) == nil &&
			(t.Report.Member == nil || t.explainMostDownstreamHang() == nil) // on Kafka, any hang blocks the source: all stages of a key group share one goroutine
		for i := range src.Splits {
			x := &src.Splits[i]
			w := t.splitThroughputs[splitID{src.Name, x.ID}]
			if w == nil || x.Elements < w.counts[len(w.counts)-1].n { // the split is new, or was reassigned to a task, which restarts its element count
				w = &splitThroughput{lastElementAt: t.now}
			}
			watched[splitID{src.Name, x.ID}] = w
			x.PerSecond, x.Last = w.record(t.now, x.Elements), w.lastElementAt
			x.Silent = reads && !x.Idle && x.Total <= x.Done && t.now.Sub(w.lastElementAt) >= stallThreshold && t.now.Sub(t.watermarkStalledSince(stage)) >= stallThreshold
		}
	}
	t.splitThroughputs = watched
}

// record adds the split's current element count, and returns its throughput.
func (w *splitThroughput) record(now time.Time, elements int64) float64 {
	if n := len(w.counts); n > 0 && elements > w.counts[n-1].n {
		w.lastElementAt = now
	}
	for len(w.counts) > 1 && now.Sub(w.counts[1].at) >= rateWindow {
		w.counts = w.counts[1:]
	}
	w.counts = append(w.counts, counterValue{now, elements})
	if first := w.counts[0]; now.After(first.at) {
		return float64(elements-first.n) / now.Sub(first.at).Seconds()
	}
	return 0
}

// watermarkStalledSince returns the time since which a stage's watermark has not advanced. A watermark that is ahead of
// the clock, as with a scheduled source, is not expected to advance until the clock reaches it.
func (t *analysisPass) watermarkStalledSince(stage int) time.Time {
	m := t.stageWatermarks[stage]
	if m.watermark < model.EndOfGlobalWindow && m.watermark > model.TimestampOf(m.since) {
		return min(m.watermark, model.TimestampOf(t.now)).Time()
	}
	return m.since
}

// limitsOfOldestCall returns the timeout and attempt limits of the transform that has the stage's oldest pending async call.
func (t *analysisPass) limitsOfOldestCall(stage int) engine.CallLimits {
	for _, task := range t.Tasks[stage] {
		if call := task.Calls.Of; call != nil && call.Name == t.Report.Stages[stage].Calls.Name {
			return task.Calls.CallLimits
		}
	}
	return engine.CallLimits{}
}

func (t *analysisPass) stageOf(name string) int {
	return slices.IndexFunc(t.plan.Stages, func(s *plan.Stage) bool {
		return s.Head.Name == name || slices.ContainsFunc(s.Body, func(n *model.Node) bool { return n.Name == name })
	})
}

// titleOfName is like [titleOf] for the name of a transform. It returns any other name unchanged.
func (t *analysisPass) titleOfName(name string) string {
	for _, n := range t.plan.Pipeline.Nodes() {
		if n.Name == name {
			return titleOf(n)
		}
	}
	return name
}

// nameWithLocation returns the name of a transform with its source location.
func (t *analysisPass) nameWithLocation(name string) string {
	for _, n := range t.plan.Pipeline.Nodes() {
		if n.Name == name {
			return titleOf(n) + " (`" + n.Site.String() + "`)"
		}
	}
	return name
}

// A diagnosticKey identifies a diagnostic across observations.
type diagnosticKey struct {
	kind runners.DiagnosticKind
	name string
}

// A lastLogMessage records the last log message about a diagnostic.
type lastLogMessage struct {
	summary    string
	at         time.Time
	unresolved bool // "problem resolved" has not been logged yet
}

// relogAfter is the minimum interval between log messages for one diagnostic. Without it, a watermark that advances
// once a minute would flood the log. It does not apply to a new outage.
const relogAfter = 10 * time.Minute

// logDiagnostics logs a message when a diagnostic appears and when it is resolved. It skips the kinds of diagnostics
// that are logged elsewhere.
func (j *Analyzer) logDiagnostics(diagnostics []runners.Diagnostic, now time.Time) {
	found := map[diagnosticKey]bool{}
	for _, f := range diagnostics {
		switch f.Kind {
		case runners.ServerUnavailable, runners.StepHangs, runners.CallHangs, runners.TransactionHangs, runners.WatermarkStalled, runners.FallsBehind, runners.ResultsLag:
		default:
			continue
		}
		s := diagnosticKey{f.Kind, f.Subject}
		found[s] = true
		if previous := j.lastLogMessages[s]; previous != nil && now.Sub(previous.at) < relogAfter || j.isNeverAdvancedWatermark(f) {
			continue
		}
		j.lastLogMessages[s] = &lastLogMessage{f.What, now, true}
		j.log.Warn(f.What, "finding", string(f.Kind), "since", f.Since.UTC().Truncate(time.Second), "why", f.Why, "to do", strings.Join(f.ToDo, " "))
	}
	for s, previous := range j.lastLogMessages {
		if previous.unresolved && !found[s] {
			previous.unresolved = false
			j.log.Info("problem resolved", "finding", string(s.kind), "was", previous.summary)

			// The next outage may have another cause, and the log would otherwise claim that the server is available.
			if s.kind == runners.ServerUnavailable {
				delete(j.lastLogMessages, s)
			}
		}
	}
}

// isNeverAdvancedWatermark reports whether diagnostic f concerns a source watermark that has never advanced.
// [WarningLogger] already logs that problem.
func (j *Analyzer) isNeverAdvancedWatermark(f runners.Diagnostic) bool {
	return f.Kind == runners.WatermarkStalled && j.stageWatermarks[f.Stage].watermark == model.MinTimestamp && j.plan.Stages[f.Stage].Head.Class == model.Source
}
