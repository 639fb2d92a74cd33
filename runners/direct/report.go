package direct

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/reports"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// report adds up the tasks' last snapshots.
func (r *run) report() runners.Report {
	r.sched.mu.Lock()
	defer r.sched.mu.Unlock()
	rep := runners.Report{
		State: runners.Running, Elapsed: r.host.Now().Sub(r.start),
		Checkpoints: r.saves.report(), Restart: r.restarts, Guarantees: r.guarantees,
	}
	counts := map[*model.Node]engine.Counts{}
	watermarks := map[string]model.Timestamp{} // by transform, like sources
	sources := map[string]runners.SourceReport{}
	for _, s := range r.stages {
		for _, t := range s.tasks {
			for _, c := range t.counts {
				sum := counts[c.node]
				sum.Add(c.counts)
				counts[c.node] = sum
			}
		}
		stage := r.sched.stageReport(s)
		rep.Stages = append(rep.Stages, stage)
		watermarks[s.Head.Name] = stage.Watermark
		for to, elements := range s.sent {
			if slices.Contains(r.sched.downstream[s], r.stages[to]) {
				rep.Edges = append(rep.Edges, runners.EdgeReport{From: s.ID, To: to, Elements: elements})
			}
		}
		if s.splits != nil {
			sources[s.Head.Name] = s.sourceReport()
		}
	}
	reports.Add(&rep, r.plan.Pipeline, func(n *model.Node) engine.Counts { return counts[n] })
	for i := range rep.Sources {
		src := &rep.Sources[i]
		read := sources[src.Name]
		read.Name, read.Elements, read.Watermark = src.Name, src.Elements, watermarks[src.Name]
		*src = read
	}
	for i := range rep.Groupings {
		rep.Groupings[i].Watermark = watermarks[rep.Groupings[i].Name]
	}
	return rep
}

// stageReport reports on s.
func (sched *scheduler) stageReport(s *stage) runners.StageReport {
	rep := runners.StageReport{Transforms: s.transforms(), Tasks: len(s.tasks), Busy: s.busy, Watermark: model.MaxTimestamp}
	awaiting, highest := 0, model.MinTimestamp // of tasks that hold no other back
	for _, t := range s.tasks {
		switch {
		case t.finished:
			rep.Ended++
		case t.state == idle && sched.hasWork(t) && sched.blocked(t):
			rep.Blocked++
		}
		rep.Queued += t.mailbox.rows()
		switch {
		case t.counts == nil: // it has not been stepped
			rep.Watermark = model.MinTimestamp
		case t.progress.awaits:
			awaiting++
			highest = max(highest, t.progress.watermark)
		default:
			rep.Watermark = min(rep.Watermark, t.progress.watermark)
		}
	}
	if awaiting == len(s.tasks) {
		rep.Watermark = highest
	}
	return rep
}

// sourceReport reports how far a source's tasks have read.
func (s *stage) sourceReport() (rep runners.SourceReport) {
	for _, t := range s.tasks {
		rep.Done += t.progress.Done
		rep.Total += t.progress.Total
		for _, x := range t.progress.splits {
			rep.Splits = append(rep.Splits, runners.SplitReport{ID: x.ID, Done: x.Done, Total: x.Total, Watermark: x.Watermark, Idle: x.Idle})
		}
	}
	left, waiting := s.splits.left()
	rep.Total += left
	rep.Waiting = waiting
	return rep
}

// stateAfter returns the state of a run that ended with err.
func stateAfter(err error) runners.State {
	switch {
	case err == nil:
		return runners.Finished
	case err == ErrStopped:
		return runners.Stopped
	}
	return runners.Failed
}

// textOf returns err's text, or "" for nil.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// show passes rep to Runner.Progress, if that is set.
func (r *run) show(rep runners.Report) error {
	if r.cfg.Progress == nil {
		return nil
	}
	err := engine.Guarded(func() error { r.cfg.Progress(rep); return nil })
	if err != nil {
		return fmt.Errorf("direct: calling Runner.Progress: %w", err)
	}
	return nil
}

// reportProgress calls Progress from time to time until the returned function is
// called.
func (r *run) reportProgress() (stop func()) {
	if r.cfg.Progress == nil {
		return func() {}
	}
	return every(r.cfg.ProgressEvery, func() {
		if err := r.show(r.report()); err != nil {
			r.sched.fail(err)
		}
	})
}

// every calls f each d until the returned function is called, which waits for f.
func every(d time.Duration, f func()) (stop func()) {
	tick := time.NewTicker(d)
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-tick.C:
				f()
			case <-end:
				return
			}
		}
	}()
	return func() {
		tick.Stop()
		close(end)
		<-ended
	}
}

// report returns the part of the run's report that is about checkpoints.
func (c *checkpoints) report() runners.CheckpointReport {
	if c == nil {
		return runners.CheckpointReport{}
	}
	failed := c.failures()
	r := runners.CheckpointReport{
		Taken: c.taken.Load(), Last: time.Duration(c.last.Load()), Bytes: c.store.Bytes(),
		Failed: failed.all, InARow: failed.inARow, LastFailure: textOf(failed.last), Shipping: c.cfg.ships.status(),
	}
	for _, s := range c.run.stages {
		for _, t := range s.tasks {
			addPaging(&r.Paging, t.paged)
			r.LongestPause = max(r.LongestPause, time.Duration(t.pause.Load()))
			r.LongestAlignment = max(r.LongestAlignment, time.Duration(t.alignment.Load()))
		}
	}
	return r
}
