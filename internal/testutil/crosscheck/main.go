// Command crosscheck type-checks packages and their tests for other platforms:
//
//	go run ./internal/testutil/crosscheck -targets windows/amd64,darwin/arm64 ./...
//
// It finds the errors that a cross-compilation would, such as a missing system call, in a fraction of the time,
// because it generates no code and skips the function bodies of dependencies.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	targets := flag.String("targets", "linux/arm64,windows/amd64,darwin/arm64", "comma-separated GOOS/GOARCH pairs")
	flag.Parse()
	c := newChecker(".")
	for target := range strings.SplitSeq(*targets, ",") {
		if err := c.check(target, flag.Args()); err != nil {
			fmt.Fprintf(os.Stderr, "%s:\n%v\n", target, err)
			os.Exit(1)
		}
		fmt.Println("ok", target)
	}
}

// A listedPackage is an entry in the output of go list.
type listedPackage struct {
	ImportPath, Dir, ForTest string
	GoFiles                  []string
	ImportMap                map[string]string
	DepOnly                  bool
}

// A checker caches parsed files, most of which are the same on all platforms.
type checker struct {
	dir   string
	fset  *token.FileSet
	files map[string]*ast.File
}

func newChecker(dir string) *checker {
	return &checker{dir: dir, fset: token.NewFileSet(), files: map[string]*ast.File{}}
}

// check returns the type errors of the packages that match patterns on the target platform.
func (c *checker) check(target string, patterns []string) error {
	goos, goarch, _ := strings.Cut(target, "/")
	list := exec.Command("go", append([]string{"list", "-deps", "-test", "-json=ImportPath,Dir,ForTest,GoFiles,ImportMap,DepOnly"}, patterns...)...)
	list.Dir, list.Stderr = c.dir, os.Stderr
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	var errs []error
	reported := map[string]bool{} // avoids duplicate errors, because a package is checked with and without its tests
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for listing := json.NewDecoder(bytes.NewReader(out)); listing.More(); { // dependencies come first
		var p listedPackage
		if err := listing.Decode(&p); err != nil {
			return fmt.Errorf("go list: %w", err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		files, err := c.parse(p)
		if err != nil {
			return err
		}
		config := types.Config{
			IgnoreFuncBodies: p.DepOnly,
			Sizes:            types.SizesFor("gc", goarch),
			Importer:         importer{p.ImportMap, checked},
			Error: func(err error) {
				if !p.DepOnly && !reported[err.Error()] {
					reported[err.Error()] = true
					errs = append(errs, err)
				}
			},
		}
		path, _, _ := strings.Cut(p.ImportPath, " ") // test variants are named "path [path.test]"
		checked[p.ImportPath], _ = config.Check(path, c.fset, files, nil)
	}
	return errors.Join(errs...)
}

func (c *checker) parse(p listedPackage) ([]*ast.File, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		name = filepath.Join(p.Dir, name)
		if c.files[name] == nil {
			f, err := parser.ParseFile(c.fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			c.files[name] = f
		}
		files = append(files, c.files[name])
	}
	return files, nil
}

// An importer resolves the imports of one package to packages that are already checked.
type importer struct {
	importMap map[string]string // vendored packages and test variants
	checked   map[string]*types.Package
}

func (i importer) Import(path string) (*types.Package, error) {
	if to, ok := i.importMap[path]; ok {
		path = to
	}
	if p := i.checked[path]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("package %s was not listed", path)
}
