package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/grouping"
)

// A transaction is one attempt at a commit.
type transaction struct {
	tx       *sql.Tx
	strategy strategy
	// writers has parents before their children.
	writers []*tableWriter
	// deletesAtOnce is set while all remaining deletions succeed or fail together; see cascades.go.
	deletesAtOnce bool
	hasRejected   bool
}

// attempt writes the commit in one transaction. On error it has no effect, except that the outcome of a COMMIT may be unknown.
func (c *commit) attempt(ctx context.Context, s strategy) error {
	x := &transaction{strategy: s, deletesAtOnce: s == inBulk}
	for _, t := range c.tables {
		if err := t.prepare(ctx, c.tempDir); err != nil {
			return t.wrap(err)
		}
		// The previous commit is read before the transaction, whose snapshot must include it.
		w := &tableWriter{tableCommit: t, x: x, span: maxChunkRows, previous: t.previousToken(), newKeys: grouping.New(maxEventBytes, c.tempDir)}
		defer w.newKeys.Close()
		x.writers = append(x.writers, w)
	}
	if c.isEmpty() {
		return nil
	}

	first := c.tables[slices.IndexFunc(c.tables, func(t *tableCommit) bool { return len(t.chunks) > 0 })]
	tx, end, err := first.traits.Load().beginTransaction(ctx, first.db)
	if err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	defer end()
	defer tx.Rollback() // no-op after Commit
	x.tx = tx

	if err := x.checkLostCommits(ctx); err != nil {
		return err
	}
	if err := x.readPlans(ctx); err != nil {
		return err
	}
	if c.checksImmediately {
		if err := x.setConstraints(ctx, "IMMEDIATE"); err != nil {
			return err
		}
	}
	if err := x.write(context.WithValue(ctx, sinkCall{}, true)); err != nil {
		return asMisuseIfTxDone(ctx, err)
	}
	if x.hasRejected && s >= withStuckSteps && !c.hasDiscardedSteps {
		c.hasDiscardedSteps = true
		return errStartOver
	}

	err = tx.Commit()
	if first.table != nil && first.table.dialect == dbcatalog.Postgres && !c.checksImmediately && isRowError(asRowError(ctx, err)) {
		c.checksImmediately = true
		return errStartOver
	}
	if err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	for _, w := range x.writers {
		w.recordCommit()
	}
	return nil
}

func (x *transaction) readPlans(ctx context.Context) error {
	for _, w := range x.writers {
		if w.upserter == nil {
			continue
		}
		plan, err := w.upserter.readPlan(ctx, x.tx)
		if err != nil {
			return w.wrap(w.upserter.wrap(err))
		}
		w.table = plan
	}
	return nil
}

// write executes all statements of the transaction.
func (x *transaction) write(ctx context.Context) error {
	childrenFirst := slices.Clone(x.writers)
	slices.Reverse(childrenFirst)

	if err := runPhases(ctx, childrenFirst, (*tableWriter).insertTokens, (*tableWriter).readKeyMarks, (*tableWriter).checkHiddenRows, (*tableWriter).deleteEarly); err != nil {
		return err
	}
	if err := runPhases(ctx, x.writers, (*tableWriter).checkOverwrites, (*tableWriter).writeRows); err != nil {
		return err
	}
	if err := x.retryPostponed(ctx); err != nil {
		return err
	}
	if err := runPhases(ctx, childrenFirst, (*tableWriter).prepareLateDeletions, (*tableWriter).deleteLate); err != nil {
		return err
	}
	if err := x.resolveConflicts(ctx); err != nil {
		return err
	}
	return runPhases(ctx, x.writers, (*tableWriter).rejectPostponed, (*tableWriter).quarantineRejected, (*tableWriter).checkNewKeys, (*tableWriter).markTokens)
}

// runPhases completes each phase for all tables that have output, before it starts the next.
func runPhases(ctx context.Context, writers []*tableWriter, phases ...func(*tableWriter, context.Context) error) error {
	for _, phase := range phases {
		for _, w := range writers {
			if len(w.chunks) == 0 {
				continue
			}
			if err := phase(w, ctx); err != nil {
				return w.wrap(err)
			}
		}
	}
	return nil
}

// insertTokens inserts the commit tokens with the value commitInProgress. It fails if another attempt has committed one.
func (w *tableWriter) insertTokens(ctx context.Context) error {
	tx := w.x.tx
	for _, c := range w.chunks {
		if err := insertCommitToken(ctx, tx, w.name, c.token(), commitInProgress); err != nil {
			return err
		}
	}
	return w.traits.Load().checkReversible(ctx, tx)
}

// markTokens marks the commit tokens as committed, and occasionally removes old ones.
func (w *tableWriter) markTokens(ctx context.Context) error {
	now := time.Now()
	tokens := lists.Map(w.chunks, chunk.token)
	for change, token := range w.keyMarks() {
		if w.keyChanges&change != 0 {
			tokens = append(tokens, token)
		}
	}
	for _, token := range tokens {
		if err := markCommitted(ctx, w.x.tx, w.name, token, now); err != nil {
			return err
		}
	}

	last := time.Unix(0, w.lastCleanup.Load())
	w.cleansUp = !w.isRepeated && now.Sub(last) >= cleanupInterval
	if !w.cleansUp {
		return nil
	}
	return removeOldCommitTokens(ctx, w.x.tx, w.name, now.Add(-tokenRetention))
}

func (w *tableWriter) recordCommit() {
	now := time.Now()
	if len(w.chunks) > 0 {
		w.rememberCommit(acknowledgedCommit{w.chunks[len(w.chunks)-1].token(), now})
	}
	if w.cleansUp {
		w.lastCleanup.Store(now.UnixNano())
	}
}

const rowsSavepoint = "SAVEPOINT millrace_rows"

// underSavepoint calls f, and undoes its statements if it returns a [rowError].
func (x *transaction) underSavepoint(ctx context.Context, f func() error) error {
	if _, err := x.tx.ExecContext(ctx, rowsSavepoint); err != nil {
		return fmt.Errorf("setting a savepoint to find the row that the database rejects: %w", err)
	}
	failure := f()
	if failure != nil && !isRowError(failure) {
		return failure
	}
	if failure != nil {
		if _, err := x.tx.ExecContext(ctx, "ROLLBACK TO "+rowsSavepoint); err != nil {
			return fmt.Errorf("rolling back to a savepoint after the error %q: %w", failure, err)
		}
	}
	if _, err := x.tx.ExecContext(ctx, "RELEASE "+rowsSavepoint); err != nil {
		return fmt.Errorf("releasing a savepoint: %w", err)
	}
	return failure
}

// tryQuery runs a query that the database may refuse, and reports whether it has answered.
func (x *transaction) tryQuery(ctx context.Context, query string, args []any, visit func(values []any)) (isAnswered bool, _ error) {
	err := x.underSavepoint(ctx, func() error {
		if dbcatalog.EachRow(ctx, x.tx, query, args, visit) != nil {
			return errUndo // which fails if the transaction has ended
		}
		return nil
	})
	if isRowError(err) {
		return false, nil
	}
	return err == nil, err
}

// verifyTransaction returns an error unless tx is still the transaction that inserted the token. The user's function
// may have ignored an error that rolled the transaction back, or executed a statement that committed it.
func (d *database) verifyTransaction(ctx context.Context, tx *sql.Tx, token string) error {
	if d.traits.Load().endsTransactionsImplicitly {
		if err := checkSameTransaction(ctx, tx); err != nil {
			return fmt.Errorf("the database ended the transaction prematurely, but the function that writes rows did not return an error: %w", err)
		}
		return nil
	}
	at, err := lookUpCommitTime(ctx, tx, token)
	if err == nil && at != commitInProgress {
		err = misuseError{errors.New("the database rolled back the transaction, but the function that writes rows continued; it must return every error. Rows that it wrote afterwards may be in the table: remove them before the next start")}
	}
	return err
}

// A misuseError is an error in the user's function or options that makes a retry unsafe or futile.
type misuseError struct{ error }

// Permanent implements [model.PermanentError].
func (misuseError) Permanent() bool { return true }

// asMisuseIfTxDone turns err into a misuseError if the user's function ended the transaction, because a retry could duplicate
// rows.
func asMisuseIfTxDone(ctx context.Context, err error) error {
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() == nil {
		return misuseError{errors.New("the function that writes rows committed or rolled back the transaction; it must not call Commit or Rollback; return an error to roll the rows back")}
	}
	return err
}
