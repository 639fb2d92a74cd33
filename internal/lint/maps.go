package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"slices"
)

// MapRangeLoops lists the range loops over maps in the given package directories. Such loops have a nondeterministic
// order.
//
// Type checking uses only the module's own sources and treats other packages as empty, so maps returned by external
// functions are missed.
func MapRangeLoops(module fs.FS, dirs []string) ([]string, error) {
	fset := token.NewFileSet()
	all, err := parseModuleFiles(fset, module, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	sources := &moduleImporter{fset: fset, files: map[string][]*ast.File{}, checked: map[string]*types.Package{}}
	for _, f := range all {
		sources.files[f.dir] = append(sources.files[f.dir], f.ast)
	}
	var problems []string
	for _, dir := range dirs {
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
		sources.typeCheck(dir, info)
		for _, f := range sources.files[dir] {
			ast.Inspect(f, func(n ast.Node) bool {
				if r, ok := n.(*ast.RangeStmt); ok && isMap(info.TypeOf(r.X)) {
					problems = append(problems, fmt.Sprintf("%v: ranges over a map", fset.Position(r.Pos())))
				}
				return true
			})
		}
	}
	slices.Sort(problems)
	return problems, nil
}

func isMap(t types.Type) bool {
	if t == nil {
		return false
	}
	switch u := t.Underlying().(type) {
	case *types.Map:
		return true
	case *types.Interface: // a type parameter's constraint
		for i := range u.NumEmbeddeds() {
			if union, ok := u.EmbeddedType(i).(*types.Union); ok && union.Len() > 0 && isMap(union.Term(0).Type()) {
				return true
			}
		}
	}
	return false
}

// moduleImporter is a types.Importer of the module's packages.
type moduleImporter struct {
	fset    *token.FileSet
	files   map[string][]*ast.File // by directory
	checked map[string]*types.Package
}

// Import implements types.Importer.
func (s *moduleImporter) Import(importPath string) (*types.Package, error) {
	dir, ok := packageDir(importPath)
	if !ok {
		p := types.NewPackage(importPath, path.Base(importPath))
		p.MarkComplete()
		return p, nil
	}
	if p := s.checked[dir]; p != nil {
		return p, nil
	}
	return s.typeCheck(dir, nil), nil
}

// typeCheck type-checks a package, ignoring errors.
func (s *moduleImporter) typeCheck(dir string, info *types.Info) *types.Package {
	cfg := types.Config{
		Importer:         s,
		IgnoreFuncBodies: info == nil,
		Error:            func(error) {}, // ignore errors, such as those about imported packages
	}
	p, _ := cfg.Check(Module+"/"+dir, s.fset, s.files[dir], info)
	s.checked[dir] = p
	return p
}
