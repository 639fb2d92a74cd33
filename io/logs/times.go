package logs

import (
	"strings"
	"time"
)

// This file parses times itself, because time.Parse allocates for errors and for some zones.

func parseDigits(s string) (n int64) {
	if s == "" || len(s) > 18 {
		return -1
	}
	for i := range len(s) {
		if s[i]-'0' > 9 {
			return -1
		}
		n = n*10 + int64(s[i]-'0')
	}
	return n
}

// parseMonth returns the number of a month such as "Feb", or -1.
func parseMonth(s string) int64 {
	if i := strings.Index("JanFebMarAprMayJunJulAugSepOctNovDec", s); len(s) == 3 && i%3 == 0 {
		return int64(i/3 + 1)
	}
	return -1
}

// parseTimeOfDay parses the time of day at the start of s, 15:04:05 with an optional fraction, and returns it on the given
// date in UTC.
func parseTimeOfDay(year, month, day int64, s string) (t time.Time, rest string, ok bool) {
	if len(s) < 8 || s[2] != ':' || s[5] != ':' {
		return t, s, false
	}
	hour, minute, second := parseDigits(s[:2]), parseDigits(s[3:5]), parseDigits(s[6:8])
	if min(year, month-1, day-1, hour, minute, second) < 0 || month > 12 || hour > 23 || minute > 59 || second > 60 {
		return t, s, false
	}
	nanos, rest := parseFraction(s[8:])
	t = time.Date(int(year), time.Month(month), int(day), int(hour), int(minute), int(min(second, 59)), nanos, time.UTC) // a leap second stays in its minute
	return t, rest, day <= 28 || t.Day() == int(day)
}

// parseFraction parses a decimal point or comma and the digits after it at the start of s, as nanoseconds.
func parseFraction(s string) (nanos int, rest string) {
	if len(s) < 2 || s[0] != '.' && s[0] != ',' || s[1]-'0' > 9 {
		return 0, s
	}
	i := 1
	for placeValue := 100_000_000; i < len(s) && s[i]-'0' <= 9; i, placeValue = i+1, placeValue/10 {
		nanos += int(s[i]-'0') * placeValue
	}
	return nanos, s[i:]
}

// applyOffset returns the instant of the local time t at the UTC offset s: Z, +01, +0100 or +01:00.
func applyOffset(t time.Time, s string) (time.Time, bool) {
	if s == "Z" || s == "z" {
		return t, true
	}
	if len(s) < 3 || s[0] != '+' && s[0] != '-' {
		return t, false
	}
	hours, minutes := parseDigits(s[1:3]), int64(0)
	if len(s) > 3 {
		m := strings.TrimPrefix(s[3:], ":")
		if minutes = parseDigits(m); len(m) != 2 {
			return t, false
		}
	}
	offset := time.Duration(hours*60+minutes) * time.Minute
	if s[0] == '+' {
		offset = -offset
	}
	return t.Add(offset), hours >= 0 && hours < 24 && minutes >= 0 && minutes < 60
}

// inZone returns the instant of the wall time t in zone. An ambiguous time resolves to its first occurrence.
func inZone(t time.Time, zone *time.Location) time.Time {
	if zone == nil {
		return t
	}
	_, before := t.Add(-24 * time.Hour).In(zone).Zone()
	at := t.Add(-time.Duration(before) * time.Second)
	if _, actualOffset := at.In(zone).Zone(); actualOffset != before {
		return t.Add(-time.Duration(actualOffset) * time.Second)
	}
	return at
}

// parseRFC3339 parses s. It also accepts a space for the T, and a time without an offset, which it interprets in zone.
func parseRFC3339(s string, zone *time.Location) (time.Time, bool) {
	if len(s) < 19 || s[4] != '-' || s[7] != '-' || s[10] != 'T' && s[10] != 't' && s[10] != ' ' {
		return time.Time{}, false
	}
	t, rest, ok := parseTimeOfDay(parseDigits(s[:4]), parseDigits(s[5:7]), parseDigits(s[8:10]), s[11:])
	if !ok || rest == "" {
		return inZone(t, zone), ok
	}
	return applyOffset(t, strings.TrimPrefix(rest, " "))
}
