package stamping

import (
	"time"

	"github.com/millrace/millrace/model"
)

// ZeroTime is the event time of a [time.Time] that was never set.
var ZeroTime = model.TimestampOf(time.Time{})

// TimestampOrNone returns t, or NoTimestamp for the zero time.
func TimestampOrNone(t model.Timestamp) model.Timestamp {
	if t == ZeroTime {
		return model.NoTimestamp
	}
	return t
}

// A RowSource decodes rows into structs. If ZeroTimeIsMissing returns true, source.WithEventTime applies
// [TimestampOrNone] to the results of the event time function. Wrapping the function instead would copy each row again.
type RowSource interface{ ZeroTimeIsMissing() bool }
