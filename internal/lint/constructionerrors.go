package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

// ConstructionPackages lists the packages whose exported functions are called during pipeline construction.
var ConstructionPackages = []string{"model", "model/source", "model/sink", "model/state", "transforms", "windowing", "triggers", "io/..."}

// An ErrorText is the first argument of a call to errors.New or fmt.Errorf.
type ErrorText struct {
	Func   string // the function that creates the error, such as "transforms.checkFunctionNotNil" or "windowing.Fixed.Validate"
	Format string
}

// ConstructionErrorTexts lists the texts of all errors that pipeline construction can produce. It searches the exported
// functions and Validate methods of the given packages, and every function that they call directly or indirectly. A
// function literal is searched only if it runs during construction.
func ConstructionErrorTexts(module fs.FS, dirs []string) ([]ErrorText, error) {
	fset := token.NewFileSet()
	all, err := parseModuleFiles(fset, module, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	src := &moduleImporter{fset: fset, files: map[string][]*ast.File{}, checked: map[string]*types.Package{}}
	for _, f := range all {
		src.files[f.dir] = append(src.files[f.dir], f.ast)
	}
	r := &reachabilityAnalysis{funcs: map[string]*ast.FuncDecl{}, errorVarTexts: map[token.Pos]string{}, info: &types.Info{Uses: map[*ast.Ident]types.Object{}}, seen: map[string]bool{}}
	var roots []string
	for dir, files := range src.files {
		src.typeCheck(dir, r.info)
		in := slices.ContainsFunc(dirs, func(f string) bool {
			tree, ok := strings.CutSuffix(f, "/...")
			return dir == f || ok && strings.HasPrefix(dir, tree+"/")
		})
		for _, f := range files {
			for _, d := range f.Decls {
				if name, building := r.recordDeclaration(dir, d); in && building {
					roots = append(roots, name)
				}
			}
		}
	}
	slices.Sort(roots)
	for _, name := range roots {
		r.markReachable(name)
	}
	slices.SortFunc(r.texts, func(a, b ErrorText) int { return strings.Compare(a.Func+a.Format, b.Func+b.Format) })
	return slices.Compact(r.texts), nil
}

// reachabilityAnalysis tracks the functions that are reachable during pipeline construction.
type reachabilityAnalysis struct {
	funcs         map[string]*ast.FuncDecl
	errorVarTexts map[token.Pos]string // texts of error variables, by declaration position
	info          *types.Info
	seen          map[string]bool
	texts         []ErrorText
}

func (r *reachabilityAnalysis) markReachable(name string) {
	fn := r.funcs[name]
	if fn == nil || r.seen[name] {
		return
	}
	r.seen[name] = true
	ast.Inspect(fn.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return runsAtConstruction(n)
		case *ast.CallExpr:
			if t, ok := errorTextOf(n); ok {
				r.texts = append(r.texts, ErrorText{name, t})
			}
		case *ast.Ident:
			switch obj := r.info.Uses[n].(type) {
			case *types.Func:
				r.markReachable(qualifiedFuncName(obj.Origin()))
			case *types.Var:
				if t, ok := r.errorVarTexts[obj.Pos()]; ok {
					r.texts = append(r.texts, ErrorText{name, t})
				}
			}
		}
		return true
	})
}

// runsAtConstruction reports whether a function literal runs during construction, that is, whether it looks like an
// option or an immediately invoked function.
func runsAtConstruction(f *ast.FuncLit) bool {
	if f.Type.Results != nil {
		return false
	}
	if len(f.Type.Params.List) == 0 {
		return true
	}
	star, ok := f.Type.Params.List[0].Type.(*ast.StarExpr)
	if !ok {
		return false
	}
	typeName := fmt.Sprint(star.X)
	return typeName == "Definition" || typeName == "decl" || typeName == "&{model Definition}"
}

// errorTextOf returns the text of the error that e creates.
func errorTextOf(e ast.Expr) (string, bool) {
	c, ok := e.(*ast.CallExpr)
	if !ok {
		return "", false
	}
	f, ok := c.Fun.(*ast.SelectorExpr)
	if !ok || len(c.Args) == 0 {
		return "", false
	}
	if callee := fmt.Sprint(f.X, ".", f.Sel); callee != "errors.New" && callee != "fmt.Errorf" {
		return "", false
	}
	first := c.Args[0]
	if sum, ok := first.(*ast.BinaryExpr); ok {
		first = sum.X
	}
	l, ok := first.(*ast.BasicLit)
	if !ok {
		return "", false
	}
	text, err := strconv.Unquote(l.Value)
	return text, err == nil
}

// recordDeclaration records the function or the package-level error variables that d declares. The boolean result
// reports whether d is a function that programs call during pipeline construction.
func (r *reachabilityAnalysis) recordDeclaration(dir string, d ast.Decl) (name string, building bool) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Body == nil {
			return "", false
		}
		name = dir + "." + declaredFuncName(d)
		r.funcs[name] = d
		exported := d.Recv == nil && d.Name.IsExported() && !strings.Contains(dir, "internal")
		return name, exported || d.Name.Name == "Validate"
	case *ast.GenDecl:
		for _, s := range d.Specs {
			if v, ok := s.(*ast.ValueSpec); ok && len(v.Values) == len(v.Names) {
				for i, n := range v.Names {
					if t, ok := errorTextOf(v.Values[i]); ok {
						r.errorVarTexts[n.Pos()] = t
					}
				}
			}
		}
	}
	return "", false
}

// declaredFuncName returns the name of fn, qualified by its receiver type, if any.
func declaredFuncName(fn *ast.FuncDecl) string {
	if fn.Recv == nil {
		return fn.Name.Name
	}
	t := fn.Recv.List[0].Type
	for {
		switch expr := t.(type) {
		case *ast.StarExpr:
			t = expr.X
		case *ast.IndexExpr:
			t = expr.X
		case *ast.IndexListExpr:
			t = expr.X
		default:
			return fmt.Sprint(t) + "." + fn.Name.Name
		}
	}
}

// qualifiedFuncName returns the name of f in the form of ErrorText.Func.
func qualifiedFuncName(f *types.Func) string {
	if f.Pkg() == nil {
		return ""
	}
	dir, _ := packageDir(f.Pkg().Path())
	name := f.Name()
	if recv := f.Signature().Recv(); recv != nil {
		t := recv.Type()
		if p, ok := t.(*types.Pointer); ok {
			t = p.Elem()
		}
		if n, ok := t.(*types.Named); ok {
			name = n.Obj().Name() + "." + name
		}
	}
	return dir + "." + name
}
