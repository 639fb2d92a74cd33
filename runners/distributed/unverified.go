package distributed

import (
	"fmt"
	"log/slog"
	"sync"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// unverifiedResults lists the consumers of tables that an edit may have made wrong, and warns once about each. It is safe
// for concurrent use.
type unverifiedResults struct {
	pipeline  *model.Pipeline
	described func() *upgrade.Job
	// description returns the stored form of described.
	description func() (compat.Description, error)

	mu      sync.Mutex
	logger  *slog.Logger
	changes map[string]upgrade.Change // by consumer
}

func newUnverifiedResults(job *blocks.Job, logger *slog.Logger) *unverifiedResults {
	described := sync.OnceValue(func() *upgrade.Job {
		d := job.Describe()
		for _, s := range job.Plan.Stages {
			if isSinkStage(s) {
				d.Nodes[s.Head.ID].SinkOfStage = s.Body[0].Name
			}
		}
		return d
	})
	description := sync.OnceValues(func() (compat.Description, error) { return compat.DescriptionOf(described()) })
	return &unverifiedResults{pipeline: job.Plan.Pipeline, described: described, description: description, logger: logger, changes: map[string]upgrade.Change{}}
}

func (u *unverifiedResults) setLogger(logger *slog.Logger) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.logger = logger
}

// add records a finding that a worker has decided to be unverified.
func (u *unverifiedResults) add(f upgrade.Finding) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if known, ok := u.changes[f.Consumer]; ok && !known.IsReminder {
		return
	}
	c := decideFinding(u.described(), f, nil)
	u.changes[f.Consumer] = c
	if !c.IsReminder {
		u.logger.Warn("restored results are not verified", "transform", c.Name, "at", c.Site, "reason", explain.Note(c.Unverified))
	}
}

func (u *unverifiedResults) list() (reports []runners.UnverifiedReport) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, name := range sortedKeys(u.changes) {
		reports = append(reports, runners.UnverifiedReport{Name: name, Text: explain.Note(u.changes[name].Unverified)})
	}
	return reports
}

// findingMetricFormat has the ID of the consumer, the reason, and the ID of the origin plus one.
const findingMetricFormat = "%d.unverified.%d.%d"

// findingMetric returns the name of the counter that carries a finding to the submitting process.
func findingMetric(p *model.Pipeline, f upgrade.Finding) string {
	origin := 0
	if n := nodeNamed(p, f.Origin); n != nil {
		origin = n.ID + 1
	}
	return fmt.Sprintf(findingMetricFormat, nodeNamed(p, f.Consumer).ID, f.Reason, origin)
}

func (u *unverifiedResults) addFromMetrics(values metricValues) {
	nodes := u.pipeline.Nodes()
	for _, name := range sortedKeys(values) {
		var f upgrade.Finding
		var consumer, origin int
		if _, err := fmt.Sscanf(name, findingMetricFormat, &consumer, &f.Reason, &origin); err != nil {
			continue
		}
		f.Consumer = nodes[consumer].Name
		if origin > 0 {
			f.Origin = nodes[origin-1].Name
		}
		if f.Reason == upgrade.FailsOnStoredRow {
			f.Failure = "see the log of the workers"
		}
		u.add(f)
	}
}

// logUndetectedEdits names the edits that a savepoint has no records for. The submitting process may be unable to read the
// savepoint, so it logs them for an unchanged program too.
func (r *Runner) logUndetectedEdits() {
	if r.Savepoint != "" {
		logLimitsOfRestores(r.Logger)
	}
}

func logLimitsOfRestores(logger *slog.Logger) {
	logger.Info("a restore on Flink rebuilds nothing, and may not detect edits to the use of streams and bounded inputs, "+
		"or to stored fields and environment variables; with a savepoint that has no description of its job, also those to SQL, mirrors, combiners and revisions",
		"to do", "after such an edit, reprocess the input if earlier rows must reflect it")
}
