package filesource

import (
	"context"
	"io"

	"github.com/millrace/millrace/io/internal/buckets"
)

// A store lists and opens files. It is safe for concurrent use. Errors for missing files match [io/fs.ErrNotExist].
type store interface {
	// list returns the files that match pattern, sorted by path. If the last argument is true, list tolerates files that
	// disappear during the listing, and may return several names for one file.
	list(ctx context.Context, pattern string, changing bool) ([]Info, error)
	// listDir returns the files in one directory whose paths satisfy the predicate. The directory must be "" or end in a
	// separator.
	listDir(ctx context.Context, folder string, wanted func(path string) bool) ([]Info, error)
	stat(path string) (Info, error)
	open(path string) (Handle, error)
	// isRemote reports whether each operation is a network request and files are visible only when complete.
	isRemote() bool
}

// store returns the store that holds the files.
func (s *Files) store() store {
	s.storeOnce.Do(func() {
		s.cachedStore = diskStore{}
		if u, ok := buckets.Parse(s.Pattern); ok {
			s.cachedStore = &bucketStore{buckets.ForURL(u), u.WithName("").String(), s.Options.Compression}
		}
	})
	return s.cachedStore
}

// pattern returns Pattern without bucket options, which may change between restarts.
func (s *Files) pattern() string {
	if u, ok := buckets.Parse(s.Pattern); ok {
		return u.String()
	}
	return s.Pattern
}

// An Info is a file's metadata. Times are in Unix nanoseconds, or 0 if unknown.
type Info struct {
	Path string
	// ID is stable across renames, but may be reused by a later file. Stores without file IDs use the path.
	ID   string
	Size int64
	// Modified is the modification time (mtime), Placed the time of the last rename or other change (ctime), and
	// Born the creation time.
	Modified, Placed, Born int64
}

// A Handle is an open file. It keeps referring to that file even if the path is reassigned.
type Handle interface {
	io.ReaderAt
	io.Closer
	Name() string
	Info() (Info, error)
}
