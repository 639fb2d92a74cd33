package syntax

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// A Pos is a position in the text of a script.
type Pos struct {
	text   *string
	offset int
}

// Line returns the number of the line, which counts from 1.
func (p Pos) Line() int {
	if p.text == nil {
		return 0
	}
	return strings.Count((*p.text)[:p.offset], "\n") + 1
}

// An Error is a mistake in a script. Its message shows the line of the script, with a caret under the mistake.
type Error struct {
	Pos     Pos
	Message string
	// Cause is the error that Message describes, or nil.
	Cause error
}

func (e *Error) Unwrap() error { return e.Cause }

// contextRunes is the number of characters that an error shows on each side of the caret.
const contextRunes = 60

func (e *Error) Error() string {
	if e.Pos.text == nil {
		return e.Message
	}
	text, at := *e.Pos.text, e.Pos.offset
	before := []rune(text[strings.LastIndexByte(text[:at], '\n')+1 : at])
	rest, _, _ := strings.Cut(text[at:], "\n")
	after, column := []rune(strings.TrimRight(rest, "\r")), len(before)+1
	if len(before) > contextRunes {
		before = append([]rune("…"), before[len(before)-contextRunes:]...)
	}
	if len(after) > contextRunes {
		after = append(after[:contextRunes], '…')
	}
	indent := strings.TrimLeft(string(before), " \t")
	line := strings.ReplaceAll(indent+string(after), "\t", " ")
	return fmt.Sprintf("%s\n  at line %d, column %d:\n    %s\n    %*s^", e.Message, e.Pos.Line(), column, line, utf8.RuneCountInString(indent), "")
}

// Fail reports a mistake at p, by a panic that [Catch] recovers. The parser and the compiler are deeply recursive and
// stop at the first mistake, so they do not return errors.
func (p Pos) Fail(format string, args ...any) {
	panic(&Error{Pos: p, Message: fmt.Sprintf(format, args...)})
}

// Check is like Fail if err is not nil.
func (p Pos) Check(err error) {
	if err != nil {
		panic(&Error{p, err.Error(), err})
	}
}

// Catch stores the mistake that [Pos.Fail] has reported in *err. It must be deferred.
func Catch(err *error) {
	switch v := recover().(type) {
	case nil:
	case *Error:
		*err = v
	default:
		panic(v)
	}
}

// Suggest returns the end of an error message about an unknown name: the nearest of the known names, or a list of them
// if they are few and none is near.
func Suggest(name string, known []string) string {
	best, bestDistance := "", min(len(name)/3+2, 5)
	for _, k := range known {
		if len(k) > 100 || len(name) > 100 {
			continue
		}
		if d := editDistance(strings.ToLower(name), strings.ToLower(k)); d < bestDistance {
			best, bestDistance = k, d
		}
	}
	if best != "" {
		return "; did you mean " + Quote(best) + "?"
	}
	if len(known) == 0 || len(known) > 30 {
		return ""
	}
	quoted := make([]string, len(known))
	for i, k := range known {
		quoted[i] = Quote(k)
	}
	return "; use one of " + strings.Join(quoted, ", ")
}

// editDistance returns the Levenshtein distance of a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// Quote returns name as it must be written in a query.
func Quote(name string) string {
	if name != "" && !isDigit(name[0]) && wordEnd(name, 0) == len(name) && !reserved[strings.ToLower(name)] {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}
