package checkpoint

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A job resumes from the newest checkpoint in the directory, and sinks commit that checkpoint's output. The
// checkpoint's directory entry must therefore be durable when Open returns.
func TestUnsyncedCheckpointIsDurableAfterOpen(t *testing.T) {
	d := newDisk(vfs.NewCrashableMem())
	s, err := openOn(d)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Apply(changes{puts: [][2]string{{"a", "1"}}}), s.Commit(&Manifest{ID: 1})); err != nil {
		t.Fatal(err)
	}
	renamed := false
	d.between(func() {
		d.before = func(o op) error {
			renamed = renamed || o.kind == "rename"
			if renamed && o.kind == "sync" {
				return syscall.EIO
			}
			return nil
		}
	})
	if err := errors.Join(s.Apply(changes{puts: [][2]string{{"a", "2"}}}), s.Commit(&Manifest{ID: 2})); !errors.Is(err, ErrInDoubt) {
		t.Fatalf("the commit returned %v, want ErrInDoubt", err)
	}
	d.between(func() { d.before = nil })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	two := expectedCheckpoint{2, state{"a": "2"}}
	s, err = recoversTo(d, two)
	if err != nil {
		t.Fatal(err)
	}
	crashed, err := recoversTo(d.crash(), two)
	if err != nil {
		t.Errorf("after a crash: %v", err)
	}
	if err := errors.Join(s.Close(), crashed.Close()); err != nil {
		t.Fatal(err)
	}
}

// The first process writes a new directory's ID and dies before the ID is durable. While the second process opens the
// directory, the machine crashes and loses arbitrary unsynced directory entries. A third process must still be able to
// use the directory.
func TestANewDirectoryIsNotForeignAfterTwoCrashes(t *testing.T) {
	d := newDisk(vfs.NewCrashableMem())
	renamed := false
	d.before = func(o op) error {
		if renamed {
			return syscall.EIO
		}
		renamed = o.kind == "rename"
		return nil
	}
	if _, err := openOn(d); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the first process: %v", err)
	}
	luck := rand.New(rand.NewPCG(1, 1))
	var wrecks []*vfs.MemFS
	d.between(func() {
		d.before = func(op) error {
			for range 8 {
				wrecks = append(wrecks, d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: luck}))
			}
			return nil
		}
	})
	s, err := openOn(d)
	if err != nil {
		t.Fatalf("the second process: %v", err)
	}
	d.between(func() { d.before = nil })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, w := range wrecks {
		s, err := openOn(w)
		if err != nil {
			t.Fatalf("the third process: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
