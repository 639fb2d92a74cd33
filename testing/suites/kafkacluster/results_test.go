//go:build unix

package kafkacluster

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// results maps each sink to the number of occurrences of each line. For the table sink, the count is insertions minus
// deletions.
type results map[string]map[string]int

func (p place) results(t *testing.T, topic *topicReader) results {
	t.Helper()
	r := results{"topic": {}, "files": {}, "outbox": {}, "table": {}}
	for _, line := range topic.read(t) {
		r["topic"][line]++
	}
	for _, line := range linesOf(t, filepath.Join(p.files(), "lines*")) {
		r["files"][line]++
	}
	for _, line := range linesOf(t, filepath.Join(p.files(), "table*")) {
		switch change, row, _ := strings.Cut(line, "\t"); change {
		case "insert":
			r["table"][row]++
		case "delete":
			r["table"][row]--
		default:
			t.Fatalf("the table has the line %q", line)
		}
	}
	maps.DeleteFunc(r["table"], func(_ string, n int) bool { return n == 0 })
	delivered := map[string]string{}
	for _, line := range linesOf(t, p.outbox()) {
		line, whole := strings.CutSuffix(line, ";")
		key, line, _ := strings.Cut(line, "\t")
		switch before, again := delivered[key]; {
		case !whole:
		case !again:
			delivered[key] = line
			r["outbox"][line]++
		case before != line:
			t.Fatalf("the outbox has delivered both %q and %q with the key %s", before, line, key)
		}
	}
	return r
}

func linesOf(t *testing.T, pattern string) (lines []string) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
	}
	return lines
}

// kinds counts the lines of a sink by their first word.
func kinds(lines map[string]int) map[string]int {
	count := map[string]int{}
	for line, n := range lines {
		kind, _, _ := strings.Cut(line, " ")
		count[kind] += n
	}
	return count
}

// difference describes how r differs from want. It returns "" if they contain the same lines.
func (r results) difference(want results) (text string) {
	for _, sink := range slices.Sorted(maps.Keys(want)) {
		for _, side := range []struct {
			what string
			a, b map[string]int
		}{{"are missing", want[sink], r[sink]}, {"are too many", r[sink], want[sink]}} {
			more := map[string]int{}
			for line, n := range side.a {
				if n > side.b[line] || n < 0 {
					more[line] = n - side.b[line]
				}
			}
			if len(more) > 0 {
				text += fmt.Sprintf("\n%s: %v %s, such as %q", sink, kinds(more), side.what, slices.Sorted(maps.Keys(more))[:min(len(more), 4)])
			}
		}
	}
	return text
}

// hidden returns the output files and directories whose names start with a dot.
func (p place) hidden(t *testing.T) (names []string) {
	t.Helper()
	err := filepath.WalkDir(p.files(), func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasPrefix(d.Name(), ".") {
			names = append(names, path)
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return names
}
