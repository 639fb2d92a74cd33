package filetable

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/numbertext"
)

// A notation is a way in which people write numbers or dates in CSV cells.
type notation uint8

const (
	standard     notation = iota // 1200.5 and 2024-01-31
	decimalPoint                 // 1,200.5
	decimalComma                 // 1.200,5
	dayFirst                     // 31/01/2024
	monthFirst                   // 01/31/2024
	eitherFirst                  // 01/01/2024, which needs no order
	yearFirst                    // 24/01/31
	notationCount
)

// declaredNotations returns the notations of numbers and dates that the options specify.
func declaredNotations(t *script.Table) (numbers, dates notation) {
	if t.Has("decimal") {
		numbers = map[string]notation{".": decimalPoint, ",": decimalComma}[t.Choice("decimal", ".", ",")]
	}
	if t.Has("date_order") {
		dates = map[string]notation{"dmy": dayFirst, "mdy": monthFirst, "ymd": yearFirst}[t.Choice("date_order", "dmy", "mdy", "ymd")]
	}
	return numbers, dates
}

// standardize converts a cell to the standard notation. It reports false if the cell contradicts n. The result may still
// be invalid.
func (n notation) standardize(cell string) (string, bool) {
	cell = strings.Trim(cell, " \t")
	switch {
	case cell == "" || n == standard:
		return cell, true
	case n == decimalPoint:
		return standardNumber(cell, numbertext.Format{Decimal: '.', Thousands: ','})
	case n == decimalComma:
		return standardNumber(cell, numbertext.Format{Decimal: ',', Thousands: '.'})
	}
	return standardDate(cell, n), true
}

func standardNumber(cell string, f numbertext.Format) (string, bool) {
	if strings.ContainsAny(cell, "\u00a0\u202f") {
		f.Thousands = ' '
	}
	var buffer [32]byte
	number, ok := f.Append(buffer[:0], []byte(cell))
	return string(number), ok
}

// splitDate returns the parts of a date that starts with one or two digits, or three empty strings.
func splitDate(date string) (first, second, third string) {
	i := strings.IndexAny(date, "./-")
	if i < 1 || i > 2 {
		return "", "", ""
	}
	second, third, _ = strings.Cut(date[i+1:], date[i:i+1])
	return date[:i], second, third
}

// hasShortYear reports whether a cell has the form of a date with a year of two digits. With periods, all parts must
// have two digits, because 1.2.10 is a version.
func hasShortYear(cell string) bool {
	date, _, _ := strings.Cut(strings.Trim(cell, " \t"), " ")
	_, _, third := splitDate(date)
	return len(third) == 2 && (len(date) == len("31.01.24") || !strings.Contains(date, "."))
}

// fullYear returns the year from 1970 to 2069 that ends in two digits, as PostgreSQL does.
func fullYear(digits string) string {
	if digits < "70" {
		return "20" + digits
	}
	return "19" + digits
}

// standardDate converts a cell such as 31.1.2024 9:30. It returns any other cell unchanged.
func standardDate(cell string, order notation) string {
	date, clock, hasClock := strings.Cut(cell, " ")
	day, month, year := splitDate(date)
	switch order {
	case monthFirst:
		day, month = month, day
	case yearFirst:
		day, year = year, day
	}
	if len(year) == 2 && order != eitherFirst && hasShortYear(date) {
		year = fullYear(year)
	}
	if len(year) != len("2024") || order == eitherFirst && twoDigits(day) != twoDigits(month) {
		return cell
	}
	date = year + "-" + twoDigits(month) + "-" + twoDigits(day)
	if !hasClock {
		return date
	}
	return date + " " + standardClock(clock)
}

func twoDigits(digits string) string {
	if len(digits) == 1 {
		return "0" + digits
	}
	return digits
}

// standardClock converts a time of day such as 9:30 or 9:30 PM.
func standardClock(clock string) string {
	if upper := strings.ToUpper(clock); strings.HasSuffix(upper, "M") {
		for _, layout := range []string{"3:04:05 PM", "3:04 PM"} {
			if t, err := time.Parse(layout, upper); err == nil {
				return t.Format("15:04:05.999999")
			}
		}
	}
	if strings.IndexByte(clock, ':') == 1 {
		return "0" + clock
	}
	return clock
}

// kindOf is [kindOfText] for a cell in notation n.
func (n notation) kindOf(cell string) value.Kind {
	text, ok := n.standardize(cell)
	if !ok {
		return value.Text
	}
	return kindOfText(text)
}

// parse converts a cell in notation n.
func (n notation) parse(t value.Type, cell string, zone *time.Location) (value.Value, error) {
	if n == standard {
		return value.ParseInput(t, cell, zone)
	}
	text, ok := n.standardize(cell)
	v, err := value.ParseInput(t, text, zone)
	if !ok || err != nil {
		example := [...]string{decimalPoint: "1,200.5", decimalComma: "1.200,5", dayFirst: "31/01/2024", monthFirst: "01/31/2024", eitherFirst: "01/01/2024", yearFirst: "24/01/31"}[n]
		return v, value.Error(fmt.Sprintf("%.80q is not a %v in the notation of %s", cell, t, example))
	}
	return v, nil
}

// notationRemedy returns the option with which an invalid cell would fit type t, as the end of a message.
func notationRemedy(t value.Type, cell string) string {
	switch {
	case t.Kind.IsNumber() && (decimalPoint.kindOf(cell).IsNumber() || decimalComma.kindOf(cell).IsNumber()) && strings.Contains(cell, ","):
		return "; if the column has separators, set decimal to ',' or '.'"
	case t.Kind.IsTime() && !kindOfText(cell).IsTime() && (dayFirst.kindOf(cell).IsTime() || monthFirst.kindOf(cell).IsTime() || yearFirst.kindOf(cell).IsTime()):
		return "; for such dates, set date_order to 'dmy', 'mdy' or 'ymd'"
	}
	return "; if the value stands for NULL, add it to null_values"
}
