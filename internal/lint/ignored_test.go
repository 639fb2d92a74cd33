package lint

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

// A package that ./... excludes is vetted and tested only if the CI scripts list it explicitly.
func TestTheScriptsNameWhatGoModIgnores(t *testing.T) {
	read := func(name string) string {
		text, err := fs.ReadFile(module, name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	ignored := regexp.MustCompile(`(?m)^(?:ignore)?\s+(\./\S+)`).FindAllStringSubmatch(read("go.mod"), -1)
	all := []string{"./..."}
	for _, m := range ignored {
		all = append(all, m[1])
	}
	want := `ALL="` + strings.Join(all, " ") + `"`
	for _, script := range []string{".ci/run", ".ci/soak"} {
		if !strings.Contains(read(script), want) {
			t.Errorf("%s must have the line %s", script, want)
		}
	}
}
