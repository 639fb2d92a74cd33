package keyholders

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/transforms"
)

// report returns the error of a doubt about the row with the given key, or logs its warning.
func (r *resolver) report(ctx context.Context, d doubt, key value.Row) error {
	if message := doubtErrors[d]; message != "" {
		return transforms.Permanent(fmt.Errorf("%s: %s", r.locate(key), message))
	}
	w := doubtWarnings[d]
	if log := warncode.ChangesAmbiguous.Report(ctx, w.message); log.Enabled(ctx, slog.LevelWarn) {
		log.Warn(w.message, "row", r.locate(key), "to do", w.remedy)
	}
	return nil
}

// doubtErrors has the cause and the remedy of each doubt about a row that would be kept.
var doubtErrors = [doubts]string{
	assumedOtherRow: "the event describes another row than the one that has its key, which is wrong to keep if it has changed without an event; " +
		"after ALTER TABLE has changed values, read a new snapshot from an empty topic; if every change has an event, set assume_complete_events = true",
	assumedPresent: "a row has left its key to an older one, which is wrong to keep if a TRUNCATE has removed it; " +
		"after a TRUNCATE, read a new snapshot from an empty topic; if every change has an event, set assume_complete_events = true",
	assumedShared: "a deletion leaves an older row with its record key, which is wrong to keep if a TRUNCATE has removed it; " +
		"if rows never share a record key, set unique_record_keys = true; otherwise, if every change has an event, set assume_complete_events = true",
}

// doubtWarnings describes the signs that the topic has lacked events in the past. Stopping would not bring those back, and
// Debezium causes the same signs when it repeats events after a restart.
var doubtWarnings = [doubts]struct{ message, remedy string }{
	assumedTruncated: {
		"a row is discarded, because another row was inserted with its record key; this is correct after a TRUNCATE or repeated events",
		"if rows share record keys, set provide.transaction.metadata=true in Debezium, and take a new snapshot",
	},
	assumedSameRow: {
		"a row is replaced or deleted, although the event describes another row with its record key; this is correct for partial rows or repeated events",
		"if rows share record keys, take a new snapshot with Debezium; otherwise set unique_record_keys = true",
	},
	assumedUnheld: {
		"a row without a stored holder has changed its key; FOR SYSTEM_TIME AS OF may find it under the former key, and such rows are lost if another row takes their key and leaves it",
		"unless the event is repeated or out of order, take a new snapshot with Debezium",
	},
	assumedAllRows: {
		"several rows with one key are removed, because the event does not identify its former row; this is correct after repeated events, or a TRUNCATE, whose other rows remain",
		"if rows share keys, set REPLICA IDENTITY FULL on the source table, and take a new snapshot",
	},
	foundTruncated: {
		"a row has left the source without an event; unless events were repeated, the table keeps the other rows of that TRUNCATE",
		"read a new snapshot from an empty topic, and set skipped.operations=none in Debezium",
	},
}
