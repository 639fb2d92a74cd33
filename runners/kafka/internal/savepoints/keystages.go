package savepoints

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/runners"
)

// Workers commit without barriers, so a database sink needs a stage that stores the rows of each key. The direct runner may
// have run without that stage. This file fills it from the tables that feed it.
//
// Invariant: only the scratch copy of the checkpoint changes. No source or sink runs.

// fillMemoryBytes is the memory budget of a stage while it is filled.
const fillMemoryBytes = 4 << 20

// fillKeyStages adds the state of the stages that the checkpoint lacks.
func (p *importSource) fillKeyStages(ctx context.Context, u *compat.Upgrade) error {
	from := rebuild.Source{
		Context: ctx, Plan: p.plan, State: scratchState{p.store}, Cells: p.restore.Cells, Totals: u.SavedTotals(),
		Progress: func(runners.RebuildReport) error { return context.Cause(ctx) },
	}
	for _, in := range u.Inputs {
		if !u.Work(in).FillsKeyStage {
			continue
		}
		state := backend.NewStore(p.cellID, backend.DefaultKeyGroups, 0, 1)
		state.EnableSpilling(&backend.SpillConfig{Store: from.State, Bytes: fillMemoryBytes})
		if err := rebuild.FillKeyStage(from, in, state); err != nil {
			return fmt.Errorf("filling %s with the rows of its sink: %w", in.Node.Name, err)
		}
		state.Schemas(func(id uint32, schemas []string) {
			i := slices.IndexFunc(p.restore.Cells, func(c checkpoint.Cell) bool { return c.ID == id })
			p.restore.Cells[i].Schemas = schemas
		})
	}
	return nil
}

// scratchState implements [backend.SpillStore].
type scratchState struct{ *checkpoint.Store }

func (s scratchState) Write(c *backend.Changes) error { return s.Store.Write(c) }

// cellID returns the ID of a state, which it adds to the restored ones if necessary.
func (p *importSource) cellID(name string) uint32 {
	if i := slices.IndexFunc(p.restore.Cells, func(c checkpoint.Cell) bool { return c.Name == name }); i >= 0 {
		return p.restore.Cells[i].ID
	}

	// The store still has the entries of the states that are not restored.
	var highest uint32
	for _, c := range slices.Concat(p.store.Recovered().Cells, p.restore.Cells) {
		highest = max(highest, c.ID)
	}
	p.restore.Cells = append(slices.Clip(p.restore.Cells), checkpoint.Cell{ID: highest + 1, Name: name})
	return highest + 1
}
