// Package blobs opens object stores through [gocloud.dev/blob], for checkpoint storage and file connectors. A
// program must also import the store's driver:
//
//	import (
//		_ "github.com/millrace/millrace/objectstore/blobs"
//		_ "gocloud.dev/blob/s3blob" // or gcsblob, azureblob
//	)
//
// URLs follow the drivers: s3://bucket, gs://bucket, azblob://container. The URL's path is a prefix for all object
// names: s3://bucket/flights?region=eu-west-1. For tests, mem URLs open in-memory buckets, one per host name.
//
// This package is separate from package objectstore because it greatly increases the binary size. Atomic writes and
// exclusive creation, which package objectstore requires, are guaranteed if the store supports conditional writes, as
// S3, Google Cloud Storage and Azure do.
package blobs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/url"
	"slices"
	"strings"
	"sync"

	"gocloud.dev/blob"
	"gocloud.dev/blob/memblob"
	"gocloud.dev/gcerrors"

	"github.com/millrace/millrace/objectstore"
)

func init() { objectstore.Register(driver{}) }

type driver struct{}

// Schemes implements [objectstore.Driver]. The result is not cached, because drivers may be initialized after this
// package.
func (driver) Schemes() []string {
	schemes := blob.DefaultURLMux().BucketSchemes()
	// Exclude fileblob: it does not sync, and its creation of objects is not exclusive.
	return slices.DeleteFunc(schemes, func(s string) bool { return s == "file" })
}

var inMemoryBuckets struct {
	sync.Mutex
	buckets map[string]*blob.Bucket
}

// Open implements [objectstore.Driver].
func (driver) Open(ctx context.Context, u *url.URL) (objectstore.Bucket, error) {
	prefix := strings.Trim(u.Path, "/")
	if prefix != "" {
		prefix += "/"
	}
	if u.Scheme == memblob.Scheme {
		return prefixedBucket{Bucket: inMemoryBucket(u.Host), prefix: prefix}, nil
	}
	if u.Host == "" {
		return nil, errors.New("the URL has no bucket name")
	}
	baseURL := *u
	baseURL.Path, baseURL.RawPath = "", ""
	b, err := blob.DefaultURLMux().OpenBucketURL(ctx, &baseURL)
	if err != nil {
		return nil, err
	}
	return prefixedBucket{Bucket: b, prefix: prefix, scheme: u.Scheme, ownsBucket: true}, nil
}

func inMemoryBucket(name string) *blob.Bucket {
	inMemoryBuckets.Lock()
	defer inMemoryBuckets.Unlock()
	if inMemoryBuckets.buckets == nil {
		inMemoryBuckets.buckets = map[string]*blob.Bucket{}
	}
	if inMemoryBuckets.buckets[name] == nil {
		inMemoryBuckets.buckets[name] = memblob.OpenBucket(nil)
	}
	return inMemoryBuckets.buckets[name]
}

// Bucket wraps an open bucket. The caller remains responsible for closing b.
func Bucket(b *blob.Bucket) objectstore.Bucket { return prefixedBucket{Bucket: b} }

// prefixedBucket is the part of a bucket whose object names start with prefix.
type prefixedBucket struct {
	*blob.Bucket
	prefix     string
	scheme     string // URL scheme, if the bucket was opened by URL
	ownsBucket bool   // Close closes the bucket, too
}

// Put implements [objectstore.Bucket], as do the next five methods.
func (b prefixedBucket) Put(ctx context.Context, name string, r io.Reader) error {
	seeker, ok := r.(io.Seeker)
	if !ok {
		return b.write(ctx, name, r, false)
	}
	start, err := seeker.Seek(0, io.SeekCurrent)
	if err != nil { // not seekable, such as a pipe
		return b.write(ctx, name, r, false)
	}
	return b.retry(ctx, func(ctx context.Context) error {
		if _, err := seeker.Seek(start, io.SeekStart); err != nil {
			return objectError(name, err)
		}
		return b.write(ctx, name, r, false)
	})
}

func (b prefixedBucket) Create(ctx context.Context, name string, content []byte) error {
	return b.retryWithTimeout(ctx, func(ctx context.Context) error { return b.write(ctx, name, bytes.NewReader(content), true) })
}

func (b prefixedBucket) write(ctx context.Context, name string, r io.Reader, create bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// A blob.Writer would be simpler, but the Azure driver's Close panics if an upload fails after a Write.
	content := &cancelingReader{Reader: r, cancel: cancel}
	err := b.Upload(ctx, b.prefix+name, content, &blob.WriterOptions{ContentType: "application/octet-stream", IfNotExist: create, BufferSize: b.uploadPartSize(r)})
	return objectError(name, cmp.Or(content.err, err))
}

// A cancelingReader cancels an upload if its content cannot be read. Some drivers would commit the partial object.
type cancelingReader struct {
	io.Reader
	cancel context.CancelFunc
	err    error
}

func (r *cancelingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
		r.cancel()
	}
	return n, err
}

func (b prefixedBucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	return b.startDownload(ctx, name, 0, -1)
}

// wrapNotExist adds the object name to a read or delete error. It also wraps [fs.ErrNotExist] if a listing confirms
// that the object is absent. The code NotFound alone is not proof: drivers also return it for a missing permission
// (Google Cloud Storage), an unknown host (Azure), and an archived object (S3).
func (b prefixedBucket) wrapNotExist(ctx context.Context, name string, err error) error {
	if gcerrors.Code(err) != gcerrors.NotFound {
		return objectError(name, err)
	}
	for o, listing := range b.List(ctx, name) {
		if listing != nil {
			return fmt.Errorf("object %s: %w; listing objects also failed: %w", name, err, listing)
		}
		if o.Name == name {
			return fmt.Errorf("object %s exists, but the store denies access to it: %w", name, err)
		}
	}
	return fmt.Errorf("object %s: %w: %w", name, fs.ErrNotExist, err)
}

func (b prefixedBucket) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	return func(yield func(objectstore.Object, error) bool) {
		for f, err := range b.Files(ctx, prefix) {
			if !yield(f.Object, err) {
				return
			}
		}
	}
}

func (b prefixedBucket) Delete(ctx context.Context, name string) error {
	err := b.retryWithTimeout(ctx, func(ctx context.Context) error { return b.Bucket.Delete(ctx, b.prefix+name) })
	if err == nil {
		return nil
	}
	if err = b.wrapNotExist(ctx, name, err); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b prefixedBucket) Close() error {
	if !b.ownsBucket {
		return nil
	}
	return b.Bucket.Close()
}

// objectError adds the object name to err, and [fs.ErrExist] for a failed precondition.
func objectError(name string, err error) error {
	switch gcerrors.Code(err) {
	case gcerrors.OK:
		return nil
	case gcerrors.FailedPrecondition, gcerrors.AlreadyExists:
		return fmt.Errorf("object %s: %w: %w", name, fs.ErrExist, err)
	}
	return fmt.Errorf("object %s: %w", name, err)
}
