package model

import (
	"math"
	"strconv"
	"time"
)

// A Timestamp is an event time in microseconds since the Unix epoch. Arithmetic
// on it saturates at [MinTimestamp] and [MaxTimestamp].
type Timestamp int64

const (
	// MinTimestamp is the earliest timestamp, about 290,000 years before the epoch. It is the initial watermark of a
	// source.
	MinTimestamp Timestamp = math.MinInt64 / 1000 * 1000
	// MaxTimestamp is the latest timestamp, and the watermark of a finished source. Both limits are whole
	// milliseconds, so that systems with millisecond precision preserve them.
	MaxTimestamp Timestamp = math.MaxInt64 / 1000 * 1000
	// EndOfGlobalWindow is the end of [GlobalWindow]. It is a day before MaxTimestamp, so that the watermark can
	// pass it.
	EndOfGlobalWindow Timestamp = MaxTimestamp - 24*3600*1_000_000
)

// NoTimestamp is the event time of an element that has none. It equals [MinTimestamp].
const NoTimestamp = MinTimestamp

// TimestampOf converts t, truncating it to microseconds.
func TimestampOf(t time.Time) Timestamp {
	if sec := t.Unix(); int64(MinTimestamp)/1_000_000 < sec && sec < int64(MaxTimestamp)/1_000_000 {
		return Timestamp(sec*1_000_000 + int64(uint32(t.Nanosecond())/1000))
	}
	return saturatedTimestampOf(t)
}

// saturatedTimestampOf is TimestampOf for times near or beyond the ends of the range.
func saturatedTimestampOf(t time.Time) Timestamp {
	switch {
	case !t.Before(MaxTimestamp.Time()):
		return MaxTimestamp
	case !t.After(MinTimestamp.Time()):
		return MinTimestamp
	}
	return Timestamp(t.UnixMicro())
}

// Time returns t as a UTC time.
func (t Timestamp) Time() time.Time { return time.UnixMicro(int64(t)).UTC() }

// Add returns t+d, saturated; d is truncated to microseconds.
func (t Timestamp) Add(d time.Duration) Timestamp {
	us := Timestamp(d / time.Microsecond)
	switch {
	case us > 0 && t > MaxTimestamp-us:
		return MaxTimestamp
	case us < 0 && t < MinTimestamp-us:
		return MinTimestamp
	}
	return t + us
}

// Sub returns t-u, saturated at the ends of [time.Duration].
func (t Timestamp) Sub(u Timestamp) time.Duration {
	const limit = math.MaxInt64 / int64(time.Microsecond)
	d := int64(t) - int64(u)
	if (int64(t) < 0) != (int64(u) < 0) && (d < 0) != (int64(t) < 0) { // overflow
		if t > u {
			return math.MaxInt64
		}
		return math.MinInt64
	}
	switch {
	case d > limit:
		return math.MaxInt64
	case d < -limit:
		return math.MinInt64
	}
	return time.Duration(d) * time.Microsecond
}

// String returns t as RFC 3339, or "-inf" and "+inf" for the two ends.
func (t Timestamp) String() string {
	switch {
	case t <= MinTimestamp:
		return "-inf"
	case t >= MaxTimestamp:
		return "+inf"
	case t == EndOfGlobalWindow:
		return "end-of-global-window"
	}
	return t.Time().Format(time.RFC3339Nano)
}

// MarshalText returns the text of String, so that timestamps are readable in JSON and other formats. A time outside
// the range of RFC 3339, which ends with the year 9999, is written as microseconds since the Unix epoch.
func (t Timestamp) MarshalText() ([]byte, error) {
	if year := t.Time().Year(); (year < 0 || year > 9999) && t > MinTimestamp && t < MaxTimestamp && t != EndOfGlobalWindow {
		return strconv.AppendInt(nil, int64(t), 10), nil
	}
	return []byte(t.String()), nil
}

// UnmarshalText parses the output of MarshalText, or any RFC 3339 time.
func (t *Timestamp) UnmarshalText(text []byte) error {
	for _, end := range []Timestamp{MinTimestamp, MaxTimestamp, EndOfGlobalWindow} {
		if string(text) == end.String() {
			*t = end
			return nil
		}
	}
	if us, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		*t = min(max(Timestamp(us), MinTimestamp), MaxTimestamp)
		return nil
	}
	at, err := time.Parse(time.RFC3339Nano, string(text))
	if err != nil {
		return err
	}
	*t = TimestampOf(at)
	return nil
}
