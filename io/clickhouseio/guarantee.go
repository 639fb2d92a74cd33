package clickhouseio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

// This file decides whether a table is written exactly once, and refuses the writes that could repeat rows unless
// [Options.AtLeastOnce] accepts them.

const atLeastOnceRemedy = "set AtLeastOnce (in SQL, at_least_once = true)"

// Repeats implements [sink.Repeating]. For an appended table, its result depends on the inspection.
func (w *tableWriter) Repeats() string {
	if t := w.inspected.Load(); t != nil {
		weakness, _ := w.weaknessOf(t)
		return weakness
	} else if len(w.Key) > 0 {
		return ""
	}
	return "exactly once if the table deduplicates inserts, which the sink checks and logs when it connects"
}

// tableWeakness returns the reason why the job may repeat any row of a table, or "".
func (w *tableWriter) tableWeakness(t *table) string {
	if w.runsOnce.Load() {
		return t.weakness
	}
	return cmp.Or(t.weakness, t.lifetimeWeakness())
}

// weaknessOf returns the reason why a table is not written exactly once, or "". The result is not certain while it
// depends on rows that have not arrived.
func (w *tableWriter) weaknessOf(t *table) (weakness string, isCertain bool) {
	if weakness := w.tableWeakness(t); weakness != "" || len(t.hazards) == 0 {
		return weakness, true
	}
	if ofRows := w.rowWeakness.Load(); ofRows != nil {
		return *ofRows, true
	}
	return t.hazards[0].weakness(), false
}

// weaknessOfRows returns the weakness of the first row that leaves its partition to a volatile default, or "".
func (t *table) weaknessOfRows(rows ...record) string {
	for _, r := range rows {
		if i := t.hazardOf(r); i >= 0 {
			return t.hazards[i].weakness()
		}
	}
	return ""
}

// refuse returns the error for a weakness, unless it is empty or accepted. An appending job without checkpoints
// accepts it, because only a retry could repeat its rows; see [mayHaveBeenStored].
func (w *tableWriter) refuse(weakness string) error {
	if weakness == "" || w.AtLeastOnce || w.runsOnce.Load() && len(w.Key) == 0 {
		return nil
	}
	return fmt.Errorf("the table cannot be written exactly once; either %s to accept that, or correct the cause: %s", atLeastOnceRemedy, weakness)
}

// mayHaveBeenStored reports whether an insert failed in a way that is retried, although the server may have its rows.
func mayHaveBeenStored(err error) bool {
	if e, ok := errors.AsType[serverError](err); ok {
		return e.isTemporary() && !slices.Contains(refusalCodes, e.code)
	}
	op, ok := errors.AsType[*net.OpError](err)
	return err != nil && !(ok && op.Op == "dial")
}

// refusalCodes are the [temporaryCodes] with which the server refuses an insert before it writes.
var refusalCodes = []string{"202", "252", "285", "286"}

// An uncertainInsertError is the failure of an insert that must not be repeated. It has no Unwrap method, because a
// runner retries a commit after an outage.
type uncertainInsertError struct {
	cause    error
	weakness string
}

func (e uncertainInsertError) Error() string {
	return fmt.Sprintf("%v; the server may have stored the rows, so a retry could repeat them; either %s to retry, or correct the cause: %s", e.cause, atLeastOnceRemedy, e.weakness)
}

// logGuarantee logs the guarantee if it is certain, and has changed. The caller must hold w.mu.
func (w *tableWriter) logGuarantee(ctx context.Context, t *table) {
	weakness, isCertain := w.weaknessOf(t)
	if !isCertain || w.logged != nil && *w.logged == weakness {
		return
	}
	w.logged = &weakness
	log := ctxlog.FromContext(ctx).With("table", w.Table)
	if weakness == "" {
		log.Info("a ClickHouse table is written exactly once")
	} else if w.AtLeastOnce {
		log.Info("a ClickHouse table is written at least once", "why", weakness)
	}
}

// recordRowWeakness updates the guarantee with the result of [table.weaknessOfRows].
func (w *tableWriter) recordRowWeakness(ctx context.Context, t *table, weakness string) {
	if len(t.hazards) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if previous := w.rowWeakness.Load(); previous == nil || *previous == "" {
		w.rowWeakness.Store(&weakness)
		w.logGuarantee(ctx, t)
	}
}
