package textio_test

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// originalModTime is the modification time of the unchanged files in these tests.
var originalModTime = time.Unix(1_000_000_000, 250_000_000)

// readFirstHalf backdates the file "f" in d and reads half of it. It returns the source and the remaining split.
func readFirstHalf(t *testing.T, d string) (source.Source[string], source.Split) {
	t.Helper()
	setTime(t, d+"/f", originalModTime)
	src := textio.Source(d+"/f", textio.Options{})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil || len(splits) != 1 {
		t.Fatalf("%d splits, %v", len(splits), err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := r.Read(t.Context(), 25_000, func(*string, model.Timestamp) {}); err != nil {
		t.Fatal(err)
	}
	return src, r.Position()
}

func setTime(t *testing.T, path string, at time.Time) {
	t.Helper()
	if err := os.Chtimes(path, at, at); err != nil {
		t.Fatal(err)
	}
}

func rewrite(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o666); err != nil {
		t.Fatal(err)
	}
}

const manyLines = 50_000

var oldContent = strings.Repeat("0123456789abcde\n", manyLines)

func TestFileChangedBeforeResuming(t *testing.T) {
	for _, at := range []int64{100_000, 400_000, 700_000} { // offsets before, at and after the resume position
		d := dir(t, map[string]string{"f": oldContent})
		src, left := readFirstHalf(t, d)
		edit(t, d+"/f", 0, at, "x")
		setTime(t, d+"/f", originalModTime.Add(time.Hour))
		_, err := src.Open(t.Context(), left)
		wantError(t, d, err, "textio: f has changed: its modification time was 2001-09-09T01:46:40.25Z when splits were planned and is 2001-09-09T02:46:40.25Z now, at the same size; files must not change while a job runs; restore the old file, or start without the checkpoint; if the content is unchanged, as in a copy, restore the time: touch -d 2001-09-09T01:46:40.25Z 'f'")
	}
}

func TestCopiedFileResumesWithTheOriginalModificationTime(t *testing.T) {
	d := dir(t, map[string]string{"f": oldContent})
	src, left := readFirstHalf(t, d)
	if err := os.Remove(d + "/f"); err != nil {
		t.Fatal(err)
	}
	rewrite(t, d+"/f", oldContent)
	if _, err := src.Open(t.Context(), left); err == nil || !strings.Contains(err.Error(), "touch -d") {
		t.Errorf("got %v", err)
	}
	for _, at := range []time.Time{originalModTime, originalModTime.Truncate(time.Second)} { // archives may store only whole seconds
		setTime(t, d+"/f", at)
		r, err := src.Open(t.Context(), left)
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
	}
}

// Positions written by an older version have no modification time.
func TestPositionWithoutAModificationTimeResumes(t *testing.T) {
	d := dir(t, map[string]string{"f": oldContent})
	src, left := readFirstHalf(t, d)
	head, _, ok := strings.Cut(string(left.Position), `,"modified"`)
	if !ok {
		t.Fatalf("the position is %s", left.Position)
	}
	left.Position = []byte(strings.Replace(head, `"v":2`, `"v":1`, 1) + "}")
	setTime(t, d+"/f", originalModTime.Add(time.Hour))
	r, err := src.Open(t.Context(), left)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	n := 0
	for done := false; !done; {
		status, err := r.Read(t.Context(), manyLines, func(*string, model.Timestamp) { n++ })
		if err != nil {
			t.Fatal(err)
		}
		done = status.Done
	}
	if n != manyLines-25_000 {
		t.Errorf("%d lines were read after resuming", n)
	}
}

// If the pattern matches a split's file, the split is unchanged. Otherwise, it is mapped to the file at the same
// relative path under the new pattern.
func TestSplitsOfFilesThatWereMoved(t *testing.T) {
	files := map[string]string{"x.txt": "1\n", "p/x.txt": "1\n", "p/q/x.txt": "1\n", "p/q/y.txt": "1\n", "p/.h/x.txt": "1\n", "p/a[b].txt": "1\n"}
	d := dir(t, files)
	elsewhere := t.TempDir()
	if err := os.CopyFS(elsewhere+"/new", os.DirFS(d)); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{"/x.txt", "/*.txt", "/p/*.txt", "/**/x.txt", "/**", "//p//**/*", "/p/./q/[xy].txt", "/*/q/?.txt", "/p/.h/*", "/p/.*/x.txt", "/p/a" + literalBracket + "b].txt"} {
		src := textio.Source(d+pattern, textio.Options{})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil || len(splits) == 0 {
			t.Fatalf("%s: %d splits, %v", pattern, len(splits), err)
		}
		moved := textio.Source(elsewhere+"/new"+pattern, textio.Options{})
		for _, s := range splits {
			if same, err := src.(source.Movable).Moved(s); err != nil || !reflect.DeepEqual(same, s) {
				t.Errorf("%s: the split %v became %v, %v", pattern, s, same, err)
			}
			there, err := moved.(source.Movable).Moved(s)
			if want := strings.Replace(s.ID, d, filepath.Join(elsewhere, "new"), 1); err != nil || there.ID != want {
				t.Errorf("%s: the split %s became %s, want %s, %v", pattern, s.ID, there.ID, want, err)
			}
		}
	}
}
