package diagnostics

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// This file produces diagnostics and their remedies. It reports root causes only: if a hung call stalls the
// watermark, only the call is reported.

// diagnostics returns the current diagnostics, most severe first. Within a severity, causes precede their effects.
func (t *analysisPass) diagnostics() []runners.Diagnostic {
	list := slices.Concat(t.jobFailureDiagnostics(), t.hungCommitDiagnostics(), t.checkpointFailureDiagnostics())
	if t.Tasks != nil {
		list = slices.Concat(list, t.hungStageDiagnostics(), t.stalledWatermarkDiagnostics(), t.droppedRetractionDiagnostics(), t.unmatchedRetractionDiagnostics(), t.lateDropDiagnostics())
		if t.explainMostDownstreamHang() == nil {
			list = slices.Concat(list, t.hotKeyDiagnostics(), t.laggingSourceDiagnostics())
		}
		list = append(list, t.resultLagDiagnostics(list)...)
	}
	list = t.attributeToOutages(t.attributeToStalls(list))
	return t.dateAndSort(slices.Concat(list, t.uploadFailureDiagnostics(), t.quarantineDiagnostics(), t.dataWarningDiagnostics()))
}

// dateAndSort gives each diagnostic the time at which it first appeared, and sorts the list by severity.
func (t *analysisPass) dateAndSort(list []runners.Diagnostic) []runners.Diagnostic {
	startTimes := map[diagnosticKey]time.Time{}
	for i := range list {
		f := &list[i]
		s := diagnosticKey{f.Kind, f.Subject}
		f.Since = cmp.Or(t.diagnosticStartTimes[s], f.Since, t.now)
		startTimes[s] = f.Since
	}
	t.diagnosticStartTimes = startTimes
	slices.SortStableFunc(list, func(a, b runners.Diagnostic) int { return strings.Compare(string(b.Severity), string(a.Severity)) })
	return list
}

func (t *analysisPass) describeRestorePoint() string {
	if t.Report.Member != nil {
		return "its last transaction"
	}
	if n := t.Report.Checkpoints.Newest; n > 0 {
		return fmt.Sprint("checkpoint ", n)
	}
	return "the beginning"
}

func (t *analysisPass) describeNextRestart() string {
	if next := t.Report.Restart.Next; next.After(t.now) {
		return "The job restarts at " + t.formatClockTime(next) + "."
	}
	return "The job is restarting."
}

// diskFullRemedy returns the remedy if failure indicates a full disk, or nil.
func diskFullRemedy(failure string) []string {
	if strings.Contains(failure, "no space left") || strings.Contains(failure, "quota exceeded") || strings.Contains(failure, "not enough space") {
		return []string{"Free up disk space. In the state directory, remove only savepoints that you no longer need; `millrace checkpoints` lists them."}
	}
	return nil
}

// jobFailureDiagnostics reports the latest job failure: as an error until the restarted job has taken a checkpoint, and
// then as a warning until ten minutes after the failure.
func (t *analysisPass) jobFailureDiagnostics() []runners.Diagnostic {
	r := &t.Report
	if len(r.Failures) == 0 || r.State != runners.Restarting && t.now.Sub(r.Failures[0].At) > 10*time.Minute {
		return nil
	}
	last := r.Failures[0]
	if r.State == runners.Running && !t.QuarantinedAt.Before(last.At) {
		return nil // the quarantined element has its own diagnostic
	}
	f := runners.Diagnostic{Kind: runners.RunFails, Severity: runners.SeverityError, Subject: last.Transform, Stage: t.stageOf(last.Transform), Since: last.At}
	in, subject := "", "It"
	if last.Transform != "" {
		in, subject = " in "+t.titleOfName(last.Transform), "`"+last.Line+"`"
	}
	f.Why = fmt.Sprintf("%s failed with %s, %s, last at %s.", subject, quoteFirstLine(last.Error), plural.Format(last.Times, "time"), t.formatClockTime(last.At))
	if r.State == runners.Running && (r.Checkpoints.Taken > 0 || r.Member != nil && r.Member.Steps > 0) && t.now.Sub(last.At) >= hangThreshold {
		f.Severity, f.What = runners.SeverityWarning, "The job has failed"+in+", and has recovered"
		f.Why += " Nothing is lost."
		return []runners.Diagnostic{f}
	}
	if f.What = "The job has failed" + in; last.Times > 1 {
		f.What = "The job fails repeatedly" + in
	}
	f.Why += " The job rolls back to " + t.describeRestorePoint() + ". Nothing is lost."
	if f.ToDo = diskFullRemedy(last.Error); r.State == runners.Restarting {
		f.ToDo = append(f.ToDo, t.describeNextRestart()+" It recovers automatically if the cause was transient.")
	}
	switch {
	case last.Element == "" || last.Times == 1:
	case t.Quarantines:
		f.ToDo = append(f.ToDo, "The element is quarantined once its failures reach `-quarantine-after`. If it cannot be, the log gives the reason.")
	default:
		f.ToDo = append(f.ToDo, "If the element causes the failure, fix the code. Or start the program with `-quarantine-after 3`: it then writes the element "+t.describeQuarantineDestination()+", and continues without it.")
	}
	return []runners.Diagnostic{f}
}

func (t *analysisPass) describeQuarantineDestination() string {
	if t.Report.Member != nil {
		return "to a topic"
	}
	return "to a file"
}

func (t *analysisPass) hungCommitDiagnostics() (list []runners.Diagnostic) {
	for _, c := range t.Report.Commits {
		since := c.Committing
		if c.Progressed.After(since) {
			since = c.Progressed
		}
		if age := t.now.Sub(since); !c.Committing.IsZero() && age >= hangThreshold {
			list = append(list, runners.Diagnostic{
				Kind: runners.CommitHangs, Severity: runners.SeverityError, Subject: c.Sink, Stage: t.stageOf(c.Sink), Since: since, Stuck: age >= unhealthyHangThreshold,
				What: "Nothing is committed: the sink " + t.titleOfName(c.Sink) + " does not respond",
				Why:  fmt.Sprintf("Its commit of %s has hung since %s, and no other checkpoint starts until it returns. No new results become visible. Nothing is lost.", t.describeRestorePoint(), t.formatClockTime(since)),
				ToDo: []string{
					"Check the system that " + t.nameWithLocation(c.Sink) + " writes to. Once it responds, all pending output is committed automatically.",
					"To let other sinks continue during such an outage: `-checkpoint-timeout 1m -checkpoint-failures 30`",
				},
			})
		}
	}
	return list
}

func (t *analysisPass) checkpointFailureDiagnostics() []runners.Diagnostic {
	c := t.Report.Checkpoints
	if c.InARow == 0 || t.Report.State != runners.Running {
		return nil
	}
	return []runners.Diagnostic{{
		Kind: runners.CheckpointsFail, Severity: runners.SeverityError, Stage: -1,
		What: "Results are not committed: checkpoints fail",
		Why:  fmt.Sprintf("%s failed in a row, the last with %s. The next checkpoint includes their data. Nothing is lost.", plural.Format(c.InARow, "checkpoint"), quoteFirstLine(c.LastFailure)),
		ToDo: append(diskFullRemedy(c.LastFailure), "The job recovers automatically when a checkpoint succeeds. After more failures than `-checkpoint-failures`, it restarts from "+t.describeRestorePoint()+"."),
	}}
}

func (t *analysisPass) uploadFailureDiagnostics() []runners.Diagnostic {
	s := t.Report.Checkpoints.Shipping
	if s.InARow == 0 {
		return nil
	}
	f := runners.Diagnostic{
		Kind: runners.UploadFails, Severity: runners.SeverityWarning, Stage: -1, What: "Checkpoints are not uploaded",
		Why:  fmt.Sprintf("The upload failed %s, last with %s. If this machine is lost, the work since the last uploaded checkpoint is repeated.", plural.Format(s.InARow, "time"), quoteFirstLine(s.LastFailure)),
		ToDo: []string{"Check the object store of `-checkpoint-storage`. Uploads resume automatically once it responds."},
	}
	if s.Ended {
		f.Severity, f.ToDo = runners.SeverityError, []string{"Fix the cause and restart the program: this process has stopped uploading."}
	}
	return []runners.Diagnostic{f}
}

func (t *analysisPass) hungStageDiagnostics() (list []runners.Diagnostic) {
	for _, s := range slices.Backward(t.plan.Stages) {
		switch l := t.explainHungTask(s.ID); {
		case l == nil:
		case l.Kind == runners.CallLink:
			list = append(list, t.hungCallDiagnostic(l))
		default:
			list = append(list, t.hungTaskDiagnostic(s.ID))
		}
	}
	return list
}

func (t *analysisPass) hungCallDiagnostic(l *runners.Link) runners.Diagnostic {
	age, limits := t.Report.Stages[l.Stage].Calls.Oldest, t.limitsOfOldestCall(l.Stage)
	// The call does not count as stuck until it has had time for all of its retries. The backoff between attempts is at
	// most a minute.
	allowed := float64(limits.Attempts)*limits.Timeout.Seconds() + float64(limits.Attempts-1)*time.Minute.Seconds()
	f := runners.Diagnostic{
		Kind: runners.CallHangs, Severity: runners.SeverityError, Subject: l.Name, Stage: l.Stage, Since: t.now.Add(-age), Stuck: (age - unhealthyHangThreshold).Seconds() >= allowed,
		What: "Results are blocked: the service called by " + l.Name + " does not respond",
		Why:  l.Text + " It holds back the watermark, and reading stops at the concurrency limit. Nothing is lost.",
		ToDo: []string{"Check the service that " + t.nameWithLocation(l.Name) + " calls. Once it responds, the job continues automatically."},
	}
	if limits.Timeout == 0 {
		f.ToDo = append(f.ToDo, "Set `Timeout` and `Attempts` in its `transforms.Calls`. Then no call hangs forever, and a call that is merely slow is not reported.")
	}
	return f
}

func (t *analysisPass) hungTaskDiagnostic(stage int) runners.Diagnostic {
	names := t.Report.Stages[stage].Transforms
	age := slices.MaxFunc(t.Tasks[stage], func(a, b TaskSnapshot) int { return cmp.Compare(a.InStep, b.InStep) }).InStep
	impact := "It blocks all checkpoints."
	if t.Report.Member != nil {
		impact = "So " + t.describeTask(slices.IndexFunc(t.Tasks[stage], func(x TaskSnapshot) bool { return x.InStep == age })) + " is stalled."
	}
	return runners.Diagnostic{
		Kind: runners.StepHangs, Severity: runners.SeverityError, Subject: names[0], Stage: stage, Since: t.now.Add(-age), Stuck: age >= unhealthyHangThreshold,
		What: "Results are blocked: code in the stage " + names[0] + " does not return, or has become very slow",
		Why:  fmt.Sprintf("A task has been in one scheduling step since %s: in your code, a source or a sink of %s. %s Nothing is lost.", t.formatClockTime(t.now.Add(-age)), strings.Join(names, ", "), impact),
		ToDo: []string{
			"Check the services, databases and disks that this code uses. Once they respond, the job continues automatically.",
			"`kill -QUIT PID` prints stack traces and ends the process. The next start resumes from " + t.describeRestorePoint() + ".",
		},
	}
}

// stalledWatermarkDiagnostics returns one diagnostic per root cause of a stalled watermark. Each diagnostic names the
// first aggregation that is blocked by that cause.
func (t *analysisPass) stalledWatermarkDiagnostics() (list []runners.Diagnostic) {
	for _, c := range t.delayCauseChains() {
		cause := c.cause()
		if !c.Stands || slices.ContainsFunc(list, func(f runners.Diagnostic) bool { return f.Stage == cause.Stage }) {
			continue
		}
		f := runners.Diagnostic{Kind: runners.WatermarkStalled, Severity: runners.SeverityWarning, Stage: cause.Stage, Since: c.Since}
		prefix := displayName(c.stage.Head) + " is stalled: "
		switch cause.Kind {
		case runners.TimerLink:
			f.Subject = t.plan.Stages[cause.Stage].Head.Name
			f.What, f.Why = prefix+"a timer of "+f.Subject+" holds the watermark", cause.Text
			f.ToDo = []string{"No action is needed if the timer is meant to fire that late. Otherwise set it earlier, or with a later output timestamp, in " + t.nameWithLocation(f.Subject) + "."}
		case runners.SourceLink, runners.SplitLink:
			f.Subject = t.plan.Stages[cause.Stage].Head.Name
			t.describeStalledSource(&f, c.stage.Head, cause)
			f.What = prefix + f.What
		case runners.MemberLink:
			group := ", " + t.describeTask(t.taskWithMinOutputWatermark(cause.Stage)) + " holds the watermark"
			if slices.ContainsFunc(list, func(f runners.Diagnostic) bool { return strings.HasSuffix(f.What, group) }) { // already reported for another stage
				continue
			}
			f.Subject = t.plan.Stages[cause.Stage].Head.Name
			f.What, f.Why = prefix+cause.Name+" holds the watermark", cause.Text
			f.ToDo = []string{"Check the diagnostics of the worker that owns this key group. The metric `millrace_key_group_lag_seconds` has a series for each key group of a worker."}
		default: // the cause has its own diagnostic
			continue
		}
		list = append(list, f)
	}
	return list
}

// describeStalledSource completes the diagnostic for a source whose watermark has stalled.
func (t *analysisPass) describeStalledSource(f *runners.Diagnostic, stalled *model.Node, cause runners.Link) {
	src := t.Report.Sources[slices.IndexFunc(t.Report.Sources, func(x runners.SourceReport) bool { return x.Name == f.Subject })]
	location := t.nameWithLocation(src.Name)
	source := t.plan.Stages[t.stageOf(src.Name)].Head
	advice := watermarkAdviceFor(source, stalled)
	title := titleOf(source)
	at := slices.IndexFunc(src.Splits, func(x runners.SplitReport) bool { return cause.Kind == runners.SplitLink && x.ID == cause.Name })
	flows := slices.ContainsFunc(src.Splits, func(x runners.SplitReport) bool { return x.PerSecond > 0 })
	othersActive := slices.ContainsFunc(engine.SourcesOf(stalled), func(x *model.Node) bool {
		return x.Name != src.Name && t.Report.Stages[t.stageOf(x.Name)].PerSecond > 0
	})
	if flows || othersActive {
		f.Severity = runners.SeverityError
	}
	switch {
	case at >= 0 && src.Splits[at].Silent && flows:
		f.What = fmt.Sprintf("split %s of %s is silent", cause.Name, title)
		f.Why = fmt.Sprintf("%s has sent nothing since %s, while other splits are active. As long as it might still send earlier elements, no later window can be complete. Nothing is lost.", cause.Name, t.formatClockTime(src.Splits[at].Last))
		f.ToDo = []string{
			"Check the producers of " + cause.Name + ". Once they write again, the job continues automatically.",
			"If such silence is normal for " + location + ", " + advice.idle + ", and restart. Older elements that arrive afterwards are late.",
		}
		if othersActive {
			f.ToDo = append(f.ToDo, idleSourceAdvice(location, advice))
		}
	case !flows && (at < 0 || src.Splits[at].Silent):
		f.What = title + " sends nothing"
		f.Why = "Its watermark is derived from its elements, and none arrive. The open windows fire when the watermark advances. Nothing is lost."
		f.ToDo = []string{"No action is needed if " + location + " is just quiet. Otherwise check its producers and the connection.", "For results without the watermark, " + advice.earlyResults + "."}
		if othersActive || stalled.Traits.AwaitsTime { // a join is waiting for this input, so an early trigger may not help
			f.ToDo = []string{idleSourceAdvice(location, advice), "Otherwise, check the producers of " + location + " and the connection."}
		} else {
			f.ToDo = append(f.ToDo, idleSourceAdvice(location, advice))
		}
	case at >= 0 && src.Splits[at].Watermark == model.MinTimestamp && src.Splits[at].Elements > 0:
		f.What, f.Why = title+" has no watermark", cause.Name+" has sent elements, but does not report event-time progress."
		f.ToDo = []string{"Give " + location + " event times and watermarks: " + advice.eventTimes + "."}
	default:
		f.What, f.Why = fmt.Sprintf("the watermark of %s does not move", title), cause.Name+": "+cause.Text
		f.ToDo = []string{"Check that the elements of " + location + " have correct event times, and that its server responds."}
		if othersActive {
			f.ToDo = append(f.ToDo, idleSourceAdvice(location, advice))
		}
		if at >= 0 {
			f.What = fmt.Sprintf("split %s of %s holds the watermark", cause.Name, title)
		}
	}
}

// lateDropDiagnostics reports the elements dropped as late in the last minute. A share of 1% or more is an error.
func (t *analysisPass) lateDropDiagnostics() (list []runners.Diagnostic) {
	before := t.sampleOlderThan(time.Minute).aggregationReports
	for i, g := range t.Report.ThisAttempt().Groupings {
		previous, stage := before[i], t.stageOf(g.Name)
		n, all := g.Dropped-previous.Dropped, g.Dropped+g.Late+g.OnTime-previous.Dropped-previous.Late-previous.OnTime
		if n <= 0 || acceptsDrops(t.plan.Stages[stage].Head) {
			continue
		}
		f := runners.Diagnostic{
			Kind: runners.ElementsDropped, Severity: runners.SeverityWarning, Subject: g.Name, Stage: stage,
			What: "Elements are lost: they arrive too late for " + displayName(t.plan.Stages[stage].Head),
			Why:  fmt.Sprintf("%d of %d arrived behind the watermark in the last minute, and are missing from the results.", n, all),
			ToDo: []string{
				"For " + t.nameWithLocation(g.Name) + ", " + lateDataAdvice(t.plan.Stages[stage].Head) + ".",
				"To receive the dropped elements, give it a `model.LateData`. If the drops are acceptable, give it `model.ExpectDrops()`.",
			},
		}
		if isSQL(t.plan.Stages[stage].Head) {
			f.ToDo[1] = "Or, " + sqlLateRowsAdvice + "."
		}
		if at := slices.IndexFunc(t.Report.LastDropped, func(d runners.DroppedElement) bool { return d.Grouping == g.Name }); at >= 0 {
			f.Why += fmt.Sprintf(" The last one was %s late.", formatDuration(t.Report.LastDropped[at].Late))
		}
		if 100*n >= all {
			f.Severity = runners.SeverityError
		}
		list = append(list, f)
	}
	return list
}

// hotKeyDiagnostics reports hot keys whose task is busy at least half of the time. Other hot keys are harmless.
func (t *analysisPass) hotKeyDiagnostics() (list []runners.Diagnostic) {
	for id, s := range t.Report.Stages {
		if head := t.plan.Stages[id].Head; s.HotKey != nil && s.Busiest >= 0.5 {
			advice := hotKeyAdvice(head)
			list = append(list, runners.Diagnostic{
				Kind: runners.HotKeyFound, Severity: runners.SeverityWarning, Subject: head.Name, Stage: id,
				What: "One key has a large share of the elements of " + displayName(head),
				Why:  fmt.Sprintf("The key %s has about %.0f %% of them. A single task processes that key, and is %.0f %% busy.", quoteFirstLine(s.HotKey.Key), 100*s.HotKey.Share, 100*s.Busiest),
				ToDo: []string{"In " + t.nameWithLocation(head.Name) + ": " + advice + "."},
			})
		}
	}
	return list
}

// laggingSourceDiagnostics reports unbounded sources that the job does not keep up with.
func (t *analysisPass) laggingSourceDiagnostics() (list []runners.Diagnostic) {
	limits := slices.IndexFunc(t.Report.Stages, func(s runners.StageReport) bool { return s.Limits })
	for _, src := range t.Report.Sources {
		stage := t.stageOf(src.Name)
		if limits < 0 || !isUnbounded(t.plan.Stages[stage].Head) {
			continue
		}
		reason := t.describeBacklog(src, stage)
		// A backpressured source reads in bursts, and updates its backlog only when it reads.
		_, found := t.diagnosticStartTimes[diagnosticKey{runners.FallsBehind, src.Name}]
		if lost := t.watermarkLagGrowth(limits); reason == "" && (lost >= hangThreshold && src.Done < src.Total || lost > 0 && found) {
			reason = "The job's event time advances more slowly than the clock."
		}
		if reason != "" {
			f := runners.Diagnostic{
				Kind: runners.FallsBehind, Severity: runners.SeverityError, Subject: src.Name, Stage: stage,
				What: "The job falls behind " + src.Name, Why: reason + " Nothing is lost as long as the source retains the input.",
			}
			t.addBottleneck(&f, limits)
			list = append(list, f)
		}
	}
	return list
}

// describeBacklog describes how a source has fallen behind in the last 30 seconds, or returns "".
func (t *analysisPass) describeBacklog(src runners.SourceReport, stage int) string {
	previous := t.sampleOlderThan(stallThreshold)
	elapsed := t.now.Sub(previous.at)
	first, known := previous.sourceProgress[src.Name]
	if !known || elapsed < stallThreshold {
		return ""
	}
	if s := t.Report.Stages[stage]; s.Blocked > 0 && s.Elements == previous.stageElementCounts[stage] { // the reported backlog is stale, because only a read updates it
		return "Backpressure has kept it from reading for " + formatDuration(elapsed) + "."
	}
	now, midpoint := source.Progress{Done: src.Done, Total: src.Total}, t.sampleOlderThan(stallThreshold / 2).sourceProgress[src.Name]
	left := func(p source.Progress) int64 { return p.Total - p.Done }
	isGrowing := left(first) < left(midpoint) && left(midpoint) < left(now)
	if !isGrowing || now.Done <= first.Done {
		return ""
	}
	timeToRead := time.Duration(float64(elapsed) * min(float64(left(now))/float64(now.Done-first.Done), 1e6))
	if timeToRead < hangThreshold {
		return ""
	}
	return "Its input grows faster than it is read. The backlog would take " + formatDuration(timeToRead) + " to read."
}

// watermarkLagGrowth returns how much further a busy stage's watermark has fallen behind the wall clock in the last 30 seconds.
func (t *analysisPass) watermarkLagGrowth(stage int) time.Duration {
	previous, s := t.sampleOlderThan(stallThreshold), t.Report.Stages[stage]
	elapsed := t.now.Sub(previous.at)
	if s.Busiest < 0.8 || elapsed < stallThreshold || previous.watermarks[stage] == model.MinTimestamp {
		return 0
	}
	return elapsed - min(elapsed, s.Watermark.Sub(previous.watermarks[stage]))
}

// addBottleneck names the job's bottleneck in diagnostic f. If no stage is busy at least half of the time, the
// bottleneck is the most downstream stage that makes async calls, if there is one. Otherwise it is the busiest stage.
func (t *analysisPass) addBottleneck(f *runners.Diagnostic, busiest int) {
	s := t.Report.Stages[busiest]
	for id, x := range t.Report.Stages {
		if x.Calls != nil && s.Busiest < 0.5 {
			f.Stage, f.What = id, "The job falls behind "+f.Subject+": the calls of "+x.Calls.Name+" limit it"
			f.ToDo = []string{"Allow more concurrent calls: raise `AtOnce` in " + t.nameWithLocation(x.Calls.Name) + ", if the service can handle them."}
			if t.limitsOfOldestCall(id).Paced {
				f.What = "The job falls behind " + f.Subject + ": " + x.Calls.Name + " limits it"
				f.ToDo = []string{"No action is needed if the input rate will drop again. Otherwise raise the rate of " + t.nameWithLocation(x.Calls.Name) + "."}
			}
		}
	}
	if f.ToDo != nil {
		return
	}
	f.Stage = busiest
	f.What += ": the stage " + s.Transforms[0] + " limits it"
	f.Why += fmt.Sprintf(" The busiest task works %.0f %% of the time, in %s.", 100*s.Busiest, strings.Join(s.Transforms, ", "))
	f.ToDo = []string{"If that stage waits for a slow sink or service, speed that up. If it is CPU-bound, give the job more cores. In both cases, more tasks may help: `-parallelism N`"}
	if t.Report.Member != nil {
		f.ToDo = []string{"If that stage waits for a slow sink or service, speed that up. If it is CPU-bound, start more workers."}
	}
	if p := t.Report.Checkpoints.Paging; p.Evicted+p.Compressed > 0 && p.Resident > p.Budget/2 {
		f.ToDo = slices.Insert(f.ToDo, 0, "The state does not fit into memory, which slows the stateful stages. Raise `-state-memory`, if the machine has more.")
	}
	if t.Report.Member == nil && t.Report.Waiting() > 0 {
		f.ToDo = slices.Insert(f.ToDo, 0, "Elements wait for side inputs, and their source may pause while those are read. This ends once the side inputs have caught up.")
	}
}

func (t *analysisPass) quarantineDiagnostics() []runners.Diagnostic {
	if t.QuarantinedAt.IsZero() || t.now.Sub(t.QuarantinedAt) > time.Hour {
		return nil
	}
	location := "the directory of `-quarantine-dir`, or `set-aside` in the state directory"
	if m := t.Report.Member; m != nil {
		location = "the topic `" + m.App + "-set-aside`"
	}
	return []runners.Diagnostic{{
		Kind: runners.ElementQuarantined, Severity: runners.SeverityWarning, Subject: t.QuarantinedIn, Stage: t.stageOf(t.QuarantinedIn), Since: t.QuarantinedAt,
		What: "An element was quarantined because " + t.QuarantinedIn + " fails on it",
		Why:  fmt.Sprintf("%d quarantined since the program started, the last at %s. They are missing from the results.", t.Report.SetAside, t.formatClockTime(t.QuarantinedAt)),
		ToDo: []string{"Inspect them in " + location + ". Fix " + t.nameWithLocation(t.QuarantinedIn) + ", and send them again."},
	}}
}
