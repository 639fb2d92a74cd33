package value

import (
	"strings"
	"time"
)

// The lengths of time units, in microseconds.
const (
	Second = 1_000_000
	Minute = 60 * Second
	Hour   = 60 * Minute
	Day    = 24 * Hour
)

// Dates and timestamps lie in the years 1 to 9999.
const minTime, endTime = -719162 * Day, 2932897 * Day

// IsInTimeRange reports whether a date or timestamp can have the given microseconds since 1970.
func IsInTimeRange(micros int64) bool { return minTime <= micros && micros < endTime }

// OfTime returns a timestamp, or fails if it is out of range.
func OfTime(micros int64) Value {
	if !IsInTimeRange(micros) {
		Fail("timestamp out of range: it must lie in the years 1 to 9999; check the unit of the number that it comes from")
	}
	return Value{N: micros}
}

// Time returns a date or timestamp, in UTC.
func (v Value) Time() time.Time { return time.UnixMicro(v.N).UTC() }

// FloorTo returns the largest multiple of unit that is at most n.
func FloorTo(n, unit int64) int64 {
	var rest int64
	switch unit { // division by a constant is several times faster
	case Second:
		rest = n % Second
	case Minute:
		rest = n % Minute
	case Hour:
		rest = n % Hour
	case Day:
		rest = n % Day
	default:
		rest = n % unit
	}
	return n - rest - rest>>63&unit
}

func offsetAt(instant int64, zone *time.Location) int64 {
	_, seconds := time.UnixMicro(instant).In(zone).Zone()
	return int64(seconds) * Second
}

// ToLocal converts a timestamptz to the timestamp that clocks in the zone show.
func ToLocal(instant int64, zone *time.Location) int64 {
	if zone == time.UTC {
		return instant
	}
	return instant + offsetAt(instant, zone)
}

// FromLocal is the inverse of [ToLocal]. As in PostgreSQL, a repeated time has the offset that follows the transition,
// and a skipped time the offset that precedes it.
func FromLocal(local int64, zone *time.Location) int64 {
	if zone == time.UTC {
		return local
	}
	if after := offsetAt(local+Day, zone); offsetAt(local-after, zone) == after {
		return local - after
	}
	return local - offsetAt(local-Day, zone)
}

// MakeDate returns midnight of a date, and whether the date exists.
func MakeDate(year, month, day int64) (int64, bool) {
	if year < 1 || year > 9999 || month < 1 || month > 12 || day < 1 || day > daysIn(year, month) {
		return 0, false
	}
	if month <= 2 { // count from March, so that a leap day ends its year
		year, month = year-1, month+12
	}
	return (365*year + year/4 - year/100 + year/400 + (153*(month-3)+2)/5 + day - 719469) * Day, true
}

func daysIn(year, month int64) int64 {
	switch {
	case month != 2:
		return 30 + (month+month>>3)&1
	case year%4 == 0 && (year%100 != 0 || year%400 == 0):
		return 29
	}
	return 28
}

// AddInterval adds an interval to a timestamp. Months and days are added to the local time in the zone.
func AddInterval(t int64, d Value, zone *time.Location) Value {
	if months := d.Months(); months != 0 {
		local := ToLocal(t, zone)
		y, m, day := time.UnixMicro(local).UTC().Date()
		months += int64(y)*12 + int64(m) - 1
		date, ok := MakeDate(months/12, months%12+1, min(int64(day), daysIn(months/12, months%12+1)))
		if !ok {
			FailRange(Timestamp)
		}
		t = FromLocal(date+local-FloorTo(local, Day), zone)
	}
	if d.Aux != 0 {
		t = FromLocal(OfTime(ToLocal(t, zone)+int64(max(min(d.Aux, 1<<22), -1<<22))*Day).N, zone)
	}
	return OfTime(t + max(min(d.N, 1<<62), -1<<62))
}

// digitsAt returns the number in s[i:i+n], or a negative number if it has other characters.
func digitsAt(s string, i, n int) (v int64) {
	if i+n > len(s) {
		return -1
	}
	for _, c := range []byte(s[i : i+n]) {
		if c-'0' > 9 {
			return -1
		}
		v = v*10 + int64(c-'0')
	}
	return v
}

// ParseTime parses an ISO 8601 date or timestamp. The kind reports the form of s: a Date, a Timestamp without a zone, or
// a TimestampTZ. It is Unknown if s is invalid. The offset of the zone is not applied to the local time.
func ParseTime(s string) (local, offset int64, kind Kind) {
	if len(s) < 10 || s[4] != s[7] || s[4] != '-' && s[4] != '/' {
		return 0, 0, Unknown
	}
	local, ok := MakeDate(digitsAt(s, 0, 4), digitsAt(s, 5, 2), digitsAt(s, 8, 2))
	if ok && len(s) == 10 {
		return local, 0, Date
	} else if !ok || s[10] != ' ' && s[10]|0x20 != 't' {
		return 0, 0, Unknown
	}
	clock, rest := parseClock(s[11:])
	if clock < 0 || clock > Day {
		return 0, 0, Unknown
	}
	switch local, rest = local+clock, strings.TrimPrefix(rest, " "); {
	case rest == "":
		return local, 0, Timestamp
	case rest == "Z" || rest == "z":
		return local, 0, TimestampTZ
	case rest[0] != '+' && rest[0] != '-':
		// An abbreviation such as CET is not accepted, because it has several meanings.
		zone := databaseZone(rest)
		if zone == nil || zone != time.UTC && !strings.Contains(rest, "/") {
			return 0, 0, Unknown
		}
		return local, local - FromLocal(local, zone), TimestampTZ
	}
	digits := strings.ReplaceAll(rest[1:], ":", "")
	if len(digits)%2 != 0 || len(digits) == 0 || len(digits) > 6 {
		return 0, 0, Unknown
	}
	for i, unit := 0, int64(Hour); i < len(digits); i, unit = i+2, unit/60 {
		n := digitsAt(digits, i, 2)
		if offset += n * unit; n < 0 || n > 59 || offset >= 16*Hour {
			return 0, 0, Unknown
		}
	}
	if rest[0] == '-' {
		offset = -offset
	}
	return local, offset, TimestampTZ
}

// A UTCParser parses timestamps such as 2026-01-02T03:04:05.678Z. It is faster than [ParseTime], because it reuses the
// date and the hour of the previous timestamp.
type UTCParser struct {
	prefix [len("2026-01-02T03")]byte
	hour   int64
}

// Parse reports false if s has another form, even a valid one.
func (p *UTCParser) Parse(s string) (micros int64, ok bool) {
	if len(s) < 20 || len(s) > 27 || s[13] != ':' || s[16] != ':' || s[len(s)-1] != 'Z' || len(s) > 20 && s[19] != '.' {
		return 0, false
	}
	if s[:len(p.prefix)] != string(p.prefix[:]) || s[0] == 0 {
		hour, _, kind := ParseTime(s)
		if kind != TimestampTZ || digitsAt(s, 11, 2) > 23 {
			return 0, false
		}
		p.hour = FloorTo(hour-digitsAt(s, 14, 2)*Minute-digitsAt(s, 17, 2)*Second, Hour)
		copy(p.prefix[:], s)
	}
	m1, m2, s1, s2 := s[14]-'0', s[15]-'0', s[17]-'0', s[18]-'0'
	fraction, digits := int64(0), max(len(s)-21, 0)
	if digits > 0 {
		fraction = digitsAt(s, 20, digits)
	}
	micros = p.hour + int64(m1*10+m2)*Minute + int64(s1*10+s2)*Second + fraction*[...]int64{0, 1e5, 1e4, 1e3, 100, 10, 1}[digits]
	return micros, m1 <= 5 && m2 <= 9 && s1 <= 5 && s2 <= 9 && fraction >= 0
}

// parseClock parses H:MM[:SS[.fraction]] at the start of s. The result is negative if there is no such prefix.
func parseClock(s string) (micros int64, rest string) {
	i := 2
	if len(s) < 3 || s[2] != ':' {
		i = strings.IndexByte(s, ':')
	}
	if i < 1 || i > 9 {
		return -1, s
	}
	hours, minutes := digitsAt(s, 0, i), digitsAt(s, i+1, 2)
	if hours < 0 || minutes < 0 || minutes > 59 {
		return -1, s
	}
	if micros, i = hours*Hour+minutes*Minute, i+3; i == len(s) || s[i] != ':' {
		return micros, s[i:]
	}
	seconds := digitsAt(s, i+1, 2)
	if seconds < 0 || seconds > 60 {
		return -1, s
	}
	if micros, i = micros+seconds*Second, i+3; i == len(s) || s[i] != '.' && s[i] != ',' {
		return micros, s[i:]
	}
	unit := int64(Second)
	for i++; i < len(s) && s[i]-'0' <= 9; i, unit = i+1, unit/10 {
		if micros += int64(s[i]-'0') * (unit / 10); unit == 1 && s[i] >= '5' {
			micros++
		}
	}
	return micros, s[i:]
}

// appendTime formats a date or timestamp. JSON has a T before the time, and minutes in every offset.
func appendTime(b []byte, k Kind, v Value, zone *time.Location, json bool) []byte {
	t := v.Time()
	if k == TimestampTZ {
		t = t.In(zone)
	}
	b = appendDate(b, t)
	switch {
	case k == Date:
		return b
	case json:
		b = appendClock(append(b, 'T'), t)
	default:
		b = appendClock(append(b, ' '), t)
	}
	if k != TimestampTZ {
		return b
	}

	switch _, offset := t.Zone(); {
	case offset%60 != 0:
		return t.AppendFormat(b, "-07:00:00")
	case offset%3600 != 0 || json:
		return t.AppendFormat(b, "-07:00")
	}
	return t.AppendFormat(b, "-07")
}

// appendDate is AppendFormat with the layout 2006-01-02. Interpreting a layout takes several times as long.
func appendDate(b []byte, t time.Time) []byte {
	year, month, day := t.Date()
	if year < 0 || year > 9999 {
		return t.AppendFormat(b, time.DateOnly)
	}
	b = appendTwoDigits(appendTwoDigits(b, year/100), year%100)
	b = appendTwoDigits(append(b, '-'), int(month))
	return appendTwoDigits(append(b, '-'), day)
}

// appendClock is AppendFormat with the layout 15:04:05.999999.
func appendClock(b []byte, t time.Time) []byte {
	hour, minute, second := t.Clock()
	b = appendTwoDigits(b, hour)
	b = appendTwoDigits(append(b, ':'), minute)
	b = appendTwoDigits(append(b, ':'), second)

	micros := t.Nanosecond() / 1000
	if micros == 0 {
		return b
	}
	b = appendTwoDigits(append(b, '.'), micros/10_000)
	b = appendTwoDigits(b, micros/100%100)
	b = appendTwoDigits(b, micros%100)
	for b[len(b)-1] == '0' {
		b = b[:len(b)-1]
	}
	return b
}

func appendTwoDigits(b []byte, n int) []byte { return append(b, byte('0'+n/10), byte('0'+n%10)) }
