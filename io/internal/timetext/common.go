package timetext

import (
	"errors"
	"strings"
	"time"
)

var errUnrecognizedTimestamp = errors.New(`not a recognized timestamp such as 2024-02-29T12:00:10Z; set TimeLayout to its layout, or to "unix", "unixms", "unixus" or "unixns" for a number`)

// monthNameLayouts are the layouts that spell out the month, as used by email, HTTP, web server logs, C, date(1),
// JavaScript and Gson. They omit the time zone.
var monthNameLayouts = []string{
	"Mon, 2 Jan 2006 15:04:05", "Mon, 2 Jan 2006 15:04", "2 Jan 2006 15:04:05", "2/Jan/2006:15:04:05", "2-Jan-2006 15:04:05",
	"Mon Jan 2 15:04:05 2006", "Mon Jan 2 2006 15:04:05", "Monday, 02-Jan-06 15:04:05", "2 Jan 06 15:04",
	"Jan 2, 2006 15:04:05", "Jan 2, 2006 3:04:05 PM", "Jan 2, 2006, 3:04:05 PM",
}

// parseCommonLayouts returns the wall clock time of s as a time in UTC, and the text of its zone.
func parseCommonLayouts(s string) (wall time.Time, zone string, err error) {
	if digits := prefixLen(s, "0123456789"); digits == 4 || digits == 8 && len(s) > 9 && s[8] == 'T' {
		return parseYearFirst(s)
	}
	colon := strings.IndexByte(s, ':')
	if colon < 0 {
		return wall, "", errUnrecognizedTimestamp
	}
	end := colon + prefixLen(s[colon:], "0123456789:.,")
	if rest := s[end:]; strings.HasPrefix(rest, " AM") || strings.HasPrefix(rest, " PM") {
		end += len(" AM")
	}
	text, zone := s[:end], s[end:]
	if year := len(zone) - len(" 2006"); year >= 0 && zone[year] == ' ' && prefixLen(zone[year+1:], "0123456789") == 4 {
		text, zone = text+zone[year:], zone[:year]
	}
	for _, layout := range monthNameLayouts {
		if wall, err = time.Parse(layout, text); err == nil {
			return wall, zone, nil
		}
	}
	return wall, "", errUnrecognizedTimestamp
}

// A scanner consumes the numbers and separators of a timestamp.
type scanner struct {
	rest   string
	failed bool
}

// scanNumber consumes a number of minDigits to maxDigits digits.
func (s *scanner) scanNumber(minDigits, maxDigits int) (n int) {
	i := 0
	for ; i < maxDigits && i < len(s.rest) && s.rest[i]-'0' <= 9; i++ {
		n = n*10 + int(s.rest[i]-'0')
	}
	s.rest, s.failed = s.rest[i:], s.failed || i < minDigits
	return n
}

// skipSeparator consumes one of separators if a digit follows it.
func (s *scanner) skipSeparator(separators string) bool {
	ok := len(s.rest) > 1 && strings.IndexByte(separators, s.rest[0]) >= 0 && s.rest[1]-'0' <= 9
	if ok {
		s.rest = s.rest[1:]
	}
	return ok
}

// scanComponent consumes the next component of a date or time: two digits, or a separator and one or two digits.
func (s *scanner) scanComponent(separators string) (n int, ok bool) {
	if s.skipSeparator(separators) {
		return s.scanNumber(1, 2), true
	}
	if s.rest != "" && s.rest[0]-'0' <= 9 {
		return s.scanNumber(2, 2), true
	}
	return 0, false
}

// parseYearFirst parses ISO 8601 and the variants that databases and loggers write.
func parseYearFirst(text string) (wall time.Time, zone string, err error) {
	s := scanner{rest: text}
	year := s.scanNumber(4, 4)
	month, _ := s.scanComponent("-/.")
	day, ok := s.scanComponent("-/.")
	var hour, minute, second, nanos int
	if s.skipSeparator("Tt _") {
		hour = s.scanNumber(1, 2)
		minute, _ = s.scanComponent(":")
		var hasSeconds bool
		if second, hasSeconds = s.scanComponent(":"); hasSeconds && s.skipSeparator(".,") {
			before := len(s.rest)
			nanos = s.scanNumber(1, 9)
			for range 9 - (before - len(s.rest)) {
				nanos *= 10
			}
			s.rest = strings.TrimLeft(s.rest, "0123456789")
		}
		if meridiem := strings.ToUpper(s.rest[:min(3, len(s.rest))]); (meridiem == " AM" || meridiem == " PM") && (len(s.rest) == 3 || s.rest[3] == ' ') && hour <= 12 {
			if s.rest, hour = s.rest[3:], hour%12; meridiem == " PM" {
				hour += 12
			}
		}
	} else if strings.HasPrefix(s.rest, "-") { // "2024-03-01-12" is more likely an hour than an offset
		ok = false
	}
	if !ok || s.failed {
		return wall, "", errUnrecognizedTimestamp
	}
	date := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	endOfDay, leapSecond := hour == 24 && minute+second+nanos == 0, second == 60 && minute == 59
	if date.Day() != day || int(date.Month()) != month || hour > 23 && !endOfDay || minute > 59 || second > 59 && !leapSecond {
		return wall, "", errors.New("the date or the time of day is out of range")
	}
	return date.Add(time.Duration(hour*3600+minute*60+second)*time.Second + time.Duration(nanos)), s.rest, nil
}
