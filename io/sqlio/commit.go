package sqlio

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/model/sink"
)

// This file runs the attempts of a commit. Every attempt writes the same net difference (net.go), in one transaction
// (transaction.go). They differ only in how much they spend on rows that fail.

// A strategy is the way in which an attempt writes. Each one includes the previous one.
type strategy uint8

const (
	// inBulk fails with the first row that fails.
	inBulk strategy = iota
	// isolating finds the rows that fail, and reorders or rejects them (isolate.go, conflicts.go).
	isolating
	// withStuckSteps also writes the intermediate rows of the keys that block each other. A source with the same unique
	// index exchanges two values through a third one.
	withStuckSteps
	// withAllSteps writes those of all keys, in case another row has to release the third value for a moment.
	withAllSteps
)

// maxAttempts is the number of attempts per strategy. The second attempt recovers from a conflict or a lost COMMIT
// response. It fails if the first attempt is still in progress on the server; the third attempt then finds the tokens
// that the first one committed.
const maxAttempts = 3

// Commit implements [sink.Sink]. It skips the batches that are already committed.
func (d *database) Commit(ctx context.Context, prepared []sink.Committable) error {
	part := linked.Part{Sink: d, Output: lists.Map(prepared, pending.InMemory), Quarantine: rejection.QuarantineOf(ctx)}
	return d.CommitTogether(ctx, []linked.Part{part}, "")
}

// CommitTogether implements [linked.Sink].
func (d *database) CommitTogether(ctx context.Context, parts []linked.Part, tempDir string) error {
	err := d.whileServerAnswers(ctx, func(ctx context.Context) error { return d.commitParts(ctx, parts, tempDir) })
	if err == nil {
		d.watchdog.Reset()
	}
	return err
}

func (d *database) commitParts(ctx context.Context, parts []linked.Part, tempDir string) error {
	c := &commit{tempDir: tempDir}
	for _, p := range parts {
		t := &tableCommit{database: databaseOf(p.Sink), quarantine: p.Quarantine, isLinked: len(parts) > 1}
		if err := t.Validate(); err != nil {
			return err
		}
		var err error
		if t.chunks, err = t.chunksOf(p.Output); err != nil {
			return t.wrap(err)
		}
		c.tables = append(c.tables, t)
	}
	if c.isEmpty() {
		return nil
	}

	for _, t := range c.tables {
		if err := t.connectOnce(ctx); err != nil {
			return t.wrap(err)
		}
		defer t.beginCommit()()
	}
	if d.upserter == nil && !d.useSingleTransaction.Load() {
		return d.wrap(c.runInParts(ctx))
	}
	if err := c.orderTables(ctx); err != nil {
		return err
	}
	return d.wrap(c.run(ctx))
}

// A commit is one call of CommitTogether.
type commit struct {
	// tables has parents before their children.
	tables  []*tableCommit
	tempDir string

	// checksImmediately is set once a deferred constraint has failed the COMMIT, which does not reveal the row.
	checksImmediately bool
	// hasDiscardedSteps is set once an attempt was repeated because a rejected row would have left its intermediate step.
	hasDiscardedSteps bool
}

// errStartOver ends an attempt that has set one of those fields, or upserter.changesKeys.
var errStartOver = errors.New("the commit must start over")

func (c *commit) isEmpty() bool {
	return !slices.ContainsFunc(c.tables, func(t *tableCommit) bool { return len(t.chunks) > 0 })
}

// runInParts limits the transactions of a user's own function, whose database and statements are unknown.
func (c *commit) runInParts(ctx context.Context) error {
	t := c.tables[0]
	for rest := t.chunks; len(rest) > 0; {
		n := chunksPerTransaction(rest)
		t.chunks = rest[:n]
		rest = rest[n:]
		t.laterChunks = rest
		if err := c.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *commit) run(ctx context.Context) error {
	for {
		if err := c.tryStrategies(ctx); !errors.Is(err, errStartOver) {
			return err
		}
	}
}

// tryStrategies tries the strategies in order.
func (c *commit) tryStrategies(ctx context.Context) error {
	failure := c.runWith(ctx, inBulk)
	if !isRowError(failure) {
		return failure
	}

	err := errNeedsSteps
	for s := isolating; errors.Is(err, errNeedsSteps); s++ {
		err = c.runWith(ctx, s)
	}
	if err == nil || isVerdictOnRows(err) {
		return err
	}
	return fmt.Errorf("%w; then, while looking for the rejected row: %w", failure, err)
}

func (c *commit) runWith(ctx context.Context, s strategy) error {
	return retry(ctx, func() error {
		return commitbuffer.CallWithRecover("the function that converts rows", func() (err error) {
			defer catchFailure(&err)
			return c.tables[0].leaveIfReadOnly(ctx, c.attempt(ctx, s))
		})
	})
}

func retry(ctx context.Context, attempt func() error) (err error) {
	for range maxAttempts {
		err = attempt()
		if err == nil || ctx.Err() != nil || !isWorthRetrying(err) {
			break
		}
	}
	return err
}

// isVerdictOnRows reports whether err is the result of a search among the rows.
func isVerdictOnRows(err error) bool {
	return errors.As(err, new(*rejection.Error)) || errors.Is(err, errExchange) || errors.Is(err, errNeedsSteps) || errors.Is(err, errStartOver)
}

func isWorthRetrying(err error) bool {
	return !isRowError(err) && !isVerdictOnRows(err) && !errors.As(err, new(misuseError)) && !errors.As(err, new(quarantineError))
}
