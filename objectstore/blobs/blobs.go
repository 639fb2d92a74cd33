// Package blobs opens object stores through [gocloud.dev/blob]. With the driver of a store,
// a program can keep checkpoints there, and write files there.
//
//	import (
//		_ "github.com/millrace/millrace/objectstore/blobs"
//		_ "gocloud.dev/blob/s3blob" // or gcsblob, azureblob
//	)
//
// URLs are those of the drivers: s3://bucket, gs://bucket, azblob://container. A path in
// the URL begins the names of all objects: s3://bucket/flights?region=eu-west-1. Buckets of
// mem URLs are in memory, for tests; URLs with the same host mean the same bucket.
//
// It stands above package objectstore. It is a package of its own because it adds much to a
// program's size. The invariant is that of objectstore: stores must heed conditions on
// writes, as S3, Google Cloud Storage and Azure do.
package blobs

import (
	"bytes"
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

// Schemes implements [objectstore.Driver]. It asks each time, since drivers may be
// initialized after this package.
func (driver) Schemes() []string {
	schemes := blob.DefaultURLMux().BucketSchemes()
	// fileblob is left out: it does not sync, and several may create the same object at once.
	return slices.DeleteFunc(schemes, func(s string) bool { return s == "file" })
}

var inMemory struct {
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
		return inBucket{bucketInMemory(u.Host), prefix, false}, nil
	}
	if u.Host == "" {
		return nil, errors.New("it names no bucket")
	}
	bare := *u
	bare.Path, bare.RawPath = "", ""
	b, err := blob.DefaultURLMux().OpenBucketURL(ctx, &bare)
	if err != nil {
		return nil, err
	}
	return inBucket{b, prefix, true}, nil
}

func bucketInMemory(name string) *blob.Bucket {
	inMemory.Lock()
	defer inMemory.Unlock()
	if inMemory.buckets == nil {
		inMemory.buckets = map[string]*blob.Bucket{}
	}
	if inMemory.buckets[name] == nil {
		inMemory.buckets[name] = memblob.OpenBucket(nil)
	}
	return inMemory.buckets[name]
}

// Bucket returns a bucket that the program has opened itself, and closes itself.
func Bucket(b *blob.Bucket) objectstore.Bucket { return inBucket{b, "", false} }

// inBucket is the part of a bucket whose names begin with prefix.
type inBucket struct {
	*blob.Bucket
	prefix string
	owned  bool // Close closes the bucket, too
}

// Put implements [objectstore.Bucket], as do the next five.
func (b inBucket) Put(ctx context.Context, name string, r io.Reader) error {
	return b.write(ctx, name, r, false)
}

func (b inBucket) Create(ctx context.Context, name string, content []byte) error {
	return b.write(ctx, name, bytes.NewReader(content), true)
}

func (b inBucket) write(ctx context.Context, name string, r io.Reader, create bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, err := b.NewWriter(ctx, b.prefix+name, &blob.WriterOptions{ContentType: "application/octet-stream", IfNotExist: create, BufferSize: pieceBytes(r)})
	if err != nil {
		return named(name, err)
	}
	if _, err := io.Copy(w, r); err != nil {
		cancel() // otherwise what was written so far would become the object
		_ = w.Close()
		return named(name, err)
	}
	return named(name, w.Close())
}

func (b inBucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := b.NewReader(ctx, b.prefix+name, nil)
	if err != nil {
		return nil, b.missing(ctx, name, err)
	}
	return r, nil
}

// missing adds the name of the object to err, from reading or removing it. If the object is not there,
// the result is an [fs.ErrNotExist]. NotFound does not prove that: it is also what drivers make of a
// missing permission (Google Cloud Storage), an unknown host (Azure), and an object in an archive (S3).
// The proof is a list without the object.
func (b inBucket) missing(ctx context.Context, name string, err error) error {
	if gcerrors.Code(err) != gcerrors.NotFound {
		return named(name, err)
	}
	for o, listing := range b.List(ctx, name) {
		if listing != nil {
			return fmt.Errorf("object %s: %w; nor can objects be listed: %w", name, err, listing)
		}
		if o.Name == name {
			return fmt.Errorf("object %s is there, but the store refuses it: %w", name, err)
		}
	}
	return fmt.Errorf("object %s: %w: %w", name, fs.ErrNotExist, err)
}

func (b inBucket) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	return func(yield func(objectstore.Object, error) bool) {
		it := b.Bucket.List(&blob.ListOptions{Prefix: b.prefix + prefix})
		for {
			o, err := it.Next(ctx)
			switch {
			case errors.Is(err, io.EOF):
				return
			case err != nil:
				yield(objectstore.Object{}, err)
				return
			}
			if !yield(objectstore.Object{Name: strings.TrimPrefix(o.Key, b.prefix), Size: o.Size}, nil) {
				return
			}
		}
	}
}

func (b inBucket) Delete(ctx context.Context, name string) error {
	err := b.Bucket.Delete(ctx, b.prefix+name)
	if err == nil {
		return nil
	}
	if err = b.missing(ctx, name, err); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b inBucket) Close() error {
	if !b.owned {
		return nil
	}
	return b.Bucket.Close()
}

// named adds the name of the object to err, and [fs.ErrExist] if it stands for that.
func named(name string, err error) error {
	switch gcerrors.Code(err) {
	case gcerrors.OK:
		return nil
	case gcerrors.FailedPrecondition, gcerrors.AlreadyExists:
		return fmt.Errorf("object %s: %w: %w", name, fs.ErrExist, err)
	}
	return fmt.Errorf("object %s: %w", name, err)
}
