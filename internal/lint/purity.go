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

// PurePackages lists the packages that must be deterministic and free of I/O.
var PurePackages = append(enginePackages(), "internal/state/backend", "internal/state/binding", "internal/state/bytetable", "internal/state/compat", "internal/state/schema", "internal/upgrade", "internal/upgrade/describe", "internal/upgrade/explain", "model/state", "windowing", "triggers")

// enginePackages returns the engine and the packages below it, except for test helpers. It reads [Table], so that a new
// family of operators cannot escape the checks.
func enginePackages() (dirs []string) {
	for _, layer := range Table {
		for _, dir := range layer.Packages {
			if strings.HasPrefix(dir+"/", "internal/engine/") && path.Base(dir) != "operatortest" {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// pureImports lists the standard library packages that pure packages may import. Package maps is excluded because it
// iterates over maps.
var pureImports = []string{
	"bytes", "cmp", "context", "crypto/sha256", "container/heap", "encoding", "encoding/binary", "errors", "fmt", "hash/fnv", "hash/maphash", "iter", "math", "math/bits",
	"reflect", "regexp", "runtime/debug", "slices", "sort", "strconv", "strings", "time", "unicode", "unicode/utf8",
}

// extraImports lists additional imports allowed for individual packages.
var extraImports = map[string][]string{
	"internal/state/binding": {"sync"},                // concurrently built pipelines may share a DoFn and its state cells
	"windowing":              {"sync", "sync/atomic"}, // tasks share a cache of calendar windows
}

// impureFuncs lists the functions of allowed packages that perform I/O, use the clock or are random.
var impureFuncs = map[string][]string{
	"context": {"AfterFunc", "WithDeadline", "WithDeadlineCause", "WithTimeout", "WithTimeoutCause"},
	"fmt":     {"Print", "Printf", "Println", "Scan", "Scanf", "Scanln"},
	"time": {
		"After", "AfterFunc", "LoadLocation", "Local", "NewTicker", "NewTimer", "Now", "Since", "Sleep", "Tick", "Until",
	},
	"hash/maphash": {"MakeSeed"},
}

// PurityViolations lists the impure constructs in the given package directories: clocks, goroutines, channels, and imports
// of packages that use these or perform I/O.
func PurityViolations(module fs.FS, dirs []string) ([]string, error) {
	fset := token.NewFileSet()
	all, err := parseModuleFiles(fset, module, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var problems []string
	for _, f := range all {
		if !slices.Contains(dirs, f.dir) {
			continue
		}
		report := func(pos token.Pos, format string, args ...any) {
			problems = append(problems, fmt.Sprintf("%v: %s", fset.Position(pos), fmt.Sprintf(format, args...)))
		}
		names := checkImports(f, report)
		ast.Inspect(f.ast, func(n ast.Node) bool {
			checkNode(n, names, report)
			return true
		})
	}
	slices.Sort(problems)
	return problems, nil
}

type reportFunc func(pos token.Pos, format string, args ...any)

// checkImports reports disallowed imports, and returns f's import paths by local name.
func checkImports(f sourceFile, report reportFunc) map[string]string {
	names := map[string]string{}
	for _, i := range f.ast.Imports {
		p, err := strconv.Unquote(i.Path.Value)
		if err != nil {
			continue
		}
		name := path.Base(p)
		if i.Name != nil {
			name = i.Name.Name
		}
		names[name] = p
		switch {
		case strings.HasPrefix(p, Module):
		case !slices.Contains(pureImports, p) && !slices.Contains(extraImports[f.dir], p):
			report(i.Pos(), "imports %s", p)
		case name == "." && impureFuncs[p] != nil:
			report(i.Pos(), "imports %s without a name", p)
		}
	}
	return names
}

func checkNode(n ast.Node, names map[string]string, report reportFunc) {
	switch n := n.(type) {
	case *ast.GoStmt:
		report(n.Pos(), "starts a goroutine")
	case *ast.SelectStmt:
		report(n.Pos(), "selects")
	case *ast.SendStmt:
		report(n.Pos(), "sends on a channel")
	case *ast.ChanType:
		report(n.Pos(), "has a channel type")
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			report(n.Pos(), "receives from a channel")
		}
	case *ast.SelectorExpr:
		if x, ok := n.X.(*ast.Ident); ok {
			if p := names[x.Name]; slices.Contains(impureFuncs[p], n.Sel.Name) {
				report(n.Pos(), "uses %s.%s", p, n.Sel.Name)
			}
		}
	case *ast.CallExpr:
		if f, ok := n.Fun.(*ast.Ident); ok && (f.Name == "print" || f.Name == "println") {
			report(n.Pos(), "prints")
		}
	}
}
