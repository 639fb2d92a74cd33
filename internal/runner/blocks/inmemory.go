package blocks

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/state/backend"
)

// A runner without checkpoints never replays a log, so a task may keep its state only in memory. Its first log entry
// marks the state as unsaved, so that the log is not mistaken for complete state.

// OpenInMemory creates a task with in-memory state for a key group that has no log.
func (j *Job) OpenInMemory(ctx context.Context, stage, group int) (*Task, error) {
	s := j.Plan.Stages[stage]
	t := &Task{job: j, loggedTimes: initialTaskTimes, pendingHeader: j.unsavedHeader(stage)}
	if err := t.buildEngineTask(j.taskConfig(ctx, s, group, nil)); err != nil {
		return nil, err
	}
	if err := t.task.Begin(); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (j *Job) unsavedHeader(stage int) []byte {
	s := j.Plan.Stages[stage]
	identity := logIdentity{Groups: j.Groups, Stage: s.Head.Name, Kind: s.Head.Kind, Unsaved: true}
	return appendIdentity(nil, identity.encode(), nil)
}

// UnsavedLog returns the log for a task whose state is only in a local table.
func (j *Job) UnsavedLog(stage int) []byte {
	return newLogEntry(initialTaskTimes, j.unsavedHeader(stage), &backend.Changes{})
}

// inMemoryLogHeader returns the header entry of an in-memory task on the first call, and nil afterwards.
func (t *Task) inMemoryLogHeader(now TaskTimes) []byte {
	if t.pendingHeader == nil {
		return nil
	}
	log := newLogEntry(now, t.pendingHeader, &backend.Changes{})
	t.pendingHeader = nil
	return log
}

// errStateNotPersisted is returned for an attempt to restore a task whose state was only in memory.
var errStateNotPersisted = errors.New("the job was started without checkpoints because its input is bounded, so its state was only in a worker's memory and is lost; restart the job from scratch. To enable checkpoints and savepoints, set the pipeline option checkpointing_interval, in milliseconds (-engine-option checkpointing_interval=10000)")
