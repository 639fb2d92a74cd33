package lint

import (
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"strings"
)

// BrokenDocLinks lists the doc links in comments, such as [Layer] and [fs.FS], that name an unknown package or a symbol
// that a package of the module does not declare. The check ignores which type declares a field or method.
func BrokenDocLinks(module fs.FS) (problems []string, err error) {
	fset := token.NewFileSet()
	files, err := parseModuleFiles(fset, module, parser.ParseComments|parser.SkipObjectResolution)
	names := packageNames{declared: map[[2]string]bool{}, inModule: map[string]bool{}, imported: map[string]bool{}}
	for _, f := range files {
		names.add(f.ast)
	}
	// The parser treats every candidate as a link, so that it does not turn the broken ones into plain text.
	p := comment.Parser{
		LookupPackage: func(name string) (string, bool) { return name, true },
		LookupSym:     func(recv, name string) bool { return true },
	}
	for _, f := range files {
		for _, group := range f.ast.Comments {
			for _, link := range docLinksIn(p.Parse(group.Text()).Content) {
				if !names.resolves(f.ast.Name.Name, link) {
					problems = append(problems, fmt.Sprintf("%v: the doc link [%s] refers to nothing", fset.Position(group.Pos()), link.Text[0]))
				}
			}
		}
	}
	return problems, err
}

// packageNames indexes a module by package name.
type packageNames struct {
	declared           map[[2]string]bool // by package name and symbol
	inModule, imported map[string]bool
}

func (n packageNames) add(f *ast.File) {
	n.inModule[f.Name.Name] = true
	for importPath := range importPositions(f) {
		for element := range strings.SplitSeq(importPath, "/") { // the last element may be a version
			n.imported[strings.TrimSuffix(strings.TrimSuffix(element, "-go"), ".go")] = true
		}
	}
	ast.Inspect(f, func(node ast.Node) bool {
		var names []*ast.Ident
		switch node := node.(type) {
		case *ast.FuncDecl:
			names = []*ast.Ident{node.Name}
		case *ast.TypeSpec:
			names = []*ast.Ident{node.Name}
		case *ast.ValueSpec:
			names = node.Names
		case *ast.Field:
			names = node.Names
		}
		for _, name := range names {
			n.declared[[2]string{f.Name.Name, name.Name}] = true
		}
		return true
	})
}

// resolves reports whether a link in the given package has a target.
func (n packageNames) resolves(pkg string, link *comment.DocLink) bool {
	if link.Name == "" { // a package, or an ordinary word in brackets
		return true
	}
	if link.ImportPath != "" {
		pkg = path.Base(link.ImportPath)
	}
	if !n.inModule[pkg] {
		_, isStandard := comment.DefaultLookupPackage(pkg)
		return isStandard || n.imported[pkg] || strings.Contains(link.ImportPath, "/")
	}
	return n.declared[[2]string{pkg, link.Name}] && (link.Recv == "" || n.declared[[2]string{pkg, link.Recv}])
}

func docLinksIn(blocks []comment.Block) (links []*comment.DocLink) {
	for _, block := range blocks {
		switch block := block.(type) {
		case *comment.Paragraph:
			for _, text := range block.Text {
				if link, ok := text.(*comment.DocLink); ok {
					links = append(links, link)
				}
			}
		case *comment.List:
			for _, item := range block.Items {
				links = append(links, docLinksIn(item.Content)...)
			}
		}
	}
	return links
}
