package lint

import (
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The exported names are in a golden file, so that a review sees every change. To accept
// a change, run: go test ./internal/lint -run Surface -rewrite
func TestSurface(t *testing.T) {
	fset := token.NewFileSet()
	all, err := parseModuleFiles(fset, os.DirFS("../.."), 0)
	if err != nil {
		t.Fatal(err)
	}
	packages := map[string][]sourceFile{}
	for _, f := range all {
		in := strings.Split(f.dir, "/")
		if in[0] != "examples" && !slices.Contains(in, "internal") && f.ast.Name.Name != "main" {
			packages[f.dir] = append(packages[f.dir], f)
		}
	}
	datadriven.RunTest(t, "testdata/surface", func(t *testing.T, d *datadriven.TestData) string {
		folder := d.CmdArgs[0].Key
		of := packages[folder]
		delete(packages, folder)
		return exportedAPI(fset, of)
	})
	for folder, files := range packages {
		if exportedAPI(fset, files) != "" {
			t.Errorf("testdata/surface does not list the package %s", folder)
		}
	}
}
