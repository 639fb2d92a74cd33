// Package mutant implements mutation testing: it injects bugs into the module to check that tests detect them.
// Source files are never modified; the compiler reads patched copies through an overlay. The tests are compiled once
// with all mutations, and each execution enables one.
package mutant

import (
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// A Mutation is a named mutation, consisting of source changes.
type Mutation struct {
	Name    string
	Changes []Change
}

// A Change replaces text that must occur exactly once in the file. File is relative to the module root.
type Change struct{ File, Old, New string }

// PatchedFiles returns the mutated files of the module at root. They are syntactically valid, but may not compile.
func (b Mutation) PatchedFiles(root string) (map[string]string, error) {
	files := map[string]string{}
	for _, c := range b.Changes {
		text, ok := files[c.File]
		if !ok {
			read, err := os.ReadFile(filepath.Join(root, c.File))
			if err != nil {
				return nil, err
			}
			text = string(read)
		}
		if n := strings.Count(text, c.Old); n != 1 {
			return nil, fmt.Errorf("%s contains this text %d times, not once; update the list of mutations:\n%s", c.File, n, c.Old)
		}
		files[c.File] = strings.Replace(text, c.Old, c.New, 1)
	}
	for file, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution); err != nil {
			return nil, fmt.Errorf("the mutated file is not valid Go; update the list of mutations: %w", err)
		}
	}
	return files, nil
}
