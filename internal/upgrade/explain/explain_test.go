package explain

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/upgrade"
)

// parsePlanner calls visit for each syntax node in the files of package upgrade that match a pattern.
func parsePlanner(t *testing.T, pattern string, visit func(ast.Node)) {
	paths, _ := filepath.Glob("../" + pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, path := range paths {
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(f) {
			visit(n)
		}
	}
}

// The compiler does not check that a note has the arguments of its text.
func TestEveryNoteFitsItsText(t *testing.T) {
	reasons := map[string]upgrade.Reason{}
	parsePlanner(t, "reasons.go", func(n ast.Node) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return
		}

		// Reasons are numbered in the order of their declarations.
		if _, isReason := spec.Values[0].(*ast.CallExpr); isReason {
			reasons[spec.Names[0].Name] = upgrade.Reason(len(reasons) + 1)
		}
	})

	if reasons["SavepointHasMoreState"] != upgrade.SavepointHasMoreState {
		t.Fatal("the reasons are not numbered in the order of reasons.go; declare all of them there")
	}

	parsePlanner(t, "*.go", func(n ast.Node) {
		call, ok := n.(*ast.CallExpr)
		if !ok || fmt.Sprint(call.Fun) != "note" {
			return
		}
		reason, isConstant := reasons[fmt.Sprint(call.Args[0])]
		args := slices.Repeat([]upgrade.Arg{upgrade.Text("x")}, len(call.Args)-1)
		for _, isAboutSQL := range []bool{false, true} {
			if text := Note(&upgrade.Note{Reason: reason, Args: args, IsAboutSQL: isAboutSQL}); isConstant && strings.Contains(text, "%!") {
				t.Errorf("%v is worded as: %s", call.Args[0], text)
			}
		}
	})
}

func TestOnlyReferencesGetTitles(t *testing.T) {
	table := upgrade.Ref{Name: "t/rows", Title: "table t"}
	got := Note(&upgrade.Note{Reason: upgrade.FailsOnStoredRow, Args: []upgrade.Arg{table, upgrade.Text("cannot open t/rows")}})
	if want := "a function fails on a stored row of table t: cannot open t/rows"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
