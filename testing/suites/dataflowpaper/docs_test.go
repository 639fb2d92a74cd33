package dataflowpaper

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestDocsMatchTheTestedFigures checks that each figure's section in the documentation contains, verbatim, the pipeline
// and the panes from that figure's test.
func TestDocsMatchTheTestedFigures(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/dataflow-paper.md")
	if err != nil {
		t.Fatal(err)
	}
	pipelines, tests := functions(t, "pipelines_test.go"), functions(t, "figures_test.go")
	sections := strings.Split(string(page), "\n## ")[1:]
	for i, section := range sections {
		title := fmt.Sprintf("Figure %d", 5+i)
		if !strings.HasPrefix(section, title+":") {
			t.Fatalf("section %d begins %.20q, and should be about %s", i+1, section, title)
		}
		n := strconv.Itoa(5 + i)
		if got, want := fencedCodeBlock(section, "go"), pipelines["figure"+n]; got != want || want == "" {
			t.Errorf("%s shows\n%s\nand the pipeline is\n%s", title, got, want)
		}
		if got, want := lines(fencedCodeBlock(section, "text")), lines(literal(tests["TestFigure"+n])); !slices.Equal(got, want) || len(want) == 0 {
			t.Errorf("%s shows\n%s\nand the test wants\n%s", title, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	if want := 14 - 5 + 1; len(sections) != want {
		t.Errorf("the page has %d figures, and should have %d", len(sections), want)
	}
}

// functions returns the source text of each function in a file, by name.
func functions(t *testing.T, file string) map[string]string {
	t.Helper()
	src, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	set := token.NewFileSet()
	parsed, err := parser.ParseFile(set, file, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, d := range parsed.Decls {
		if f, ok := d.(*ast.FuncDecl); ok {
			texts[f.Name.Name] = string(src[set.Position(f.Pos()).Offset:set.Position(f.End()).Offset])
		}
	}
	return texts
}

// fencedCodeBlock returns a section's only code block in the given language.
func fencedCodeBlock(section, language string) string {
	blocks := strings.Split(section, "```"+language+"\n")
	if len(blocks) != 2 {
		return fmt.Sprintf("%d blocks of %s", len(blocks)-1, language)
	}
	text, _, _ := strings.Cut(blocks[1], "\n```")
	return text
}

// literal returns the first raw string literal in a function's source text.
func literal(function string) string {
	_, rest, _ := strings.Cut(function, "`")
	text, _, _ := strings.Cut(rest, "`")
	return text
}
