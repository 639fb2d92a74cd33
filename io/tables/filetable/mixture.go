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

// This file finds the columns that are read as text or jsonb, although they are mostly numbers, times or booleans.

const (
	// maxExamples is the number of distinct values that a warning lists.
	maxExamples = 4
	// A column with at most maxPlaceholders distinct words is reported however often they occur, as most values may be missing.
	maxPlaceholders, maxPlaceholderBytes = 2, 20
)

// A valueClass is a set of values that have a common type.
type valueClass int

const (
	numberClass valueClass = iota
	timeClass
	booleanClass
	wordClass
	classCount
)

// A mixture counts the sampled values of a column by class.
type mixture struct {
	classes [classCount]tally
	// These numbers are read as text. They are also counted in numberClass.
	formatted, codes, quoted tally
	// widths has bit n set if a number has n digits before its point, and bit 0 if a number is negative.
	widths uint64
}

// A tally counts values, and keeps the first distinct ones.
type tally struct {
	count    int
	kind     value.Kind
	examples []string // one more than maxExamples shows that the list is incomplete
}

func (t *tally) add(text string, k value.Kind) {
	t.count++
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
	t.kind = max(t.kind, other.kind)
	for _, text := range other.examples {
		t.addExample(text)
	}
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

// add counts a value, given the result of [kindOfText].
func (m *mixture) add(text string, k value.Kind) {
	switch {
	case k == value.Unknown:
	case k.IsNumber():
		m.addNumber(text, k)
	case k.IsTime():
		m.classes[timeClass].add(text, k)
	case k == value.Bool:
		m.classes[booleanClass].add(text, k)
	case isFormattedNumber(text):
		m.formatted.add(text, k)
		m.addNumber(text, value.Numeric)
	case isCode(text) && strings.Trim(text[1:], "0123456789") == "":
		m.codes.add(text, k)
		m.addNumber(text, value.Numeric)
	default:
		m.classes[wordClass].add(text, k)
	}
}

func (m *mixture) addNumber(text string, k value.Kind) {
	m.classes[numberClass].add(text, k)
	whole, _, _ := strings.Cut(text, ".")
	m.widths |= 1 << len(whole)
	if text[0] == '-' {
		m.widths |= 1
	}
}

// addJSON counts a valid JSON value.
func (m *mixture) addJSON(s string) {
	switch s[0] {
	case 'n':
	case '"':
		m.addString(s[1 : len(s)-1])
	case '{':
		m.add("{…}", value.Text)
	case '[':
		m.add("[…]", value.Text)
	default:
		m.add(s, kindOfText(s))
	}
}

// addString counts the content of a JSON string.
func (m *mixture) addString(text string) {
	k := kindOfText(text)
	switch {
	case k == value.Unknown: // unlike an empty cell, it is not NULL
		k = value.Text
	case k.IsNumber():
		m.quoted.add(text, k)
	}
	m.add(text, k)
}

// merge adds the values of another file.
func (m *mixture) merge(other *mixture) {
	for class := range classCount {
		m.classes[class].merge(other.classes[class])
	}
	m.formatted.merge(other.formatted)
	m.codes.merge(other.codes)
	m.quoted.merge(other.quoted)
	m.widths |= other.widths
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

// mixtureWarnings returns the warnings about a column and its fields. The name is an expression for the column. csv is
// nil unless the values are CSV cells.
func (g *guess) mixtureWarnings(name string, csv *csvFormat) (messages []string) {
	switch g.kind {
	case value.Struct:
		for _, field := range g.fields {
			messages = append(messages, field.mixtureWarnings(fmt.Sprintf("(%s).%s", name, syntax.Quote(field.name)), nil)...)
		}
	case value.Array:
		for _, element := range g.fields {
			messages = append(messages, element.mixtureWarnings(name+"[i]", nil)...)
		}
	case value.Text, value.JSON:
		if cause, remedy := g.mixture.explain(name, g.kind, csv); cause != "" {
			messages = append(messages, fmt.Sprintf("column %s is read as %v because of %s; %s; to keep text, set types or all_text", name, g.kind, cause, remedy))
		}
	}
	return messages
}

// explain returns the values that give a column the inferred kind, and a remedy. Both are empty for ordinary text.
func (m *mixture) explain(name string, inferred value.Kind, csv *csvFormat) (cause, remedy string) {
	typed, others := m.divide()
	isSparse := others.arePlaceholders(maxPlaceholders) || others.arePlaceholders(maxExamples) && typed.count > len(others.examples)
	if typed.count == 0 || typed.count < others.count && !isSparse {
		return "", ""
	}

	isNumber := typed.kind.IsNumber()
	// Numbers of one width, such as postal codes, have the same order as their texts.
	keepsOrder := inferred == value.Text && m.widths&(m.widths-1) == 0
	cast := fmt.Sprintf("to read it as %v, use try_cast(%s AS %[1]v)", typed.kind, name)
	switch {
	case isNumber && m.formatted.count > 0:
		return "'" + m.formatted.examples[0] + "'", "to use it as a number, convert it with replace and a cast to numeric"
	case isNumber && 2*m.codes.count >= typed.count:
		return "", ""
	case others.count > 0 && csv != nil && m.codes.count == 0 && others.arePlaceholders(maxExamples):
		return others.list(), fmt.Sprintf("to read it as %v, %s", typed.kind, nullRemedy(name, typed.kind, others.examples, csv.options.Null))
	case others.count > 0:
		return others.list(), cast
	case m.codes.count > 0 && !keepsOrder:
		return m.codes.list(), cast
	case m.quoted.count > 0 && !keepsOrder:
		return "the quotes around " + m.quoted.examples[0], cast
	}
	return "", ""
}

// nullRemedy returns the steps that make the given words NULL in a CSV column. The table already has the given nulls.
func nullRemedy(name string, k value.Kind, words, nulls []string) string {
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
		// The cell is quoted, so null_values does not apply to it.
		return fmt.Sprintf("use nullif(%s, '%s')::%v", name, words[0], k)
	}
	return strings.Join(steps, " and ")
}
