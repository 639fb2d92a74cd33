package distributed

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/runners"
)

// A commitStatus is the health of a sink's commits. In an unbounded job they run outside bundles, so Flink keeps taking
// checkpoints while they fail or hang. The committer therefore reports its status as gauges.
type commitStatus struct {
	sink    string
	fails   bool          // the last commit has failed
	hungFor time.Duration // time since the running commit last made progress
}

// trackCommit records the progress of a commit until end is called.
func (s *sinkCommitter) trackCommit(ctx context.Context) (_ context.Context, end func()) {
	isRunning := true
	record := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if isRunning {
			s.progressedAt = s.w.now()
		}
	}
	record()
	return stalls.WithProgress(ctx, record), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		isRunning = false
		s.progressedAt = 0
	}
}

func (s *sinkCommitter) status() commitStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := commitStatus{sink: s.node.Name, fails: s.failingSince != 0}
	if s.progressedAt != 0 {
		c.hungFor = s.w.now().Time().Sub(s.progressedAt.Time())
	}
	return c
}

func (b *committerBundle) reportCommitStatus() {
	c := b.status()
	var fails int64
	if c.fails {
		fails = 1
	}
	b.bundle.setGroupGauge(b.transformID, b.node, commitFailsMetric, 0, fails)
	b.bundle.setGroupGauge(b.transformID, b.node, commitHangsMetric, 0, int64(c.hungFor/time.Second))
	b.bundle.reportOutages(b.transformID)
}

// commitStatuses returns the status that the committer of each sink has reported.
func (p *jobProgress) commitStatuses() (list []commitStatus) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.job.Plan.Stages {
		if !isSinkStage(s) {
			continue
		}
		n := s.Body[0]
		list = append(list, commitStatus{
			sink:    n.Name,
			fails:   p.sumOfGroups(n, commitFailsMetric) > 0,
			hungFor: time.Duration(p.sumOfGroups(n, commitHangsMetric)) * time.Second,
		})
	}
	return list
}

func (c commitStatus) diagnostics(now time.Time) []runners.Diagnostic {
	switch {
	case c.hungFor >= hangThreshold:
		return []runners.Diagnostic{{
			Kind: runners.CommitHangs, Subject: c.sink, Since: now.Add(-c.hungFor), Stuck: c.hungFor >= stuckThreshold,
			What: "Results are not committed: the sink " + c.sink + " does not respond",
			Why:  fmt.Sprintf("Its commit has made no progress for %v. The job keeps the output.", c.hungFor),
			ToDo: []string{"Check the system that the sink writes to. Once it responds, all pending output is committed automatically."},
		}}
	case c.fails:
		return []runners.Diagnostic{{
			Kind: runners.CommitsFail, Subject: c.sink, Since: now,
			What: "Results are not committed: commits of the sink " + c.sink + " fail",
			Why:  "The job keeps the output, and retries after each checkpoint.",
			ToDo: []string{"Find the cause after `commit failed` in the log of the workers or task managers."},
		}}
	}
	return nil
}
