package filesink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/objectstore"
)

// A bucketDestination is a [destination] in an object store.
//
// Object stores cannot rename, so publish copies the temporary object to its final name and then deletes the temporary
// object. If the process dies between these steps, the next Commit finds both objects and only deletes the temporary
// object. If a consumer has removed the final object by then, the file looks unpublished and is copied again, because a
// duplicate with the same name and content is preferable to data loss.
type bucketDestination struct {
	store            *buckets.Bucket
	url              buckets.URL
	dir              string // "" or ends in a slash
	verifiedWritable atomic.Bool
}

func newBucketDestination(u buckets.URL) (b *bucketDestination, base string) {
	dir, base := path.Split(u.Name)
	return &bucketDestination{store: buckets.ForURL(u), url: u, dir: dir}, base
}

// maxObjectBytes limits the length of the configured path. Object names are limited to 1024 bytes, and the sink needs
// some of those for the name components that it adds, such as the shard number.
const maxObjectBytes = 1024 - 80

// checkURL validates an output path in a bucket.
func (s *Files) checkURL(u buckets.URL) error {
	limit := maxObjectBytes
	if len(s.levels) > 0 {
		limit -= maxPartitionPathBytes
	}
	name := u.Name + s.Options.Suffix
	switch {
	case !utf8.ValidString(name) || len(name) > limit:
		return fmt.Errorf("the path %q must be UTF-8, with at most %d bytes after the bucket", s, limit)
	case u.Name != "" && slices.ContainsFunc(strings.Split(strings.TrimSuffix(u.Name, "/"), "/"), func(f string) bool { return !isPlainName(f) }):
		return fmt.Errorf(`the path %q contains "//", "." or "..", which object stores interpret inconsistently; remove it`, s)
	}
	return u.Check()
}

func (b *bucketDestination) path(name string) string   { return b.url.WithName(b.dir + name).String() }
func (b *bucketDestination) id() uint64                { return 0 }
func (b *bucketDestination) sync([]preparedFile) error { return nil }

// ensureWritable checks permissions once, so that a missing delete permission is reported before the first commit.
func (b *bucketDestination) ensureWritable(ctx context.Context, probe string) error {
	if b.verifiedWritable.Load() {
		return nil
	}
	// List first, because some servers create a misspelled bucket on the first put.
	if _, _, err := b.stat(ctx, probe); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := b.store.Put(ctx, b.dir+probe, strings.NewReader("")); err != nil {
		return err
	}
	err := b.remove(ctx, probe)
	b.verifiedWritable.Store(err == nil)
	return err
}

func (b *bucketDestination) list(ctx context.Context, labels []string, prefix string, found func(string)) error {
	if len(labels) > 0 {
		prefix = labels[0]
	}
	for f, err := range b.store.List(ctx, b.dir+prefix) {
		if err != nil {
			return err
		}
		found(strings.TrimPrefix(f.Name, b.dir))
	}
	return nil
}

func (b *bucketDestination) createScratch(string) (*scratchFile, error) {
	file, err := newScratchFile(os.CreateTemp("", "millrace-"))
	if err != nil {
		return nil, fmt.Errorf("staging a bucket file on the local disk: %w; set TMPDIR to a directory with enough space", err)
	}
	return file, nil
}

func (b *bucketDestination) create(name string) (pendingFile, error) {
	file, err := b.createScratch(name)
	return &stagedUpload{scratchFile: file, dest: b, name: name}, err
}

func (b *bucketDestination) touch(ctx context.Context, name string) error {
	return b.store.Put(ctx, b.dir+name, strings.NewReader(""))
}

// A stagedUpload is an output file that is written to the local disk and uploaded to the bucket when complete.
// Streaming each open file to the bucket instead would take megabytes of memory per file, and the connections would
// time out.
type stagedUpload struct {
	*scratchFile
	dest *bucketDestination
	name string
	size int64
}

func (u *stagedUpload) Write(p []byte) (int, error) {
	n, err := u.scratchFile.Write(p)
	if u.size += int64(n); err != nil {
		err = fmt.Errorf("%w; set TMPDIR to a directory with more space, or set MaxFileBytes", err)
	}
	return n, err
}

func (u *stagedUpload) finish(ctx context.Context) error {
	if err := u.dest.store.Put(ctx, u.dest.dir+u.name, io.NewSectionReader(u.File, 0, u.size)); err != nil {
		return err
	}
	u.discard()
	return nil
}

func (b *bucketDestination) stat(ctx context.Context, name string) (size, modified int64, err error) {
	f, err := b.store.Stat(ctx, b.dir+name)
	return f.Size, f.Modified.UnixNano(), err
}

func (b *bucketDestination) open(ctx context.Context, name string) (io.ReadCloser, error) {
	return b.store.Open(ctx, b.dir+name, 0, -1)
}

func (b *bucketDestination) remove(ctx context.Context, name string) error {
	return b.store.Delete(ctx, b.dir+name)
}

func (b *bucketDestination) publish(ctx context.Context, f preparedFile, overwrite bool) error {
	temporary, final := string(f.Temporary), string(f.Final)
	size, _, err := b.stat(ctx, final)
	var sum uint32
	if err == nil && size == f.Size {
		size, sum, err = checksum(ctx, b, final)
	}
	switch {
	case err == nil && size == f.Size && sum == f.Checksum: // copied by an earlier Commit
		return b.remove(ctx, temporary)
	case err == nil && !overwrite:
		return fileExistsError(b.path(final), b.path(temporary))
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := b.store.Copy(ctx, b.dir+final, objectstore.Object{Name: b.dir + temporary, Size: f.Size}); err != nil {
		return err
	}
	return b.remove(ctx, temporary)
}
