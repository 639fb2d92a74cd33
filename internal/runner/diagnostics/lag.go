package diagnostics

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file finds delays in a job that still makes progress. The gap between event time and the wall clock is never
// enough to report a delay, because a healthy job also has such a gap if it reads historical data or has a large
// out-of-orderness bound.

const (
	// minReportedLag is the smallest delay that is reported. Estimated delays must also persist for that long.
	minReportedLag = 30 * time.Second
	// maxLiveLag distinguishes live data from historical data. A source counts as live if its watermark has at some point
	// been within maxLiveLag of the wall clock.
	maxLiveLag = time.Hour
)

// lagHistory is the history that resultLagDiagnostics needs. The zero value is empty.
type lagHistory struct {
	sources            map[int]sourceLag    // by stage
	startTimeBySummary map[string]time.Time // when each delay began, by the summary text of its diagnostic
}

type sourceLag struct {
	watermarkObservation
	minLag time.Duration // the smallest lag behind the clock so far
}

// resultLagDiagnostics returns at most one diagnostic for delayed results of an unbounded job, unless an existing
// diagnostic already explains the delay.
func (t *analysisPass) resultLagDiagnostics(existing []runners.Diagnostic) (list []runners.Diagnostic) {
	if !t.Report.Endless {
		return nil
	}
	startTimes := map[string]time.Time{}
	for _, s := range t.plan.Stages {
		f := t.slowQueueDiagnostic(s.ID)
		if isUnbounded(s.Head) {
			slow := t.slowWatermarkDiagnostic(s.ID)
			if f = t.steadyBacklogDiagnostic(s.ID); f == nil {
				f = slow
			}
		}
		if f == nil {
			continue
		}
		if f.Since = t.lags.startTimeBySummary[f.What]; f.Since.IsZero() {
			f.Since = t.now
		}
		if startTimes[f.What] = f.Since; t.now.Sub(f.Since) >= minReportedLag {
			list = append(list, *f)
		}
	}
	t.lags.startTimeBySummary = startTimes
	if f := t.slowCommitDiagnostic(); f != nil {
		list = append(list, *f)
	}
	if slices.ContainsFunc(existing, func(f runners.Diagnostic) bool {
		return slices.Contains([]runners.DiagnosticKind{runners.CheckpointsFail, runners.CommitHangs, runners.StepHangs, runners.CallHangs, runners.FallsBehind}, f.Kind)
	}) {
		return nil
	}
	return list[:min(1, len(list))] // report only the first cause, instead of one diagnostic per delayed stage
}

func (t *analysisPass) lagDiagnostic(stage int, summary, reason string, todo ...string) *runners.Diagnostic {
	f := &runners.Diagnostic{Kind: runners.ResultsLag, Severity: runners.SeverityWarning, Stage: stage, What: "Results are delayed: " + summary, Why: reason + " No data is lost.", ToDo: todo}
	if stage >= 0 {
		f.Subject = t.plan.Stages[stage].Head.Name
	}
	return f
}

func (t *analysisPass) capacityAdvice() string {
	if t.Report.Member != nil {
		return "Speed up the busiest stage or the service that it calls, or start more workers."
	}
	return "Speed up the busiest stage or the service that it calls, or raise `-parallelism`."
}

// steadyBacklogDiagnostic reports a source whose backlog does not shrink, but grows too slowly for
// laggingSourceDiagnostics to report it. A backfill is not reported, because its backlog shrinks.
func (t *analysisPass) steadyBacklogDiagnostic(stage int) *runners.Diagnostic {
	name, previous := t.plan.Stages[stage].Head.Name, t.sampleOlderThan(minReportedLag)
	first, known := previous.sourceProgress[name]
	now := t.samples[len(t.samples)-1].sourceProgress[name]
	read, left := now.Done-first.Done, now.Total-now.Done
	if !known || t.Report.CatchingUp || read <= 0 || first.Total-first.Done-left > read/10 {
		return nil
	}
	wait := estimateQueueDelay(left, read, t.now.Sub(previous.at))
	if wait < minReportedLag {
		return nil
	}
	return t.lagDiagnostic(stage, name+" has a backlog that does not shrink",
		fmt.Sprintf("New input waits about %s before it is read.", formatDuration(wait)), t.capacityAdvice())
}

// estimateQueueDelay returns the waiting time in a queue of the given length (Little's law). The last two arguments
// give the observed throughput: a number of elements and the time it took to process them.
func estimateQueueDelay(length, done int64, in time.Duration) time.Duration {
	return time.Duration(float64(in) * min(float64(length)/float64(done), 1e6))
}

// slowWatermarkDiagnostic reports a live source whose watermark moves, but has fallen behind the wall clock.
func (t *analysisPass) slowWatermarkDiagnostic(stage int) *runners.Diagnostic {
	at := t.minSplitWatermark(stage)
	if at <= model.MinTimestamp || at >= model.EndOfGlobalWindow {
		return nil
	}
	lag := max(0, t.now.Sub(at.Time()))
	w, known := t.lags.sources[stage]
	if !known {
		w.minLag = lag
	}
	if !known || at != w.watermark {
		w.watermarkObservation, w.minLag = watermarkObservation{at, t.now}, min(w.minLag, lag)
	}
	if t.lags.sources == nil {
		t.lags.sources = map[int]sourceLag{}
	}
	t.lags.sources[stage] = w
	// Exclude the time since the watermark last advanced from the lag. A stalled watermark has its own diagnostic, and a
	// source without new elements is not a fault.
	stalledFor := t.now.Sub(w.since)
	if w.minLag > maxLiveLag || stalledFor >= stallThreshold || lag-stalledFor-w.minLag < minReportedLag {
		return nil
	}
	name := t.plan.Stages[stage].Head.Name
	return t.lagDiagnostic(stage, "the watermark of "+name+" has fallen behind the clock",
		fmt.Sprintf("It still advances, but it is %s behind, compared with %s at best.", formatDuration(lag), formatDuration(w.minLag)),
		"Check the producers of "+t.nameWithLocation(name)+": the split with the lowest watermark sends old event times, or has a slow clock.",
		"If the source has unread input instead: "+t.capacityAdvice())
}

// minSplitWatermark returns the lowest watermark of a source's active splits, or MaxTimestamp. Unlike the stage's
// watermark, the result is not held back by pending async calls.
func (t *analysisPass) minSplitWatermark(stage int) model.Timestamp {
	at := model.MaxTimestamp
	for _, src := range t.Report.Sources {
		for _, x := range src.Splits {
			if src.Name == t.plan.Stages[stage].Head.Name && !x.Idle {
				at = min(at, x.Watermark)
			}
		}
	}
	return at
}

// slowQueueDiagnostic reports elements that were read but are still queued for a stage.
func (t *analysisPass) slowQueueDiagnostic(stage int) *runners.Diagnostic {
	s, previous := t.Report.Stages[stage], t.sampleOlderThan(time.Minute)
	var wait time.Duration
	if done := s.Elements - previous.stageElementCounts[stage]; done > 0 && !t.Report.CatchingUp {
		wait = max(estimateQueueDelay(s.Queued, done, t.now.Sub(previous.at)), s.Wait)
	}
	if wait < minReportedLag {
		return nil
	}
	return t.lagDiagnostic(stage, "elements queue up for the stage "+s.Transforms[0],
		fmt.Sprintf("They wait about %s after they were read.", formatDuration(wait)), t.capacityAdvice())
}

// slowCommitDiagnostic reports results that are computed, but not yet visible. The checkpoint interval itself does not count.
func (t *analysisPass) slowCommitDiagnostic() *runners.Diagnostic {
	c := t.Report.Checkpoints
	duration, format := c.Last, "The last checkpoint took %s."
	if age := t.now.Sub(c.UnderWay); !c.UnderWay.IsZero() && age > duration {
		duration, format = age, "The current checkpoint has been in progress for %s."
	}
	for _, sink := range t.Report.Commits {
		// Cap the age at the attempt's duration, because a restored checkpoint predates the attempt.
		if age := min(t.now.Sub(c.At), t.Report.Elapsed); sink.Committed.Before(c.At) && age > duration {
			duration, format = age, "The newest checkpoint has been waiting for its commit for %s."
		}
	}
	if duration < minReportedLag {
		return nil
	}
	return t.lagDiagnostic(-1, "commits are slow", fmt.Sprintf(format, formatDuration(duration))+" Results become visible only when a checkpoint is committed.",
		"The log and the checkpoint table name the slow part: a backpressured stage, the disk, a sink, or the upload to `-checkpoint-storage`.")
}
