package blocks

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
)

// This file converts the state of a stage to and from the format of a runner with a different number of key groups. To
// convert the state, it creates a task, loads the state into the task and saves it again, without starting the task.

// A Cell describes a state cell as saved by a runner. The cell's storage keys start with ID.
type Cell struct {
	ID      uint32   `json:"id"`
	Name    string   `json:"name"`
	Schemas []string `json:"schemas"`
}

// ImportedState is state saved by another runner.
type ImportedState struct {
	// Groups is the number of key groups of the imported state.
	Groups int
	Cells  []Cell
	// Open iterates over the saved key-value pairs with keys in [start, end).
	Open  func(start, end []byte) backend.Entries
	Times TaskTimes
}

// ImportState returns a state log that contains one key group's share of the imported state. The imported state's
// number of key groups must be a multiple of j.Groups.
func (j *Job) ImportState(stage, group int, from ImportedState) (log []byte, err error) {
	s := j.Plan.Stages[stage]
	store, names, err := j.importIntoStore(s, from, j.Groups, group, j.Groups)
	if err != nil {
		return nil, err
	}
	c := store.Changes()
	return newLogEntry(from.Times, appendIdentity(nil, j.newStateIdentity(s, store, names).encode(), nil), &c), nil
}

// ExportedState is the state of a key group, converted for another runner.
type ExportedState struct {
	Cells   []Cell
	Changes backend.Changes
	Times   TaskTimes
}

// ExportState returns the task's state, converted for a runner with the given number of key groups. That number must be
// at least [Job.Groups]. ExportState must be called directly after Finish.
func (t *Task) ExportState(groups int) (e ExportedState, err error) {
	saved, err := t.currentState()
	if err != nil {
		return e, err
	}
	from := ImportedState{Groups: t.job.Groups, Open: saved.iterate, Times: saved.times}
	for name, schemas := range saved.identity.Cells {
		from.Cells = append(from.Cells, Cell{cellID(name), name, schemas})
	}
	index, n := t.keyGroup, t.job.Groups
	if groups%n != 0 { // this key group's keys do not map to a contiguous range of the target's key groups
		index, n = 0, 1
	}
	store, names, err := t.job.importIntoStore(t.task.Stage(), from, groups, index, n)
	if err != nil {
		return e, err
	}
	store.Schemas(func(id uint32, schemas []string) { e.Cells = append(e.Cells, Cell{id, names[id], schemas}) })
	e.Changes, e.Times = store.Changes(), saved.times
	return e, nil
}

// currentState returns the state as of the last Finish.
func (t *Task) currentState() (savedState, error) {
	if s := t.spill; s != nil {
		header := newLogEntry(t.loggedTimes, t.pendingHeader, &backend.Changes{}) // include the pending logIdentity, which the task may not have logged yet
		if err := errors.Join(ApplyLog(s.finishedBundleLogEntry, s.table), ApplyLog(header, s.table)); err != nil {
			return savedState{}, err
		}
		return readTableHeader(s.table)
	}
	log, err := t.FullSnapshot()
	if err != nil {
		return savedState{}, err
	}
	saved, err := replayLog(log)
	if err != nil {
		return savedState{}, err
	}
	return savedState{identity: saved.savedIdentity, times: saved.times, exists: true, iterate: saved.iterate}, nil
}

// importIntoStore loads one task's share of the imported state into a new store, and takes a snapshot of the store. It
// also returns a map from state cell IDs to names.
func (j *Job) importIntoStore(s *plan.Stage, from ImportedState, groups, index, n int) (store *backend.Store, names map[uint32]string, err error) {
	names, foreign := map[uint32]string{}, map[string]Cell{}
	for _, c := range from.Cells {
		foreign[c.Name] = c
	}
	store = backend.NewStore(func(cell string) uint32 { names[cellID(cell)] = cell; return cellID(cell) }, groups, index, n)
	store.EnableSchemaMigration(func(cell string) []string { return foreign[cell].Schemas })
	store.EnableKeyGroupConversion(from.Groups)
	config := j.taskConfig(context.Background(), s, index, store)
	config.KeyGroups, config.Of = groups, n
	task, err := engine.NewTask(config)
	if err != nil {
		return nil, nil, err
	}
	open := func(start, _ []byte) backend.Entries {
		c, saved := foreign[names[binary.BigEndian.Uint32(start)]]
		if !saved {
			return &logIterator{pos: -1}
		}
		return from.Open(binary.BigEndian.AppendUint32(nil, c.ID), binary.BigEndian.AppendUint32(nil, c.ID+1))
	}
	err = engine.CallWithRecover(func() (err error) { // user types may have their own encoders
		if err := errors.Join(store.Err(), store.Load(open, func() error { return nil })); err != nil {
			return err
		}
		task.Restore(from.Times.Watermark, from.Times.Out, from.Times.Now)
		store.MarkAllDirty()
		store.Freeze()
		for done := false; !done && err == nil; {
			done, err = store.Save(1 << 20)
		}
		return err
	})
	if err = errors.Join(err, task.Close()); err != nil {
		return nil, nil, fmt.Errorf("%v: %s: converting its state: %w", s.Head.Site, s.Head.Name, err)
	}
	return store, names, nil
}
