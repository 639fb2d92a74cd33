package filesource

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/io/internal/readtest"
)

func expandGlob(pattern string) (paths []string, err error) {
	found, err := expandPattern(pattern, false)
	for _, file := range found {
		paths = append(paths, file.Path)
	}
	return paths, err
}

// A symbolic link to a file in the same directory, or to a directory, does not cause a file to be read twice. Links to
// a file elsewhere count as separate files.
func TestALinkedFileIsFoundOnce(t *testing.T) {
	dir := t.TempDir()
	for _, day := range []string{"monday", "tuesday"} {
		if err := os.MkdirAll(filepath.Join(dir, day), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, day, "a.log"), nil, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	for link, to := range map[string]string{"latest": "tuesday", "tuesday/today": "a.log", "monday/b.log": "a.log", "monday/c.log": "../away", "monday/d.log": "../away"} {
		readtest.Symlink(t, to, filepath.Join(dir, link))
	}
	if err := os.WriteFile(filepath.Join(dir, "away"), nil, 0o666); err != nil {
		t.Fatal(err)
	}
	got, err := expandGlob(filepath.Join(dir, "*/*.log"))
	want := []string{dir + "/monday/a.log", dir + "/monday/c.log", dir + "/monday/d.log", dir + "/tuesday/a.log"}
	for i := range want {
		want[i] = filepath.FromSlash(want[i])
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	if got, err := expandGlob(filepath.Join(dir, "latest/*.log")); err != nil || len(got) != 1 {
		t.Errorf("through the link alone: %q, %v", got, err)
	}
	if got, err := expandGlob(filepath.Join(dir, "*/today")); err != nil || len(got) != 1 {
		t.Errorf("a link that the pattern names: %q, %v", got, err)
	}
}

func TestASourceFindsWhatAWildcardFinds(t *testing.T) {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		pattern, file string
		want          bool
	}{
		{"data/*.txt", "data/a.txt", true},
		{"./data//*.txt", here + "/data/a.txt", true},
		{here + "/data/*.txt", "data/a.txt", true},
		{"data/*.txt", "out/a.txt", false},
		{"data/a.txt", "data/a.txt", false}, // no match without a wildcard, because the user may intend to replace the file
		{`data/\[a].txt`, "data/[a].txt", false},
	} {
		if got := (&Files{Pattern: c.pattern}).Finds(c.file); got != c.want {
			t.Errorf("%s finds %s: %t", c.pattern, c.file, got)
		}
	}
}
