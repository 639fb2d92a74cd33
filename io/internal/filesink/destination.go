package filesink

import (
	"context"
	"io"
	"os"
	"sync"
	"sync/atomic"
)

// A destination holds a sink's files: a local directory or a bucket prefix. Names are relative and slash-separated.
// It is safe for concurrent use.
type destination interface {
	// path returns the full path of name, for messages.
	path(name string) string
	// ensureWritable creates the destination if necessary. It may check permissions by creating a temporary file with the
	// given name.
	ensureWritable(ctx context.Context, probe string) error
	// list passes each file whose name starts with the given prefix to the callback, and may pass other files too. The
	// labels argument holds the directory name prefix of each partition level, such as "day=".
	list(ctx context.Context, labels []string, prefix string, found func(name string)) error
	// create creates a new file.
	create(name string) (pendingFile, error)
	// touch creates an empty file and its directories. The file may exist.
	touch(ctx context.Context, name string) error
	// stat and open return fs.ErrNotExist for a missing file. modified is in Unix nanoseconds.
	stat(ctx context.Context, name string) (size, modified int64, err error)
	open(ctx context.Context, name string) (io.ReadCloser, error)
	// remove does not fail if there is no such file.
	remove(ctx context.Context, name string) error
	// publish renames a file from its temporary to its final name.
	publish(ctx context.Context, f preparedFile, overwrite bool) error
	// sync makes the destination's top-level directory entries and the given files' final names durable.
	sync(files []preparedFile) error
	// id distinguishes the destination from others with the same path, or is 0 if unknown.
	id() uint64
	// createScratch creates a local file for the writer's temporary data. An implementation may ignore the suggested
	// name.
	createScratch(name string) (*scratchFile, error)
}

// A pendingFile is a file that is being written.
type pendingFile interface {
	io.Writer
	// finish makes the file durable.
	finish(ctx context.Context) error
	// discard releases the file's resources. Its name may remain.
	discard()
}

// A scratchFile is a temporary file that is unlinked on creation, if possible, so that it disappears when the process exits.
type scratchFile struct {
	*os.File
	needsUnlink bool
}

func newScratchFile(f *os.File, err error) (*scratchFile, error) {
	if err != nil {
		return nil, err
	}
	return &scratchFile{f, os.Remove(f.Name()) != nil}, nil
}

func (s *scratchFile) discard() {
	s.Close() // the content is discarded, so errors are irrelevant
	if s.needsUnlink {
		os.Remove(s.Name())
	}
}

// ioConcurrency is the number of files that are synced, uploaded or renamed concurrently.
const ioConcurrency = 16

// forEachParallel calls do(i) for each i from 0 to n-1. The limit argument is the maximum number of concurrent calls.
// It stops at the first error and returns that error. A panic in a call is propagated to the caller.
func forEachParallel(n, limit int, do func(i int) error) error {
	var (
		next    atomic.Int64
		once    sync.Once
		first   error
		reason  any
		workers sync.WaitGroup
	)
	stop := func(err error, p any) {
		next.Store(int64(n))
		once.Do(func() { first, reason = err, p })
	}
	work := func() {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			if err := do(i); err != nil {
				stop(err, nil)
			}
		}
	}
	if n < 8 || limit == 1 { // process a few files sequentially, in order
		work()
		return first
	}
	for range min(n, limit) {
		workers.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					stop(nil, p)
				}
			}()
			work()
		})
	}
	if workers.Wait(); reason != nil {
		panic(reason)
	}
	return first
}
