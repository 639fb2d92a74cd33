package lint

import (
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// Pebble adds about 140 packages to the build of every program and test that imports it.
func TestConnectorsCompileWithoutPebble(t *testing.T) {
	problems, err := connectorsWithPebble(module)
	wantNone(t, problems, err)
}

// connectorsWithPebble returns a chain of imports for each package under io that depends on Pebble. It omits test helpers,
// whose names end in "test".
func connectorsWithPebble(module fs.FS) (problems []string, err error) {
	files, err := parseModuleFiles(token.NewFileSet(), module, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	imports := map[string][]string{}
	for _, f := range files {
		imports[f.dir] = append(imports[f.dir], slices.Sorted(maps.Keys(importPositions(f.ast)))...)
	}

	for _, dir := range slices.Sorted(maps.Keys(imports)) {
		if !strings.HasPrefix(dir, "io/") || strings.HasSuffix(dir, "test") {
			continue
		}
		if chain := chainToPebble(imports, dir, map[string]bool{}); chain != "" {
			problems = append(problems, chain+": move the code that needs Pebble to a package that connectors do not import")
		}
	}
	return problems, nil
}

// chainToPebble returns the imports that lead from dir to Pebble, or "".
func chainToPebble(imports map[string][]string, dir string, visited map[string]bool) string {
	visited[dir] = true
	for _, path := range imports[dir] {
		if strings.HasPrefix(path, "github.com/cockroachdb/pebble") {
			return dir + " -> " + path
		}
		next, isInModule := packageDir(path)
		if !isInModule || visited[next] {
			continue
		}
		if chain := chainToPebble(imports, next, visited); chain != "" {
			return dir + " -> " + chain
		}
	}
	return ""
}

func TestAConnectorWithPebbleIsDetected(t *testing.T) {
	const pebble = "github.com/cockroachdb/pebble/v2/vfs"
	module := fstest.MapFS{}
	for name, imported := range map[string]string{
		"io/heavy/a.go":      Module + "/disk",
		"io/light/a.go":      "fmt",
		"io/light/a_test.go": pebble,
		"io/lighttest/a.go":  pebble,
		"disk/a.go":          pebble,
	} {
		module[name] = &fstest.MapFile{Data: []byte(`package a; import "` + imported + `"`)}
	}
	got, err := connectorsWithPebble(module)
	if err != nil || len(got) != 1 || !strings.HasPrefix(got[0], "io/heavy -> disk -> "+pebble) {
		t.Errorf("got %q, %v", got, err)
	}
}
