package kafkatable

import (
	"context"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/tables/internal/keyholders"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file rejects the Debezium events whose effect depends on a property of the source that the table has not declared.

var assumptionOptions = []string{"assume_complete_events", "assume_ordered_timestamps", "assume_stable_keys"}

// assumptions has the values of assumptionOptions.
type assumptions struct{ completeEvents, orderedTimestamps, stableKeys bool }

func assumptionsOf(t *script.Table, isDebezium bool) assumptions {
	if !isDebezium {
		service.RejectOptions(t, "unless the format is 'debezium' or 'debezium-avro'", assumptionOptions...)
	}
	return assumptions{
		completeEvents:    t.Bool("assume_complete_events"),
		orderedTimestamps: t.Bool("assume_ordered_timestamps"),
		stableKeys:        t.Bool("assume_stable_keys"),
	}
}

// checkAssumptions examines a valid event.
func (d *decoder) checkAssumptions(ctx context.Context, r *record, v *envelope, e *keyholders.Event) error {
	// No event shows whether the source omits TRUNCATE.
	if !d.hasLoggedTruncate.Load() && !d.hasLoggedTruncate.Swap(true) {
		ctxlog.FromContext(ctx).Info("by default, Debezium omits TRUNCATE, and the table keeps the truncated rows", "table", d.table.Name,
			"to do", "if the source may be truncated, set Debezium's skipped.operations=none")
	}

	switch {
	case r.Key == nil && r.Partition > 0 && !d.assumes.orderedTimestamps:
		return service.Unsettled("events without record keys are in several partitions, so only their timestamps order the changes of a row; " +
			"set Debezium's message.key.columns, or set assume_ordered_timestamps = true if a row's later change always has a later timestamp")
	case r.Key == nil && e.Kind == keyholders.Update && v.before == "" && !d.assumes.stableKeys:
		return service.Unsettled("the update has neither a record key nor its former row, so that row would remain if the update has changed the PRIMARY KEY; " +
			"set REPLICA IDENTITY FULL on the source table, or set assume_stable_keys = true if no update changes the PRIMARY KEY")
	case e.IsUnique && d.infersUniqueKeys && d.deletesAnotherRow(r, v, e.Kind):
		return service.Unsettled("two rows seem to share a record key, so the deletion of one would remove the other; " +
			"set unique_record_keys = false and read the topic from its start, or set unique_record_keys = true if rows never share a record key")
	}
	return nil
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

	// A migration between two transactions can change a row without an event, and Debezium may repeat an earlier deletion.
	// HasKey makes the time of the statement stand in for a missing transaction ID.
	inserted := keyholders.Event{HasKey: true}
	deleted := keyholders.Event{HasKey: true}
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
