// Package manual reads the examples on the pages in docs, so that tests run them as they are printed.
package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// fencedBlock matches a code block, its language, and the indentation that it has in a list.
var fencedBlock = regexp.MustCompile("(?ms)^( *)```(\\w+)\n(.*?)^ *```")

// A Page is a page of the manual.
type Page struct {
	t          testing.TB
	name, text string
}

// Read reads the page with a name such as "connectors/nats.md".
func Read(t testing.TB, name string) Page {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository(t), "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return Page{t, name, string(text)}
}

// Block returns the code block with the given index among those of a language.
func (p Page) Block(language string, index int) string {
	p.t.Helper()
	var blocks []string
	for _, match := range fencedBlock.FindAllStringSubmatch(p.text, -1) {
		if match[2] == language {
			blocks = append(blocks, unindent(match[3], match[1]))
		}
	}
	if index >= len(blocks) {
		p.t.Fatalf("%s has no %s block with index %d", p.name, language, index)
	}
	return blocks[index]
}

func unindent(text, indentation string) string {
	var result strings.Builder
	for line := range strings.Lines(text) {
		result.WriteString(strings.TrimPrefix(line, indentation))
	}
	return result.String()
}

// Find returns the first submatch of a regular expression in the page.
func (p Page) Find(pattern string) string {
	p.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(p.text)
	if match == nil {
		p.t.Fatalf("%s has no match of %s", p.name, pattern)
	}
	return match[1]
}

// Replace adapts an example to the test's server. It fails if the example lacks the old text, because the example would
// then run against the address that is printed.
func Replace(t testing.TB, example, old, replacement string) string {
	t.Helper()
	if !strings.Contains(example, old) {
		t.Fatalf("the example lacks %q:\n%s", old, example)
	}
	return strings.ReplaceAll(example, old, replacement)
}

// repository returns the root of the checkout. It does not look for go.mod, because some tests are in nested modules.
func repository(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "docs", "README.md")); err == nil {
			return dir
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			t.Fatal("the working directory is not in the repository")
		}
		dir = parent
	}
}
