package kafka

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file writes the rows that destinations reject to the quarantine topic; see internal/keygroup/rejectedrows.go.

// quarantinesRejectedRows is false if only an upgrade has enabled quarantine, because it would not write such rows again.
func (a *application) quarantinesRejectedRows() bool {
	return a.QuarantineAfter > 0 && (a.upgrade == nil || a.upgrade.runner.QuarantineAfter > 0)
}

// commitRejected implements [keygroup.Host.CommitRejected]. Sinks commit between two commit batches, so the key group has
// no other batch in progress.
func (u *groupWorker) commitRejected(batch *keygroup.CommitBatch) error {
	s := u.s
	p := &keyGroupCommitBatch{CommitBatch: batch, worker: u, claimed: new(atomic.Bool), committed: make(chan struct{})}
	for _, row := range batch.Rejected.Rows {
		sink := batch.Rejected.Sink
		p.records = append(p.records, s.quarantineRecord(poison.Record{
			Transform: sink.Name, Line: sink.Site.String(), Error: row.Reason.Error(), Failures: 1,
			Element: row.Element, Text: row.Text, Key: row.Key, When: time.Now().UTC(), ID: row.ID, Effect: string(row.Effect),
		}))
	}

	s.mu.Lock()
	p.Next = u.committedPosition.nextOffset
	u.commitBatch = p
	s.mu.Unlock()
	s.commitNow.send()

	select {
	case <-p.committed:
		return nil
	case <-u.ctx.Done(): // a failed transaction ends the session
		return fmt.Errorf("writing rejected rows to topic %s: %w", s.quarantineTopic(), context.Cause(u.ctx))
	}
}

// logRejected counts rows whose records are committed, and logs an example of each effect.
func (s *session) logRejected(rejected keygroup.RejectedRows) {
	counts := map[rejection.Effect]int{}
	var examples []rejection.Row
	for _, row := range rejected.Rows {
		if counts[row.Effect] == 0 {
			examples = append(examples, row)
		}
		counts[row.Effect]++
	}
	for _, row := range examples {
		sink := rejected.Sink
		s.job.quarantine.Tally.Add(counts[row.Effect], sink.Name, time.Now())
		s.Logger.Warn("rows that the destination rejects are quarantined", "sink", sink.Name, "line", sink.Site.String(), "rows", counts[row.Effect],
			"example", row.Name(), "failure", row.Reason, "effect", row.Effect, "topic", s.quarantineTopic())
	}
}
