package main

import (
	"cmp"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

const module = "github.com/millrace/millrace"

// A graph has the imports of all modules in the repository, under all build tags. A package is named by its directory.
type graph struct {
	files       fs.FS
	imports     map[string][]string // has an entry for each package
	testImports map[string][]string
}

func readGraph(files fs.FS) (*graph, error) {
	g := &graph{files: files, imports: map[string][]string{}, testImports: map[string][]string{}}
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.Name() == "testdata" || d.Name() == ".git":
			return fs.SkipDir
		case strings.HasSuffix(name, ".go"):
			return g.addFile(name)
		}
		return nil
	})
	return g, err
}

func (g *graph) addFile(name string) error {
	source, err := fs.ReadFile(g.files, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
	if err != nil {
		return err
	}

	dir := path.Dir(name)
	if !g.isPackage(dir) {
		g.imports[dir] = nil
	}
	edges := g.imports
	if strings.HasSuffix(name, "_test.go") {
		edges = g.testImports
	}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		host, _, _ := strings.Cut(imported, "/")
		if rest, ok := strings.CutPrefix(imported, module); ok {
			edges[dir] = append(edges[dir], path.Clean("."+rest))
		} else if strings.Contains(host, ".") {
			// Any library may be the one whose version has changed.
			edges[dir] = append(edges[dir], "go.mod")
		}
	}
	return nil
}

func (g *graph) isPackage(dir string) bool {
	_, ok := g.imports[dir]
	return ok
}

// A route leads from a subject to its nearest change.
type route struct {
	subject string
	change  string
	imports int
}

// reachedSteps returns the output of the command.
func (g *graph) reachedSteps(steps string, changed []string) ([]string, error) {
	c := g.classify(changed)
	var names []string
	routes := map[string][]route{}
	for line := range strings.Lines(steps) {
		fields := strings.Fields(line)
		name := fields[0]
		for _, subject := range fields[1:] {
			subject = path.Clean(subject)
			if _, err := fs.Stat(g.files, subject); err != nil {
				return nil, fmt.Errorf("step %s has an invalid subject; correct .ci/steps: %w", name, err)
			}
			if r, ok := g.nearestChange(subject, c); ok {
				routes[name] = append(routes[name], r)
			}
		}
		if routes[name] != nil {
			slices.SortStableFunc(routes[name], byImports)
			names = append(names, name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return byImports(routes[a][0], routes[b][0]) })

	var lines []string
	for _, name := range names {
		line := name + " " + routes[name][0].change
		for _, r := range routes[name] {
			line += " ./" + r.subject
		}
		lines = append(lines, line)
	}
	return lines, nil
}

func byImports(a, b route) int { return cmp.Compare(a.imports, b.imports) }

// changes are the changed packages and files.
type changes struct {
	own      map[string]bool // those that affect their own tests
	imported map[string]bool // those that also affect their importers
}

func (g *graph) classify(files []string) changes {
	c := changes{own: map[string]bool{}, imported: map[string]bool{}}
	for _, file := range files {
		c.own[file] = true
		c.imported[file] = true
		if parent := path.Dir(file); !g.isPackage(parent) {
			c.own[parent] = true
		}

		// A file belongs to the nearest package above it, which may embed it. The root package embeds nothing.
		dir := path.Dir(file)
		for dir != "." && !g.isPackage(dir) {
			dir = path.Dir(dir)
		}
		if dir == "." && (path.Dir(file) != "." || path.Ext(file) != ".go") {
			continue
		}
		c.own[dir] = true
		if !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "/testdata/") {
			c.imported[dir] = true
		}
	}
	return c
}

// nearestChange searches the imports of a subject, breadth first.
func (g *graph) nearestChange(subject string, c changes) (route, bool) {
	if c.own[subject] {
		return route{subject: subject, change: subject}, true
	}
	seen := map[string]bool{}
	level := slices.Concat(g.imports[subject], g.testImports[subject])
	for imports := 1; len(level) > 0; imports++ {
		next := map[string]bool{}
		for _, dir := range level {
			if c.imported[dir] {
				return route{subject: subject, change: dir, imports: imports}, true
			}
			if seen[dir] {
				continue
			}
			seen[dir] = true
			for _, imported := range g.imports[dir] {
				next[imported] = true
			}
		}
		level = slices.Sorted(maps.Keys(next))
	}
	return route{}, false
}
