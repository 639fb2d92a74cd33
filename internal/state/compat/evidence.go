package compat

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/source"
)

// This file supplies the evidence for a decision.

// A Replay is the result of replaying the checkpoint's tables through the current code.
type Replay struct {
	Tables  map[*model.Node]engine.Replayed
	Digests map[*engine.Tap]engine.Digest
}

// Classify decides again, given the result of a replay.
func (u *Upgrade) Classify(replay *Replay) {
	tables := map[*upgrade.Node]upgrade.Replayed{}
	for n, rows := range replay.Tables {
		tables[u.job.Nodes[n.ID]] = upgrade.Replayed(rows)
	}
	u.evidence.Replay = &upgrade.Replay{Tables: tables, Digests: u.digestsOf(replay, u.Inputs...)}
	u.decide()
}

// Reconsider decides again, given the doubts about the suspects.
func (u *Upgrade) Reconsider(doubts map[*describe.Input]upgrade.Doubt) {
	u.evidence.Doubts = map[*upgrade.Input]upgrade.Doubt{}
	for in, doubt := range doubts {
		u.evidence.Doubts[u.job.Inputs[in.ID]] = doubt
	}
	u.decide()
}

// FindWaitingElements looks for elements in the dropped buffers of side inputs, and decides again if there are any.
func (u *Upgrade) FindWaitingElements(state backend.SpillStore) error {
	waiting := map[string]bool{}
	for _, cell := range u.manifest.Cells {
		if !slices.Contains(u.Decision.DroppedBuffers, cell.Name) {
			continue
		}
		entries, failure := state.Scan(binary.BigEndian.AppendUint32(nil, cell.ID), binary.BigEndian.AppendUint32(nil, cell.ID+1))
		for range entries {
			waiting[cell.Name] = true
			break
		}
		if err := failure(); err != nil {
			return fmt.Errorf("reading %s: %w", cell.Name, err)
		}
	}
	if len(waiting) > 0 {
		u.evidence.Waiting = waiting
		u.decide()
	}
	return nil
}

// SamplesMatch reports whether a replay of the sampled key group agrees with the checkpoint's record of an input.
func (u *Upgrade) SamplesMatch(in *describe.Input, sample *Replay) bool {
	return upgrade.SamplesMatch(u.job.Inputs[in.ID], u.Work(in).Saved, u.digestsOf(sample, in))
}

func (u *Upgrade) digestsOf(replay *Replay, inputs ...*describe.Input) map[*upgrade.Tap]upgrade.Digest {
	digests := map[*upgrade.Tap]upgrade.Digest{}
	for _, in := range inputs {
		described := slices.Concat(u.job.Inputs[in.ID].Taps, u.job.Inputs[in.ID].Checks)
		for i, tap := range in.TapsAndChecks() {
			if digest, ok := replay.Digests[tap]; ok {
				digests[described[i]] = upgrade.Digest(digest)
			}
		}
	}
	return digests
}

// gatherEvidence asks the coders and the sources whether they can continue what the manifest describes.
func (u *Upgrade) gatherEvidence() error {
	u.evidence.Stages = map[*upgrade.Node]upgrade.StageFit{}
	u.evidence.Resumptions = map[*upgrade.Node]upgrade.Resumption{}
	for _, s := range u.plan.Stages {
		states, err := u.schemaUpgrades(s)
		if err != nil {
			return err
		}
		head := u.job.Nodes[s.Head.ID]
		u.evidence.Stages[head] = upgrade.StageFit{States: describe.States(states)}

		saved := findTransform(u.manifest.Transforms, head.Name)
		if saved != nil && upgrade.DescriptionsDiffer(saved.Description, head.Description) {
			continues, err := canResumeSource(s.Head, saved.Description)
			u.evidence.Resumptions[head] = upgrade.Resumption{Continues: continues, Failure: textOf(err)}
		}
	}

	u.evidence.Rows = map[upgrade.StoredRows]upgrade.RowFit{}
	for _, in := range u.Inputs {
		if saved := findTransform(u.manifest.Transforms, in.Node.Name); saved != nil {
			u.compareRows(in, saved.Tables)
		}
	}
	return nil
}

// compareRows compares each tap of an input with each saved one, because the decision pairs them.
func (u *Upgrade) compareRows(in *describe.Input, saved []checkpoint.TableInput) {
	port := slices.IndexFunc(saved, func(t checkpoint.TableInput) bool { return t.Port == in.Port })
	if port < 0 {
		return
	}
	for _, before := range saved[port].Taps {
		for i, tap := range in.Taps {
			migration, err := RowMigration(tap, before.Schema)
			rows := upgrade.StoredRows{Tap: u.job.Inputs[in.ID].Taps[i], Schema: before.Schema}
			u.evidence.Rows[rows] = upgrade.RowFit{HasEvolved: err == nil && migration != nil && len(migration.Changes()) > 0, Failure: textOf(err)}
		}
	}
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// schemaUpgrades builds a dummy task for a stage to determine how its state schemas would migrate.
func (u *Upgrade) schemaUpgrades(s *plan.Stage) ([]schema.Upgrade, error) {
	d := backend.NewStore(func(string) uint32 { return 0 }, backend.DefaultKeyGroups, 0, 1)
	d.EnableSchemaMigration(u.storedSchemas)
	_, err := engine.NewTask(engine.Config{
		Context: context.Background(), Stage: s, Of: 1, KeyGroups: backend.DefaultKeyGroups, BatchSize: 1, Store: d,
		Pool:  func(*model.Node, int) engine.Pool { return noopBatchPool{} },
		Ready: func() {}, // otherwise asynchronous calls would declare no state
	})
	return d.Upgrades(), err
}

// A noopBatchPool is a batch pool for tasks that never run.
type noopBatchPool struct{}

func (noopBatchPool) Get() any { return nil }

func (noopBatchPool) Put(any) {}

// storedSchemas returns the checkpointed schema history of a state.
func (u *Upgrade) storedSchemas(cell string) []string {
	for _, c := range u.manifest.Cells {
		if c.Name == cell {
			return c.Schemas
		}
	}
	return nil
}

// canResumeSource asks a source whether its saved positions remain valid although the description of its input has
// changed. The previous argument is the description in the checkpoint. An error explains why the positions are
// invalid. The result is false for sources that do not support this check.
func canResumeSource(n *model.Node, previous string) (bool, error) {
	if spec, ok := n.Spec.(interface{ Reads() any }); ok {
		if c, ok := source.As[interface {
			Continues(previous string) (bool, error)
		}](spec.Reads()); ok {
			return c.Continues(previous)
		}
	}
	return false, nil
}

// RowMigration returns the decoder for the rows in a tap's saved ledger, or nil if their schema is unchanged.
func RowMigration(tap *engine.Tap, savedSchema string) (*coder.UntypedMigration, error) {
	if savedSchema == "" || savedSchema == describe.SchemaText(tap) {
		return nil, nil
	}
	var stored coder.Schema
	if err := stored.UnmarshalText([]byte(savedSchema)); err != nil {
		return nil, err
	}
	return tap.Coder.From(&stored)
}
