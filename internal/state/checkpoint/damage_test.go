package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// withCheckpoints returns a file system whose state directory contains checkpoints 1 to n. In each, the value of "key"
// is the checkpoint ID.
func withCheckpoints(t *testing.T, n int) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewMem()
	s, err := openOn(fs)
	for i := 1; i <= n && err == nil; i++ {
		c := changes{puts: [][2]string{{"key", fmt.Sprint(i)}, {fmt.Sprint("only ", i), "x"}}}
		err = errors.Join(s.Apply(c), s.Commit(&Manifest{ID: uint64(i), Transforms: []Transform{{Name: "read"}}}))
	}
	if err == nil {
		err = s.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return fs
}

func pathOf(id int, name string) string {
	return path.Join(stateDir, checkpointsDirName, checkpointDir(uint64(id), ""), name)
}

// tableOf returns the path of the newest table of a checkpoint.
func tableOf(t *testing.T, fs vfs.FS, id int) string {
	names, err := fs.List(pathOf(id, ""))
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	table := ""
	for _, n := range names {
		if isImmutableFile(n) {
			table = n
		}
	}
	return pathOf(id, table)
}

func overwrite(t *testing.T, fs vfs.FS, name string, change func([]byte) []byte) {
	t.Helper()
	b, err := readFile(fs, name)
	if err != nil {
		t.Fatal(err)
	}
	d := directory{fs, path.Dir(name)}
	if err := d.write(path.Base(name), change(b), true); err != nil {
		t.Fatal(err)
	}
}

// flip returns a copy of b with one bit of the middle byte flipped.
func flip(b []byte) []byte {
	b = slices.Clone(b)
	b[len(b)/2] ^= 4
	return b
}

// dump returns the contents of a directory, except for lock files.
func dump(t *testing.T, fs vfs.FS, dir string) string {
	var out strings.Builder
	var walk func(string)
	walk = func(p string) {
		names, err := fs.List(p)
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(names)
		for _, n := range names {
			at := path.Join(p, n)
			info, err := fs.Stat(at)
			if err != nil {
				t.Fatal(err)
			}
			if info.IsDir() {
				fmt.Fprintf(&out, "%s/\n", at)
				walk(at)
				continue
			}
			b, err := readFile(fs, at)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&out, "%s %s\n", at, checksumOf(b))
		}
	}
	walk(dir)
	return out.String()
}

func TestCorruptCheckpointIsSkipped(t *testing.T) {
	for _, test := range []struct {
		name, want string
		damage     func(fs vfs.FS)
	}{
		{"bit flip in the manifest", "the manifest is corrupt: checksum mismatch", func(fs vfs.FS) {
			overwrite(t, fs, pathOf(3, manifestFileName), flip)
		}},
		{"truncated manifest", "the manifest is truncated: 9 bytes", func(fs vfs.FS) {
			overwrite(t, fs, pathOf(3, manifestFileName), func(b []byte) []byte { return b[:9] })
		}},
		{"no manifest", "manifest.json is missing", func(fs vfs.FS) {
			_ = fs.Remove(pathOf(3, manifestFileName))
		}},
		{"manifest of another checkpoint", "the manifest belongs to checkpoint 000000000002", func(fs vfs.FS) {
			_ = vfs.Copy(fs, pathOf(2, manifestFileName), pathOf(3, manifestFileName))
		}},
		{"missing table", " is missing", func(fs vfs.FS) {
			_ = fs.Remove(tableOf(t, fs, 3))
		}},
		{"truncated table", " bytes instead of ", func(fs vfs.FS) {
			overwrite(t, fs, tableOf(t, fs, 3), func(b []byte) []byte { return b[:len(b)/2] })
		}},
		{"bit flip in the database MANIFEST", "file MANIFEST-000001 is corrupt: checksum mismatch", func(fs vfs.FS) {
			overwrite(t, fs, pathOf(3, "MANIFEST-000001"), flip)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			fs := withCheckpoints(t, 3)
			test.damage(fs)
			var log bytes.Buffer
			s, err := Open(fs, stateDir, Options{KeyGroups: 8, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			got, err := read(s)
			if err != nil || s.Recovered().ID != 2 || got["key"] != "2" || len(got) != 3 {
				t.Errorf("recovered %v of checkpoint %d: %v", got, s.Recovered().ID, err)
			}
			if sk := s.Skipped(); len(sk) != 1 || sk[0].ID != 3 || !strings.Contains(sk[0].Err.Error(), test.want) {
				t.Errorf("skipped %v, want the reason %q", sk, test.want)
			}
			if !strings.Contains(log.String(), "a checkpoint is corrupt or incomplete") || !strings.Contains(log.String(), "checkpoint=3") {
				t.Errorf("the log does not mention the skipped checkpoint:\n%s", log.String())
			}
			if s.NextID() != 4 {
				t.Errorf("the next ID is %d, but 3 is already used", s.NextID())
			}
			// The corrupt checkpoint counts toward the retention limit like any other.
			if err := errors.Join(s.Commit(&Manifest{ID: 4}), s.Commit(&Manifest{ID: 5})); err != nil {
				t.Fatal(err)
			}
			if names := listCheckpoints(fs); len(names) != 2 {
				t.Errorf("unexpected checkpoints: %v", names)
			}
		})
	}
}

func TestEveryFlippedByteOfAManifestIsDetected(t *testing.T) {
	fs := withCheckpoints(t, 1)
	whole, err := readFile(fs, pathOf(1, manifestFileName))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decodeManifest(whole); err != nil {
		t.Fatal(err)
	}
	for i := range whole {
		for bit := range 8 {
			b := slices.Clone(whole)
			b[i] ^= 1 << bit
			if _, err := decodeManifest(b); err == nil {
				t.Errorf("flipping bit %d of byte %d was not detected", bit, i)
			}
		}
		if _, err := decodeManifest(whole[:i]); err == nil {
			t.Errorf("truncation to %d bytes was not detected", i)
		}
	}
}

// Open does not modify a directory that it rejects.
func TestFailedOpenChangesNothing(t *testing.T) {
	for _, test := range []struct {
		name   string
		is     error
		want   string
		damage func(fs vfs.FS)
	}{
		{"all checkpoints are corrupt", ErrNoIntactCheckpoint, "checkpoint 2: the manifest is corrupt", func(fs vfs.FS) {
			overwrite(t, fs, pathOf(3, manifestFileName), flip)
			overwrite(t, fs, pathOf(2, manifestFileName), flip)
		}},
		{"newer checkpoint format", ErrNewerVersion, "checkpoint 3: written by a newer version: the checkpoint has format 10, but this version reads formats up to 9; run the newer version", func(fs vfs.FS) {
			overwrite(t, fs, pathOf(3, manifestFileName), func(b []byte) []byte {
				body := bytes.Replace(b[:len(b)-checksumTrailerLen], []byte(`"format": 9`), []byte(`"format": 10`), 1)
				return append(body, checksumTrailer(body)...)
			})
		}},
		{"newer directory layout", ErrNewerVersion, "layout 2", func(fs vfs.FS) {
			overwrite(t, fs, path.Join(stateDir, identityFileName), func(b []byte) []byte {
				return bytes.Replace(b, []byte("layout 1"), []byte("layout 2"), 1)
			})
		}},
		{"files but no identity file", ErrNotStateDirectory, "such as ID; specify an empty directory", func(fs vfs.FS) {
			_ = fs.Remove(path.Join(stateDir, identityFileName))
		}},
		{"corrupt identity file", ErrNotStateDirectory, "the file MILLRACE is corrupt", func(fs vfs.FS) {
			overwrite(t, fs, path.Join(stateDir, identityFileName), flip)
		}},
		{"different key group count", ErrKeyGroupCountChanged, "the state has 16 key groups, but the job requests 8; use 16", func(fs vfs.FS) {
			overwrite(t, fs, pathOf(3, manifestFileName), func(b []byte) []byte {
				body := bytes.Replace(b[:len(b)-checksumTrailerLen], []byte(`"keyGroups": 8`), []byte(`"keyGroups": 16`), 1)
				return append(body, checksumTrailer(body)...)
			})
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			fs := withCheckpoints(t, 3)
			test.damage(fs)
			before := dump(t, fs, stateDir)
			_, err := openOn(fs)
			if !errors.Is(err, test.is) || !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), stateDir) {
				t.Errorf("got %v, want %q", err, test.want)
			}
			if after := dump(t, fs, stateDir); after != before {
				t.Errorf("the directory changed from\n%s\nto\n%s", before, after)
			}
		})
	}
}

func TestAReadOnlyDiskIsAnError(t *testing.T) {
	for _, n := range []int{0, 3} {
		mem := withCheckpoints(t, n)
		d := newDisk(mem)
		d.before = func(op) error { return syscall.EROFS }
		if _, err := openOn(d); !errors.Is(err, syscall.EROFS) || errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), stateDir) {
			t.Errorf("got %v", err)
		}
	}
}

// A disk error is not corruption, because a retry may succeed.
func TestUnreadableCheckpointIsNotSkipped(t *testing.T) {
	mem := withCheckpoints(t, 3)
	for _, name := range []string{manifestFileName, "MANIFEST-000001"} {
		_, err := openOn(unreadableFileFS{mem, pathOf(3, name)})
		if !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "checkpoint 3") {
			t.Errorf("got %v", err)
		}
	}
}

type unreadableFileFS struct {
	vfs.FS
	path string
}

func (u unreadableFileFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if name == u.path {
		return nil, syscall.EIO
	}
	return u.FS.Open(name, o...)
}

func TestCorruptTableIsAnErrorThatNamesIt(t *testing.T) {
	fs := withCheckpoints(t, 3)
	table := tableOf(t, fs, 3)
	whole, err := readFile(fs, table)
	if err != nil {
		t.Fatal(err)
	}
	step := 1
	if thorough.Quick() {
		step = 5
	}
	noticed, flipped := 0, 0
	for i := 0; i < len(whole); i += step {
		flipped++
		// Flipping a bit in place affects all hard links to the table.
		b, err := fs.UnsafeGetFileDataBuffer(table)
		if err != nil {
			t.Fatal(err)
		}
		b[i] ^= 0x10
		got, err := openAndScan(fs)
		b[i] ^= 0x10
		switch {
		case err != nil:
			noticed++
			if !strings.Contains(err.Error(), path.Base(table)) {
				t.Errorf("byte %d: the error names no file: %v", i, err)
			}
		case len(got) != 4 || got["key"] != "3":
			t.Errorf("after flipping byte %d, got %v without an error", i, got)
		}
	}
	t.Logf("%d of %d flipped bytes noticed as the table is read", noticed, flipped)
	if noticed < flipped/3 {
		t.Error("too few flipped bits were detected")
	}
}

func openAndScan(fs vfs.FS) (got state, err error) {
	s, err := openOn(fs)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return read(s)
}
