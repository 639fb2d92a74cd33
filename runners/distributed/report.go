package distributed

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// report builds the job's report. The argument is the error with which the job has ended, if any.
func (j *job) report(err error) runners.Report {
	rep := runners.Report{State: runners.Running, Elapsed: time.Since(j.startedAt), Guarantees: j.guarantees, Unmet: j.unmet}
	rep.Endless = hasUnboundedSource(j.plan)
	j.mu.Lock()
	hasEnded := isTerminal(j.state)
	if hasEnded {
		rep.State = runners.Finished
		if j.state != jobpb.JobState_DONE {
			rep.State = runners.Failed
		}
	}
	j.mu.Unlock()
	if errors.Is(err, runners.ErrStopped) {
		rep.State = runners.Stopped
	}
	j.health.addTo(&rep, time.Now())

	if hasEnded && !j.isFollowedOnFlink() || !j.isFlink {
		j.fetchMetrics()
	}
	j.progress.addTo(&rep)
	j.stalls.addTo(&rep)
	j.addOutages(&rep, time.Now())

	switch {
	case j.flinkREST != nil && rep.Endless:
		rep.Checkpoints.Every = j.runner.CheckpointEvery
	case j.isFlink && j.flinkREST == nil && !hasEnded: // the counts are unknown, and 0 would look like an idle job
		rep.Sources = nil
		rep.Groupings = nil
		rep.Sinks = nil
		rep.Tables = nil
		rep.Metrics = nil
	}
	return rep
}

// fetchMetrics requests the metrics from the job service.
func (j *job) fetchMetrics() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(j.ctx), requestTimeout)
	defer cancel()
	m, err := j.client.GetJobMetrics(ctx, &jobpb.GetJobMetricsRequest{JobId: j.jobID()})
	if err != nil {
		j.runner.Logger.Warn("failed to fetch the job's metrics from the portable runner", "error", err)
	}
	j.progress.update(time.Now(), decodeMetrics(m.GetMetrics()))
}

// A jobProgress turns the metrics of a job into reports and warnings. It is safe for concurrent use.
type jobProgress struct {
	job           *blocks.Job
	logger        *slog.Logger
	quarantineDir string
	unverified    *unverifiedResults

	mu       sync.Mutex
	values   metricValues
	analyzer *diagnostics.Analyzer
	warnings *diagnostics.WarningLogger
	findings []runners.Diagnostic
	// quarantined covers all attempts, whereas Flink resets the metrics at each restart.
	quarantined     poison.QuarantineCounter
	lastQuarantined map[*model.Node]int64
	dataWarnings    dataWarningTotals
}

func newJobProgress(r Runner, job *blocks.Job) *jobProgress {
	return &jobProgress{
		job: job, logger: r.Logger, quarantineDir: r.QuarantineDir, unverified: newUnverifiedResults(job, r.Logger),
		analyzer: diagnostics.NewAnalyzer(job.Plan, r.Logger), warnings: diagnostics.NewWarningLogger(job.Plan.Pipeline, r.Logger),
		lastQuarantined: map[*model.Node]int64{},
	}
}

// update stores new values. It ignores an empty set, because counts that briefly dropped to zero would look like a restart.
func (p *jobProgress) update(now time.Time, values metricValues) {
	if len(values) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.values = values
	p.unverified.addFromMetrics(values)
	p.dataWarnings.update(now, values)

	for _, n := range p.job.Plan.Pipeline.Nodes() {
		count := values.sum(nodeMetric(n, quarantinedMetric))
		added := count - p.lastQuarantined[n]
		if added < 0 { // the job has restarted
			added = count
		}
		p.lastQuarantined[n] = count
		if added > 0 {
			p.quarantined.Add(int(added), n.Name, now)
			warnOfQuarantine(p.logger, n, added, p.quarantineDir)
		}
	}
}

// analyze refreshes the diagnostics of a running job, and logs its dropped elements.
func (p *jobProgress) analyze(now time.Time, rep runners.Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	observation := diagnostics.Observation{Report: rep}
	_, observation.QuarantinedIn, observation.QuarantinedAt = p.quarantined.Read()
	p.findings = p.analyzer.AnalyzeCounts(now, observation)
	p.warnings.CheckDroppedElements(rep)
}

// end logs the remaining warnings of the final report.
func (p *jobProgress) end(rep runners.Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.warnings.End(rep)
}

// addTo completes a report.
func (p *jobProgress) addTo(rep *runners.Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pipeline := p.job.Plan.Pipeline
	diagnostics.AddCounts(rep, pipeline, p.values.countsOf)
	setUserMetrics(rep.Metrics, p.values)
	rep.SetAside, _, _ = p.quarantined.Read()
	rep.Unverified = p.unverified.list()
	rep.DataWarnings = diagnostics.DataWarnings(&p.dataWarnings.registry)
	if rep.State == runners.Running || rep.State == runners.Restarting {
		rep.Findings = p.findings
	}

	for i := range rep.Groupings {
		g := &rep.Groupings[i]
		g.Watermark = p.watermarkOf(nodeNamed(pipeline, g.Name))
	}
	for i := range rep.Sources {
		s := &rep.Sources[i]
		n := nodeNamed(pipeline, s.Name)
		s.Watermark = p.watermarkOf(n)
		s.Done = p.sumOfGroups(n, doneMetric)
		s.Total = p.sumOfGroups(n, totalMetric)
	}
}

// watermarkOf returns the lowest watermark of a transform's groups, or 0 if it is unknown.
func (p *jobProgress) watermarkOf(n *model.Node) model.Timestamp {
	all := p.values.ofGroups(n, watermarkMetric, p.job.Groups)
	if len(all) == 0 {
		return 0
	}
	return model.Timestamp(slices.Min(all))
}

func (p *jobProgress) sumOfGroups(n *model.Node, name string) (sum int64) {
	for _, v := range p.values.ofGroups(n, name, p.job.Groups) {
		sum += v
	}
	return sum
}

// nodeNamed returns a transform of p, or nil.
func nodeNamed(p *model.Pipeline, name string) *model.Node {
	for _, n := range p.Nodes() {
		if n.Name == name {
			return n
		}
	}
	return nil
}
