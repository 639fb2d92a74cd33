package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// maxAttempts is the number of attempts per transaction. The second attempt recovers from a conflict or a lost COMMIT
// response. It fails if the first attempt is still in progress on the server; the third attempt then finds the tokens
// that the first one committed.
const maxAttempts = 3

// maxTransactionRows limits the rows per transaction. A batch that is too large to write before Commit's deadline is
// still committed eventually, because the next Commit resumes at the first unwritten batchChunk. The commit tokens of
// the chunks depend on this value, so it must not change.
const maxTransactionRows = 100_000

// unlimitedRows replaces that limit where all rows need one transaction. It leaves room for additions.
const unlimitedRows = math.MaxInt / 2

// A batchChunk is the portion of a batch that one transaction writes. It has its own commit token.
type batchChunk struct {
	token          string
	batchToken     string
	firstRowIndex  int // index of its first row in the batch
	totalBatchRows int // number of rows in the batch
	rows           [][]byte
	// includedChunks is the number of preceding chunks whose changes are in rows; see foldChunks.
	includedChunks int
	// ids has the ID of each row if the rows are net changes, and is otherwise nil.
	ids []rowID
}

func (p batchChunk) idOf(row int) rowID {
	if p.ids != nil {
		return p.ids[row]
	}
	return rowID{p.batchToken, p.firstRowIndex + row}
}

// A commitRun is the state that the transactions of one Commit share.
type commitRun struct {
	maxRows int // per transaction
	// mayCleanUp permits the removal of old commit tokens. It is cleared if a chunk was already committed, because another
	// Commit may look up that chunk's token again.
	mayCleanUp bool
}

func splitBatch(b commitbuffer.Batch, maxRows int) (parts []batchChunk) {
	for from := 0; from < len(b.Elements); from += maxRows {
		token := b.Token
		if from > 0 {
			token = fmt.Sprintf("%s-%d", b.Token, from)
		}
		parts = append(parts, batchChunk{token: token, batchToken: b.Token, firstRowIndex: from, totalBatchRows: len(b.Elements), rows: b.Elements[from:min(from+maxRows, len(b.Elements))]})
	}
	return parts
}

// writeBatches writes the batches, usually in one transaction.
func (d *database[T]) writeBatches(ctx context.Context, batches []commitbuffer.Batch) error {
	maxRows := maxTransactionRows
	if d.useSingleTransaction.Load() {
		maxRows = unlimitedRows
	}
	var parts []batchChunk
	for _, b := range batches {
		parts = append(parts, splitBatch(b, maxRows)...)
	}
	c := &commitRun{maxRows: maxRows, mayCleanUp: true}
	net := d.netChunks(ctx, parts, maxRows)
	err := d.writeNetOrAll(ctx, c, net, parts)
	if !isRowError(err) {
		return err
	}

	isolated := d.writeAroundRejected(ctx, c, net, parts)
	if isolated == nil || errors.As(isolated, new(*rejection.Error)) || errors.Is(isolated, errExchange) {
		return isolated
	}
	return fmt.Errorf("%w; then, while looking for the rejected row: %w", err, isolated)
}

// writeNetOrAll writes the net chunks, or the original ones if those are nil or fail.
func (d *database[T]) writeNetOrAll(ctx context.Context, c *commitRun, net, parts []batchChunk) error {
	if net != nil {
		// A constraint, such as a second unique index, may admit the changes only with their intermediate steps.
		if err := d.writeChunks(ctx, c, net, isolateNothing); err == nil || ctx.Err() != nil || errors.As(err, new(misuseError)) {
			return err
		}
	}
	return d.writeChunks(ctx, c, parts, isolateNothing)
}

// writeChunks writes the chunks in transactions of up to c.maxRows rows. It divides only a batch that exceeds that limit.
func (d *database[T]) writeChunks(ctx context.Context, c *commitRun, parts []batchChunk, mode isolation) error {
	maxRows := c.maxRows
	for len(parts) > 0 {
		n, rows := 1, len(parts[0].rows)
		for n < len(parts) && rows+len(parts[n].rows) <= maxRows {
			rows += len(parts[n].rows)
			n++
		}
		if n < len(parts) && n > parts[n].firstRowIndex/maxRows {
			n -= parts[n].firstRowIndex / maxRows
		}
		var err error
		for range maxAttempts {
			err = d.tryTransaction(ctx, c, parts[:n], mode)
			if err == nil || ctx.Err() != nil || !isWorthRetrying(err) {
				break
			}
		}
		if err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

func isWorthRetrying(err error) bool {
	isOfRow := isRowError(err) || errors.As(err, new(*rejection.Error)) || errors.Is(err, errExchange)
	return !isOfRow && !errors.As(err, new(misuseError)) && !errors.As(err, new(quarantineError))
}

// tryTransaction writes the chunks in one transaction. On error it has no effect, except that the outcome of a COMMIT
// may be unknown.
func (d *database[T]) tryTransaction(ctx context.Context, c *commitRun, parts []batchChunk, mode isolation) error {
	previous := d.lastCommit.Load() // before the transaction, whose snapshot must include it
	tx, end, err := d.traits.Load().beginTransaction(ctx, d.db)
	if err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	defer end()
	defer tx.Rollback() // no-op after Commit

	isLost, err := warnIfLost(ctx, tx, d.name, previous)
	if err != nil {
		return err
	}
	if isLost {
		d.lastCommit.CompareAndSwap(previous, nil)
	}

	w := d.newRowWriter(ctx, tx, mode)
	mayBeCommitted := false
	defer func() {
		if !mayBeCommitted {
			w.attempt.restoreOwners(0)
		}
	}()
	written := 0
	for _, p := range parts {
		known, err := isCommitted(ctx, tx, p.token)
		if err != nil {
			return err
		}
		if known {
			c.mayCleanUp = false
			continue
		}
		if written < p.includedChunks {
			return errors.New("an earlier attempt has committed some of the changes in the meantime")
		}
		if err := d.writeBatchChunk(ctx, w, p); err != nil {
			return err
		}
		written++
	}
	if written == 0 {
		return nil
	}
	if err := w.finish(ctx); err != nil {
		return err
	}

	now := time.Now()
	shouldCleanUp := c.mayCleanUp && d.isCleanupDue(now)
	if shouldCleanUp {
		if err := removeOldCommitTokens(ctx, tx, d.name, now.Add(-tokenRetention)); err != nil {
			return err
		}
	}
	mayBeCommitted = true
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("committing: %w", err)
	}
	d.lastCommit.Store(&acknowledgedCommit{parts[len(parts)-1].token, now})
	if shouldCleanUp {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.lastCleanup = now
	}
	return nil
}

func (d *database[T]) isCleanupDue(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now.Sub(d.lastCleanup) >= cleanupInterval
}

// writeBatchChunk inserts a chunk's commit token with the value commitInProgress, passes the rows to the user's [Apply]
// function, and marks the token as committed.
func (d *database[T]) writeBatchChunk(ctx context.Context, w *rowWriter[T], p batchChunk) error {
	tx := w.tx
	if err := insertCommitToken(ctx, tx, d.name, p.token, commitInProgress); err != nil {
		return err
	}
	d.traits.Load().commitIfIrreversible(ctx, tx)
	maxRows := d.MaxRows
	if maxRows == 0 {
		maxRows = d.traits.Load().defaultMaxRows
	}
	for from := 0; from < len(p.rows); from += maxRows {
		to := min(from+maxRows, len(p.rows))
		err := w.writeRows(ctx, p, from, to)
		d.traits.Load().commitIfIrreversible(ctx, tx)
		if err == nil {
			err = d.verifyTransaction(ctx, tx, p.token)
		}
		if errors.As(err, new(*rejection.Error)) { // names its row
			return err
		}
		if err != nil {
			return asMisuseIfTxDone(ctx, fmt.Errorf("writing rows %d to %d of %d: %w", p.firstRowIndex+from+1, p.firstRowIndex+to, p.totalBatchRows, err))
		}
	}
	return asMisuseIfTxDone(ctx, markCommitted(ctx, tx, d.name, p.token, time.Now()))
}

// verifyTransaction returns an error unless tx is still the transaction that inserted the token. The user's function
// may have ignored an error that rolled the transaction back, or executed a statement that committed it.
func (d *database[T]) verifyTransaction(ctx context.Context, tx *sql.Tx, token string) error {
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
