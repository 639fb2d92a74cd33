package kafkatable

import (
	"context"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/tables/internal/keyholders"
)

// This file logs the Debezium events that contradict what the table assumes about their source.

// checkAssumptions examines a valid event.
func (d *decoder) checkAssumptions(ctx context.Context, r *record, v *envelope, e *keyholders.Event) {
	// No event shows whether the source omits TRUNCATE.
	if !d.hasLoggedTruncate.Load() && !d.hasLoggedTruncate.Swap(true) {
		ctxlog.FromContext(ctx).Info("by default, Debezium omits TRUNCATE, and the table keeps the truncated rows", "table", d.table.Name,
			"to do", "if the source may be truncated, set Debezium's skipped.operations=none")
	}
	if r.Key == nil && r.Partition > 0 {
		d.warnings.Warn(ctx, warncode.ChangesAmbiguous, "", "events without record keys are in several partitions, so only their timestamps order the changes of a row",
			"set Debezium's message.key.columns, or use a topic with one partition")
	}
	if r.Key == nil && e.Kind == keyholders.Update && v.before == "" {
		d.warnings.Warn(ctx, warncode.ChangesAmbiguous, "", "an update has neither a record key nor its former row, so that row remains if the update has changed the PRIMARY KEY",
			"set REPLICA IDENTITY FULL on the source table, or Debezium's message.key.columns")
	}
	if e.IsUnique && d.deletesAnotherRow(r, v, e.Kind) {
		d.warnings.Warn(ctx, warncode.ChangesAmbiguous, "", "two rows seem to have shared a record key, and the deletion of one has removed the other",
			"set unique_record_keys = false, and read the topic again")
	}
}

// recentInserts has the last insert of some record keys, by their digest. Rows share a key only within a transaction, so a
// few of them show that, without any stored state.
type recentInserts [64]struct {
	key           uint64
	after, source []byte
}

// maxRecentInsertBytes bounds the memory of recentInserts.
const maxRecentInsertBytes = 16 << 10

// deletesAnotherRow reports whether an event deletes a row whose key its transaction has just given to a different row.
func (d *decoder) deletesAnotherRow(r *record, v *envelope, kind keyholders.Kind) bool {
	key := keyholders.Digest(0, value.View(r.Key))
	last := &r.inserts[key%uint64(len(r.inserts))]
	if kind == keyholders.Insert && len(v.after)+len(v.source) <= maxRecentInsertBytes {
		last.key = key
		last.after = append(last.after[:0], v.after...)
		last.source = append(last.source[:0], v.source...)
		return false
	}
	if last.key != key {
		return false
	}
	last.key = 0
	if kind != keyholders.Delete || v.before == "" || d.isPartial(v) {
		return false
	}

	// A migration between two transactions can change a row without an event.
	var inserted, deleted keyholders.Event
	setOrigin(&inserted, r, &envelope{source: value.View(last.source)})
	setOrigin(&deleted, r, &envelope{source: v.source})
	if inserted.Transaction != deleted.Transaction {
		return false
	}
	for name, member := range value.Members(v.before) {
		if other := value.Member(value.View(last.after), name); other != "" && other != member && !isPlaceholder(member) && !isPlaceholder(other) {
			return true
		}
	}
	return false
}
