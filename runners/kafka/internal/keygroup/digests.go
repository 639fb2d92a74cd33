package keygroup

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file detects changed functions downstream of tables. A key group keeps a digest of the rows that each of its tables
// has sent to each consumer. Another program replays the table through its own functions, and compares the digests.
//
// Invariant: the program that has saved the digests never compares them, so it starts even if its functions read the
// clock.

// tableDigests is an optional value in the changelog. Older versions of Millrace discard it.
type tableDigests struct {
	// Program is the [versions.Version.Program] that has last run the table.
	Program string `json:"program"`
	// Readers omits the consumers whose rows are unknown.
	Readers []readerDigest `json:"readers,omitempty"`
}

// A readerDigest identifies the rows that an input has received from one key group of a table, less their retractions.
type readerDigest struct {
	Name   string `json:"name"`
	Port   int    `json:"port,omitempty"`
	Schema uint32 `json:"schema"`
	Sum    uint64 `json:"sum,string"`
	// KeySum is like Sum for the keys of the rows. Only the input of a sink has it, and earlier releases discard it.
	KeySum *uint64 `json:"keySum,string,omitempty"`
}

func digestsValueName(t *versions.TappedTable) string { return "digests " + t.Stage.Head.Name }

// of returns the digest of a reader, or nil.
func (d *tableDigests) of(r versions.Reader) *readerDigest {
	i := slices.IndexFunc(d.Readers, func(x readerDigest) bool { return x.Name == r.Node.Name && x.Port == r.Port })
	if i < 0 {
		return nil
	}
	return &d.Readers[i]
}

// applyRenames gives the readers the names that they have in p.
func (d *tableDigests) applyRenames(p *model.Pipeline) {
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
	g.digests = map[*versions.TappedTable]*tableDigests{}
	for _, t := range g.plan.Tables {
		digests := new(tableDigests)
		g.digests[t] = digests
		if err := g.changelog.readValue(digestsValueName(t), digests); err != nil {
			return nil, err
		}
		if digests.Program == g.plan.current().Program {
			continue
		}

		digests.applyRenames(g.plan.Plan.Pipeline)
		found, err := g.replaceDigests(t, digests)
		if err != nil {
			return nil, err
		}
		digests.Program = g.plan.current().Program
		findings = append(findings, found...)
	}
	return findings, nil
}

// replaceDigests replays a table, and replaces the digests of another program with the results. It returns the differences.
func (g *Group) replaceDigests(t *versions.TappedTable, digests *tableDigests) (findings []upgrade.Finding, err error) {
	table := t.Stage.Head
	previous := *digests
	digests.Readers = nil
	report := func(r versions.Reader, reason upgrade.Reason) {
		findings = append(findings, upgrade.Finding{Consumer: r.Node.Name, Reason: reason, Origin: table.Name})
	}

	saved, err := g.savedTask(t)
	if err != nil {
		return nil, err
	}
	if saved.HasReleasedRows() {
		for _, r := range t.Readers {
			report(r, upgrade.ReleasedRows)
		}
		return findings, nil
	}

	replay, err := g.replay(t, saved)
	if errors.As(err, new(*model.UserError)) && g.host.Context.Err() == nil {
		// The failure proves a change only if the previous program is known to have processed the row.
		for _, r := range t.Readers {
			findings = append(findings, upgrade.Finding{
				Consumer: r.Node.Name, Reason: upgrade.FailsOnStoredRow, Origin: table.Name, Failure: err.Error(), WasProcessed: previous.of(r) != nil,
			})
		}
		return findings, nil
	}
	if err != nil {
		return nil, err
	}
	if replay.Outdated && t.IsDerived && previous.Program != "" {
		findings = append(findings, upgrade.Finding{Consumer: table.Name, Reason: upgrade.OtherResults})
	}

	var repeated *blocks.Replay
	for _, r := range t.Readers {
		now := readerDigest{Name: r.Node.Name, Port: r.Port, Schema: r.Schema, Sum: sumOf(r.Taps, replay.Digests)}
		if r.KeyTaps != nil {
			now.KeySum = new(sumOf(r.KeyTaps, replay.Digests))
		}
		digests.Readers = append(digests.Readers, now)
		before := previous.of(r)
		switch {
		case before == nil && replay.Rows == 0, before != nil && before.Sum == now.Sum:
			continue
		case before == nil:
			report(r, upgrade.NoRecordOfOrigin)
			continue
		case before.Schema != now.Schema:
			report(r, upgrade.OtherRowType)
			continue
		}

		// A function that is not deterministic differs from itself, which proves no change.
		if repeated == nil {
			again, err := g.replay(t, saved)
			if err != nil {
				return nil, err
			}
			repeated = &again
		}
		if sumOf(r.Taps, repeated.Digests) != now.Sum {
			report(r, upgrade.VaryingRows)
		} else {
			report(r, differenceOf(*before, now))
		}
	}
	return findings, nil
}

// differenceOf returns what has changed between two digests with different sums.
func differenceOf(before, now readerDigest) upgrade.Reason {
	switch {
	case now.KeySum == nil:
		return upgrade.OtherRowsOf
	case before.KeySum == nil:
		return upgrade.OtherRowsWithUnknownKeys
	case *before.KeySum == *now.KeySum:
		return upgrade.OtherValuesOf
	}
	return upgrade.OtherRowsOf
}

// savedTask returns the restored state of a table, and leaves that state for the table's task.
func (g *Group) savedTask(t *versions.TappedTable) (*blocks.SavedTask, error) {
	name := (&stage{Stage: t.Stage}).valueName("state")
	log, exists := g.changelog.restoredValues[name]
	if exists && log == nil { // the state is in the local store
		return blocks.ReadSavedTask(t.Stage, g.index, nil, g.host.Table(name))
	}
	return blocks.ReadSavedTask(t.Stage, g.index, log, nil)
}

func (g *Group) replay(t *versions.TappedTable, saved *blocks.SavedTask) (blocks.Replay, error) {
	// The digests lack the failing rows, which are counted already.
	job := *g.plan.Job
	job.OnRowFailure = func(engine.RowFailure) {}
	job.MayWithhold = g.failing.HasRestoredRows
	return job.Replay(g.host.Context, saved, t.Edges, t.Taps, poison.NewReplayLedger(g.restoredTotals))
}

func sumOf(taps []*engine.Tap, digests map[*engine.Tap]engine.Digest) (sum uint64) {
	for _, tap := range taps {
		sum += digests[tap].Sum
	}
	return sum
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
	for t, digests := range g.digests {
		if t.Stage != s.Stage {
			continue
		}
		for _, r := range t.Readers {
			digest := digests.of(r)
			for _, change := range changes {
				switch {
				case digest == nil:
				case slices.Contains(r.Taps, change.Tap):
					digest.Sum += change.Digest.Sum
				case digest.KeySum != nil && slices.Contains(r.KeyTaps, change.Tap):
					*digest.KeySum += change.Digest.Sum
				}
			}
		}
		g.changelog.writeValue(digestsValueName(t), digests)
	}
}
