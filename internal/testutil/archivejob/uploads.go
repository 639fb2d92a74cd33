package archivejob

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// Uploads is a job that reads good and bad files, and collects the failed ones.
type Uploads struct{ in, out string }

// NewUploads writes the job's input.
func NewUploads(t testing.TB) Uploads {
	u := Uploads{in: t.TempDir(), out: t.TempDir()}

	// A stream that is flushed but not closed lacks its end.
	var truncated bytes.Buffer
	z := gzip.NewWriter(&truncated)
	z.Write([]byte(strings.Repeat("line\n", 500) + "li"))
	z.Flush()

	for name, content := range map[string][]byte{"good": []byte("a\nb\nc\n"), "empty": nil, "truncated": truncated.Bytes()} {
		if err := os.WriteFile(filepath.Join(u.in, name), content, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(u.in, "directory"), 0o777); err != nil {
		t.Fatal(err)
	}
	return u
}

// Build adds the job to p.
func (u Uploads) Build(p *model.Pipeline) {
	var names []string
	for _, name := range []string{"directory", "empty", "good", "missing", "truncated"} {
		names = append(names, filepath.Join(u.in, name))
	}
	var failed files.FailedFiles
	lines := textio.ReadAll(transforms.Create(p, names...), textio.Options{}, failed.To())
	textio.Write(transforms.Map(transforms.Keys(lines), filepath.Base), u.out+"/rows", textio.WriteOptions{})

	describe := func(f files.FailedFile) string { return fmt.Sprint(filepath.Base(f.Name), "=", f.Rows) }
	textio.Write(transforms.Map(failed.Collection(), describe), u.out+"/failed", textio.WriteOptions{})
}

// Check verifies that the finished job has written each failed file once, with the number of its written rows.
func (u Uploads) Check(t testing.TB) {
	t.Helper()
	rows := u.countWords(t, "rows")
	if rows["good"] != 3 {
		t.Errorf("got the rows %v, want 3 of the good file", rows)
	}
	want := map[string]int{"directory=0": 1, "missing=0": 1, fmt.Sprint("truncated=", rows["truncated"]): 1}
	if got := u.countWords(t, "failed"); !maps.Equal(got, want) {
		t.Errorf("got the failed files %v, want %v", got, want)
	}
}

func (u Uploads) countWords(t testing.TB, prefix string) map[string]int {
	counts := map[string]int{}
	paths, _ := filepath.Glob(filepath.Join(u.out, prefix+"*"))
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range strings.Fields(string(content)) {
			counts[word]++
		}
	}
	return counts
}
