package blocks

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
)

// This file passes the saved rows of a table through the stateless transforms of the table's stage. A runner compares the
// resulting digests with those of the running task to detect changed functions.

// A SavedTask is the saved state of one key group of a stage.
type SavedTask struct {
	stage *plan.Stage
	group int
	state savedState
}

// ReadSavedTask reads a task's state from its log, which may be empty. If table is not nil, it replaces the log.
func ReadSavedTask(s *plan.Stage, group int, log [][]byte, table TableReader) (*SavedTask, error) {
	if table != nil {
		state, err := readTableHeader(table)
		if err != nil {
			return nil, stateReadError(s, err)
		}
		return &SavedTask{s, group, state}, nil
	}
	replayed, err := replayLog(log...)
	if err != nil {
		return nil, stateReadError(s, err)
	}
	return &SavedTask{s, group, savedState{identity: replayed.savedIdentity, times: replayed.times, iterate: replayed.iterate}}, nil
}

// HasReleasedRows reports whether the task's table has discarded its rows, because its input has ended.
func (t *SavedTask) HasReleasedRows() bool {
	return t.state.times.Watermark >= model.EndOfGlobalWindow && !engine.KeepsRowsAtEnd(t.stage.Head, false)
}

// A Replay is the result of [Job.Replay].
type Replay struct {
	engine.Replayed
	Digests map[*engine.Tap]engine.Digest
}

// Replay emits the rows of a saved table on the given edges, and returns the digests of the taps. It changes no state.
// The ledger withholds the quarantined rows.
func (j *Job) Replay(ctx context.Context, from *SavedTask, edges map[model.Consumer]bool, taps []*engine.Tap, ledger engine.QuarantineLedger) (r Replay, err error) {
	store := backend.NewStore(cellID, j.Groups, from.group, j.Groups)
	store.EnableSpilling(&backend.SpillConfig{Store: readOnlyState{from.state}, Bytes: math.MaxInt64 / 4})
	if from.state.identity != nil {
		store.EnableSchemaMigration(from.state.identity.savedSchemas)
	}

	config := j.taskConfig(ctx, from.stage, from.group, store)
	config.Subgraph = &engine.Subgraph{Edges: edges}
	config.Taps = taps
	config.Ledger = ledger
	config.PoisonFilter = nil
	config.DescribeRejection = nil
	config.TracksInitialLoad = false
	task, err := engine.NewTask(config)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, task.Close()) }()
	if err := task.Begin(); err != nil {
		return r, err
	}

	r.Replayed, err = task.Replayer().Replay(from.group, from.group+1, func(int64) error { return context.Cause(ctx) })
	if err != nil {
		return r, err
	}

	// Results of a migrated type differ from the retained ones without any change to the function.
	if slices.ContainsFunc(store.Upgrades(), func(u schema.Upgrade) bool { return len(u.Changes) > 0 }) {
		r.Outdated = false
	}

	// The barrier flushes the transforms that work in batches.
	if err := task.InjectBarrier(1); err != nil {
		return r, err
	}
	r.Digests = map[*engine.Tap]engine.Digest{}
	for _, change := range task.Snapshot().Taps {
		digest := r.Digests[change.Tap]
		digest.Add(change.Digest)
		r.Digests[change.Tap] = digest
	}
	return r, nil
}

// readOnlyState is a [backend.SpillStore] that reads saved state.
type readOnlyState struct{ savedState }

func (s readOnlyState) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	var failure error
	return func(yield func(key, value []byte) bool) {
		entries := s.iterate(start, end)
		defer func() { failure = entries.Close() }()
		for entries.Next() && yield(entries.Key(), entries.Value()) {
		}
	}, func() error { return failure }
}

func (s readOnlyState) Get(key, dst []byte) (_ []byte, found bool, _ error) {
	entries, failure := s.Scan(key, append(slices.Clip(key), 0))
	for _, value := range entries {
		dst = append(dst, value...)
		found = true
	}
	return dst, found, failure()
}

func (readOnlyState) Write(*backend.Changes) error {
	return errors.New("blocks: a replay cannot change the saved state")
}
