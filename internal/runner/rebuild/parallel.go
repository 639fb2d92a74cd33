package rebuild

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file divides a verification among goroutines. A digest is a sum over rows, so each can replay its own key groups.

// replayDigests computes the digests of the inputs.
func replayDigests(from Source, inputs []*describe.Input, tables []*model.Node, scope replayScope) (*compat.Replay, error) {
	// Equal quarantined rows may come from different key groups, so all goroutines count them in one ledger.
	quarantined := scope.newQuarantineLedger(from.Totals)
	workers := min(from.Parallelism, scope.end-scope.first)
	if workers <= 1 {
		return replayKeyGroups(from, inputs, tables, scope, quarantined)
	}

	group, failed := errgroup.WithContext(from.Context)
	progress := &sharedProgress{report: from.Progress, rows: map[string]int64{}}
	parts := make([]*compat.Replay, workers)
	for i := range parts {
		own := from
		own.Progress = progress.ofWorker(failed)
		group.Go(func() (err error) {
			parts[i], err = replayKeyGroups(own, inputs, tables, scope.part(i, workers), quarantined)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}

	for _, part := range parts[1:] {
		addReplay(parts[0], part)
	}
	return parts[0], nil
}

// part returns range i of n equal ranges of key groups.
func (s replayScope) part(i, n int) replayScope {
	groups := s.end - s.first
	return replayScope{first: s.first + groups*i/n, end: s.first + groups*(i+1)/n, retracts: s.retracts}
}

func addReplay(sum, part *compat.Replay) {
	for tap, digest := range part.Digests {
		digest.Add(sum.Digests[tap])
		sum.Digests[tap] = digest
	}
	for table, replayed := range part.Tables {
		other := sum.Tables[table]
		replayed.Rows += other.Rows
		replayed.Outdated = replayed.Outdated || other.Outdated
		replayed.Varies = replayed.Varies || other.Varies
		replayed.HasOffsets = replayed.HasOffsets || other.HasOffsets
		sum.Tables[table] = replayed
	}
}

// A sharedProgress reports the rows of all goroutines together, with one call at a time.
type sharedProgress struct {
	mu     sync.Mutex
	report func(runners.RebuildReport) error
	rows   map[string]int64 // by table
}

// ofWorker returns the Source.Progress of one goroutine. It ends the work once ctx is canceled.
func (p *sharedProgress) ofWorker(ctx context.Context) func(runners.RebuildReport) error {
	reported := map[string]int64{}
	return func(r runners.RebuildReport) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.rows[r.Name] += r.Rows - reported[r.Name]
		reported[r.Name] = r.Rows
		r.Rows = p.rows[r.Name]
		return p.report(r)
	}
}
