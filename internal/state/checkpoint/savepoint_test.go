package checkpoint

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const copyDir = "/other/state"

// withSavepoint creates a state directory with two checkpoints on mem. The first is a savepoint.
func withSavepoint(t *testing.T, mem *vfs.MemFS) (want state) {
	t.Helper()
	s, err := openOn(mem)
	if err != nil {
		t.Fatal(err)
	}
	want = state{}
	for i, c := range []changes{{puts: [][2]string{{"a", "1"}, {"b", "2"}}}, {puts: [][2]string{{"a", "9"}, {"c", "3"}}}} {
		if err := s.Apply(c); err != nil {
			t.Fatal(err)
		}
		name := ""
		if i == 0 {
			want.apply(c)
			name = "v1"
		}
		if err := s.Commit(&Manifest{ID: uint64(i + 1), Savepoint: name}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return want
}

// A crash while a savepoint is being copied leaves the destination with either the complete savepoint or no checkpoint.
// In the second case, the copy can be retried. A completed copy survives a crash.
func TestCopyIsAtomic(t *testing.T) {
	mem := vfs.NewCrashableMem()
	want := withSavepoint(t, mem)
	d := newDisk(mem)
	var wrecks []*vfs.MemFS
	d.before = func(op) error {
		wrecks = append(wrecks, mem.CrashClone(vfs.CrashCloneCfg{}))
		return nil
	}
	c, err := Find(d, stateDir+"/checkpoints/000000000001-v1/", 8)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.CopyTo(copyDir); err != nil {
		t.Fatal(err)
	}
	if err := c.CopyTo(copyDir); err == nil || !strings.Contains(err.Error(), "already contains checkpoint 1") {
		t.Errorf("copied twice: %v", err)
	}
	if len(wrecks) < 10 {
		t.Fatalf("%d operations", len(wrecks))
	}
	whole := 0
	for i, fs := range append(wrecks, mem.CrashClone(vfs.CrashCloneCfg{})) {
		again, err := Find(fs, stateDir+"/checkpoints/000000000001-v1", 8)
		if err != nil {
			t.Fatal(err)
		}
		switch err := again.CopyTo(copyDir); {
		case err == nil:
		case strings.Contains(err.Error(), "already contains checkpoint"):
			whole++
		default:
			t.Errorf("after a crash at operation %d: %v", i, err)
		}
		s, err := Open(fs, copyDir, Options{KeyGroups: 8, Logger: quiet})
		if err != nil {
			t.Errorf("after a crash at operation %d: %v", i, err)
			continue
		}
		got, err := read(s)
		if m := s.Recovered(); err != nil || m.ID != 1 || m.Savepoint != "v1" || len(got) != len(want) || got["a"] != want["a"] {
			t.Errorf("after a crash at operation %d: %v, %v", i, got, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
	if whole == 0 {
		t.Error("no crash left a complete copy")
	}
}

func TestTheNewestOfAStateDirectoryIsFound(t *testing.T) {
	mem := vfs.NewMem()
	withSavepoint(t, mem)
	c, err := Find(mem, stateDir, 8)
	if err != nil || c.Manifest.ID != 2 {
		t.Errorf("%v", err)
	}
	if _, err := Find(mem, stateDir, 16); err == nil || !strings.Contains(err.Error(), "the number of key groups has changed") {
		t.Errorf("got %v", err)
	}
	list, err := List(mem, stateDir)
	if err != nil || len(list) != 2 || list[0].Dir != "000000000002" || list[1].Dir != "000000000001-v1" || list[1].Bytes == 0 {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestFindDoesNotSuggestAnEmptyDirectory(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("home/thesis", 0o755); err != nil {
		t.Fatal(err)
	}
	_, listing := List(fs, "home")
	_, finding := Find(fs, "home", 4)
	for _, err := range []error{listing, finding} {
		if !errors.Is(err, ErrNotStateDirectory) || !strings.HasSuffix(err.Error(), "such as thesis; specify the directory that a job used as its -state-dir") {
			t.Errorf("the error is: %v", err)
		}
	}
}
