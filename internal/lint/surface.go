package lint

import (
	"go/ast"
	"go/printer"
	"go/token"
	"slices"
	"strings"
)

// exportedAPI returns a package's exported declarations, without bodies or comments, sorted by text.
func exportedAPI(fset *token.FileSet, files []sourceFile) string {
	var decls []string
	for _, f := range files {
		if !ast.FileExports(f.ast) {
			continue
		}
		for _, d := range f.ast.Decls {
			for _, part := range splitDeclaration(d) {
				var b strings.Builder
				if err := printer.Fprint(&b, fset, part); err != nil {
					b.WriteString(err.Error())
				}
				decls = append(decls, strings.ReplaceAll(b.String(), "\n\n", "\n")) // remove the empty lines left by omitted comments
			}
		}
	}
	slices.Sort(decls)
	return strings.Join(decls, "\n")
}

// splitDeclaration splits d into individual declarations.
func splitDeclaration(d ast.Decl) (list []ast.Decl) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if !ast.IsExported(declaredFuncName(d)) { // a method of an unexported type
			return nil
		}
		d.Body = nil
		return []ast.Decl{d}
	case *ast.GenDecl:
		if d.Tok == token.IMPORT {
			return nil
		}
		if d.Tok == token.CONST { // values may depend on earlier specs
			return []ast.Decl{d}
		}
		for _, s := range d.Specs {
			if v, ok := s.(*ast.ValueSpec); ok && v.Type != nil {
				v.Values = nil
			}
			list = append(list, &ast.GenDecl{Tok: d.Tok, TokPos: d.TokPos, Specs: []ast.Spec{s}})
		}
	}
	return list
}
