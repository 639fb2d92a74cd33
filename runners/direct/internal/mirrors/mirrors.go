// Package mirrors compares mirrors with their destinations. A comparison runs between the commit of one checkpoint and the
// start of the next, because only then does a ledger hold exactly the rows that its sink has committed.
//
// Invariant: checkpoints mark a destination as unverified until a comparison finds no difference. A difference that the
// job cannot remove stops the job, and so stops each later start until the user applies a remedy.
package mirrors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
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
	// IsOffline is set if the job upgrades the state of the Kafka runner, and so never completes a comparison.
	IsOffline bool
	// Quarantines is set if sinks may quarantine rows, which their destinations then lack.
	Quarantines bool
	Host        env.Host
	Log         *slog.Logger

	// CheckEmptyOnce calls check, unless it has passed for the sink in an attempt that began at the same checkpoint. Such
	// an attempt may have written to the destination.
	CheckEmptyOnce func(sink *model.Node, check func() error) error
	// Call runs a comparison with a time limit, and cancels it once IsStopping holds.
	Call       func(func(context.Context) error) error
	IsStopping func() bool
	// Report receives each mirror whose differences from its destination may be right.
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
	// failures counts the failed comparisons, except for outages.
	failures int
	// hadCollision is set once a comparison has found different rows with one stored key.
	hadCollision bool
	// overdueAt is the time of the next warning that the input has not loaded.
	overdueAt time.Time
}

// comparisonRetryDelay is the pause after an outage, and the time for which rows may share a key. Checkpoints proceed meanwhile.
const comparisonRetryDelay = time.Minute

// maxFailures is the number of failed comparisons that stops the job. A deadlock or a lock timeout rarely repeats.
const maxFailures = 3

// loadWarningInterval is the time between warnings that a comparison is still waiting for its input.
const loadWarningInterval = 10 * time.Minute

// Select decides which mirrors to compare. It fails if a destination needs a comparison that is impossible. It must be
// called after the output of the restored checkpoint is committed, and before the attempt writes to a sink.
func (c *Comparer) Select() error {
	var errs []error
	for _, in := range c.Upgrade.Inputs {
		if destination := mirror.Of(in.Node); destination != nil {
			errs = append(errs, c.selectMirror(in, destination))
		}
	}
	return errors.Join(errs...)
}

func (c *Comparer) selectMirror(in *describe.Input, destination *mirror.Destination) (err error) {
	if !in.IsFromTable() {
		if destination.Ownership == mirror.Exclusive && c.Upgrade.Work(in).Comparison.IsNew { // the user expects deletions
			return c.checkEmpty(in.Node, "its input is append-only, and the job does not keep those rows")
		}
		return nil
	}
	m := &mirrorState{input: in, destination: destination, record: compat.DescribeDestination(destination)}
	m.pending, err = c.shouldCompare(m)
	m.record.Unverified = m.pending
	m.record.Restored = m.pending && c.mayPredateDestination(in)
	m.overdueAt = c.Host.Now().Add(loadWarningInterval)
	c.mirrors = append(c.mirrors, m)
	return err
}

// shouldCompare reports whether a mirror needs a comparison, and can have one.
func (c *Comparer) shouldCompare(m *mirrorState) (bool, error) {
	comparison := c.Upgrade.Work(m.input).Comparison
	if m.destination.Ownership == mirror.Shared || !c.IsRestored && !comparison.IsNeeded {
		return false, nil
	}
	if reason := c.whyNotComparable(m); reason != "" {
		return false, c.checkWithoutComparison(m, reason)
	}
	if !comparison.IsNew {
		return true, nil
	}

	// Opening the sink reports an unreachable destination.
	hasRows, err := m.destination.HasRows(c.Context)
	return hasRows || err != nil, nil
}

// checkWithoutComparison returns an error if a destination may have rows that the mirror has never accounted for. The
// rows that it has written itself need no comparison, because corrections and replays delete them by key.
func (c *Comparer) checkWithoutComparison(m *mirrorState, reason string) error {
	n := m.input.Node
	comparison := c.Upgrade.Work(m.input).Comparison
	saved := comparison.Saved
	switch {
	case comparison.IsNew:
		return c.checkEmpty(n, reason)
	case saved == nil:
	case c.IsRestored || saved.Restored:
		c.Log.Warn("a mirror's destination may have rows from after the restored checkpoint, and is not compared with the result",
			"sink", n.Name, "destination", m.destination.Location, "why", reason, "at", n.Site.String(),
			"to do", "nothing, if the sources deliver the same input again; otherwise empty the destination, and start with new state")
	case saved.Unverified || m.record.Exclusive && !saved.Exclusive:
		return mirror.Errorf(n, "%s is due for a comparison with the result, but %s; undo the last edit; or empty it, and start with new state; or, to keep its rows, %s",
			m.destination.Location, reason, m.destination.SharedAdvice())
	}
	return nil
}

func (c *Comparer) checkEmpty(n *model.Node, reason string) error {
	return c.CheckEmptyOnce(n, func() error { return mirror.CheckEmpty(c.Context, n, reason) })
}

// PendingTaps returns the taps whose ledgers the comparisons need.
func (c *Comparer) PendingTaps() (taps []*engine.Tap) {
	for _, m := range c.mirrors {
		if m.pending {
			taps = append(taps, m.input.Taps...)
		}
	}
	return taps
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
	if c.IsOffline && c.Upgrade.Work(m.input).Comparison.IsNew {
		return "the Kafka runner does not read destinations"
	}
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
		c.followDoubt(m)
		manifest.Transforms[m.input.Node.ID].Destination = new(m.record)
	}
}

// MarkInputCutShort records that the input may end before it is loaded, as in a drain. A comparison then deletes nothing.
func (c *Comparer) MarkInputCutShort() {
	for _, m := range c.mirrors {
		m.record.Restored = m.pending
	}
}

// An Occasion describes the job at a checkpoint.
type Occasion struct {
	IsDraining bool
	// DefersSinks is set if the next attempt corrects some sinks.
	DefersSinks bool
	// IsAwaited is set for a stop or a savepoint.
	IsAwaited bool
}

// MarkLoaded determines which mirrors may be compared after checkpoint x.
func (c *Comparer) MarkLoaded(x *scheduler.PendingCheckpoint, o Occasion) {
	switch {
	case o.IsDraining:
		c.setLoaded(false)
	case o.DefersSinks: // their ledgers are outdated
		c.setLoaded(false)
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

// CompareDue runs the comparisons that are due while the job runs. The sinks must have committed the latest checkpoint.
func (c *Comparer) CompareDue() error {
	var due []*mirrorState
	for _, m := range c.mirrors {
		c.followDoubt(m)
		switch {
		case !m.pending:
		case m.loaded && !c.Host.Now().Before(m.retryAt):
			due = append(due, m)
		case !m.loaded && c.Host.Now().After(m.overdueAt):
			m.overdueAt = c.Host.Now().Add(loadWarningInterval)
			c.Log.Warn("a mirror's destination is not compared with the result yet, because the input has not loaded",
				"sink", m.input.Node.Name, "destination", m.destination.Location,
				"to do", "nothing, if the job is catching up; correct any file that cannot be read; a source that never waits must report Progress.Total or implement source.CaughtUp")
		}
	}
	return c.compareAll(due, false)
}

// followDoubt requests a comparison if the sink may have overwritten a row. Only the result shows whether it has both keys.
func (c *Comparer) followDoubt(m *mirrorState) {
	to := m.destination
	if to.Ownership == mirror.Shared || to.TakeDoubt == nil || !to.TakeDoubt() {
		return
	}
	if describe.RetainsRows(c.Plan.Pipeline) && c.whyNotComparable(m) == "" {
		m.pending = true
		m.record.Unverified = true
	}
}

// CompareAtEnd runs all pending comparisons. The sinks must have committed the job's final output.
func (c *Comparer) CompareAtEnd() error {
	due := slices.DeleteFunc(slices.Clone(c.mirrors), func(m *mirrorState) bool { return !m.pending })
	return c.compareAll(due, true)
}

// CompleteFinished runs the comparisons that were pending at the final checkpoint of the restored job.
func (c *Comparer) CompleteFinished() error {
	for _, in := range c.Upgrade.Inputs {
		destination := mirror.Of(in.Node)
		work := c.Upgrade.Work(in)
		saved := work.Comparison.Saved
		if destination == nil || destination.Ownership == mirror.Shared || saved == nil || !saved.Unverified {
			continue
		}

		// A finished job corrects no sink, so the ledger of an edited one does not describe its destination.
		if work.Comparison.IsNew || work.Saved == nil || slices.Contains(c.Upgrade.Corrected, in) {
			return mirror.Errorf(in.Node, "the job has finished without a successful comparison of %s with the result, and the program has changed since; "+
				"undo all edits except that of the ownership, or start with a new state directory", saved.Location)
		}
		if err := c.selectMirror(in, destination); err != nil {
			return err
		}
	}
	return c.CompareAtEnd()
}

// compareAll compares the mirrors, and returns the errors that stop the job.
func (c *Comparer) compareAll(due []*mirrorState, isFinal bool) error {
	var errs []error
	failures := map[*mirrorState]error{}

	// A foreign key blocks the deletion of stale parents until their stale children are gone. Children usually come later.
	for before := 0; len(due) != before; {
		before = len(due)
		for _, m := range slices.Backward(due) {
			result, err := c.readDifferences(m)
			failures[m] = err
			if err == nil {
				errs = append(errs, c.judge(m, result, isFinal))
			}
		}
		due = slices.DeleteFunc(due, func(m *mirrorState) bool { return failures[m] == nil })
	}
	for _, m := range due {
		errs = append(errs, c.handleFailure(m, failures[m], isFinal))
	}
	return errors.Join(errs...)
}

// handleFailure returns the error for a failed comparison, or nil if a later checkpoint or start repeats the comparison.
func (c *Comparer) handleFailure(m *mirrorState, failure error, isFinal bool) error {
	n := m.input.Node
	isOutage := outage.Is(failure) && !errors.Is(failure, context.DeadlineExceeded) // a slow comparison would stay slow
	switch {
	case !isFinal && (c.IsStopping() || c.Context.Err() != nil):
		return nil
	case isOutage:
		m.retryAt = c.Host.Now().Add(comparisonRetryDelay)
	default:
		m.failures++
	}
	if !isFinal && m.failures < maxFailures {
		c.Log.Warn("comparing a mirror with its destination failed, and will be repeated", "sink", n.Name, "destination", m.destination.Location, "failure", failure)
		return nil
	}

	// A job with a state directory restarts after a final checkpoint only to repeat the comparison.
	err := fmt.Errorf("comparing %s with the result: %w; correct the cause and start again or, to keep any rows that the result lacks, %s",
		m.destination.Location, failure, m.destination.SharedAdvice())
	if isFinal && isOutage {
		return fmt.Errorf("%v: %s: %w", n.Site, n.Name, err)
	}
	return mirror.Errorf(n, "%w", err)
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

// readDifferences runs a comparison, which deletes the surplus rows if that is safe. A request to stop the job cancels it.
func (c *Comparer) readDifferences(m *mirrorState) (result rebuild.Comparison, err error) {
	deletes := m.record.Exclusive && !m.record.Restored && c.findOtherWriter(m) == ""
	err = c.Call(func(ctx context.Context) error {
		reader, err := m.destination.Open(ctx)
		if err != nil {
			return err
		}
		defer reader.Close()
		result, err = c.Records.Compare(ctx, m.input, reader, deletes)
		return err
	})
	if result.Deleted > 0 {
		c.Log.Info("deleted the rows of a mirror's destination that the result lacks",
			"sink", m.input.Node.Name, "destination", m.destination.Location, "rows", result.Deleted, "example", result.Example)
	}
	return result, err
}
