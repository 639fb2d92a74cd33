package filesink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/millrace/millrace/internal/util/durable"
	"github.com/millrace/millrace/io/internal/sharedfile"
)

// A localDir is a [destination] in a local file system.
type localDir struct {
	dir string
	// caseSensitive is set if the sink needs a case-sensitive file system, because its directory names may differ only in
	// case.
	caseSensitive bool
}

func (d localDir) path(name string) string { return filepath.Join(d.dir, filepath.FromSlash(name)) }

func (d localDir) id() uint64 { return dirID(d.dir) }

func (d localDir) ensureWritable(_ context.Context, probe string) error {
	if err := durable.MkdirAll(d.dir); err != nil || !d.caseSensitive {
		return err
	}
	if err := os.WriteFile(d.path(probe), nil, 0o666); err != nil {
		return err
	}
	defer os.Remove(d.path(probe))
	if _, err := os.Lstat(d.path(strings.TrimSuffix(probe, ".tmp") + ".TMP")); err == nil {
		return fmt.Errorf("the file system of %s is case-insensitive, so two keys could share a directory; remove KeepCase", d.dir)
	}
	return nil
}

func (d localDir) list(ctx context.Context, labels []string, _ string, found func(string)) error {
	return d.walk(ctx, "", labels, found)
}

func (d localDir) walk(ctx context.Context, in string, labels []string, found func(string)) error {
	entries, err := os.ReadDir(d.path(in))
	// Ignore subdirectories that cannot be read, because unrelated entries such as lost+found may exist beside the
	// per-key directories.
	if errors.Is(err, fs.ErrNotExist) || in != "" && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR)) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if len(labels) == 0 {
			found(in + e.Name())
		} else if !e.Type().IsRegular() && isPartitionDir(e.Name(), labels[0]) {
			if err := d.walk(ctx, in+e.Name()+"/", labels[1:], found); err != nil {
				return err
			}
		}
	}
	if in == "" {
		return nil
	}
	return ctx.Err()
}

func (d localDir) create(name string) (pendingFile, error) {
	f, err := sharedfile.CreateNew(d.path(name), os.O_WRONLY)
	return pendingLocalFile{f}, err
}

func (d localDir) touch(_ context.Context, name string) error {
	if err := os.MkdirAll(filepath.Dir(d.path(name)), 0o777); err != nil {
		return err
	}
	return os.WriteFile(d.path(name), nil, 0o666)
}

// createScratch creates the file on the output's disk, because the system's temporary directory may be in memory.
func (d localDir) createScratch(name string) (*scratchFile, error) {
	return newScratchFile(sharedfile.CreateNew(d.path(name), os.O_RDWR))
}

type pendingLocalFile struct{ *os.File }

func (f pendingLocalFile) finish(context.Context) error {
	if err := f.Sync(); err != nil {
		return err
	}
	return f.Close()
}

func (f pendingLocalFile) discard() { f.Close() } // the content is discarded, so errors are irrelevant

func (d localDir) stat(_ context.Context, name string) (size, modified int64, err error) {
	info, err := os.Stat(d.path(name))
	if err != nil {
		return 0, 0, err
	}
	return info.Size(), info.ModTime().UnixNano(), nil
}

func (d localDir) open(_ context.Context, name string) (io.ReadCloser, error) {
	return sharedfile.Open(d.path(name))
}

// remove also removes key directories that become empty.
func (d localDir) remove(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for in := path.Dir(name); in != "." && syscall.Rmdir(d.path(in)) == nil; {
		in = path.Dir(in)
	}
	return nil
}

func (d localDir) publish(_ context.Context, f preparedFile, overwrite bool) error {
	temporary, final := d.path(string(f.Temporary)), d.path(string(f.Final))
	if !overwrite {
		if _, err := os.Lstat(final); err == nil {
			return fileExistsError(final, temporary)
		}
	}
	if strings.Contains(string(f.Final), "/") {
		if err := os.MkdirAll(filepath.Dir(final), 0o777); err != nil {
			return err
		}
	}

	// The user may have restricted who can read the file that this one replaces.
	if replaced, err := os.Stat(final); err == nil && replaced.Mode().IsRegular() {
		if err := os.Chmod(temporary, replaced.Mode().Perm()); err != nil && !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return os.Rename(temporary, final)
}

func (d localDir) sync(files []preparedFile) error {
	var dirs []string
	seen := map[string]bool{".": true}
	for _, f := range files {
		for in := path.Dir(string(f.Final)); !seen[in]; in = path.Dir(in) {
			seen[in], dirs = true, append(dirs, in)
		}
	}
	err := forEachParallel(len(dirs), ioConcurrency, func(i int) error {
		if err := durable.SyncDir(d.path(dirs[i])); !errors.Is(err, fs.ErrNotExist) { // a consumer may have removed the directory
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	return durable.SyncDir(d.dir) // last, so that temporary names are removed only after the final names are durable
}
