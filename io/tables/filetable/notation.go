package filetable

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/numbertext"
	"github.com/millrace/millrace/io/internal/timetext"
)

// A notation is a way in which people write numbers or dates in CSV cells, or dates in JSON strings.
type notation uint8

const (
	standard     notation = iota // 1200.5 and 2024-01-31
	decimalPoint                 // 1,200.5
	decimalComma                 // 1.200,5
	dayFirst                     // 31/01/2024
	monthFirst                   // 01/31/2024
	eitherFirst                  // 01/01/2024 and 31 Jan 2024, which need no order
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
		return numbertext.Parse(cell, '.')
	case n == decimalComma:
		return numbertext.Parse(cell, ',')
	}
	return standardDate(cell, n), true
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
	cell = strings.Trim(cell, " \t")
	if d, ok := timetext.SplitDate(cell); ok {
		return len(d.Year) == 2
	}
	date, _ := cutClock(cell)
	_, _, third := splitDate(date)
	return len(third) == 2 && (len(date) == len("31.01.24") || !strings.Contains(date, "."))
}

// isDotted reports whether a cell starts like 31.01.2024.
func isDotted(cell string) bool {
	day, month, _ := splitDate(strings.Trim(cell, " \t"))
	return strings.Contains(cell, day+"."+month+".") && month != "" && month[0]-'0' <= 9
}

// cutClock separates a date of digits from its time of day.
func cutClock(cell string) (date, clock string) {
	date, clock, _ = strings.Cut(cell, " ")
	return strings.TrimSuffix(date, ","), clock
}

// fullYear returns the year from 1970 to 2069 that ends in two digits, as PostgreSQL does.
func fullYear(digits string) string {
	if digits < "70" {
		return "20" + digits
	}
	return "19" + digits
}

// standardDate converts a cell such as 31.1.2024 9:30 or Jan 31, 2024. It returns any other cell unchanged.
func standardDate(cell string, order notation) string {
	d, isEvident := timetext.SplitDate(cell)
	if !isEvident {
		var date string
		date, d.Clock = cutClock(cell)
		d.Day, d.Month, d.Year = splitDate(date)
	}
	switch {
	case order == monthFirst && !isEvident:
		d.Day, d.Month = d.Month, d.Day
	case order == yearFirst && (!isEvident || len(d.Year) == 2):
		d.Day, d.Year = d.Year, d.Day
	case order == eitherFirst && !isEvident && twoDigits(d.Day) != twoDigits(d.Month):
		return cell
	}
	if len(d.Year) == 2 && order != eitherFirst && hasShortYear(cell) {
		d.Year = fullYear(d.Year)
	}
	if len(d.Year) != len("2024") {
		return cell
	}
	date := d.Year + "-" + twoDigits(d.Month) + "-" + twoDigits(d.Day)
	if d.Clock == "" {
		return date
	}
	return date + " " + standardClock(d.Clock)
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

// isDisplayedNumber reports whether a cell is a number with either decimal separator.
func isDisplayedNumber(cell string) bool {
	return decimalPoint.kindOf(cell).IsNumber() || decimalComma.kindOf(cell).IsNumber()
}

// needsDateOrder reports whether a cell is a date, but not in the standard notation.
func needsDateOrder(cell string) bool {
	return !kindOfText(cell).IsTime() && (dayFirst.kindOf(cell).IsTime() || monthFirst.kindOf(cell).IsTime() || yearFirst.kindOf(cell).IsTime())
}

const dateOrderRemedy = "; for such dates, set date_order to 'dmy', 'mdy' or 'ymd'"

// notationRemedy returns the option with which an invalid cell would fit type t, as the end of a message.
func notationRemedy(t value.Type, cell string) string {
	switch {
	case t.Kind.IsNumber() && !kindOfText(cell).IsNumber() && isDisplayedNumber(cell):
		return "; for such numbers, set decimal to ',' or '.'"
	case t.Kind.IsTime() && needsDateOrder(cell):
		return dateOrderRemedy
	case mayHoldValue(cell):
		return ""
	}
	return "; if the value stands for NULL, add it to null_values"
}
