package value

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A spelledTime collects the fields of a time that is not in the form of ISO 8601, such as 'Jan 8, 1999 4:05 PM EST'.
type spelledTime struct {
	numbers  []string // of the date, in their order
	month    int64    // 0 unless the month has a name
	clock    int64
	hasClock bool
	half     string // am, pm or ""
	zone     *time.Location
}

// timeField matches the next field. Its groups are a time of day, a date with separators, a number, an offset and a word.
var timeField = regexp.MustCompile(`^[\s,]*(?:t?(\d{1,2}:\d{1,2}(?::\d{1,2}(?:\.\d*)?)?)` +
	`|(\d+-\w+-\d+|\d+/\w+/\d+|\d+\.\w+\.\d+|[a-z]+-\d+-\d+|[a-z]+/\d+/\d+)` +
	`|t?(\d+(?:\.\d+)?)` +
	`|([+-] *\d+(?::\d+)*)` +
	`|([a-z]+(?:/[\w/+-]+|[+-]?\d[\w:]*)?)\.?)`)

// parseSpelledTime is [ParseTime] for the other spellings of PostgreSQL. As there by default, 1/8/1999 is in January.
func parseSpelledTime(s string, rules strictness) (local, offset int64, kind Kind) {
	s = strings.ToLower(s)
	if s == "epoch" {
		return 0, 0, TimestampTZ
	}
	var t spelledTime
	for s != "" {
		m := timeField.FindStringSubmatch(s)
		if m == nil || !t.add(m) {
			return 0, 0, Unknown
		}
		s = s[len(m[0]):]
	}

	date, exists := t.date()
	if t.half != "" {
		exists = exists && t.hasClock && t.clock < 13*Hour
		t.clock = t.clock%(12*Hour) + 12*Hour*OfBool(t.half == "pm").N
	}
	local = date + t.clock
	switch {
	case !exists, rules != anySpelling && t.isAmbiguous():
		return 0, 0, Unknown
	case t.zone != nil:
		return local, local - FromLocal(local, t.zone), TimestampTZ
	}
	return local, 0, Timestamp
}

// add takes a match of timeField, and reports whether the field is valid.
func (t *spelledTime) add(m []string) bool {
	switch clock, date, number, offset := m[1], m[2], m[3], m[4]; {
	case clock != "":
		return t.setClock(strings.Split(clock, ":"))
	case date != "":
		for part := range strings.FieldsFuncSeq(date, func(r rune) bool { return strings.ContainsRune("-/.", r) }) {
			if part[0] <= '9' {
				t.numbers = append(t.numbers, part)
			} else if !t.setMonth(part) {
				return false
			}
		}
		return true
	case number != "":
		return t.addNumber(number)
	case offset != "":
		return t.setZone(offset)
	}
	return t.addWord(m[5])
}

// setClock takes the hours, the minutes and optionally the seconds.
func (t *spelledTime) setClock(parts []string) bool {
	hours := wholeNumber(parts[0])
	minutes := wholeNumber(parts[1])
	seconds := 0.0
	if len(parts) == 3 && parts[2] != "" {
		seconds, _ = strconv.ParseFloat(parts[2], 64)
	}
	isFirst := !t.hasClock
	t.hasClock = true
	t.clock = hours*Hour + minutes*Minute + int64(math.RoundToEven(seconds*Second))
	return isFirst && minutes < 60 && seconds < 61 && t.clock <= Day
}

// wholeNumber returns the value of a few digits, or -1.
func wholeNumber(s string) int64 {
	if len(s) > 9 {
		return -1
	}
	return digitsAt(s, 0, len(s))
}

func (t *spelledTime) addNumber(s string) bool {
	whole, fraction, hasFraction := strings.Cut(s, ".")
	isFirst := t.numbers == nil && t.month == 0
	hasDate := len(t.numbers) == 3 || len(t.numbers) == 2 && t.month != 0
	switch {
	case hasDate && (len(s) == 4 && !hasFraction || len(whole) == 6): // 0405 and 040506.789
		return t.setClock([]string{s[:2], s[2:4], s[4:]})
	case isFirst && len(whole) == 4 && len(fraction) == 3: // 1999.008
		date, exists := DateInYear(wholeNumber(whole), wholeNumber(fraction))
		t.numbers = strings.Split(Value{N: date}.Time().Format(time.DateOnly), "-")
		return exists
	case isFirst && len(s) == 8 && !hasFraction:
		t.numbers = []string{s[:4], s[4:6], s[6:]}
	case isFirst && len(s) == 6 && !hasFraction:
		t.numbers = []string{s[2:4], s[4:], s[:2]}
	default:
		t.numbers = append(t.numbers, s)
	}
	return !hasFraction
}

func (t *spelledTime) addWord(word string) bool {
	switch {
	case word == "am" || word == "pm":
		isFirst := t.half == ""
		t.half = word
		return isFirst
	case word == "ad" || word == "at" || word == "on":
		return true
	}
	for day := range time.Weekday(7) {
		if isAbbreviation(word, day.String()) {
			return true
		}
	}
	return t.setMonth(word) || t.setZone(word)
}

// isAbbreviation reports whether a word in lower case is a name, or at least its first three letters.
func isAbbreviation(word, name string) bool {
	return len(word) >= 3 && len(word) <= len(name) && strings.EqualFold(word, name[:len(word)])
}

func (t *spelledTime) setMonth(word string) bool {
	for month := time.January; month <= time.December && t.month == 0; month++ {
		if isAbbreviation(word, month.String()) {
			t.month = int64(month)
			return true
		}
	}
	return false
}

func (t *spelledTime) setZone(name string) bool {
	return t.zone == nil && Try(func() { t.zone = LiteralZone(name) }) == nil
}

// date returns the date of the fields, and whether it exists. A year comes last unless it has more than two digits.
func (t *spelledTime) date() (int64, bool) {
	if len(t.numbers) != 3-int(OfBool(t.month != 0).N) {
		return 0, false
	}
	last := len(t.numbers) - 1
	yearText := t.numbers[last]
	others := t.numbers[:last]
	if len(t.numbers[0]) > 2 {
		yearText = t.numbers[0]
		others = t.numbers[1:]
	}

	year := wholeNumber(yearText)
	if len(yearText) <= 2 && year >= 0 { // the year that is nearest to 2020
		year = 1970 + (year+30)%100
	}
	month := t.month
	if month == 0 {
		month = wholeNumber(others[0])
	}
	return MakeDate(year, month, wholeNumber(others[len(others)-1]))
}

// isAmbiguous reports whether the order of the fields of a valid date depends on the country.
func (t *spelledTime) isAmbiguous() bool { return t.month == 0 && len(t.numbers[0]) <= 2 }

// DateInYear returns midnight of a day that counts from 1 in its year, and whether the date exists.
func DateInYear(year, day int64) (int64, bool) {
	first, exists := MakeDate(year, 1, 1)
	return first + (day-1)*Day, exists && day >= 1 && day <= 337+daysIn(year, 2)
}
