package csvio

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/numbertext"
)

// A numberFormat holds a file's decimal and thousands separators; 0 means unset.
type numberFormat struct{ decimal, thousands rune }

func (n numberFormat) validate() error {
	switch {
	case n.decimal != 0 && n.decimal != '.' && n.decimal != ',':
		return fmt.Errorf("Decimal is %q; it must be '.' or ','", n.decimal)
	case n.thousands != 0 && !strings.ContainsRune(",. '_", n.thousands):
		return fmt.Errorf("Thousands is %q; it must be a comma, period, space, apostrophe or underscore", n.thousands)
	case n.thousands == cmp.Or(n.decimal, '.'):
		return fmt.Errorf("Thousands is %q, the same as the decimal separator; set Decimal to the other separator", n.thousands)
	}
	return nil
}

// wrapSetter wraps set, which parses Go number syntax, to accept numbers in format n.
func (n numberFormat) wrapSetter(set cellSetter, isInteger bool) cellSetter {
	if n == (numberFormat{}) {
		return set
	}
	var normalized []byte
	return func(cell []byte) error {
		if len(cell) == 0 {
			return set(cell)
		}
		var ok bool
		if normalized, ok = n.appendNormalized(normalized[:0], cell); !ok {
			return fmt.Errorf("%s is not a number like %s, the format specified by Decimal and Thousands", quoteCell(cell), n.exampleNumber())
		}
		if digits, zeros, _ := bytes.Cut(normalized, []byte{'.'}); isInteger && len(digits) > 0 && allZeros(zeros) {
			normalized = digits
		}
		return set(normalized)
	}
}

func (n numberFormat) exampleNumber() string {
	thousands := ""
	if n.thousands != 0 {
		thousands = string(n.thousands)
	}
	return "1" + thousands + "234" + string(cmp.Or(n.decimal, '.')) + "5"
}

func (n numberFormat) appendNormalized(dst, cell []byte) (_ []byte, ok bool) {
	return numbertext.Format{Decimal: n.decimal, Thousands: n.thousands}.Append(dst, cell)
}

func allZeros(b []byte) bool { return len(bytes.TrimLeft(b, "0")) == 0 }

func allDigits(b []byte) bool { return len(b) > 0 && len(bytes.TrimLeft(b, "0123456789")) == 0 }

// trimZeroFraction turns "12.0" into "12". It leaves "12.000", which is twelve thousand in much of Europe.
func trimZeroFraction(cell []byte) []byte {
	digits, zeros, _ := bytes.Cut(cell, []byte{'.'})
	if len(zeros) == 0 || !allZeros(zeros) {
		return cell
	}
	if _, grouped := (numberFormat{',', '.'}).matchNumber(cell); grouped {
		return cell
	}
	return digits
}

// matchNumber reports whether cell is a number in format n, and whether it has thousands separators.
func (n numberFormat) matchNumber(cell []byte) (is, grouped bool) {
	if len(cell) == 0 {
		return false, false
	}
	var buf [32]byte
	normalized, ok := n.appendNormalized(buf[:0], cell)
	digits, fraction, point := bytes.Cut(bytes.TrimLeft(normalized, "+-"), []byte{'.'})
	is = ok && allDigits(digits) && (!point || allDigits(fraction))
	return is, is && len(normalized) < len(cell)
}

// numberAdvice names the options with which cell would be a number, or returns "".
func numberAdvice(cell []byte, isInteger bool) string {
	var suggestions []string
	for _, n := range []numberFormat{{'.', 0}, {',', 0}, {0, ','}, {',', '.'}, {0, ' '}, {',', ' '}, {0, '\''}} {
		is, grouped := n.matchNumber(cell)
		if !is || n.thousands != 0 && !grouped {
			continue
		}
		normalized, _ := n.appendNormalized(nil, cell)
		_, fraction, point := bytes.Cut(normalized, []byte{'.'})
		if isInteger && !allZeros(fraction) || n == (numberFormat{',', ' '}) && !point || n.thousands == 0 && !point {
			continue
		}
		var options []string
		if n.decimal != 0 {
			options = append(options, fmt.Sprintf("Decimal to %q", n.decimal))
		}
		if n.thousands != 0 {
			options = append(options, fmt.Sprintf("Thousands to %q", n.thousands))
		}
		suggestions = append(suggestions, fmt.Sprintf("; if it is %s, set %s", normalized, strings.Join(options, " and ")))
	}
	if comma, _ := (numberFormat{',', 0}).matchNumber(cell); isInteger && suggestions == nil && comma && bytes.IndexByte(cell, ',') >= 0 {
		return "; if it has a decimal comma, make the field a float64, and set Decimal to ','"
	}
	return strings.Join(suggestions, "")
}

// parseBoolWord parses the boolean spellings that strconv rejects.
func parseBoolWord(cell []byte) (value, ok bool) {
	for i, word := range [...]string{"true", "false", "yes", "no", "y", "n", "on", "off"} {
		if strings.EqualFold(unsafeString(cell), word) {
			return i%2 == 0, true
		}
	}
	return false, false
}

// parseClockDuration parses a spreadsheet duration such as 26:30:00. It rejects 26:30, whose units are ambiguous.
func parseClockDuration(cell []byte) (time.Duration, error) {
	hours, rest, _ := bytes.Cut(cell, []byte{':'})
	minutes, seconds, _ := bytes.Cut(rest, []byte{':'})
	wholeSeconds, fraction, point := bytes.Cut(seconds, []byte{'.'})
	isBelow60 := func(b []byte) bool { return len(b) == 2 && allDigits(b) && b[0] < '6' }
	if !allDigits(bytes.TrimPrefix(hours, []byte{'-'})) || !isBelow60(minutes) || !isBelow60(wholeSeconds) || point && !allDigits(fraction) {
		return 0, strconv.ErrSyntax
	}
	return time.ParseDuration(string(hours) + "h" + string(minutes) + "m" + string(seconds) + "s")
}
