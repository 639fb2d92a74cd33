package filetable

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file finds the CSV columns that would be compared as text, although they are mostly numbers or times.

const (
	// maxExamples is the number of distinct values that a message lists.
	maxExamples = 4
	// A column with at most maxPlaceholders distinct words is doubtful however often they occur, as most values may be missing.
	maxPlaceholders, maxPlaceholderBytes = 2, 20
)

// A valueClass is a set of values that have a common type.
type valueClass int

const (
	numberClass valueClass = iota
	timeClass
	wordClass
	classCount
)

// A mixture counts the sampled values of a column by class.
type mixture struct {
	classes [classCount]tally
	// These numbers are read as text. They are also counted in numberClass.
	formatted, codes tally
	hasFraction      bool
	// displayed counts the numbers and times that need a notation, and lookalikes those that may also be codes.
	displayed, lookalikes int
}

// A tally counts values, and keeps the first distinct ones.
type tally struct {
	count    int
	kind     value.Kind
	examples []string // one more than maxExamples shows that the list is incomplete
	// mayHoldValues is set if replacing the values with NULL may lose a number or a date.
	mayHoldValues bool
}

func (t *tally) add(text string, k value.Kind) {
	t.count++
	t.mayHoldValues = t.mayHoldValues || mayHoldValue(text)
	t.kind = max(t.kind, k)
	t.addExample(text)
}

func (t *tally) addExample(text string) {
	if len(t.examples) <= maxExamples && !slices.Contains(t.examples, text) {
		t.examples = append(t.examples, strings.Clone(text))
	}
}

func (t *tally) merge(other tally) {
	t.count += other.count
	t.mayHoldValues = t.mayHoldValues || other.mayHoldValues
	t.kind = max(t.kind, other.kind)
	for _, text := range other.examples {
		t.addExample(text)
	}
}

// isErrorCell reports whether a text is the result of a failed formula in a spreadsheet, such as #DIV/0! or #NAME?.
func isErrorCell(text string) bool {
	return strings.HasPrefix(text, "#") && (strings.HasSuffix(text, "!") || strings.HasSuffix(text, "?"))
}

// mayHoldValue reports whether a text may have a number or a date in it, as <5 and 7.5 CR do.
func mayHoldValue(text string) bool {
	return strings.ContainsFunc(text, unicode.IsNumber) && !isErrorCell(text)
}

// formattedNumber matches a number as a spreadsheet displays it, such as 1,5, $1,200.50 or 12%.
var formattedNumber = regexp.MustCompile(`^-?[$€£]? ?(\d+|\d{1,3}([,.\x{a0}\x{202f}]\d{3})+)([.,]\d+)?[ \x{a0}]?[$€£%]?$`)

// isFormattedNumber reports whether a text is a number with separators or a unit. Digits and points alone may be a code
// or an address.
func isFormattedNumber(text string) bool {
	// Most texts have a letter, and the other tests are slower.
	if strings.ContainsFunc(text, unicode.IsLetter) {
		return false
	}
	return strings.ContainsAny(text, ",$€£%\u00a0\u202f") && formattedNumber.MatchString(text)
}

// maxDisplayedBytes exceeds the length of any displayed number or date. Trying each notation on a long text is slow.
const maxDisplayedBytes = 200

// add counts a value, given the result of [kindOfText].
func (m *mixture) add(text string, k value.Kind) {
	switch {
	case k == value.Unknown:
	case k.IsNumber():
		m.classes[numberClass].add(text, k)
		m.hasFraction = m.hasFraction || strings.Contains(text, ".")
	case k.IsTime():
		m.classes[timeClass].add(text, k)
	case isFormattedNumber(text):
		m.formatted.add(text, k)
		m.classes[numberClass].add(text, value.Numeric)
	case isCode(text) && strings.Trim(text[1:], "0123456789") == "":
		m.codes.add(text, k)
		m.classes[numberClass].add(text, value.Numeric)
	case len(text) > maxDisplayedBytes || !mayHoldValue(text):
		m.classes[wordClass].add(text, k)
	case dayFirst.kindOf(text).IsTime() || monthFirst.kindOf(text).IsTime():
		m.displayed++
		m.classes[timeClass].add(text, value.Date)
	case isDisplayedNumber(text) && strings.Trim(text, "0123456789.") != "":
		m.displayed++
		m.classes[numberClass].add(text, value.Numeric)
		m.hasFraction = m.hasFraction || strings.Contains(text, ".")
		if lookalike.MatchString(text) {
			m.lookalikes++
		}
	default:
		m.classes[wordClass].add(text, k)
	}
}

// merge adds the values of another file.
func (m *mixture) merge(other *mixture) {
	for class := range classCount {
		m.classes[class].merge(other.classes[class])
	}
	m.formatted.merge(other.formatted)
	m.codes.merge(other.codes)
	m.displayed += other.displayed
	m.lookalikes += other.lookalikes
	m.hasFraction = m.hasFraction || other.hasFraction
}

// divide returns the most frequent class other than words, and all other values.
func (m *mixture) divide() (typed, others tally) {
	largest := numberClass
	for class := range wordClass {
		if m.classes[class].count > m.classes[largest].count {
			largest = class
		}
	}
	for class := range classCount {
		if class != largest {
			others.merge(m.classes[class])
		}
	}
	return m.classes[largest], others
}

// arePlaceholders reports whether the values are at most the given number of distinct words that null_values can list.
func (t *tally) arePlaceholders(most int) bool {
	return len(t.examples) <= most && !slices.ContainsFunc(t.examples, func(text string) bool {
		return len(text) > maxPlaceholderBytes || strings.ContainsAny(text, ",'\"\r\n")
	})
}

// list returns the examples for a message.
func (t *tally) list() string {
	var quoted []string
	for _, text := range t.examples[:min(len(t.examples), maxExamples)] {
		quoted = append(quoted, fmt.Sprintf("'%.40s'", text))
	}
	if len(t.examples) > maxExamples {
		quoted = append(quoted, "and others")
	}
	return strings.Join(quoted, ", ")
}

// identifier matches a code with digits, such as 14a or PC 17599.
var identifier = regexp.MustCompile(`^[A-Z ./_-]*\d[A-Z\d ./_-]*[a-z]?$`)

// areIdentifiers reports whether the column's numbers name things, because they are whole and occur among codes.
func (m *mixture) areIdentifiers() bool {
	hasCodes := m.codes.count > 0 || slices.ContainsFunc(m.classes[wordClass].examples, identifier.MatchString)
	return hasCodes && !m.hasFraction && m.formatted.count == 0 || m.lookalikes == m.classes[numberClass].count
}

// questionMixture adds a question to a column that is text only because of a few values.
func (c *csvFormat) questionMixture(g *guess) {
	if g.kind != value.Text || c.inferred[g.name].question != "" {
		return
	}
	cause, remedy := g.mixture.explain(syntax.Quote(g.name), c.options.Null)
	if cause == "" {
		return
	}
	question := fmt.Sprintf("column %s would be compared as text because of %s; to read it as text, set types to '%[1]s text'; %[3]s", g.name, cause, remedy)
	c.inferred[g.name] = decision{question: question}

	// Failed formulas leave no doubt about the type. With it, arithmetic compiles, and then fails with the question.
	typed, others := g.mixture.divide()
	hasOnlyErrors := others.count > 0 && !slices.ContainsFunc(others.examples, func(text string) bool { return !isErrorCell(text) })
	if hasOnlyErrors && !c.table.LacksStoredTypes {
		g.kind = typed.kind
	}
}

// explain returns the values that make a column text, and the steps that convert it. Both are empty for ordinary text.
// The table already has the given nulls.
func (m *mixture) explain(name string, nulls []string) (cause, remedy string) {
	typed, others := m.divide()
	isSparse := others.arePlaceholders(maxPlaceholders) && len(typed.examples) > len(others.examples)
	if typed.count < 2 || typed.count <= others.count && !isSparse {
		return "", ""
	}

	isNumber := typed.kind.IsNumber()
	nullSteps := ""
	if !others.mayHoldValues && m.codes.count == 0 && others.arePlaceholders(maxExamples) {
		nullSteps = nullRemedy(others.examples, nulls)
	}

	// A remedy may turn only words into NULL. Unlike try_cast, a cast fails for a value that it cannot convert.
	tryCast := fmt.Sprintf("try_cast(%s AS %v) then converts it", name, typed.kind)
	switch {
	case isNumber && m.areIdentifiers():
		return "", ""
	case nullSteps != "":
		return others.list(), nullSteps
	case isNumber && m.formatted.count > 0 && others.count == 0:
		return m.formatted.list(), "replace and a cast to numeric then convert it"
	case others.mayHoldValues:
		return others.list(), fmt.Sprintf("to read it as %v, correct those values in the file", typed.kind)
	case others.count > 0 && m.displayed+m.formatted.count > 0:
		return others.list(), "to read those values as NULL, remove any quotes around them, and list them in null_values"
	case others.count > 0:
		return others.list(), tryCast
	case m.codes.count > 0:
		return m.codes.list(), fmt.Sprintf("to read it as a number, set types to '%s numeric'", name)
	}
	return "", ""
}

// nullRemedy returns the steps that make the given words NULL, or "" if the given nulls already list them, which means
// that the cells are quoted.
func nullRemedy(words, nulls []string) string {
	nulls = slices.Clone(nulls)
	known := len(nulls)
	padded := false
	for _, word := range words {
		trimmed := strings.Trim(word, " \t")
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
		return ""
	}
	return "to read those values as NULL, " + strings.Join(steps, " and ")
}
