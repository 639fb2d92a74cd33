package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/durable"
)

func init() { Register(fileDriver{}) }

// fileDriver opens URLs such as file:///mnt/backup/flights.
type fileDriver struct{}

func (fileDriver) Schemes() []string { return []string{"file"} }

func (fileDriver) Open(_ context.Context, u *url.URL) (Bucket, error) {
	path := filepath.FromSlash(u.Path)
	if rest, ok := strings.CutPrefix(path, `\`); ok && filepath.IsAbs(rest) { // file:///C:/backup on Windows
		path = rest
	}
	switch {
	case u.Host != "" && u.Host != "localhost":
		return nil, fmt.Errorf("the URL has the host %s; a path needs a third slash: file:///%s", u.Host, u.Host+u.Path)
	case u.RawQuery != "":
		return nil, fmt.Errorf("file URLs take no parameters, such as %q", u.RawQuery)
	case !filepath.IsAbs(path):
		return nil, errors.New("the URL has no path")
	}
	return Folder(path), nil
}

// Folder returns a bucket that stores objects as files in a local or mounted directory. The directory is created
// with the first object. All writes are synced.
func Folder(path string) Bucket { return &dirBucket{path: path, link: os.Link} }

type dirBucket struct {
	path        string
	link        func(from, to string) error
	cleanupOnce sync.Once // removes abandoned files before the first write
}

// tempSuffix is the suffix of temporary files that are still being written.
const tempSuffix = ".unfinished"

// abandonedTempFileAge is the age at which a temporary file is assumed to have no writer.
const abandonedTempFileAge = 24 * time.Hour

// removeAbandonedTempFiles removes temporary files left by killed processes. It ignores errors, because the files only waste
// space.
func (f *dirBucket) removeAbandonedTempFiles() {
	_ = filepath.WalkDir(f.path, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !tempNamePattern.MatchString(d.Name()) {
			return nil
		}
		if info, err := d.Info(); err == nil && time.Since(info.ModTime()) > abandonedTempFileAge {
			_ = os.Remove(path)
		}
		return nil
	})
}

// tempNamePattern matches the names that write gives to unfinished files.
var tempNamePattern = regexp.MustCompile(`^[0-9]+\.unfinished$`)

func (f *dirBucket) pathOf(name string) (string, error) {
	local, err := filepath.Localize(name)
	if err != nil {
		return "", fmt.Errorf("object %q: %w", name, err)
	}
	return filepath.Join(f.path, local), nil
}

// Put implements [Bucket], as do the next five methods.
func (f *dirBucket) Put(_ context.Context, name string, r io.Reader) error {
	return f.write(name, r, os.Rename)
}

func (f *dirBucket) Create(_ context.Context, name string, content []byte) error {
	return f.write(name, bytes.NewReader(content), f.linkOrRename)
}

// linkOrRename gives a file a new name, failing if the name exists. A hard link never replaces a file and works on
// most file systems. SMB, FAT and many FUSE file systems lack links, but some support an exclusive rename.
func (f *dirBucket) linkOrRename(from, to string) error {
	linking := f.link(from, to)
	if linking == nil || errors.Is(linking, fs.ErrExist) {
		return linking
	}
	switch err := renameNoReplace(from, to); {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrExist):
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	default:
		return fmt.Errorf("%w; an exclusive rename also failed: %w", linking, err)
	}
}

func (f *dirBucket) write(name string, r io.Reader, into func(from, to string) error) (err error) {
	path, err := f.pathOf(name)
	if err != nil {
		return err
	}
	f.cleanupOnce.Do(f.removeAbandonedTempFiles)
	dir := filepath.Dir(path)
	if err := durable.MkdirAll(dir); err != nil {
		return err
	}
	tmp, err := os.CreateTemp(dir, "*"+tempSuffix)
	if err != nil {
		return err
	}
	defer func() {
		if removing := os.Remove(tmp.Name()); !errors.Is(removing, fs.ErrNotExist) {
			err = errors.Join(err, removing)
		}
	}()
	_, err = io.Copy(tmp, r)
	if err == nil {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err != nil {
		return err
	}
	if err := into(tmp.Name(), path); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

func (f *dirBucket) Open(_ context.Context, name string) (io.ReadCloser, error) {
	path, err := f.pathOf(name)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, wrapNotExist(name, err)
	}
	return file, nil
}

func (f *dirBucket) List(_ context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		err := filepath.WalkDir(f.path, func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // deleted concurrently, or never created
			}
			if err != nil {
				return err
			}
			name, err := filepath.Rel(f.path, path)
			if err != nil {
				return err
			}
			name = filepath.ToSlash(name)
			switch {
			case d.IsDir() && name != "." && !strings.HasPrefix(name, prefix) && !strings.HasPrefix(prefix, name+"/"):
				return fs.SkipDir
			case d.IsDir() || !strings.HasPrefix(name, prefix) || strings.HasSuffix(name, tempSuffix):
				return nil
			}
			info, err := d.Info()
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			if !yield(Object{name, info.Size()}, nil) {
				return fs.SkipAll
			}
			return nil
		})
		if err != nil {
			yield(Object{}, err)
		}
	}
}

func (f *dirBucket) Delete(_ context.Context, name string) error {
	path, err := f.pathOf(name)
	if err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (f *dirBucket) Close() error { return nil }
