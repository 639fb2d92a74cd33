package kafkatable

import (
	"bytes"
	"strconv"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A lastDeletion is the latest Debezium deletion that a reader has decoded.
type lastDeletion struct {
	key []byte
	at  model.Timestamp
}

// timeOfDeletion returns when the row of a record has left its key, or 0 if that is unknown. The envelope is empty unless
// the record is a Debezium event.
func (d *decoder) timeOfDeletion(r *record, v *envelope) model.Timestamp {
	// A record is sent later than its change, so the time in the source is more exact, unless the rows have record times.
	if v.source != "" && d.table.EventTimeMetadata != "timestamp" {
		if millis, err := strconv.ParseInt(value.Member(v.source, "ts_ms"), 10, 64); err == nil && millis > 0 && millis < int64(model.MaxTimestamp)/1000 {
			r.deletion.key = append(r.deletion.key[:0], r.Key...)
			r.deletion.at = model.Timestamp(millis * 1000)
			return r.deletion.at
		}
	}

	// Debezium repeats each deletion as a tombstone.
	stated := r.deletion.at
	r.deletion.at = 0
	if stated != 0 && v.op == "" && bytes.Equal(r.Key, r.deletion.key) {
		return stated
	}
	if r.timestamp == model.NoTimestamp {
		return 0
	}
	return r.timestamp
}
