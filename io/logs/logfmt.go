package logs

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// Logfmt parses lines of key=value pairs, as written by the text handler of log/slog:
//
//	time=2024-02-29T12:00:10Z level=INFO msg="seat taken" seat=12A
//
// The zero value suits most uses.
type Logfmt struct {
	// TimeKey is the key whose value is the line's time. If it is set, a line without that key is an error. If it is "",
	// the time comes from the line's first key that has a time value and is named time, ts, t, timestamp or @timestamp.
	TimeKey string
	// TimeUnit is the unit of numeric Unix times: time.Second, Millisecond, Microsecond or Nanosecond. Other times
	// must be in RFC 3339 format.
	TimeUnit time.Duration
	// Zone is the time zone of times without an offset; nil means UTC.
	Zone *time.Location
}

// A Record is a line of logfmt.
type Record struct {
	// Time is zero if the line has none.
	Time time.Time
	// Pairs are in the order of the line. A key without "=" has the value "".
	Pairs []Pair
}

// A Pair is a key and its value.
type Pair struct{ Key, Value string }

// Get returns the first value of a key, or "".
func (r Record) Get(key string) string {
	for _, p := range r.Pairs {
		if p.Key == key {
			return p.Value
		}
	}
	return ""
}

// Time returns the time of a line, or [model.NoTimestamp] if it finds none.
func (f Logfmt) Time(line string) model.Timestamp {
	t, _, ok := f.findTime(line)
	return toTimestamp(t, ok)
}

// findTime returns the time of a line. If the line has no valid time, the second result is the value of a time key that
// could not be parsed, if any.
func (f Logfmt) findTime(line string) (t time.Time, unread string, ok bool) {
	for line = skipBlanks(line); line != ""; {
		key, value, rest, ok := cutPair(line)
		if !ok {
			break
		}
		if line = rest; value == "" || !f.isTimeKey(key) {
			continue
		}
		if t, ok = f.timeOf(strings.Trim(value, `"`)); ok {
			return t, "", true
		}
		if key != "t" && unread == "" { // do not report an unparsable "t", because that key often is not a time
			unread = value
		}
	}
	return time.Time{}, unread, false
}

func (f Logfmt) isTimeKey(key string) bool {
	if f.TimeKey != "" {
		return key == f.TimeKey
	}
	return key == "time" || key == "ts" || key == "t" || key == "timestamp" || key == "@timestamp"
}

func (f Logfmt) timeOf(s string) (time.Time, bool) {
	if t, ok := parseRFC3339(s, f.Zone); ok || f.TimeUnit <= 0 || time.Second%f.TimeUnit != 0 {
		return t, ok
	}
	integerPart, _, _ := strings.Cut(s, ".")
	part, rest := parseFraction(s[len(integerPart):])
	if integerPart == "" {
		return time.Time{}, false
	}
	// Parse the last digit separately, because a Unix time in nanoseconds has one more digit than parseDigits accepts.
	tens, ones := parseDigits(cmp.Or(integerPart[:len(integerPart)-1], "0")), parseDigits(integerPart[len(integerPart)-1:])
	n, perSecond := uint64(tens)*10+uint64(ones), uint64(time.Second/f.TimeUnit)
	const year10000 = 253402300800
	if tens < 0 || ones < 0 || rest != "" || n/perSecond >= year10000 {
		return time.Time{}, false
	}
	return time.Unix(int64(n/perSecond), int64(n%perSecond)*int64(f.TimeUnit)+int64(part)/int64(perSecond)).UTC(), true
}

// Parse parses a line. A line without any "=", or with an invalid time, is an error.
func (f Logfmt) Parse(_ context.Context, line string) (Record, error) {
	const format = "logfmt"
	r, assigned := Record{Pairs: make([]Pair, 0, min(strings.Count(line, "="), 32))}, false
	for s := skipBlanks(line); s != ""; {
		key, value, rest, ok := cutPair(s)
		if !ok {
			return Record{}, formatError(format, "%.40q does not start with a key, or has a misplaced or unterminated quote", s)
		}
		assigned = assigned || strings.HasPrefix(s[len(key):], "=")
		r.Pairs, s = append(r.Pairs, Pair{unquoteString(key), unquoteString(value)}), rest
	}
	if !assigned {
		return Record{}, cmp.Or(rejectBlankOrCRILine(line), formatError(format, "it has no key=value"))
	}
	t, unread, ok := f.findTime(line)
	if !ok && unread != "" {
		return Record{}, formatError(format, "%.40q is not an RFC 3339 time; set Logfmt.TimeUnit for numeric times, or TimeKey to use another key", unread)
	}
	if !ok && f.TimeKey != "" {
		return Record{}, formatError(format, "it has no time with the key %q", f.TimeKey)
	}
	r.Time = t
	return r, nil
}

func skipBlanks(s string) string {
	for s != "" && s[0] <= ' ' {
		s = s[1:]
	}
	return s
}

// cutPair returns the first pair of s, still quoted, and the remaining pairs.
func cutPair(s string) (key, value, rest string, ok bool) {
	n := keyOrValueLen(s, true)
	if n <= 0 {
		return "", "", "", false
	}
	if key, rest = s[:n], s[n:]; strings.HasPrefix(rest, "=") {
		if n = keyOrValueLen(rest[1:], false); n < 0 {
			return "", "", "", false
		}
		value, rest = rest[1:1+n], rest[1+n:]
	}
	return key, value, skipBlanks(rest), rest == "" || rest[0] <= ' '
}

// keyOrValueLen returns the length of the key or value at the start of s, or -1 if its quote is unterminated.
func keyOrValueLen(s string, key bool) (n int) {
	if strings.HasPrefix(s, `"`) {
		for n = 1; n < len(s); n++ {
			if s[n] == '\\' {
				n++
			} else if s[n] == '"' {
				return n + 1
			}
		}
		return -1
	}
	for n < len(s) && s[n] > ' ' && !(key && (s[n] == '=' || s[n] == '"')) {
		n++
	}
	return n
}

// unquoteString decodes a Go or JSON string literal. Other escapes are left unchanged.
func unquoteString(s string) string {
	if !strings.HasPrefix(s, `"`) {
		return s
	}
	if strings.Contains(s, `\`) {
		if text, err := strconv.Unquote(s); err == nil {
			return text
		}
		if text := new(string); json.Unmarshal([]byte(s), text) == nil {
			return *text
		}
	}
	return s[1 : len(s)-1]
}
