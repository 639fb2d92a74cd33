package buckets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"sync"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/objectstore"
)

// A Bucket is a client for one object store bucket. It is opened lazily and never closed, because connectors have no
// Close. Object names are relative to the bucket root. A Bucket is safe for concurrent use.
type Bucket struct {
	url   URL
	mu    sync.Mutex
	store objectstore.FileBucket
}

// ForURL returns the bucket that contains u. It does no I/O.
func ForURL(u URL) *Bucket { return &Bucket{url: u} }

func (b *Bucket) open(ctx context.Context) (objectstore.FileBucket, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.store != nil {
		return b.store, nil
	}
	if err := b.url.Check(); err != nil {
		return nil, err
	}
	// Drivers retain the context to refresh credentials.
	opened, err := objectstore.Open(context.WithoutCancel(ctx), b.url.Scheme+"://"+b.url.Bucket+"?"+b.url.Query)
	if err != nil {
		return nil, storeError{err, fmt.Sprintf("%v; check the options in the URL, and the credentials of this process", err)}
	}
	store, ok := opened.(objectstore.FileBucket)
	if !ok {
		opened.Close()
		return nil, fmt.Errorf("the %s:// driver does not support files; its buckets must implement objectstore.FileBucket", b.url.Scheme)
	}
	b.store = store
	return store, nil
}

// A storeError wraps an object store error.
// It never matches [fs.ErrNotExist], even if a credentials file is missing. Nor does it match [io.EOF]
// after a dropped connection, which readers would mistake for the end of the file.
type storeError struct {
	cause error
	text  string
}

func (f storeError) Error() string     { return f.text }
func (f storeError) Unavailable() bool { return outage.Is(f.cause) }
func (f storeError) Is(target error) bool {
	return target != fs.ErrNotExist && target != io.EOF && target != io.ErrUnexpectedEOF && errors.Is(f.cause, target)
}

// IsRequestError reports whether err comes from opening a bucket or from a failed request. A missing object is not such
// an error.
func IsRequestError(err error) bool { return errors.As(err, new(storeError)) }

// callStore calls the store and annotates any error with the operation and a remedy.
func (b *Bucket) callStore(ctx context.Context, operation, name string, call func(objectstore.FileBucket) error) error {
	store, err := b.open(ctx)
	if err != nil {
		return err
	}
	if err = call(store); err == nil {
		return nil
	}
	advice := store.Advice(err)
	if classifier, ok := store.(interface{ IsOutage(error) bool }); ok {
		err = outage.MarkIf(classifier.IsOutage(err), err)
	}
	if advice != "" {
		return storeError{err, fmt.Sprintf("%s %s: %s (%v)", operation, b.url.WithName(name), advice, err)}
	}
	return storeError{err, fmt.Sprintf("%s %s: %v", operation, b.url.WithName(name), err)}
}

// List lists the objects whose names start with prefix, at any depth and in any order. An error ends the sequence.
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[objectstore.File, error] {
	return func(yield func(objectstore.File, error) bool) {
		err := b.callStore(ctx, "listing", prefix+"*", func(s objectstore.FileBucket) error {
			for f, err := range s.Files(ctx, prefix) {
				if err != nil || !yield(f, nil) {
					return err
				}
			}
			return nil
		})
		if err != nil {
			yield(objectstore.File{}, err)
		}
	}
}

// Stat returns the metadata of one object.
func (b *Bucket) Stat(ctx context.Context, name string) (f objectstore.File, err error) {
	exists := false
	err = b.callStore(ctx, "looking for", name, func(s objectstore.FileBucket) (err error) {
		f, exists, err = s.Stat(ctx, name)
		return err
	})
	if err == nil && !exists {
		err = fmt.Errorf("%s: %w", b.url.WithName(name), fs.ErrNotExist)
	}
	return f, err
}

// Open reads length bytes of an object starting at offset, or the rest if length is negative. Canceling ctx aborts
// reads.
func (b *Bucket) Open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	r := &objectReader{ctx: ctx, bucket: b, name: name}
	err := b.callStore(ctx, "reading", name, func(s objectstore.FileBucket) (err error) {
		r.ReadCloser, err = s.OpenRange(ctx, name, offset, length)
		return err
	})
	if err == nil {
		return r, nil
	}
	if f := (storeError{}); errors.As(err, &f) && errors.Is(f.cause, fs.ErrNotExist) {
		if _, missing := b.Stat(ctx, name); errors.Is(missing, fs.ErrNotExist) {
			return nil, missing
		}
	}
	return nil, err
}

// ContentEncoding returns the Content-Encoding attribute of an object. It is "" if there is none, or if the driver
// does not report it.
func (b *Bucket) ContentEncoding(ctx context.Context, name string) (encoding string, err error) {
	err = b.callStore(ctx, "reading the attributes of", name, func(s objectstore.FileBucket) (err error) {
		if s, ok := s.(interface {
			ContentEncoding(ctx context.Context, name string) (string, error)
		}); ok {
			encoding, err = s.ContentEncoding(ctx, name)
		}
		return err
	})
	return encoding, err
}

type objectReader struct {
	io.ReadCloser
	ctx    context.Context
	bucket *Bucket
	name   string
}

func (r *objectReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err == nil || err == io.EOF {
		return n, err
	}
	return n, r.bucket.callStore(r.ctx, "reading", r.name, func(objectstore.FileBucket) error { return err })
}

// Put atomically creates an object with the content of r.
func (b *Bucket) Put(ctx context.Context, name string, r io.Reader) error {
	return b.callStore(ctx, "sending", name, func(s objectstore.FileBucket) error { return s.Put(ctx, name, r) })
}

// Copy copies an object within the bucket.
func (b *Bucket) Copy(ctx context.Context, to string, from objectstore.Object) error {
	return b.callStore(ctx, "copying to", to, func(s objectstore.FileBucket) error { return s.Copy(ctx, to, from) })
}

// Delete removes an object, if it exists.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	return b.callStore(ctx, "deleting", name, func(s objectstore.FileBucket) error { return s.Delete(ctx, name) })
}
