package filetable

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/ctxlog"
)

// A doubt is an uncertain guess. Its message states the guess and the option that changes it.
type doubt struct {
	message string
	// column, if set, limits the warning to the queries that use that column.
	column string
}

// warnOnce logs a warning, unless the table has logged one with the same key. Decoders may call it although they run
// speculatively, because a wrong guess of a record's start can at worst cause a needless warning.
func (r *reading) warnOnce(ctx context.Context, key, path, message string) {
	if _, logged := r.sample.warned.LoadOrStore(key, true); !logged {
		ctxlog.FromContext(ctx).Warn(message, "file", path)
	}
}

// warnOfDoubts logs the uncertain guesses. Readers call it, because the job's log does not exist during inference.
func (r *reading) warnOfDoubts(ctx context.Context) {
	for _, d := range r.doubts {
		r.warnOnce(ctx, d.message, r.pattern, d.message)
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
	b.warnOnce(b.ctx, "number in "+s.Name, b.path, message)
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

const (
	maxMarkers, maxMarkerBytes = 4, 20
	// A word that is not a usual marker counts as one if its column has this many typed values for each occurrence.
	valuesPerUnusualMarker = 9
)

// usualMarkers has the words that programs and people write for a missing value, in lower case.
var usualMarkers = []string{"", "na", "n/a", "n.a.", "#n/a", "<na>", "nan", "nat", "null", "(null)", "none", "nil", `\n`, "-", "--", "–", "—", ".", "..", "?", "missing", "unknown"}

// formattedNumber matches a number as a spreadsheet displays it, such as 1,5, $1,200.50 or 12%.
var formattedNumber = regexp.MustCompile(`^-?[$€£]? ?(\d+|\d{1,3}([,.\x{a0}\x{202f}]\d{3})+)([.,]\d+)?[ \x{a0}]?[$€£%]?$`)

// isFormattedNumber reports whether a text is a number with separators or a unit. Digits and points alone may be a code
// or an address.
func isFormattedNumber(text string) bool {
	return strings.ContainsAny(text, ",$€£%\u00a0\u202f") && formattedNumber.MatchString(text)
}

// markers collects the words, such as NA, and the formatted numbers that make a CSV column text although its other values have a type.
type markers struct {
	words []string
	// formatted is the first formatted number, or "".
	formatted string
	// rest is the kind of the other values. It is Text if the column is ordinary text.
	rest          value.Kind
	marked, typed int // the number of cells with a word, and with another value
}

func (m *markers) add(cell string, k value.Kind) {
	switch {
	case k == value.Unknown:
	case k == value.Text && isFormattedNumber(cell):
		if m.formatted == "" {
			m.formatted = strings.Clone(cell)
		}
		m.typed++
		m.addKind(value.Numeric)
	case k == value.Text:
		m.marked++
		m.addWord(cell)
	default:
		m.typed++
		m.addKind(k)
	}
}

func (m *markers) addKind(k value.Kind) {
	g := guess{kind: m.rest}
	g.add(k)
	m.rest = g.kind
}

func (m *markers) addWord(word string) {
	switch {
	case slices.Contains(m.words, word):
	case len(m.words) == maxMarkers, len(word) > maxMarkerBytes, strings.ContainsAny(word, "0123456789,'\"\r\n"):
		m.rest = value.Text
	default:
		m.words = append(m.words, strings.Clone(word))
	}
}

// merge adds the markers of another file.
func (m *markers) merge(other markers) {
	m.formatted = cmp.Or(m.formatted, other.formatted)
	m.marked += other.marked
	m.typed += other.typed
	m.addKind(other.rest)
	for _, word := range other.words {
		m.addWord(word)
	}
}

// doubtOf returns the doubt about a column that only its markers make text, if any. The table already has the given nulls.
func (m *markers) doubtOf(column string, nulls []string) (doubt, bool) {
	switch {
	case m.rest == value.Unknown, m.rest == value.Text:
		return doubt{}, false
	case m.formatted != "" && m.typed >= m.marked:
		return doubt{column: column, message: fmt.Sprintf(
			"column %s is read as text because of '%s'; to use it as a number, convert it with replace and a cast to numeric; to keep text, set all_text",
			column, m.formatted)}, true
	case m.formatted != "", m.marked == 0:
		return doubt{}, false
	}

	nulls = slices.Clone(nulls)
	known := len(nulls)
	padded := false
	for _, word := range m.words {
		trimmed := strings.Trim(word, " \t")
		if !slices.Contains(usualMarkers, strings.ToLower(trimmed)) && m.typed < valuesPerUnusualMarker*m.marked {
			return doubt{}, false
		}
		padded = padded || trimmed != word
		if trimmed != "" && !slices.Contains(nulls, trimmed) {
			nulls = append(nulls, trimmed)
		}
	}

	var steps []string
	if len(nulls) > known {
		steps = append(steps, fmt.Sprintf("set null_values to '%s'", strings.Join(nulls, ",")))
	}
	if padded {
		steps = append(steps, "set trim_space")
	}
	if steps == nil {
		// The cell is quoted, so null_values does not apply to it.
		steps = append(steps, fmt.Sprintf("use nullif(%s, '%s')::%v", column, m.words[0], m.rest))
	}
	return doubt{column: column, message: fmt.Sprintf("column %s is read as text because of '%s'; to read it as %v, %s; to keep text, set all_text",
		column, strings.Join(m.words, "', '"), m.rest, strings.Join(steps, " and "))}, true
}
