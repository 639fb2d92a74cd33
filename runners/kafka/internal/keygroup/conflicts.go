package keygroup

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model/sink"
)

// This file postpones a commit with a row that conflicts with other rows, as by a unique index or a foreign key.
//
// Key groups have no common commit point, so the change that resolves the conflict may be anywhere in the application. The
// key group keeps running, and repeats the commit together with the sink's later output.
//
// Invariant: such a row is never quarantined, because no waiting time proves that it is wrong.

type postponedCommit struct{ retryAt, failAt time.Time }

const conflictRetryInterval = time.Second

// hasCommitToRetry reports whether the postponed commit of a stage's sink is due.
func (g *Group) hasCommitToRetry(s *stage) bool {
	return s.sinkBuf != nil && s.sinkBuf.postponed != nil && !g.host.Clock().Before(s.sinkBuf.postponed.retryAt)
}

// mayExtendCommit reports whether the buffered elements join a postponed commit. Its size is limited, because each
// extension writes all prepared output to the changelog again.
func (g *Group) mayExtendCommit(s *stage) bool {
	bytes := 0
	for _, p := range s.sinkBuf.saved.Prepared {
		bytes += len(p.Data)
	}
	return bytes < maxSinkBufferBytes && g.hasCommitToRetry(s)
}

// commitOrPostpone calls the sink's Commit. If the buffer has a postponed commit afterwards, the output is still prepared.
func (g *Group) commitOrPostpone(sp *sinkBuffer, prepared []sink.Committable) error {
	quarantine := rejection.Quarantine{Store: sp.quarantine}
	if g.host.CommitRejected != nil {
		quarantine.Scope = rejection.InvalidRows
	}
	ctx := g.host.OutagePolicy.CommitContext(g.host.Context, sp.sink.Name)
	err := sp.sink.Spec.(engine.SinkSpec).Commit(rejection.WithQuarantine(ctx, quarantine), prepared)
	rejected, isRejected := errors.AsType[*rejection.Error](err)
	if !isRejected || !rejected.Row.Conflicts {
		sp.postponed = nil
		return err
	}

	now := g.host.Clock()
	if sp.postponed == nil {
		// Another key group may have to move to a new worker, and at first commits only after key group 0.
		grace := g.plan.FailingRowGrace + 2*g.plan.CommitEvery
		sp.postponed = &postponedCommit{failAt: now.Add(grace)}
		g.plan.Log.Warn("a row conflicts with other rows of the destination; the commit is retried with later changes",
			"sink", sp.sink.Name, "group", g.index, "row", rejected.Row.Name(), "failure", rejected.Row.Reason, "for", grace)
	}

	// A scripted job has no clock, and would wait forever.
	if now.IsZero() || !now.Before(sp.postponed.failAt) {
		return fmt.Errorf("the destination rejects %s: %w; the Kafka runner does not quarantine a row that conflicts with others, "+
			"because a later change may resolve the conflict; drop the constraint, or correct the other rows in the destination, and restart",
			rejected.Row.Name(), rejected.Row.Reason)
	}
	sp.postponed.retryAt = now.Add(conflictRetryInterval)
	return nil
}
