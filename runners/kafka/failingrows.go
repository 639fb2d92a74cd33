package kafka

import (
	"context"
	"encoding/json"

	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file keeps the quarantined rows that key groups withhold from being lost in a savepoint.
//
// A new program computes the results of those rows during its upgrade, or refuses to start. An upgrade that returns to the
// old program computes nothing, so the key groups get their failing rows back.

// minFailingRowGrace is how long a row may fail, as on the direct runner. The session timeout is added, because the
// retraction may have to come from the key group of a worker that has died.
const minFailingRowGrace = failingrows.MinGrace

// savedFailingRows holds the failing rows of an application during its upgrade.
type savedFailingRows struct {
	// Program identifies the program that fails on the rows.
	Program    string                  `json:"program"`
	ByKeyGroup map[int]json.RawMessage `json:"byKeyGroup"`
}

// quarantineFailingRows commits the quarantine of the rows that still fail when no record is in flight. It reports false if
// the session has ended.
func (s *session) quarantineFailingRows() bool {
	for _, u := range s.ownedGroupWorkers() {
		u.runOnGroupGoroutine(s.ctx, func() { u.group.QuarantineFailingRows() })
	}
	_, ok := s.awaitIdle()
	return ok
}

// exportKeyGroup passes the state of a key group to a savepoint.
func (s *session) exportKeyGroup(u *groupWorker, to keygroup.ExportTarget) error {
	rows, err := u.group.ExportFailingRows(func(n *model.Node) bool { return s.upgrade != nil && isComputedFromTables(n) })
	if err != nil {
		return err
	}
	if rows != nil {
		s.upgrade.progress.Failing.ByKeyGroup[u.index] = rows
	}
	return u.group.Export(to)
}

func (u *upgrade) program(ctx context.Context) string {
	return digests.ProgramOf(u.pipeline, program.Identity(ctx))
}

// withFailingRows marks the context of an offline run if the saved results lack rows on which this program fails.
func (u *upgrade) withFailingRows(ctx context.Context) context.Context {
	if len(u.progress.Failing.ByKeyGroup) == 0 || u.progress.Failing.Program != u.program(ctx) {
		return ctx
	}
	return poison.WithWithheldRows(ctx)
}

// restoreFailingRows completes the initial snapshot of a key group. The receiver may be nil.
func (u *upgrade) restoreFailingRows(group int, snapshot *keygroup.Snapshot) {
	if u == nil || u.progress.Program != u.progress.Failing.Program {
		return
	}
	if rows := u.progress.Failing.ByKeyGroup[group]; rows != nil {
		snapshot.SetFailingRows(rows)
	}
}
