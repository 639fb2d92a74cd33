package service

import (
	"database/sql"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/transforms"
)

// This file detects numbers that show a wider type in the database than in the script. That is not a fault of one row, so
// it is never skipped or quarantined.

// CheckNumbers returns an error if a column that a query uses would be rounded. If the table has the types that the server
// enforced at the job's start, a number that is out of range is such an error too.
func CheckNumbers(t *script.Table, texts []sql.NullString, hasServerTypes bool) error {
	for i := range t.Columns {
		c := &t.Columns[i]
		if !t.Used[i] || !texts[i].Valid || clearlyFits(&c.Type, texts[i].String) {
			continue
		}
		if text := texts[i].String; wouldRound(c.Type, text) || hasServerTypes && exceedsType(c.Type, text) {
			return transforms.NoDeadLetter(transforms.Permanent(widenedError(t, c, text)))
		}
	}
	return nil
}

// RowWithWidened converts a database's texts, and marks the unused numbers that do not fit their types. They neither stop the job
// nor are stored rounded, because an edit may use them. The table's input must have MayHaveInvalid.
func RowWithWidened(t *script.Table, texts []sql.NullString) (value.Row, error) {
	var scratch [256]byte
	b := value.StartRow(scratch[:0], len(texts))
	for i, c := range t.Columns {
		v, err := FromText(t, i, texts[i])
		switch text := texts[i].String; {
		case !texts[i].Valid && text != "": // the marker of a dropped column, which an edit must not take for NULL
			value.SetInvalid(b, i)
		case !t.Used[i] && (wouldRound(c.Type, text) || err != nil && c.Type.Kind.IsNumber() && isDecimal(text)):
			value.SetInvalid(b, i)
		case err != nil && !t.Used[i] && t.Inferred && !Skips(t): // the column may have another type by now
			value.SetInvalid(b, i)
		case err != nil:
			return "", err
		default:
			b = value.Set(b, 0, i, c.Type.Kind, v)
		}
	}
	return value.Row(b), nil
}

func isDecimal(text string) bool { return text != "" && strings.Trim(text, "+-.0123456789") == "" }

func widenedError(t *script.Table, c *value.Field, text string) error {
	if t.Inferred {
		return fmt.Errorf("table %s: column %s has the value %.50s, so its type is no longer %v; start the job again, so that it takes the current types from the server",
			t.Name, c.Name, text, c.Type)
	}
	return fmt.Errorf("table %s: column %s has the value %.50s, which %v would round; declare the column with its type in the database, and use round() in queries that need fewer digits",
		t.Name, c.Name, text, c.Type)
}

// wouldRound reports whether a number, or one in an array, has more decimal places than a numeric type.
func wouldRound(t value.Type, text string) bool {
	for t.Kind == value.Array {
		t = t.Elem()
	}
	if t.Kind != value.Numeric || t.Precision == 0 {
		return false
	}
	for number := range strings.SplitSeq(text, ",") {
		if exceedsScale(strings.Trim(number, `{}[]" `), t.Scale) {
			return true
		}
	}
	return false
}

func exceedsScale(number string, scale int) bool {
	if strings.ContainsAny(number, "eE") {
		if f, err := strconv.ParseFloat(number, 64); err == nil {
			number = strconv.FormatFloat(f, 'f', -1, 64)
		}
	}
	_, fraction, _ := strings.Cut(number, ".")
	fraction = strings.TrimRight(fraction, "0")
	if len(fraction) <= scale || !isDecimal(number) { // the conversion reports a text that is not a number
		return false
	}

	// SQLite stores decimals as doubles, so 0.30000000000000004 stands for 0.30.
	const digitsOfDouble = 15
	excess := fraction[scale:]
	isBinaryError := len(number) > digitsOfDouble && (strings.HasPrefix(excess, "00000") || strings.HasPrefix(excess, "99999"))
	return !isBinaryError
}

// exceedsType reports whether a database's text of a value does not fit an exact numeric type.
func exceedsType(t value.Type, text string) bool {
	if !t.Kind.IsInteger() && (t.Kind != value.Numeric || t.Precision == 0 || text == "NaN") {
		return false
	}
	whole, fraction, _ := strings.Cut(text, ".")
	if len(strings.TrimRight(fraction, "0")) > t.Scale {
		return true
	}
	if t.Kind == value.Numeric {
		return len(strings.TrimLeft(whole, "-0")) > t.Precision-t.Scale
	}
	_, err := value.ParseInput(t, whole, nil)
	return err != nil
}

// clearlyFits recognizes the usual texts in one pass. The other checks would take as long as the conversion.
func clearlyFits(t *value.Type, text string) bool {
	var wholeDigits int
	switch t.Kind {
	case value.SmallInt:
		wholeDigits = 4
	case value.Int:
		wholeDigits = 9
	case value.BigInt:
		wholeDigits = 18
	case value.Numeric:
		wholeDigits = t.Precision - t.Scale
	default:
		return t.Kind != value.Array
	}

	text = strings.TrimPrefix(text, "-")
	point := len(text)
	for i := range len(text) {
		if text[i] == '.' && point == len(text) {
			point = i
		} else if text[i] < '0' || text[i] > '9' {
			return false
		}
	}
	return point > 0 && point <= wholeDigits && len(text)-point-1 <= t.Scale
}
