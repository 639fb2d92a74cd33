package keygroup

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file keeps the records of package digests as optional values in the changelog. Older versions of Millrace discard them.

func digestsValueName(t *digests.Table) string { return "digests " + t.Stage.Head.Name }

// renameReaders gives the readers the names that they have in p.
func renameReaders(d *digests.Record, p *model.Pipeline) {
	var names []string
	for _, r := range d.Readers {
		names = append(names, r.Name)
	}
	current := lineage.CurrentNames(names, p)
	for i, name := range names {
		d.Readers[i].Name = current[name]
	}
}

// CheckFunctions compares the functions of p with those that have produced a key group's saved state. It takes ownership
// of that state's values, and has no effect on the application.
func CheckFunctions(ctx context.Context, p *Plan, index int, saved changelog.RecoveredState) (findings []upgrade.Finding, err error) {
	g := &Group{plan: p, host: Host{Context: ctx}, index: index, changelog: newChangelogState(saved)}
	err = engine.CallWithRecover(func() (err error) {
		if err := errors.Join(g.renameSavedStages(), g.restoreTotals(), g.restoreFailingRows()); err != nil {
			return err
		}
		findings, err = g.restoreDigests()
		return err
	})
	return findings, err
}

// restoreDigests sets g.digests for the current program. It must be called before the tasks take their state.
func (g *Group) restoreDigests() (findings []upgrade.Finding, err error) {
	g.digests = map[*digests.Table]*digests.Record{}
	for _, t := range g.plan.Tables {
		record := new(digests.Record)
		g.digests[t] = record
		if err := g.changelog.readValue(digestsValueName(t), record); err != nil {
			return nil, err
		}
		if record.Program == g.plan.current().Program {
			continue
		}

		renameReaders(record, g.plan.Plan.Pipeline)
		found, err := g.replaceDigests(t, record)
		if err != nil {
			return nil, err
		}
		record.Program = g.plan.current().Program
		findings = append(findings, found...)
	}
	return findings, nil
}

// replaceDigests replays a table, and replaces the digests of another program with the results. It returns the differences.
func (g *Group) replaceDigests(t *digests.Table, record *digests.Record) (findings []upgrade.Finding, err error) {
	saved, err := g.savedTask(t)
	if err != nil {
		return nil, err
	}
	return record.Replace(g.host.Context, t, saved, func() (blocks.Replay, error) { return g.replay(t, saved) })
}

// savedTask returns the restored state of a table, and leaves that state for the table's task.
func (g *Group) savedTask(t *digests.Table) (*blocks.SavedTask, error) {
	name := (&stage{Stage: t.Stage}).valueName("state")
	log, exists := g.changelog.restoredValues[name]
	if exists && log == nil { // the state is in the local store
		return blocks.ReadSavedTask(t.Stage, g.index, nil, g.host.Table(name))
	}
	return blocks.ReadSavedTask(t.Stage, g.index, log, nil)
}

func (g *Group) replay(t *digests.Table, saved *blocks.SavedTask) (blocks.Replay, error) {
	// The digests lack the failing rows, which are counted already.
	job := *g.plan.Job
	job.OnRowFailure = func(engine.RowFailure) {}
	job.MayWithhold = g.failing.HasRestoredRows
	return job.Replay(g.host.Context, saved, t.Edges, t.Taps, poison.NewReplayLedger(g.restoredTotals))
}

// openDigests restores the digests, and makes the tasks of job update them. The worker has checked all key groups before
// it joined, but workers of the previous program may have added rows since then.
func (g *Group) openDigests(job *blocks.Job) error {
	if g.plan.Tables == nil {
		return nil
	}
	findings, err := g.restoreDigests()
	if err != nil {
		return err
	}
	if err := g.plan.Accept(findings); err != nil {
		return MarkPermanent(err)
	}
	job.Taps = map[int][]*engine.Tap{}
	for t := range g.digests {
		job.Taps[t.Stage.ID] = t.Taps
	}
	return nil
}

// saveDigests adds the rows that a stage's last bundle has emitted to the digests, if the stage is a table.
func (g *Group) saveDigests(s *stage, changes []engine.TapChange) {
	for t, record := range g.digests {
		if t.Stage != s.Stage {
			continue
		}
		record.Add(t, changes)
		g.changelog.writeValue(digestsValueName(t), record)
	}
}
