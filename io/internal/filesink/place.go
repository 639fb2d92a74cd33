package filesink

import (
	"context"
	"io"
	"os"
	"sync"
	"sync/atomic"
)

// A place holds the files of a sink: a folder, or a part of a bucket. Names are relative to it, and have slashes.
// Several goroutines use it at once.
type place interface {
	// path returns the name for a user to read.
	path(name string) string
	// ready makes the place if need be. It may try it out with the hidden name probe.
	ready(ctx context.Context, probe string) error
	// list calls found for the files whose names begin with prefix, in folders whose names begin with the labels.
	// It may call it for others, too.
	list(ctx context.Context, labels []string, prefix string, found func(name string)) error
	// create begins a file that is not there yet.
	create(name string) (draft, error)
	// stat and open fail with fs.ErrNotExist if there is no such file. Modified is in nanoseconds since the epoch.
	stat(ctx context.Context, name string) (size, modified int64, err error)
	open(ctx context.Context, name string) (io.ReadCloser, error)
	// remove does not fail if there is no such file.
	remove(ctx context.Context, name string) error
	// publish gives a file its final name, and takes the hidden one away.
	publish(ctx context.Context, f preparedFile, overwrite bool) error
	// sync makes names durable: those in the place itself, and those of the files.
	sync(files []preparedFile) error
	// id tells the place from others with the same path. It is 0 if that is not known.
	id() uint64
	// scratch makes a local file that nobody else needs. It may use the hidden name.
	scratch(name string) (*scratch, error)
}

// A draft is a file that is being written.
type draft interface {
	io.Writer
	// finish makes the file durable.
	finish(ctx context.Context) error
	// discard releases the draft. Its name may remain.
	discard()
}

// A scratch file does not outlive its process, if the system lets an open file lose its name.
type scratch struct {
	*os.File
	named bool
}

func scratchOf(f *os.File, err error) (*scratch, error) {
	if err != nil {
		return nil, err
	}
	return &scratch{f, os.Remove(f.Name()) != nil}, nil
}

func (s *scratch) discard() {
	s.Close() // what it holds is not wanted
	if s.named {
		os.Remove(s.Name())
	}
}

// atOnce is how many files are synced, sent or renamed at the same time. Each of these mostly waits.
const atOnce = 16

// each calls do for 0 to n-1, at most limit at a time. It stops at an error, and returns the first one. A
// panic of do becomes one of the caller.
func each(n, limit int, do func(i int) error) error {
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
	if n < 8 || limit == 1 { // a few files keep their order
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
