package filetable

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model/warning"
)

// A doubt is an uncertain guess. Its message states the guess and the option that changes it.
type doubt struct {
	message string
	// column, if set, limits the warning to the queries that use that column.
	column string
}

// warn reports a data warning. Decoders may call it although they run speculatively, because a wrong guess of a record's
// start can at worst cause a needless warning.
func (r *reading) warn(ctx context.Context, code warning.Code, key, path, message string) {
	code.Report(ctx, r.pattern, key).Warn(message, "file", path)
}

// warnOfDoubts logs the uncertain guesses. Readers call it, because the job's log does not exist during inference.
func (r *reading) warnOfDoubts(ctx context.Context) {
	for _, d := range r.doubts {
		r.warn(ctx, warncode.InputMisread, d.message, r.pattern, d.message)
	}
}

// checkNumber warns if the inferred type of slot i changes the number in a text. The value v is the result of parsing.
// It is not an error, because a signed or approximate number is often intended.
func (b *rowBuilder) checkNumber(i int, text string, v value.Value) {
	s := &b.slots[i]
	if !b.Inferred || !s.Type.Kind.IsNumber() || v.Null || b.warnedOfNumber[i] {
		return
	}
	text = strings.Trim(text, " \t")
	var message string
	switch {
	case isCode(text) && text[0] == '+':
		message = fmt.Sprintf("column %s was inferred as %v, so %.40s loses its plus sign; to read it as text, set sample_rows to 0", s.Name, s.Type, text)
	case s.Type.Kind == value.Double && isRounded(text, math.Float64frombits(uint64(v.N))):
		message = fmt.Sprintf("column %s was inferred as %v, which rounds %.40s; to keep all digits, declare it as numeric in CREATE TABLE", s.Name, s.Type, text)
	default:
		return
	}
	b.warnedOfNumber[i] = true
	b.warn(b.ctx, warncode.ValueChanged, "number in "+s.Name, b.path, message)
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
