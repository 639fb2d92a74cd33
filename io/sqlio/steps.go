package sqlio

import (
	"context"
	"fmt"
	"slices"
)

// This file selects the intermediate states that an attempt writes in addition to the net difference; see [withStuckSteps].

// requestSteps reports whether the next strategy may succeed, and records the stuck keys for it.
func (x *transaction) requestSteps() bool {
	hasSteps := func(w *tableWriter) bool { return w.net != nil && w.net.has(steps) }
	if x.strategy == withAllSteps || !slices.ContainsFunc(x.writers, hasSteps) {
		return false
	}
	for _, w := range x.writers {
		w.stuckKeys = map[string]bool{}
		for _, c := range w.postponed.stuck() {
			w.stuckKeys[c.key] = true
		}
	}
	return true
}

func (w *tableWriter) isNeedlessStep(c rowChange) bool {
	return c.role&steps != 0 && w.x.strategy == withStuckSteps && !w.stuckKeys[w.keys.keyOrEmpty(c.row)]
}

// allowedSteps returns the roles of the steps that this attempt may write.
func (w *tableWriter) allowedSteps(ctx context.Context) (role, error) {
	if w.x.strategy < withStuckSteps || len(w.stuckKeys) == 0 {
		return 0, nil
	}
	isHarmless, err := w.isReinsertionHarmless(ctx)
	if err != nil {
		return 0, fmt.Errorf("listing the foreign keys and triggers of %s: %w", w.upserter.table, err)
	}
	if isHarmless {
		return stepWrite | stepDeletion, nil
	}
	return stepWrite, nil
}

// isReinsertionHarmless reports whether deleting and inserting a row in one transaction equals an update: the sink writes all
// columns, and the table has no trigger and no foreign key that refers to it.
func (w *tableWriter) isReinsertionHarmless(ctx context.Context) (bool, error) {
	table := w.upserter.table
	current, err := inspectRelation(ctx, w.x.tx, table, "", w.upserter.row) // the plan lacks the columns that were added since
	if err != nil || len(current.columns) > len(current.fields) {
		return false, err
	}

	schema, name := splitTableName(table)
	dependents := 0
	switch current.dialect {
	case postgres: // a foreign key to the table is a trigger on its deletions
		err = w.x.tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM pg_class c WHERE oid = $1::text::regclass AND (relkind <> 'r' OR relhasrules OR relhassubclass
			OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND (NOT tgisinternal OR tgtype & 8 <> 0)))`, current.fromClause).Scan(&dependents)
		return dependents == 0, err
	case mysql:
		err = w.x.tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM information_schema.triggers
			WHERE event_object_schema = COALESCE(?, DATABASE()) AND event_object_table = ?`, schema, name).Scan(&dependents)
	default:
		err = w.x.tx.QueryRowContext(ctx, "SELECT COUNT(*) FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE", name).Scan(&dependents)
	}
	if err != nil || dependents > 0 {
		return false, err
	}
	keys, err := current.dialect.foreignKeysTo(ctx, w.x.tx, table)
	return keys == nil, err
}
