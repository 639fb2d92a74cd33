package scenarios

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
)

// These tests check that docs/guide/triggers.md shows only code and results that are tested.

func page(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guide/triggers.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// fenced returns the page's fenced code blocks in the given language.
func fenced(page, language string) (blocks []string) {
	for _, part := range strings.Split(page, "```"+language+"\n")[1:] {
		text, _, _ := strings.Cut(part, "```")
		blocks = append(blocks, text)
	}
	return blocks
}

func TestDocumentedScenarios(t *testing.T) {
	stories := fenced(page(t), "scenario")
	if len(stories) == 0 {
		t.Fatal("the page has no scenarios")
	}
	for _, s := range stories {
		story, want, _ := strings.Cut(s, "----\n")
		if got := play(t, story); got != want {
			t.Errorf("scenario\n%s\nproduces\n%s\nbut the page shows\n%s", story, got, want)
		}
	}
}

// TestDocumentedCode checks that each Go code block occurs in a tested source file.
func TestDocumentedCode(t *testing.T) {
	var tested []string
	for _, file := range []string{"quiet.go", "choices_test.go", "strategies_test.go", "../../../examples/recipes/spending.go"} {
		src, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		tested = append(tested, string(src))
	}
	blocks := fenced(page(t), "go")
	for _, block := range blocks {
		if !slices.ContainsFunc(tested, func(src string) bool { return strings.Contains(src, block) }) {
			t.Errorf("code block not found in any tested file:\n%s", block)
		}
	}
	if len(blocks) != len(tested) {
		t.Errorf("the page shows %d blocks of %d files", len(blocks), len(tested))
	}
}

func TestChoicesAreNamedAsTheyPrint(t *testing.T) {
	for name, trigger := range documentedTriggers {
		if trigger.String() != name {
			t.Errorf("%s prints as %v", name, trigger)
		}
	}
}

// TestDocumentedTable runs the input steps in the table's header with the trigger of each row, and compares the output
// with that row.
func TestDocumentedTable(t *testing.T) {
	var rows [][]string
	for line := range strings.Lines(page(t)) {
		if cells := strings.Split(strings.Trim(line, "|\n"), "|"); len(cells) > 5 {
			for i := range cells {
				cells[i] = strings.Trim(cells[i], " `")
			}
			rows = append(rows, cells)
		}
	}
	if len(rows) < 3 {
		t.Fatal("the page has no table")
	}
	steps := rows[0][1:]
	if distinct := slices.Compact(slices.Sorted(slices.Values(steps))); len(distinct) < len(steps) {
		t.Fatal("two columns of the table have the same name")
	}
	left := maps.Clone(documentedTriggers)
	for _, row := range rows[2:] {
		trigger := documentedTriggers[row[0]]
		if trigger == nil {
			t.Errorf("%s is an unknown or duplicate trigger", row[0])
			continue
		}
		delete(left, row[0])
		for i, got := range cells(t, trigger, steps) {
			if got != row[i+1] {
				t.Errorf("%s: at %s, got %q, want %q", row[0], steps[i], got, row[i+1])
			}
		}
	}
	for name := range left {
		t.Errorf("the table has no %s", name)
	}
}

// cells returns the output of a trigger at each step.
func cells(t *testing.T, trigger model.Trigger, steps []string) []string {
	t.Helper()
	told := play(t, fmt.Sprintf("window fixed 1m\ntrigger %v\nmay-finish\nlateness 1m\npanes discarding\n%s", trigger, strings.Join(steps, "\n")))
	cells := make([]string, len(steps))
	at := 0
	for line := range strings.Lines(told) {
		line = strings.TrimSuffix(line, "\n")
		what, said := strings.CutPrefix(line, "  ")
		if !said {
			at = slices.Index(steps, line)
			continue
		}
		pane, values, _ := strings.Cut(what, ": ")
		words := strings.Fields(pane)
		cell := words[2] + " " + values // a pane line looks like "[0s, 1m) on-time #0: a b"
		if words[0] == "drop" {
			cell = "drops " + words[1]
		}
		cells[at] = strings.TrimPrefix(cells[at]+"; "+cell, "; ")
	}
	return cells
}
