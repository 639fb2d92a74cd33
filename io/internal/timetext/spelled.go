package timetext

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A Date has the parts of a written date, as digits. Clock is the rest of the text.
type Date struct{ Year, Month, Day, Clock string }

const (
	weekdayPattern = `^(?i)(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?`
	dayPattern     = `(?P<day>\d\d?)(?:st|nd|rd|th|\.)?`
	monthPattern   = `(?P<month>[a-z]{3,9})\.?`
	clockPattern   = `(?:,? (?P<clock>\d.*))?$`
)

var evidentDates = []*regexp.Regexp{
	regexp.MustCompile(`^(?P<year>\d{4})[/-](?P<month>\d\d?)[/-](?P<day>\d\d?)` + clockPattern),
	// Without its zeros, 2024.1.2 is more likely a version.
	regexp.MustCompile(`^(?P<year>\d{4})\.(?P<month>\d\d)\.(?P<day>\d\d)` + clockPattern),
	regexp.MustCompile(`^(?i)(?P<year>\d{4})[ /-]` + monthPattern + `[ /-]` + dayPattern + clockPattern),
	regexp.MustCompile(weekdayPattern + dayPattern + `[ /-]?` + monthPattern + `,?[ /-]?(?P<year>\d{4}|\d\d)` + clockPattern),
	regexp.MustCompile(weekdayPattern + monthPattern + `[ /-]` + dayPattern + `,?[ /-](?P<year>\d{4})` + clockPattern),
}

// SplitDate returns the parts of a date whose month is evident, because it follows the year or has an English name, as
// in 2024/10/1, 31-OCT-23 or Dec 8, 2022. The date may be out of range.
func SplitDate(text string) (d Date, ok bool) {
	// Most texts fail this test, which is much faster.
	if len(text) < len("1Jan24") || len(text) > 64 || !strings.ContainsAny(text, "0123456789") {
		return Date{}, false
	}
	for _, pattern := range evidentDates {
		match := pattern.FindStringSubmatch(text)
		if match == nil {
			continue
		}
		part := func(name string) string { return match[pattern.SubexpIndex(name)] }
		d = Date{Year: part("year"), Month: monthNumber(part("month")), Day: part("day"), Clock: part("clock")}
		return d, d.Month != ""
	}
	return Date{}, false
}

// monthNumber returns the digits for a month's number, name or abbreviation, or "".
func monthNumber(text string) string {
	if text[0]-'0' <= 9 {
		return text
	}
	for m := time.January; m <= time.December; m++ {
		name := m.String()
		if strings.EqualFold(name[:min(len(text), len(name))], text) {
			return strconv.Itoa(int(m))
		}
	}
	return ""
}
