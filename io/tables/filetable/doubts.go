package filetable

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// This file stops a query whose result would depend on an uncertain guess.

// A tableError concerns the options of a table and not a row, so on_error does not skip it.
type tableError struct{ error }

func tableErrorf(format string, args ...any) error { return tableError{fmt.Errorf(format, args...)} }

// checkDoubts returns the error for an uncertain dialect or name. Readers call it, because DESCRIBE must show the guess,
// and because the used columns are known only once the job runs.
func (r *reading) checkDoubts() error {
	if r.IsScripted { // the rows do not come from the sampled files
		return nil
	}
	if r.sample.doubt != nil {
		return r.pipe.rename(r.sample.doubt)
	}
	for _, d := range r.separateSpellings {
		isUsed := func(name string) bool {
			return slices.ContainsFunc(r.slots, func(s slot) bool { return s.Name == name && r.isUsed(s) })
		}

		// A query that uses all spellings sees every value.
		unused := slices.DeleteFunc(slices.Clone(d.names), isUsed)
		if len(unused) > 0 && len(unused) < len(d.names) {
			return fmt.Errorf("%s: the names %s differ only in case; to read them as one column, %s; to keep them apart, set case_sensitive to true",
				r.pattern, strings.Join(d.names, " and "), d.remedy)
		}
	}
	return nil
}

// checkNumber returns an error if the inferred type of slot i changes the number in a text. The value v is the result of
// parsing.
func (b *rowBuilder) checkNumber(i int, text string, v value.Value) error {
	s := &b.slots[i]
	if !b.Inferred || s.hasGivenType || !s.Type.Kind.IsNumber() || v.Null {
		return nil
	}
	text = strings.Trim(text, " \t")
	var change, exactType string
	switch {
	case isCode(text) && text[0] == '+':
		change, exactType = "drops the plus sign of", "text"
	case s.Type.Kind == value.Double && isRounded(text, math.Float64frombits(uint64(v.N))):
		change, exactType = "rounds", "numeric"
	}
	if change == "" || !b.isUsed(*s) {
		return nil
	}
	return tableErrorf("the inferred type %s %.40s; set types to '%s %s' to keep the value, or to '%[3]s %[5]v' to accept that", change, text, s.Name, exactType, s.Type)
}

// exactDigits is the number of decimal digits that double precision always keeps.
const exactDigits = 15

// isRounded reports whether text is a number with a long integer part and no exponent, from which f differs.
func isRounded(text string, f float64) bool {
	if len(text) <= exactDigits {
		return false
	}
	digits := strings.TrimLeft(text, "+-")
	whole, fraction, _ := strings.Cut(digits, ".")
	if len(whole) <= exactDigits || strings.ContainsAny(digits, "eE") {
		return false
	}
	var buffer [64]byte
	return string(strconv.AppendFloat(buffer[:0], math.Abs(f), 'f', len(fraction), 64)) != digits
}
