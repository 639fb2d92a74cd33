package trace

import (
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace/millrace/model"
)

// A TestFile describes the Go file to which a trace is exported.
type TestFile struct {
	Package string
	// Build is a Go expression of type func(*model.Pipeline) error that builds the pipeline. It must be valid in Package.
	Build string
}

// GoTest returns a Go test that replays x with streamtest.Isolate and asserts its panes.
func (x *TransformTrace) GoTest(key string, f TestFile) ([]byte, error) {
	if !token.IsIdentifier(f.Package) {
		return nil, fmt.Errorf("%q is not a Go package name", f.Package)
	}
	if _, err := parser.ParseExpr(f.Build); err != nil {
		return nil, fmt.Errorf("%q is not a Go expression; name the function that builds the pipeline", f.Build)
	}
	var b strings.Builder
	fmt.Fprintf(&b, `package %s

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

// This test replays a trace from millrace explain. Edit the expected panes to state the correct result.
`, f.Package)
	for _, note := range x.Caveats() {
		fmt.Fprintf(&b, "// %s\n", note)
	}
	fmt.Fprintf(&b, `func TestTrace_%s_%s(t *testing.T) {
	var p model.Pipeline
	if err := %s(&p); err != nil {
		t.Fatal(err)
	}
	type e = streamtest.Traced
	s := streamtest.Isolate(t, &p, %q, %q)
`, toGoIdentifier(x.Name), toGoIdentifier(key), f.Build, x.Name, key)
	for rest := x.Events; len(rest) > 0; {
		n := 1
		for n < len(rest) && !rest[n].IsInput() {
			n++
		}
		if err := x.writeTestStep(&b, rest[:n]); err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	b.WriteString("}\n")
	return format.Source([]byte(b.String()))
}

// writeTestStep writes the test statements for one cause (an element or a time advance) and the panes that it produced.
func (x *TransformTrace) writeTestStep(b *strings.Builder, step []Event) error {
	var elements, panes []string
	comment := ""
	for _, e := range step {
		switch {
		case (e.Kind == Element || e.Kind == Pane) && e.Literal == "":
			return fmt.Errorf("%s cannot be exported: package coder cannot encode its %s %s; use types without functions, channels and interfaces", escapeText(x.Name), e.Kind, escapeText(e.Text))
		case e.Kind == Element:
			elements = append(elements, e.goLiteral())
		case e.Kind == Pane:
			panes = append(panes, e.goLiteral())
		case e.Kind == Dropped:
			comment = " // dropped"
		}
	}
	switch first := step[0]; {
	case first.Kind == Watermark:
		fmt.Fprintf(b, "s.Watermark(%q)\n", FormatTime(first.Watermark))
	case first.Kind == Clock:
		fmt.Fprintf(b, "s.Clock(%q)\n", FormatTime(first.Now))
	case first.Update > 0:
		fmt.Fprintf(b, "s.Update(%q, %s)%s\n", FormatTime(first.UpdateAt), formatArguments(elements), comment)
	default:
		fmt.Fprintf(b, "s.Add(%s)%s\n", formatArguments(elements), comment)
	}
	if panes != nil {
		fmt.Fprintf(b, "s.Want(%s)\n", formatArguments(panes))
	}
	return nil
}

func formatArguments(list []string) string {
	if len(list) == 1 {
		return list[0]
	}
	return "\n" + strings.Join(list, ",\n") + ",\n"
}

func (e *Event) goLiteral() string {
	s := "e{"
	if e.Port != 0 {
		s += fmt.Sprintf("Port: %d, ", e.Port)
	}
	if e.At != model.NoTimestamp {
		s += fmt.Sprintf("At: %q, ", FormatTime(e.At))
	}
	if e.Window != "" {
		s += fmt.Sprintf("Window: %q, ", e.Window)
	}
	if e.Pane != "" {
		s += fmt.Sprintf("Pane: %q, ", e.Pane)
	}
	if strconv.CanBackquote(e.Literal) {
		return s + "Value: `" + e.Literal + "`}"
	}
	return s + "Value: " + strconv.Quote(e.Literal) + "}"
}

// toGoIdentifier returns the letters and digits of s.
func toGoIdentifier(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return r
		}
		return -1
	}, s)
}
