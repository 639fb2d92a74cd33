package lint

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(module, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A package that ./... excludes is vetted and tested only if .ci/packages finds it in go.mod.
func TestTheScriptsNameWhatGoModIgnores(t *testing.T) {
	if regexp.MustCompile(`(?m)^ignore [^(]`).MatchString(readFile(t, "go.mod")) {
		t.Error("go.mod must list the ignored directories in a block")
	}
	for _, script := range []string{".ci/run", ".ci/soak"} {
		if !strings.Contains(readFile(t, script), "\n. .ci/packages\n") {
			t.Errorf("%s must source .ci/packages", script)
		}
	}
}

func TestTheGateRunsTheTestCommandOfTheReadme(t *testing.T) {
	command := regexp.MustCompile(`go test .* \./\.\.\.`).FindString(readFile(t, "README.md"))
	if command == "" || !strings.Contains(readFile(t, ".ci/run"), "\t"+command+"\n") {
		t.Errorf(".ci/run must run %q", command)
	}
}
