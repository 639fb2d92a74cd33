package rebuild

import (
	"errors"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// FillKeyStage replays the tables of a new key stage into the given empty store, for a runner that has no other rebuilds.
// It writes the resulting state to from.State. No sink runs.
func FillKeyStage(from Source, in *describe.Input, store *backend.Store) (err error) {
	j := newJob(from)
	j.addEdges(in.Edges)
	j.graph.Rebuilt[in.Node] = true
	for _, origin := range in.Origins {
		if engine.CanReplay(origin) {
			j.addTables([]*model.Node{origin.Producer})
		}
	}

	defer func() { err = errors.Join(err, j.close()) }()
	err = j.build(func(cfg engine.Config) (*engine.Task, error) {
		if cfg.Stage.Head == in.Node {
			cfg.Store = store
		}
		return engine.NewTask(cfg)
	})
	if err != nil {
		return err
	}
	if err := j.begin(); err != nil {
		return err
	}

	for _, table := range j.tables {
		if _, err := j.replay(table, 0, backend.DefaultKeyGroups, runners.RebuildReport{Phase: "rebuilding"}); err != nil {
			return err
		}
	}
	snapshots, err := j.snapshot(1)
	if err != nil {
		return err
	}
	for _, s := range snapshots {
		if s.Changes != nil {
			err = errors.Join(err, from.State.Write(s.Changes))
		}
	}
	return err
}
