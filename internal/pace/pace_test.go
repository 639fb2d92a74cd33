package pace

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Package testing/suites/pace checks the rules against the transforms themselves.
func TestTheManualListsTheRules(t *testing.T) {
	page, err := os.ReadFile("../../docs/concepts/pace.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| result | depends on | because |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var got, want []string
	for row := range strings.Lines(table) {
		got = append(got, row[:strings.LastIndex(row, " | ")])
	}
	for _, r := range rules {
		row := "| " + r.subject + " | " + r.kinds.String()
		if r.onlyTies {
			row += " of ties"
		}
		want = append(want, row)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the page has the rows\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
