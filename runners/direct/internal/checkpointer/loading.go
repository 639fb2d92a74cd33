package checkpointer

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file runs the first attempt after an edit that adds or replaces a source, or widens a table:
//
//  1. The upgrade rebuilds the state, but defers the corrections of the sinks that depend on the source.
//  2. The job runs without those sinks, until a checkpoint shows that their sources have loaded.
//  3. The attempt ends with a checkpoint, and the next attempt corrects the sinks from the tables.

// A sourceLoad tracks the sources that an upgrade waits for. The zero value waits for none.
type sourceLoad struct {
	// stages are those upstream of the consumers that wait.
	stages  []*plan.Stage
	delayed delayedOutput
	// endsAttempt is set if another attempt must follow the load.
	endsAttempt   bool
	isComplete    bool
	start, warnAt time.Time
	// adviseAt is the earliest time of the next warning about sources that do not confirm their load.
	adviseAt time.Time
	// drains wait for that attempt.
	drains []controlRequest
}

const (
	minLoadCheckInterval = 10 * time.Millisecond
	loadWarningInterval  = 10 * time.Minute
)

var errSkipsLoad = errors.New("sinks wait for a new source to load, and would lose rows if its backlog were skipped; stop without -drain, or drain without -skip-backlog")

func newSourceLoad(pl *plan.Plan, consumers []*model.Node, now time.Time) sourceLoad {
	l := sourceLoad{start: now, warnAt: now.Add(loadWarningInterval)}
	var upstream []*model.Node
	for _, n := range consumers {
		upstream = append(upstream, describe.UpstreamNodes(n)...)
	}
	for _, s := range pl.Stages {
		if slices.Contains(upstream, s.Head) {
			l.stages = append(l.stages, s)
			l.delayed.add(s)
		}
	}
	return l
}

func (l *sourceLoad) isUnderWay() bool { return l.stages != nil && !l.isComplete }

// needsNextAttempt reports whether the attempt should end now.
func (l *sourceLoad) needsNextAttempt() bool { return l.endsAttempt && l.isComplete }

// checkpointInterval shortens the given interval, so that the end of a short load is noticed soon.
func (l *sourceLoad) checkpointInterval(every time.Duration, now time.Time) time.Duration {
	if !l.endsAttempt {
		return every
	}
	return min(every, max(now.Sub(l.start)/4, minLoadCheckInterval))
}

// observe updates l with checkpoint x.
func (l *sourceLoad) observe(x *scheduler.PendingCheckpoint, c Config) {
	if !l.isUnderWay() {
		return
	}
	now := c.Host.Now()
	var loading, unconfirmed []string
	for _, s := range l.stages {
		parts := x.Stages[s.ID]
		switch {
		case isLoading(s, parts):
			loading = append(loading, s.Head.Name)
		case slices.ContainsFunc(parts.Tasks, func(t *scheduler.TaskSnapshot) bool { return t.Load.IsPresumed }):
			unconfirmed = append(unconfirmed, s.Head.Name)
		}
	}

	// A source without a size that never waits may be busy, or still loading. A correction would delete its unread rows.
	isOverdue := loading == nil && now.Sub(l.start) >= c.Timeout
	awaited := slices.DeleteFunc(slices.Clone(unconfirmed), func(name string) bool { return slices.Contains(c.AllowPartial, name) })

	switch {
	case loading == nil && unconfirmed == nil:
		l.isComplete = !l.endsAttempt || l.delayed.precedes(x, c.Clock.Now())
	case !l.endsAttempt:
	case isOverdue && len(awaited) == 0:
		l.isComplete = true
		c.Log.Warn("correcting the sinks before their sources have confirmed the end of their load, because -allow-partial names those; "+
			"the sinks may lack rows until those are read", "sources", unconfirmed)
	case isOverdue:
		l.advise(awaited, now, c.Log)
	case now.After(l.warnAt):
		l.warnAt = now.Add(loadWarningInterval)
		c.Log.Warn("sinks receive no changes until their sources have loaded", "waits for", slices.Concat(loading, unconfirmed),
			"to do", "nothing, if the job is catching up; otherwise correct the input that a source has reported, or undo the edit")
	}
}

// advise names the remedies for sources that do not confirm their load.
func (l *sourceLoad) advise(sources []string, now time.Time, log *slog.Logger) {
	if now.Before(l.adviseAt) {
		return
	}
	l.adviseAt = now.Add(loadWarningInterval)
	log.Warn("sinks receive no changes until their sources have confirmed the end of their load", "waits for", sources,
		"to do", "nothing, if the job is catching up; a source that never waits must report Progress.Total or implement source.CaughtUp; "+
			"or accept that the sinks lose the unread rows until those are read, and restart with -allow-partial '"+strings.Join(sources, ",")+"'")
}

// isLoading reports whether a stage has output of the initial load that does not precede the barrier.
func isLoading(s *plan.Stage, parts scheduler.StageSnapshot) bool {
	if len(parts.Unread.Splits) > 0 || len(slices.Concat(parts.Unread.Assigned...)) > 0 {
		return true
	}
	isBoundedSource := s.Head.Class == model.Source && describe.HasBoundedInput(s.Head)
	return slices.ContainsFunc(parts.Tasks, func(t *scheduler.TaskSnapshot) bool {
		hasInput := len(t.Splits) > 0 || t.Load.HasWaitingElements
		return !t.Done && (isBoundedSource || t.PartialAdvance != nil || t.Load.MayLackRows || hasInput && !t.Loaded)
	})
}

// beginLoad must be called after the upgrade.
func (d *directorySaver) beginLoad() {
	deferred := d.records.DeferredSinks()
	d.load = newSourceLoad(d.Plan, d.records.AwaitingConsumers(), d.Host.Now())

	// An offline upgrade can take its checkpoint only after the provisional failures are retracted.
	d.load.endsAttempt = deferred != nil || d.IsOffline && d.postponesUpgrade
	if d.load.endsAttempt && d.IsOffline {
		d.Steps.ReadOnlyFrom(d.load.stages)
	}
	for _, n := range deferred {
		d.reportRebuild(&runners.RebuildReport{Phase: "correcting", Name: n.Name})
	}
}

func (d *directorySaver) AwaitsSources() bool { return d.load.endsAttempt }

// endLoad takes the last checkpoint of the attempt, and returns ErrStopped. After a tolerated failure, the attempt continues.
func (d *directorySaver) endLoad(done <-chan struct{}) error {
	before := d.latestManifest
	err := d.takeCheckpoint(checkpointPurpose{stop: true, mayWait: true}, done)
	if err == nil && d.latestManifest != before {
		d.jobState.CorrectsNext = true
		return runners.ErrStopped
	}
	d.inboxes.setRejectMessages(false)
	d.Steps.CancelHalt()
	return d.recordCheckpointResult(err)
}

// endLoadWithInput replaces the final checkpoint if all sources have ended during the load. The next attempt reads no input,
// as after an interrupted drain.
func (d *directorySaver) endLoadWithInput() error {
	d.draining = true
	d.inputEnded = true
	if err := d.persistAndCommit(d.pendingCheckpoint, checkpointPurpose{stop: true}); err != nil {
		return err
	}
	d.jobState.CorrectsNext = true
	return runners.ErrStopped
}
