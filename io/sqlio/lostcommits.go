package sqlio

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A database can lose a commit that it has confirmed, as in a failover to an asynchronous replica. The rows have left
// the checkpoint by then, so the sink stops. It records the loss in the token table, because a new process has no
// other evidence. The user accepts the loss by deleting that record.

// An acknowledgedCommit is a transaction that the database has confirmed.
type acknowledgedCommit struct {
	token string
	at    time.Time
}

// maxRecentCommits allows for a checkpoint that takes many transactions, all of which a restart repeats.
const maxRecentCommits = 100

// commitLost is the committed_at value of the record of a loss. Like commitInProgress, it sorts after all times.
const commitLost = "lost"

func (d *database) lossToken() string {
	sum := sha256.Sum256([]byte(d.name))
	return fmt.Sprintf("lost:%x", sum[:16])
}

func (d *database) rememberCommit(c acknowledgedCommit) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recentCommits = append(d.recentCommits, c)
	if len(d.recentCommits) > maxRecentCommits {
		d.recentCommits = d.recentCommits[1:]
	}
}

func (d *database) forgetCommits() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recentCommits = nil
}

// previousToken returns the token that the database must have, or "". It skips the commits whose rows are about to be
// written again, because that repairs their loss.
func (t *tableCommit) previousToken() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range slices.Backward(t.recentCommits) {
		if time.Since(c.at) > tokenRetention-cleanupInterval { // another worker may have removed the token
			break
		}
		hasToken := func(pending chunk) bool { return pending.token() == c.token }
		if !slices.ContainsFunc(t.chunks, hasToken) && !slices.ContainsFunc(t.laterChunks, hasToken) {
			return c.token
		}
	}
	return ""
}

// checkLostCommits fails if a sink has lost a commit. It must precede all writes, because it then commits the transaction.
func (x *transaction) checkLostCommits(ctx context.Context) error {
	var lost []*tableWriter
	for _, w := range x.writers {
		isLost, err := w.recordLoss(ctx)
		if err != nil {
			return w.wrap(err)
		}
		if isLost {
			lost = append(lost, w)
		}
	}
	if lost == nil {
		return nil
	}
	if err := x.tx.Commit(); err != nil {
		return fmt.Errorf("recording a lost commit: %w", err)
	}

	var errs []error
	for _, w := range lost {
		w.forgetCommits() // only the record counts from now on, so that its deletion lets the sink continue
		errs = append(errs, w.wrap(w.lossError()))
	}
	return errors.Join(errs...)
}

// recordLoss reports whether the sink has lost a commit, now or earlier. It inserts the record of a new loss.
func (w *tableWriter) recordLoss(ctx context.Context) (isLost bool, _ error) {
	tx := w.x.tx
	recorded, err := lookUpCommitTime(ctx, tx, w.lossToken())
	if err != nil || recorded != "" || w.previous == "" {
		return recorded != "", err
	}
	at, err := lookUpCommitTime(ctx, tx, w.previous)
	if err != nil || at != "" {
		return false, err
	}
	return true, insertCommitToken(ctx, tx, w.name, w.lossToken(), commitLost)
}

func (d *database) lossError() error {
	repair := "if the sink upserts, restore an earlier savepoint into a new state directory with -restore"
	if d.destination != nil {
		repair = "start once with -rebuild and the name of the sink; where that is refused, restore an earlier savepoint into a new state directory with -restore"
	}
	return misuseError{fmt.Errorf(`the database has lost a commit, as after a failover to an asynchronous replica, so the table may lack changes. Return to a server that has the commit, or run this statement to continue without it:
DELETE FROM millrace_commits WHERE token = '%s'
To write the lost changes again after that, %s`, d.lossToken(), repair)}
}
