package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"
)

func TestTransformsAreIndexed(t *testing.T) {
	requireLinksInPackageDoc(t, "transforms", func(d declaration) bool { return d.isFunction })
}

func TestNamesThatAreNotForUsersAreExplained(t *testing.T) {
	requireLinksInPackageDoc(t, "model", func(d declaration) bool { return strings.Contains(d.doc, "Not for users") })
}

// A declaration is an exported function, method or type.
type declaration struct {
	name, doc  string
	isFunction bool
}

// requireLinksInPackageDoc fails unless the package doc of dir links to each selected declaration.
func requireLinksInPackageDoc(t *testing.T, dir string, selected func(declaration) bool) {
	files, err := parseModuleFiles(token.NewFileSet(), os.DirFS("../../"+dir), parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	var index string
	var all []declaration
	for _, f := range files {
		if f.dir != "." {
			continue
		}
		index += f.ast.Doc.Text()
		for _, decl := range f.ast.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				all = append(all, declaration{d.Name.Name, d.Doc.Text(), d.Recv == nil})
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					if s, ok := spec.(*ast.TypeSpec); ok {
						all = append(all, declaration{s.Name.Name, d.Doc.Text(), false})
					}
				}
			}
		}
	}
	checked := 0
	for _, d := range all {
		if !ast.IsExported(d.name) || !selected(d) {
			continue
		}
		checked++
		if !strings.Contains(index, "["+d.name+"]") && (d.isFunction || !strings.Contains(index, "."+d.name+"]")) {
			t.Errorf("the package doc in %s/doc.go does not link to %s; add it to the list for its task", dir, d.name)
		}
	}
	if checked == 0 {
		t.Errorf("no declaration of %s was checked", dir)
	}
}
