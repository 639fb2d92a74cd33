package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// KindStringComparisons lists the non-test code that compares a transform's Kind with a string. Such code silently misses new
// transforms, and should check their model.Traits instead.
func KindStringComparisons(module fs.FS) ([]string, error) {
	fset := token.NewFileSet()
	all, err := parseModuleFiles(fset, module, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var problems []string
	for _, f := range all {
		// Package inspect is exempt, because it reads checkpoint manifests, which store a transform's Kind but not its
		// Traits.
		if dir := path.Clean(f.dir); strings.HasPrefix(dir, "testing") || dir == "internal/state/inspect" {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if comparesKind(n) {
				problems = append(problems, fmt.Sprintf("%v: compares the Kind of a transform with a name", fset.Position(n.Pos())))
				return false
			}
			return true
		})
	}
	slices.Sort(problems)
	return problems, nil
}

// comparesKind reports whether n is a comparison, call or switch that involves both a Kind field and a string
// literal.
func comparesKind(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && (isKindField(n.X) && hasStringLiteral(n.Y) || isKindField(n.Y) && hasStringLiteral(n.X))
	case *ast.CallExpr:
		f, ok := n.Fun.(*ast.SelectorExpr)
		pkg, ok2 := selectorBase(f, ok)
		return ok2 && (pkg == "slices" || pkg == "strings") && slices.ContainsFunc(n.Args, isKindField) && slices.ContainsFunc(n.Args, hasStringLiteral)
	case *ast.SwitchStmt:
		return n.Tag != nil && isKindField(n.Tag) && slices.ContainsFunc(n.Body.List, func(s ast.Stmt) bool {
			return slices.ContainsFunc(s.(*ast.CaseClause).List, hasStringLiteral)
		})
	}
	return false
}

// selectorBase returns the identifier to the left of a selector.
func selectorBase(f *ast.SelectorExpr, ok bool) (string, bool) {
	if !ok {
		return "", false
	}
	x, ok := f.X.(*ast.Ident)
	if !ok {
		return "", false
	}
	return x.Name, true
}

func isKindField(e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	return ok && s.Sel.Name == "Kind"
}

// hasStringLiteral reports whether e is a string literal or a composite literal that contains one.
func hasStringLiteral(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Kind == token.STRING
	case *ast.CompositeLit:
		return slices.ContainsFunc(e.Elts, hasStringLiteral)
	}
	return false
}
