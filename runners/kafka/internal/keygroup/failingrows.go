package keygroup

import (
	"encoding/json"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/model"
)

// This file saves the rows of a [failingrows.Tracker] in the transaction that withholds them.

// failingValueName names an optional value in the changelog, which is a [failingrows.Saved].
const failingValueName = "failing"

// restoreFailingRows sets g.failing.
func (g *Group) restoreFailingRows() error {
	var saved failingrows.Saved
	if err := g.changelog.readValue(failingValueName, &saved); err != nil {
		return err
	}
	policy := failingrows.Policy{
		Grace:      g.plan.FailingRowGrace,
		AfterGrace: "to continue, correct the row in its source and restart, or edit the query and run millrace upgrade, with -quarantine-after 1 for the old program",
		AfterInput: "edit the query and run millrace upgrade, with -quarantine-after 1 for the old program; or correct the row in its source and use a new -app",
	}
	if g.host.CommitRejected != nil { // the user has requested quarantine
		policy.Quarantine = func(e engine.QuarantinedElement) {
			g.quarantined = append(g.quarantined, e)
			g.dirty = true
			g.commitImmediately = true
		}
	}
	g.failing = failingrows.NewTracker(g.plan.Plan.Pipeline, g.plan.Job, g.index, policy, g.plan.Plan.Stages...)
	g.failing.Restore(saved, g.plan.Log)
	return nil
}

func (g *Group) checkFailingRows() error {
	hasLoaded := func(stage int) bool { return g.stages[stage].task.OutputWatermarkStatus().Loaded }
	return g.failing.Check(g.now, hasLoaded, g.plan.Log)
}

// saveFailingRows adds the failing rows to the commit batch. It returns an error if no retraction can correct the results.
func (g *Group) saveFailingRows() error {
	hasEnded := func(stage int) bool { return g.stages[stage].outputWatermark.hasEnded() }
	if err := g.failing.CheckCommit(hasEnded); err != nil {
		return err
	}
	all := g.failing.Saved()
	if len(all) > 0 || g.changelog.lastLoggedValues[failingValueName] != nil {
		g.changelog.writeValue(failingValueName, all)
	}
	return nil
}

// QuarantineFailingRows quarantines the failing rows in the next commit batch, if quarantine is enabled.
func (g *Group) QuarantineFailingRows() { g.failing.QuarantineAll() }

// ExportFailingRows returns the failing rows for [Snapshot.SetFailingRows], or nil if there are none. A savepoint cannot
// hold them, so it returns an error unless an upgrade recomputes the results of their transforms.
func (g *Group) ExportFailingRows(isRecomputed func(*model.Node) bool) (json.RawMessage, error) {
	if err := g.failing.CheckExport(isRecomputed); err != nil {
		return nil, err
	}
	all := g.failing.Saved()
	if len(all) == 0 {
		return nil, nil
	}
	return mustEncodeJSON(all), nil
}

// SetFailingRows adds a result of [Group.ExportFailingRows] to the initial snapshot of the same key group.
func (s *Snapshot) SetFailingRows(rows json.RawMessage) { s.Values.Set(failingValueName, rows) }
