// Package mirrors compares mirrors with their destinations. A comparison runs between the commit of one checkpoint and the
// start of the next, because only then does a ledger hold exactly the rows that its sink has committed.
//
// Invariant: checkpoints mark a destination as unverified until a comparison finds no difference.
package mirrors

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/rebuild"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// A Comparer compares the mirrors of one attempt.
type Comparer struct {
	Context context.Context
	Plan    *plan.Plan
	Sinks   []*model.Node
	Upgrade *compat.Upgrade
	Records *rebuild.Records
	// IsRestored is set if the job has taken no checkpoint since a restore.
	IsRestored bool
	Host       env.Host
	Log        *slog.Logger

	// Call runs a comparison with a time limit, and cancels it once IsStopping holds.
	Call       func(func(context.Context) error) error
	IsStopping func() bool
	// Report receives each mirror that differs from its destination.
	Report func(runners.UnverifiedReport)

	mirrors []*mirrorState
}

// A mirrorState tracks the destination of one mirror during an attempt.
type mirrorState struct {
	input       *describe.Input
	destination *mirror.Destination
	// record is stored in each checkpoint.
	record checkpoint.Destination
	// pending is set until this attempt has completed the comparison.
	pending bool
	// sawInitialLoad is set once a checkpoint has found the input loaded. A task reports that status after the barrier,
	// so only later checkpoints are certain to contain all rows, and loaded is set for those.
	sawInitialLoad, loaded bool
	// retryAt is the earliest time for another comparison after a failure.
	retryAt time.Time
	// overdueAt is the time of the next warning that the input has not loaded.
	overdueAt time.Time
}

// comparisonRetryDelay is the pause after a failed comparison, during which checkpoints proceed.
const comparisonRetryDelay = 10 * time.Minute

// loadWarningInterval is the time between warnings that a comparison is still waiting for its input.
const loadWarningInterval = 10 * time.Minute

// Select decides which mirrors to compare. It must be called after the output of the restored checkpoint
// is committed, and before the attempt writes to a sink.
func (c *Comparer) Select() {
	for _, in := range c.Upgrade.Inputs {
		destination := mirror.Of(in.Node)
		if destination == nil {
			continue
		}
		if !in.IsFromTable() {
			if destination.Ownership == mirror.Exclusive { // the user expects deletions
				mirror.WarnNotCompared(c.Log, in.Node, "its input is append-only, and the job does not keep those rows")
			}
			continue
		}
		m := &mirrorState{input: in, destination: destination, record: compat.DescribeDestination(destination)}
		m.pending = c.shouldCompare(m)
		m.record.Unverified = m.pending
		m.record.Restored = m.pending && c.mayPredateDestination(in)
		m.overdueAt = c.Host.Now().Add(loadWarningInterval)
		c.mirrors = append(c.mirrors, m)
	}
}

// shouldCompare reports whether a mirror needs a comparison. It warns if the comparison is needed but impossible.
func (c *Comparer) shouldCompare(m *mirrorState) bool {
	comparison := c.Upgrade.Work(m.input).Comparison
	isRestored := c.IsRestored
	if m.destination.Ownership == mirror.Shared || !isRestored && !comparison.IsNeeded {
		return false
	}
	isNew := comparison.IsNew
	reason := c.whyNotComparable(m)
	switch {
	case isNew && !m.destination.MayHaveRows(c.Context):
		return false
	case reason == "":
		return true
	case isNew || m.record.Exclusive, isRestored && comparison.Saved != nil:
		mirror.WarnNotCompared(c.Log, m.input.Node, reason)
	}
	return false
}

// mayPredateDestination reports whether a mirror's state comes from a restore, so that its destination may have right
// rows that were written after the restored checkpoint. The sources may deliver those rows later or never, so only an
// explicit -rebuild permits their deletion.
func (c *Comparer) mayPredateDestination(in *describe.Input) bool {
	comparison := c.Upgrade.Work(in).Comparison
	saved := comparison.Saved
	return (c.IsRestored || saved != nil && saved.Restored) && !comparison.WasRequested
}

// whyNotComparable returns the reason why a mirror cannot be compared with its destination, or "".
func (c *Comparer) whyNotComparable(m *mirrorState) string {
	if m.destination.Open == nil {
		return "the sink cannot read the keys of its destination"
	}
	if slices.ContainsFunc(m.input.Taps, func(tap *engine.Tap) bool { return tap.Coder.Type() != m.destination.Row }) {
		return "the rows are converted after they leave their table"
	}
	return explain.Note(c.Upgrade.Work(m.input).Comparison.Obstacle)
}

// Describe adds the destinations to a manifest, whose transforms must be those of the pipeline.
func (c *Comparer) Describe(manifest *checkpoint.Manifest) {
	for _, m := range c.mirrors {
		manifest.Transforms[m.input.Node.ID].Destination = new(m.record)
	}
}

// An Occasion describes the job at a checkpoint.
type Occasion struct {
	IsDraining, IsFinal bool
	// DefersSinks is set if the next attempt corrects some sinks.
	DefersSinks bool
	// IsAwaited is set for a stop or a savepoint.
	IsAwaited bool
}

// MarkLoaded determines which mirrors may be compared after checkpoint x.
func (c *Comparer) MarkLoaded(x *scheduler.PendingCheckpoint, o Occasion) {
	switch {
	case o.IsDraining: // the input may end before it is loaded
		c.setLoaded(false)
	case o.DefersSinks: // their ledgers are outdated
		c.setLoaded(false)
	case o.IsFinal:
		c.setLoaded(true)
	case o.IsAwaited: // a comparison would delay the response
		c.setLoaded(false)
	case describe.RetainsRows(c.Plan.Pipeline): // otherwise all sources are bounded, and the final checkpoint follows
		c.observeLoad(x)
	}
}

// setLoaded overrides whether the latest checkpoint counts as having all rows of the sources.
func (c *Comparer) setLoaded(loaded bool) {
	for _, m := range c.mirrors {
		m.loaded = loaded
	}
}

// observeLoad records for each mirror whether checkpoint x has all rows that its sources initially contained.
func (c *Comparer) observeLoad(x *scheduler.PendingCheckpoint) {
	for _, m := range c.mirrors {
		hasLoaded := c.hasLoaded(x, m)
		m.loaded = m.sawInitialLoad && hasLoaded
		m.sawInitialLoad = hasLoaded
	}
}

// hasLoaded reports whether the initial contents of a mirror's sources had reached its sink at checkpoint x.
func (c *Comparer) hasLoaded(x *scheduler.PendingCheckpoint, m *mirrorState) bool {
	upstream := describe.UpstreamNodes(m.input.Node)
	signalMayBeEarly := false
	hasWaitingElements := false
	for _, s := range c.Plan.Stages {
		if !slices.Contains(upstream, s.Head) {
			continue
		}

		// The size of a bounded source may be an estimate, and only the end of the input is certain to fire all timers.
		mustFinish := describe.HasBoundedInput(s.Head) && (s.Head.Class == model.Source || describe.MayDelayOutput(s.Head))
		signalMayBeEarly = signalMayBeEarly || mustFinish
		for _, t := range x.Stages[s.ID].Tasks {
			if !t.Done && (mustFinish || !t.Loaded || t.Load.IsPresumed || t.Load.MayLackRows) {
				return false
			}
			signalMayBeEarly = signalMayBeEarly || t.Load.WasPresumed
			hasWaitingElements = hasWaitingElements || t.Load.HasWaitingElements
		}
	}

	// A barrier overtakes waiting elements. The signal of the initial load covers only those that preceded it.
	return !signalMayBeEarly || !hasWaitingElements
}

// CompareDue runs the comparisons that are due. The sinks must have committed the latest checkpoint. A failure does
// not fail the job, because a user who may write a table need not be allowed to read all of it.
func (c *Comparer) CompareDue(isFinal bool) {
	var due []*mirrorState
	for _, m := range c.mirrors {
		switch {
		case !m.pending:
		case isFinal && !m.loaded:
			mirror.WarnNotCompared(c.Log, m.input.Node, "the job was drained before the comparison")
		case isFinal || m.loaded && !c.Host.Now().Before(m.retryAt):
			due = append(due, m)
		case !m.loaded && c.Host.Now().After(m.overdueAt):
			m.overdueAt = c.Host.Now().Add(loadWarningInterval)
			c.Log.Warn("a mirror's destination is not compared with the result yet, because the input has not loaded",
				"sink", m.input.Node.Name, "destination", m.destination.Location,
				"to do", "nothing, if the job is catching up; correct any file that cannot be read; a source that never waits must report Progress.Total or implement source.CaughtUp")
		}
	}

	// A foreign key blocks the deletion of stale parents until their stale children are gone. Children usually come later.
	for before := 0; len(due) != before; {
		before = len(due)
		for _, m := range slices.Backward(due) {
			c.compareMirror(m)
		}
		due = slices.DeleteFunc(due, func(m *mirrorState) bool { return !m.pending })
	}
}

// WarnOfInterruption reports the comparisons that a finished job may not have completed.
func (c *Comparer) WarnOfInterruption(final *checkpoint.Manifest) {
	for _, t := range final.Transforms {
		i := slices.IndexFunc(c.Sinks, func(n *model.Node) bool { return n.Name == t.Name && mirror.Of(n) != nil })
		if t.Destination != nil && t.Destination.Unverified && i >= 0 {
			mirror.WarnNotCompared(c.Log, c.Sinks[i], "the job was interrupted after its final checkpoint")
		}
	}
}

// compareMirror compares one mirror, and logs the result.
func (c *Comparer) compareMirror(m *mirrorState) {
	log := c.Log.With("sink", m.input.Node.Name, "destination", m.destination.Location)
	otherWriter := c.findOtherWriter(m)
	result, err := c.readDifferences(m, m.record.Exclusive && !m.record.Restored && otherWriter == "")
	if result.Deleted > 0 {
		log.Info("deleted the rows of a mirror's destination that the result lacks", "rows", result.Deleted, "example", result.Example)
	}
	if err != nil {
		m.retryAt = c.Host.Now().Add(comparisonRetryDelay)
		if !c.IsStopping() && c.Context.Err() == nil {
			log.Warn("comparing a mirror with its destination failed, so the destination may have rows that the result lacks", "failure", err,
				"to do", fmt.Sprintf("correct the cause; the job tries again after %v, and at each start", comparisonRetryDelay))
		}
		return
	}

	// Differences keep the record unverified, so that the next start applies a remedy or repeats the warning.
	m.pending = false
	m.record.Unverified = result.Surplus > 0 || result.Missing > 0
	m.record.Restored = m.record.Restored && m.record.Unverified
	reportDifference := func(kind string) *slog.Logger {
		return warncode.DestinationDiffers.Report(ctxlog.WithLogger(c.Context, log), m.input.Node.Name, kind)
	}
	if result.Missing > 0 {
		reportDifference("missing").Warn("a mirror's destination lacks rows of the result", "rows", result.Missing,
			"to do", fmt.Sprintf("start once with -rebuild %q, which writes all rows again", m.input.Node.Name))
	}
	if result.Surplus > 0 {
		reportDifference("surplus").Warn("a mirror's destination has rows that the result lacks", "rows", result.Surplus, "example", result.Example,
			"to do", surplusRemedy(m, result, otherWriter))
	}
	if !m.record.Unverified {
		log.Info("a mirror's destination has the same keys as the result")
		return
	}
	c.Report(runners.UnverifiedReport{
		Name: m.input.Node.Name,
		Text: fmt.Sprintf("%s has %s that the result lacks, and lacks %s of the result; the log has the remedy",
			m.destination.Location, plural.Format(result.Surplus, "row"), plural.Format(result.Missing, "row")),
	})
}

// surplusRemedy returns the advice for surplus rows that were not deleted.
func surplusRemedy(m *mirrorState, result rebuild.Comparison, otherWriter string) string {
	to := m.destination
	switch {
	case otherWriter != "":
		return fmt.Sprintf("%s also writes to a table of this name, so nothing is deleted; combine the two results in one sink, or set %s", otherWriter, to.DeclareShared)
	case m.record.Restored && m.record.Exclusive:
		return fmt.Sprintf("the rows may have been written after the restored checkpoint, so they are kept; to delete them, start once with -rebuild %q", m.input.Node.Name)
	case !m.record.Exclusive:
		return fmt.Sprintf("if only this job writes to the table, set %s and restart, which deletes the rows; if other writers own them, set %s", to.DeclareExclusive, to.DeclareShared)
	case result.Missing > 0:
		return "restore the missing rows first; nothing is deleted while rows are missing"
	}
	return "the destination ignored their deletion; check its triggers and row-level permissions, and restart"
}

// findOtherWriter returns the name of another sink that may have the same destination as m, or "".
func (c *Comparer) findOtherWriter(m *mirrorState) string {
	for _, n := range c.Sinks {
		if n != m.input.Node && mirror.MayShareTable(n, m.input.Node) {
			return n.Name
		}
	}
	return ""
}

// readDifferences runs a comparison. A request to stop the job cancels it.
func (c *Comparer) readDifferences(m *mirrorState, deletes bool) (result rebuild.Comparison, err error) {
	err = c.Call(func(ctx context.Context) error {
		reader, err := m.destination.Open(ctx)
		if err != nil {
			return err
		}
		defer reader.Close()
		result, err = c.Records.Compare(ctx, m.input, reader, deletes)
		return err
	})
	return result, err
}
