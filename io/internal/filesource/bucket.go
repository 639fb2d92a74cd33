package filesource

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/objectstore"
)

// A bucketStore is a store backed by an object store bucket. Its paths are URLs without options: s3://bucket/name.
type bucketStore struct {
	bucket *buckets.Bucket
	root   string // s3://bucket/
	// compression is the source's Compression option; see checkEncoding.
	compression compression.Format
}

func (b *bucketStore) isRemote() bool { return true }

// requestTimeout limits each request to the object store. The job's next attempt retries the request.
const requestTimeout = 2 * time.Minute

func (b *bucketStore) fileInfoOf(f objectstore.File) Info {
	at, modified := b.root+f.Name, f.Modified.UnixNano()
	return Info{Path: at, ID: at, Size: f.Size, Modified: modified, Placed: modified}
}

func (b *bucketStore) list(ctx context.Context, pattern string, _ bool) (found []Info, err error) {
	names := strings.TrimPrefix(pattern, b.root)
	if _, err := path.Match(names, ""); err != nil {
		return nil, fmt.Errorf("the pattern %q is malformed: %w; escape a literal [ as \\[", pattern, err)
	}
	literal := names
	if at := strings.IndexAny(names, `*?[\`); at >= 0 {
		literal = names[:at]
	}
	segments, isDir := strings.Split(names, "/"), false
	for f, err := range b.bucket.List(ctx, b.listablePrefix(literal)) {
		switch {
		case err != nil:
			return nil, err
		case strings.HasSuffix(f.Name, "/"): // directory marker created by a web console
		case matchNames(segments, strings.Split(f.Name, "/")):
			found = append(found, b.fileInfoOf(f))
		case literal == names && (names == "" || strings.HasPrefix(f.Name, strings.TrimSuffix(names, "/")+"/")):
			isDir = true
		}
	}
	if found == nil && isDir {
		return nil, fmt.Errorf("%s is a directory; to read the files in it, use %s/*", pattern, strings.TrimSuffix(pattern, "/"))
	}
	slices.SortFunc(found, func(x, y Info) int { return strings.Compare(x.Path, y.Path) })
	return found, nil
}

// listablePrefix cuts a prefix before the first character that the Azure driver escapes. A listing by the escaped prefix
// would omit the objects that other tools have written.
func (b *bucketStore) listablePrefix(prefix string) string {
	if at := strings.IndexFunc(prefix, isEscapedOnAzure); at >= 0 && strings.HasPrefix(b.root, "azblob://") {
		return prefix[:at]
	}
	return prefix
}

// listDir returns no files. Followed sources use it to find files renamed by log rotation, and objects are never
// renamed.
func (*bucketStore) listDir(context.Context, string, func(string) bool) ([]Info, error) {
	return nil, nil
}

// findFirst returns the path of the first object in dir that satisfies the predicate, or "". It stops listing at that
// object.
func (b *bucketStore) findFirst(ctx context.Context, dir string, wanted func(path string) bool) (string, error) {
	for f, err := range b.bucket.List(ctx, strings.TrimPrefix(dir, b.root)) {
		if err != nil {
			return "", err
		}
		if path := b.root + f.Name; !strings.Contains(strings.TrimPrefix(path, dir), "/") && wanted(path) {
			return path, nil
		}
	}
	return "", nil
}

func (b *bucketStore) statObject(at string) (objectstore.File, error) {
	name, inBucket := strings.CutPrefix(at, b.root)
	if !inBucket {
		return objectstore.File{}, fmt.Errorf("%s is not in %s: %w", at, b.root, fs.ErrNotExist)
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	f, err := b.bucket.Stat(ctx, name)
	prefix := b.listablePrefix(name)
	if !isNotExist(err) || prefix == name {
		return f, err
	}
	// If another tool created an object whose name has a character that the Azure driver escapes, the driver lists the
	// object, but Stat looks up the escaped name and fails. Report an error, because a source that follows its files
	// would otherwise treat the object as deleted and skip it.
	for listed, err := range b.bucket.List(ctx, prefix) {
		if err != nil {
			return f, err
		}
		if listed.Name != name {
			continue
		}
		if f, err = b.bucket.Stat(ctx, name); isNotExist(err) { // retry, because the object may have been created since the first Stat
			err = fmt.Errorf("%q exists, but the Azure driver cannot open names that contain %q; rename the object, or exclude it from the pattern", at, name[len(prefix)])
		}
		return f, err
	}
	return f, err
}

func isEscapedOnAzure(r rune) bool { return r < ' ' || strings.ContainsRune("\"#%?\\\x7f", r) }

func (b *bucketStore) stat(at string) (Info, error) {
	f, err := b.statObject(at)
	return b.fileInfoOf(f), err
}

func (b *bucketStore) open(at string) (Handle, error) {
	f, err := b.statObject(at)
	if err != nil {
		return nil, err
	}
	return &objectHandle{store: b, file: f}, nil
}

// An objectHandle is an open Handle on one version of a bucket object.
//
// Because each read from the store is a network request, the handle caches a few blocks of the object and increases the
// block size during sequential reads. The object's first block is never evicted, because every inspection of a file
// starts there.
type objectHandle struct {
	store *bucketStore
	file  objectstore.File

	mu           sync.Mutex
	firstBlock   cachedBlock
	recentBlocks []cachedBlock // most recently used first
}

type cachedBlock struct {
	offset int64
	bytes  []byte
}

func (b cachedBlock) end() int64             { return b.offset + int64(len(b.bytes)) }
func (b cachedBlock) contains(at int64) bool { return b.offset <= at && at < b.end() }

const (
	minBlockBytes   = 128 << 10
	maxBlockBytes   = 8 << 20
	maxCachedBlocks = 3
)

func (o *objectHandle) Name() string        { return o.store.root + o.file.Name }
func (o *objectHandle) Info() (Info, error) { return o.store.fileInfoOf(o.file), nil }
func (o *objectHandle) Close() error        { return nil }

func (o *objectHandle) ReadAt(p []byte, at int64) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n < len(p) {
		from := at + int64(n)
		if from >= o.file.Size {
			return n, io.EOF
		}
		b, err := o.blockAt(from, int64(len(p)-n))
		if err != nil {
			return 0, err // a caller could mistake a partial read for the end of the file
		}
		n += copy(p[n:], b.bytes[from-b.offset:])
	}
	return n, nil
}

// blockAt returns a cached or newly fetched block that contains the given offset. The second argument is the number of
// bytes that the caller needs.
func (o *objectHandle) blockAt(at, wanted int64) (b cachedBlock, err error) {
	if o.firstBlock.contains(at) {
		return o.firstBlock, nil
	}
	if at < minBlockBytes {
		o.firstBlock, err = o.fetchBlock(0, minBlockBytes)
		return o.firstBlock, err
	}
	if i := slices.IndexFunc(o.recentBlocks, func(b cachedBlock) bool { return b.contains(at) }); i >= 0 {
		b = o.recentBlocks[i]
		o.recentBlocks = slices.Insert(slices.Delete(o.recentBlocks, i, i+1), 0, b)
		return b, nil
	}
	size := max(wanted, minBlockBytes)
	if i := slices.IndexFunc(o.recentBlocks, func(b cachedBlock) bool { return b.end() == at }); i >= 0 {
		size = max(wanted, min(4*int64(len(o.recentBlocks[i].bytes)), maxBlockBytes))
		o.recentBlocks = slices.Delete(o.recentBlocks, i, i+1)
	}
	if b, err = o.fetchBlock(at, size); err == nil {
		o.recentBlocks = slices.Insert(o.recentBlocks[:min(len(o.recentBlocks), maxCachedBlocks-1)], 0, b)
	}
	return b, err
}

// fetchBlock reads a block and then verifies that the object is unchanged, because the drivers cannot request a specific
// version.
func (o *objectHandle) fetchBlock(at, size int64) (cachedBlock, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	b := cachedBlock{at, make([]byte, min(size, o.file.Size-at))}
	failed := o.download(ctx, b)
	if failed == nil && at == 0 {
		failed = o.checkEncoding(ctx, b.bytes)
	}
	now, err := o.store.bucket.Stat(ctx, o.file.Name)
	switch {
	case isNotExist(err), err == nil && (now.Version != o.file.Version || now.Size != o.file.Size || !now.Modified.Equal(o.file.Modified)):
		return cachedBlock{}, objectReplacedError{changedErrorf("%s was replaced or removed while it was being read; %s", o.Name(), changedFileAdvice)}
	case failed == io.EOF || failed == io.ErrUnexpectedEOF: // readers would mistake these errors for the end of the file
		return cachedBlock{}, shortResponseError{fmt.Errorf("reading %s: the response ended before byte %d of the %d that the store lists; check the network, and that no proxy transforms the object", o.Name(), b.end(), o.file.Size)}
	case failed != nil:
		return cachedBlock{}, failed
	case err != nil:
		return cachedBlock{}, err
	}
	return b, nil
}

// download reads the bytes of block b from the object store. It fails if the store sends more bytes than it listed or
// than were requested, because the content would otherwise be silently truncated.
func (o *objectHandle) download(ctx context.Context, b cachedBlock) error {
	length := int64(len(b.bytes))
	if b.end() == o.file.Size {
		length++ // request one extra byte, to detect an object that is longer than its listed size
	}
	r, err := o.store.bucket.Open(ctx, o.file.Name, b.offset, length)
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := io.ReadFull(r, b.bytes); err != nil {
		return err
	}
	switch _, err := io.CopyN(io.Discard, r, 1); err {
	case io.EOF:
		return nil
	case nil:
		return fmt.Errorf("reading %s: the store lists %d bytes and sent more than bytes %d to %d, so the store or a proxy decompresses the object or ignores ranges; "+
			"upload the file again without Content-Encoding, or read a local copy", o.Name(), o.file.Size, b.offset, b.end())
	default:
		return err
	}
}

// An objectReplacedError reports an object replaced during a read. A bounded job fails; a source that follows its files rescans.
type objectReplacedError struct{ error }

func (r objectReplacedError) Unwrap() []error { return []error{r.error, errChangedSinceScan} }
