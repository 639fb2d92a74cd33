package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// A sourceFile is a non-test Go file of the module.
type sourceFile struct {
	dir string // package directory; "." is the module root
	ast *ast.File
}

// parseModuleFiles parses the module's non-test Go files, in name order.
func parseModuleFiles(fset *token.FileSet, module fs.FS, mode parser.Mode) ([]sourceFile, error) {
	var out []sourceFile
	err := fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		base := path.Base(name)
		switch {
		case err != nil:
			return err
		case d.IsDir():
			if name != "." && (base == "testdata" || strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_")) {
				return fs.SkipDir
			}
			return nil
		case !strings.HasSuffix(base, ".go") || strings.HasSuffix(base, "_test.go"):
			return nil
		}
		src, err := fs.ReadFile(module, name)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(fset, name, src, mode)
		if err != nil {
			return err
		}
		out = append(out, sourceFile{path.Dir(name), f})
		return nil
	})
	return out, err
}

// importPositions returns the paths that f imports, with their positions.
func importPositions(f *ast.File) map[string]token.Pos {
	out := map[string]token.Pos{}
	for _, i := range f.Imports {
		if p, err := strconv.Unquote(i.Path.Value); err == nil {
			out[p] = i.Pos()
		}
	}
	return out
}

// ImportViolations lists the module's imports that table does not allow, and the packages missing from table.
func ImportViolations(module fs.FS, table []Layer) ([]string, error) {
	fset := token.NewFileSet()
	all, err := parseModuleFiles(fset, module, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	var problems []string
	for _, f := range all {
		from := layerOfPackage(table, f.dir)
		if from < 0 {
			problems = append(problems, fmt.Sprintf("package %s is in no row: add it to lint.Table", f.dir))
			continue
		}
		for p, pos := range importPositions(f.ast) {
			dir, ok := packageDir(p)
			if !ok {
				continue
			}
			if to := layerOfPackage(table, dir); to < 0 || !mayImport(table, from, to) {
				problems = append(problems, fmt.Sprintf("%v: %s may not import %s", fset.Position(pos), f.dir, dir))
			}
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems), nil
}

// packageDir returns the directory of a package in the module.
func packageDir(importPath string) (dir string, ok bool) {
	if importPath == Module {
		return ".", true
	}
	return strings.CutPrefix(importPath, Module+"/")
}
