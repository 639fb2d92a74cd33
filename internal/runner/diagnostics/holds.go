package diagnostics

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file determines what holds results back. It follows the lowest watermark upstream, from the waiting window to
// the responsible split, timer, call or task.

// A delayCauseChain explains why a stage's results are delayed. Each link of the chain names something that the previous link
// waits for, and the last link is the root cause.
type delayCauseChain struct {
	runners.Hold
	stage *plan.Stage
}

func (c *delayCauseChain) cause() runners.Link { return c.Links[len(c.Links)-1] }

func (t *analysisPass) watermarkHolds() (list []runners.Hold) {
	for _, c := range t.delayCauseChains() {
		list = append(list, c.Hold)
	}
	return list
}

// delayCauseChains returns a hold chain for each aggregation, and for each source whose stage has a sink.
func (t *analysisPass) delayCauseChains() []delayCauseChain {
	if t.cachedDelayCauseChains != nil {
		return t.cachedDelayCauseChains
	}
	for _, s := range t.plan.Stages {
		if engine.QueryableTableInfoOf(s.Head) != nil {
			continue // a queryable table exposes the results of another stage immediately
		}
		name := s.Head.Name
		if s.Head.Class == model.Source || engine.IsRedistributionOnly(s.Head) {
			i := slices.IndexFunc(s.Body, func(n *model.Node) bool { return len(n.Outputs) == 0 })
			if i < 0 {
				continue
			}
			name = s.Body[i].Name
		}
		if c := (delayCauseChain{t.watermarkHold(s, name), s}); c.Links != nil {
			t.cachedDelayCauseChains = append(t.cachedDelayCauseChains, c)
		}
	}
	return t.cachedDelayCauseChains
}

func (t *analysisPass) watermarkHold(s *plan.Stage, name string) runners.Hold {
	h := runners.Hold{Name: name, Since: t.watermarkStalledSince(s.ID)}
	if links, since := t.explainNonWatermarkDelay(s, name); links != nil {
		h.Links, h.Since, h.Stands = links, since, true
		return h
	}
	if t.Tasks == nil || t.Report.Stages[s.ID].Ended == t.Report.Stages[s.ID].Tasks {
		return h
	}
	first, canStall := t.explainWaitingResults(s, name)
	h.Stands = canStall && t.now.Sub(h.Since) >= stallThreshold
	h.Links = append([]runners.Link{first}, t.traceHoldToCause(s, true, h.Stands)...)
	cause := h.Links[len(h.Links)-1]
	switch cause.Kind {
	case runners.TaskLink, runners.CallLink:
		h.Stands = true
	case runners.PaneLink, runners.TransformLink: // an expected delay
		h.Stands = false
	case runners.SourceLink, runners.SplitLink, runners.MemberLink: // not a stall if the source's watermark advances: elements just await a side input or a rate limit
		h.Stands = h.Stands && t.now.Sub(t.watermarkStalledSince(cause.Stage)) >= stallThreshold
	}
	return h
}

// explainNonWatermarkDelay explains why the results of stage s are delayed, as the links of a delayCauseChain, if they wait for
// a commit, a checkpoint or a restart rather than for a watermark.
func (t *analysisPass) explainNonWatermarkDelay(s *plan.Stage, name string) (links []runners.Link, since time.Time) {
	r, at := &t.Report, model.MinTimestamp
	if s.ID < len(r.Stages) {
		at = r.Stages[s.ID].Watermark
	}
	first := runners.Link{Kind: runners.ResultLink, Name: name, Stage: s.ID, Watermark: at}
	for _, c := range r.Commits {
		if c.Committing.IsZero() || t.now.Sub(c.Committing) < hangThreshold {
			continue
		}
		first.Text = "Its results become visible with the next checkpoint."
		return []runners.Link{
			first,
			{Kind: runners.CheckpointLink, Name: fmt.Sprint("Checkpoint ", r.Checkpoints.Newest), Stage: -1, Watermark: at, Text: "It is saved. Sinks commit sequentially, and no other checkpoint starts until all have committed."},
			{Kind: runners.SinkLink, Name: c.Sink, Stage: t.stageOf(c.Sink), Watermark: c.Complete, Text: fmt.Sprintf("Its `Commit` was called at %s, and has not returned.", t.formatClockTime(c.Committing))},
		}, c.Committing
	}
	if c := r.Checkpoints; c.InARow > 0 && r.State == runners.Running {
		first.Text = "Its results become visible with the next checkpoint."
		return []runners.Link{first, {Kind: runners.CheckpointLink, Name: "The last checkpoint", Stage: -1, Watermark: at, Text: "It failed with " + quoteFirstLine(c.LastFailure) + "."}},
			cmp.Or(t.diagnosticStartTimes[diagnosticKey{runners.CheckpointsFail, ""}], t.now)
	}
	if r.State != runners.Restarting || len(r.Failures) == 0 {
		return nil, since
	}
	f := r.Failures[0]
	first.Text = "It resumes from " + t.describeRestorePoint() + "."
	links = []runners.Link{first, {Kind: runners.RunLink, Name: fmt.Sprint("Restart ", r.Restart.Restarts), Stage: -1, Watermark: at, Text: t.describeNextRestart()}}
	if f.Transform == "" {
		links[1].Text += " It failed with " + quoteFirstLine(f.Error) + "."
		return links, f.At
	}
	return append(links, runners.Link{Kind: runners.TransformLink, Name: f.Transform, Stage: t.stageOf(f.Transform), Watermark: at, Text: fmt.Sprintf("It failed at `%s` with %s.", f.Line, quoteFirstLine(f.Error))}), f.At
}

// explainWaitingResults returns the first link of a delayCauseChain, which describes the waiting results of stage s. It
// also reports whether those results depend on a watermark that can stall.
func (t *analysisPass) explainWaitingResults(s *plan.Stage, name string) (l runners.Link, canStall bool) {
	l = runners.Link{Kind: runners.ResultLink, Name: name, Stage: s.ID, Watermark: t.stageWatermarks[s.ID].watermark}
	next := slices.MinFunc(t.Tasks[s.ID], func(a, b TaskSnapshot) int { return cmp.Compare(a.Due, b.Due) })
	inputs := watermarkInputs(s.Head)
	switch {
	case len(inputs) == 0 && next.Due >= model.EndOfGlobalWindow:
		l.Text = "Its results do not wait for the watermark."
		return l, false
	case next.Window.IsZero() && s.Head.Traits.AwaitsWindows: // the window is not known yet: a combine receives its accumulators just before they are due
		l.Kind, l.Name, l.Text = runners.WindowLink, displayName(s.Head)+", the next window", "It fires when the watermark reaches its end."
	case next.Window.IsZero():
		l.Text = "It continues when the watermark advances."
	default:
		l.Kind, l.Name = runners.WindowLink, displayName(s.Head)+", "+t.formatWindow(next.Window)
		l.Text = fmt.Sprintf("It fires when the watermark reaches %s.", t.formatEventTime(next.Due))
	}
	if l.Watermark > model.MinTimestamp {
		l.Text += fmt.Sprintf(" The watermark is at %s.", t.formatEventTime(l.Watermark))
	}
	if len(inputs) == 0 && next.Window.IsZero() { // the stage is a DoFn that waits for its timers
		inputs = s.Head.Inputs
	}
	return l, len(unboundedSources(inputs)) > 0
}

// traceHoldToCause follows the lowest watermark upstream from stage s to the root cause of the delay, and returns the
// path as the links of a delayCauseChain. The links explain the output watermark of s. If the argument named first is true, s
// starts the chain, and they explain its input watermark instead.
func (t *analysisPass) traceHoldToCause(s *plan.Stage, first, stalled bool) []runners.Link {
	if l := t.explainHungTask(s.ID); l != nil && (!first || l.Kind == runners.TaskLink || len(s.Feeds) == 0) {
		return []runners.Link{*l}
	}
	if task := t.Tasks[s.ID][t.taskWithMinOutputWatermark(s.ID)]; stalled && !first && task.Calls.Hold && t.explainMostDownstreamHang() == nil {
		l := runners.Link{Kind: runners.TransformLink, Name: task.Calls.Of.Name, Stage: s.ID, Watermark: task.Out, Text: "An element waits for its call, which has not timed out."}
		if task.Calls.Paced {
			l.Text = "An element waits for the rate limit."
		}
		return []runners.Link{l}
	}
	i := t.taskWithMinOutputWatermark(s.ID)
	task, inputs := t.Tasks[s.ID][i], s.Feeds
	if task.Remote && !first && (len(inputs) == 0 || task.Out < t.outputWatermark(t.slowestInputStage(inputs, true).ID)) {
		return []runners.Link{{
			Kind: runners.MemberLink, Name: displayName(s.Head) + ", " + t.describeTask(i), Stage: s.ID, Watermark: task.Out,
			Text: "This worker does not process that key group. Another worker owns it, or it is being restored.",
		}}
	}
	if s.Head.Class == model.Source {
		return t.explainSourceWatermark(s, stalled)
	}
	link := runners.Link{Kind: runners.TransformLink, Name: s.Head.Name, Stage: s.ID, Watermark: task.Out}
	if s.Head.Traits.LooksUp {
		// If elements are buffered waiting for a side input, follow the side inputs upstream. Otherwise follow only the
		// main input.
		awaitsSideInput := task.Held < model.MaxTimestamp && (first || task.Held < task.In)
		inputs = slices.DeleteFunc(slices.Clone(inputs), func(f plan.StageInput) bool { return (f.Port > 0) != awaitsSideInput })
		if awaitsSideInput {
			link.Text = "Elements wait here for a side input. "
		}
	} else if !first && task.Held < task.In {
		return []runners.Link{t.explainTaskWatermarkHold(s, i)}
	}
	from := t.slowestInputStage(inputs, stalled)
	rest := t.traceHoldToCause(from, false, stalled)
	if first {
		return rest
	}
	link.Text += t.describeInputWatermarks(inputs, from)
	if queued := t.Report.Stages[s.ID].Queued; queued > 0 && t.Report.Stages[s.ID].Busiest > 0.9 {
		link.Text += fmt.Sprintf(" It is busy, and %s wait for it.", plural.Format(queued, "element"))
	}
	return append([]runners.Link{link}, rest...)
}

// slowestInputStage returns the input stage with the lowest watermark. Unless the watermark has stalled, watermarks
// within a second count as equal, which keeps the chain stable between observations.
func (t *analysisPass) slowestInputStage(inputs []plan.StageInput, stalled bool) *plan.Stage {
	level := time.Second
	if stalled {
		level = 0
	}
	from := inputs[0].From
	for _, f := range inputs[1:] {
		idle, slowestIdle := t.isStageIdle(f.From.ID), t.isStageIdle(from.ID)
		if slowestIdle && !idle || slowestIdle == idle && t.outputWatermark(f.From.ID) < t.outputWatermark(from.ID).Add(-level) {
			from = f.From
		}
	}
	return from
}

// describeInputWatermarks describes the watermarks of a stage's inputs.
func (t *analysisPass) describeInputWatermarks(inputs []plan.StageInput, lowest *plan.Stage) string {
	highest := slices.MaxFunc(inputs, func(a, b plan.StageInput) int {
		return cmp.Compare(t.outputWatermark(a.From.ID), t.outputWatermark(b.From.ID))
	}).From
	if t.outputWatermark(highest.ID).Sub(t.outputWatermark(lowest.ID)) <= time.Second {
		return "It forwards the watermark of its input."
	}
	return fmt.Sprintf("%s has reached %s, but %s only %s.", displayName(highest.Head), t.formatEventTime(t.outputWatermark(highest.ID)), displayName(lowest.Head), t.formatEventTime(t.outputWatermark(lowest.ID)))
}

// explainTaskWatermarkHold returns the delayCauseChain link that describes the timer or pane responsible for a task's watermark hold.
func (t *analysisPass) explainTaskWatermarkHold(s *plan.Stage, task int) runners.Link {
	at := [2]int{s.ID, task}
	h, cached := t.holdCauseByTask[at]
	if !cached {
		h = t.Holder(s.ID, task)
		t.holdCauseByTask[at] = h
	}
	l := runners.Link{Kind: runners.PaneLink, Name: s.Head.Name, Stage: s.ID, Watermark: t.Tasks[s.ID][task].Held}
	keyClause, holdTime := "", t.formatEventTime(l.Watermark)
	if h.Key != "" {
		keyClause = fmt.Sprintf(" of the key %s, in key group %d,", quoteFirstLine(h.Key), h.KeyGroup)
	}
	switch {
	case h.Kind == engine.HoldByTimer && h.Timer != "":
		condition := "when the watermark reaches"
		if h.ByClock {
			condition = "when the clock reaches"
		}
		l.Kind, l.Name = runners.TimerLink, displayName(s.Head)+", "+h.Timer
		l.Text = fmt.Sprintf("The timer%s will emit with the timestamp %s. It fires %s %s.", keyClause, holdTime, condition, t.formatEventTime(h.Due))
	case h.Kind == engine.HoldByTimer:
		l.Kind, l.Text = runners.TimerLink, fmt.Sprintf("A timer will emit with the timestamp %s.", holdTime)
	case h.Key != "":
		l.Text = fmt.Sprintf("The window%s %s, holds the watermark at %s until its pane is emitted.", keyClause, t.formatWindow(h.Window), holdTime)
	default:
		l.Text = fmt.Sprintf("It holds the watermark at %s, for a pending result.", holdTime)
	}
	return l
}

// explainSourceWatermark explains why the watermark of source stage s does not advance, as the final links of a delayCauseChain.
func (t *analysisPass) explainSourceWatermark(s *plan.Stage, stalled bool) (links []runners.Link) {
	src := t.Report.Sources[slices.IndexFunc(t.Report.Sources, func(x runners.SourceReport) bool { return x.Name == s.Head.Name })]
	l := runners.Link{Kind: runners.SourceLink, Name: src.Name, Stage: s.ID, Watermark: t.outputWatermark(s.ID)}
	if cause := t.explainMostDownstreamHang(); cause != nil && (stalled || t.Report.Stages[s.ID].Blocked > 0) {
		l.Text = "It cannot read while another stage is stalled."
		return []runners.Link{l, *cause}
	}
	if t.Report.Member != nil {
		defer func() { links[0].Text += " This counts only the splits of this worker." }()
	}
	active := slices.DeleteFunc(slices.Clone(src.Splits), func(x runners.SplitReport) bool { return x.Idle })
	if len(active) == 0 {
		l.Text = "It has no split to read."
		if len(src.Splits) > 0 {
			l.Text = "All its splits are idle. The watermark waits for the next element."
		}
		return []runners.Link{l}
	}
	slices.SortFunc(active, func(a, b runners.SplitReport) int { return strings.Compare(a.ID, b.ID) })
	byMark := func(a, b runners.SplitReport) int { return cmp.Compare(a.Watermark, b.Watermark) }
	last, leader := slices.MinFunc(active, byMark), slices.MaxFunc(active, byMark)
	switch {
	case l.Watermark < last.Watermark && src.Waiting > 0:
		l.Text = fmt.Sprintf("No task has started %s yet, which may have earlier elements.", plural.Format(src.Waiting, "split"))
		return []runners.Link{l}
	case len(active) == 1:
		l.Text = "It has one split that is not idle."
		if len(src.Splits) == 1 {
			l.Text = "It has one split."
		}
		return []runners.Link{l, t.explainSplitWatermark(s, last)}
	case !stalled && !last.Silent && leader.Watermark.Sub(last.Watermark) <= 2*time.Second:
		l.Text = fmt.Sprintf("Its %d splits have similar watermarks.", len(active))
		return []runners.Link{l}
	}
	l.Text = fmt.Sprintf("The most advanced of its %d splits is at %s.", len(active), t.formatEventTime(leader.Watermark))
	return []runners.Link{l, t.explainSplitWatermark(s, last)}
}

func (t *analysisPass) explainSplitWatermark(s *plan.Stage, x runners.SplitReport) runners.Link {
	l := runners.Link{Kind: runners.SplitLink, Name: x.ID, Stage: s.ID, Watermark: x.Watermark}
	left := x.Total - x.Done
	switch {
	case x.Silent:
		l.Text = fmt.Sprintf("It has sent nothing since %s, and nothing is left to read.", t.formatClockTime(x.Last))
	case x.Watermark == model.MinTimestamp && x.Elements > 0:
		l.Text = "It has sent elements, but no watermark."
	case left > 0 && t.now.Sub(x.Last) >= stallThreshold:
		l.Text = fmt.Sprintf("It has sent nothing since %s, though %d of %d are left to read.", t.formatClockTime(x.Last), left, x.Total)
	case t.now.Sub(t.watermarkStalledSince(s.ID)) >= stallThreshold && t.now.Sub(x.Last) < stallThreshold:
		l.Text = fmt.Sprintf("It sends elements, but their event times do not advance its watermark beyond %s.", t.formatEventTime(x.Watermark))
	case left > 0:
		l.Text = fmt.Sprintf("It is being read: %d of %d are left.", left, x.Total)
	default:
		l.Text = "Its elements are read as they arrive."
	}
	return l
}

// explainHungTask returns a delayCauseChain link that describes a hung task or async call in the given stage, or nil if
// there is none.
func (t *analysisPass) explainHungTask(stage int) *runners.Link {
	for i, task := range t.Tasks[stage] {
		if task.InStep >= hangThreshold {
			return &runners.Link{
				Kind: runners.TaskLink, Name: displayName(t.plan.Stages[stage].Head) + ", " + t.describeTask(i), Stage: stage, Watermark: task.Out,
				Text: fmt.Sprintf("It has been in one scheduling step since %s.", t.formatClockTime(t.now.Add(-task.InStep))),
			}
		}
	}
	if c := t.Report.Stages[stage].Calls; c != nil && !t.limitsOfOldestCall(stage).Paced && c.Oldest >= max(hangThreshold, t.limitsOfOldestCall(stage).Timeout) {
		return &runners.Link{
			Kind: runners.CallLink, Name: c.Name, Stage: stage, Watermark: t.outputWatermark(stage),
			Text: fmt.Sprintf("Its oldest call has had no response since %s.", t.formatClockTime(t.now.Add(-c.Oldest))),
		}
	}
	return nil
}

func (t *analysisPass) describeTask(i int) string {
	if t.Report.Member != nil {
		return fmt.Sprint("key group ", i)
	}
	return fmt.Sprint("task ", i)
}

// explainMostDownstreamHang returns a delayCauseChain link that describes the most downstream hung task or async call, or nil if
// there is none. Upstream tasks may appear hung only because of the backpressure that it causes.
func (t *analysisPass) explainMostDownstreamHang() *runners.Link {
	for stage := len(t.Tasks) - 1; stage >= 0; stage-- {
		if l := t.explainHungTask(stage); l != nil {
			return l
		}
	}
	return nil
}

// isStageIdle reports whether a stage is unfinished but idle, and so does not hold back downstream watermarks.
func (t *analysisPass) isStageIdle(stage int) bool {
	tasks := t.Tasks[stage]
	return slices.ContainsFunc(tasks, func(x TaskSnapshot) bool { return x.Idle }) &&
		!slices.ContainsFunc(tasks, func(x TaskSnapshot) bool { return !x.Idle && x.Out < model.MaxTimestamp })
}

// taskWithMinOutputWatermark returns the task that determines a stage's output watermark: the lowest active task, or the highest
// if all are idle.
func (t *analysisPass) taskWithMinOutputWatermark(stage int) int {
	tasks, idle, best := t.Tasks[stage], t.isStageIdle(stage), -1
	for i, x := range tasks {
		if x.Idle == idle && (best < 0 || x.Out == tasks[best].Out && tasks[best].Remote || idle && x.Out > tasks[best].Out || !idle && x.Out < tasks[best].Out) {
			best = i
		}
	}
	return best
}

func (t *analysisPass) outputWatermark(stage int) model.Timestamp {
	return t.Tasks[stage][t.taskWithMinOutputWatermark(stage)].Out
}

func (t *analysisPass) taskWithMinInputWatermark(stage int) (lowest int) {
	for i, x := range t.Tasks[stage] {
		if x.In < t.Tasks[stage][lowest].In {
			lowest = i
		}
	}
	return lowest
}
