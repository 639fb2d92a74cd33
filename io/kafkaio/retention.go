package kafkaio

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// Brokers delete records by timestamp, so the results of a backfill would expire at once if they had their event time.
// The sink gives such a record the current time, and moves its event time to a header. The source reverses that.

// eventTimeHeader is the name of a record's last header if that has the event time, in decimal Unix milliseconds. It is
// a stored format.
const eventTimeHeader = "millrace.event-time"

// maxEventTimeHeaderBytes is an upper bound of the header's encoded size.
const maxEventTimeHeaderBytes = 40

// maxAgeForUnknownRetention is small, because the retention may be only a few minutes.
const maxAgeForUnknownRetention = time.Minute

// expiresEarly reports whether a timestamp would cost its record more than half of the topic's retention.
func expiresEarly(timestamp time.Time, retention kafkautil.Retention) bool {
	if !retention.IsKnown {
		return time.Since(timestamp) > maxAgeForUnknownRetention
	}
	return retention.Period > 0 && time.Since(timestamp) > retention.Period/2
}

// moveEventTimeToHeader gives r the current time.
func moveEventTimeToHeader(r *kgo.Record, eventTime model.Timestamp) {
	header := Header{Key: eventTimeHeader, Value: strconv.AppendInt(nil, eventTime.Time().UnixMilli(), 10)}
	r.Headers = append(slices.Clip(r.Headers), header) // the element owns the slice
	r.Timestamp = time.Now()
}

// takeEventTime returns the event time of a fetched record with the given timestamp. It removes the event-time header,
// which would be outdated in a result that copies the headers.
func takeEventTime(r *Record, timestamp model.Timestamp) model.Timestamp {
	last := len(r.Headers) - 1
	if last < 0 || r.Headers[last].Key != eventTimeHeader {
		return timestamp
	}
	millis, err := strconv.ParseInt(string(r.Headers[last].Value), 10, 64)
	if err != nil || millis < int64(model.MinTimestamp)/1000 || millis > int64(model.MaxTimestamp)/1000 {
		return timestamp // the sink did not write this header
	}

	r.Headers = r.Headers[:last:last]
	if last == 0 {
		r.Headers = nil
	}
	return model.Timestamp(millis * 1000)
}

// checkNotExpired returns an error if the timestamp that the program has chosen is already older than the retention.
func checkNotExpired(r *kgo.Record, retention kafkautil.Retention) error {
	if retention.Period == 0 || time.Since(r.Timestamp) <= retention.Period {
		return nil
	}
	err := fmt.Errorf("kafkaio: the record with the key %.40q has the timestamp %v, which is older than the retention of topic %s (%v), so the brokers would delete it within minutes; "+
		"raise the topic's retention.ms, or remove WriteOptions.Timestamp (in SQL, the METADATA column), or accept the loss with WriteOptions.AllowExpiredTimestamps (allow_expired_timestamps = true)",
		r.Key, r.Timestamp.UTC(), r.Topic, retention.Period)

	// The record is valid, and a backfill would turn all of its results into dead letters.
	return transforms.Permanent(transforms.NoDeadLetter(err))
}
