package lint

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// lightPackages are the packages that a program for one machine can import without a large download.
var lightPackages = []string{
	"local", "transforms", "windowing", "triggers", "queries", "model/state", "model/metric", "model/warning",
	"io/textio", "io/csvio", "io/jsonio", "io/logs",
}

// lightModules are the only modules that lightPackages, their dependencies and the tests of both may import.
var lightModules = []string{
	"github.com/cockroachdb/datadriven", "github.com/cockroachdb/pebble", "github.com/goccy/go-json", "github.com/google/go-cmp",
	"github.com/klauspost/compress", "github.com/maypok86/otter", "github.com/prometheus/client_golang", "github.com/prometheus/client_model",
	"github.com/prometheus/common", "golang.org/x", "google.golang.org/protobuf", "pgregory.net/rapid",
}

func TestUsersOfLocalDownloadOnlyLightModules(t *testing.T) {
	wantNone(t, heavyImports(t, module, lightPackages, lightModules), nil)
}

func TestUsersOfTestsAndSQLDownloadNoRunnerOrCloudClient(t *testing.T) {
	roots := []string{"testing/streamtest", "streamsql", "io/tables/filetable", "cmd/millrace-sql"}
	allowed := slices.Concat(lightModules, []string{
		"github.com/DataDog/sketches-go", "github.com/axiomhq/hyperloglog", // approximate aggregates
		"github.com/parquet-go/bitpack", "github.com/parquet-go/parquet-go", "github.com/andybalholm/brotli", "github.com/pierrec/lz4",
	})
	wantNone(t, heavyImports(t, module, roots, allowed), nil)
}

// heavyImports lists the import chains from roots to modules that are not allowed. Like go mod tidy in a user's module, it
// ignores build tags, and follows the tests of the packages that the user builds, but not those of test helpers.
func heavyImports(t *testing.T, module fs.FS, roots, allowed []string) (problems []string) {
	visited := map[string]bool{}
	var visit func(dir, chain string, tests bool)
	visit = func(dir, chain string, tests bool) {
		if !tests && visited[dir] {
			return
		}
		visited[dir] = true
		names, _ := fs.Glob(module, path.Join(dir, "*.go"))
		if len(names) == 0 {
			t.Fatalf("%spackage %s does not exist", chain, dir)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") != tests {
				continue
			}
			src, err := fs.ReadFile(module, name)
			if err != nil {
				t.Fatal(err)
			}
			f, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range slices.Sorted(maps.Keys(importPositions(f))) {
				host, _, _ := strings.Cut(p, "/")
				if imported, ok := packageDir(p); ok {
					visit(imported, chain+name+" -> ", false)
				} else if strings.Contains(host, ".") && !slices.ContainsFunc(allowed, func(m string) bool { return strings.HasPrefix(p+"/", m+"/") }) {
					problems = append(problems, fmt.Sprintf("%s%s -> %s: go mod tidy downloads this for users; move the importing code to a package that users do not import", chain, name, p))
				}
			}
		}
	}
	for _, dir := range roots {
		visit(dir, "", false)
	}
	for _, dir := range slices.Sorted(maps.Keys(visited)) {
		visit(dir, "", true)
	}
	return problems
}

func TestHeavyImportsAreDetected(t *testing.T) {
	module := fstest.MapFS{}
	for name, imports := range map[string]string{
		"local/a.go":       Module + "/model",
		"model/a.go":       "fmt",
		"model/a_test.go":  Module + "/helper",
		"model/b_test.go":  "pgregory.net/rapid",
		"helper/a.go":      "gocloud.dev/blob",
		"helper/a_test.go": "google.golang.org/grpc",
		"other/a.go":       "google.golang.org/grpc",
	} {
		module[name] = &fstest.MapFile{Data: fmt.Appendf(nil, "//go:build rare\n\npackage a\nimport %q", imports)}
	}
	got := heavyImports(t, module, []string{"local"}, lightModules)
	if len(got) != 1 || !strings.HasPrefix(got[0], "model/a_test.go -> helper/a.go -> gocloud.dev/blob: ") {
		t.Errorf("got %q", got)
	}
}
