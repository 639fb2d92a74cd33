// Package objectstore defines the interface to object stores such as S3, used for checkpoint storage, and opens
// stores by URL.
//
// It is a leaf package below the runners, and implements only file URLs. To use other stores, a program imports
// [github.com/millrace/millrace/objectstore/blobs] and the store's driver.
//
// Invariant: objects are written atomically, and only one caller can create a given name.
package objectstore

import (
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
)

// A Bucket stores objects by name. Names consist of letters, digits, '.', '-', '_' and '/'. Open and List see all
// writes that completed before the call. A Bucket is safe for concurrent use by goroutines and processes.
type Bucket interface {
	// Put stores the contents of r under name, replacing any existing object. After a failure, either the old object
	// or the complete new one exists.
	Put(ctx context.Context, name string, r io.Reader) error
	// Create stores a new object, or fails with [fs.ErrExist] if the name exists. Exactly one of several concurrent
	// callers succeeds. If a response is lost and the request is repeated, the creator itself may get [fs.ErrExist].
	Create(ctx context.Context, name string, content []byte) error
	// Open opens an object for reading. If it does not exist, Open or a later Read fails with [fs.ErrNotExist]. A
	// missing permission or an unknown host is a different error.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List lists the objects whose names begin with prefix, in any order.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
	Close() error
}

// An Object is an entry returned by List.
type Object struct {
	Name string
	Size int64 // bytes
}

// A Driver opens buckets.
type Driver interface {
	// Schemes returns the URL schemes that the driver currently supports.
	Schemes() []string
	Open(ctx context.Context, u *url.URL) (Bucket, error)
}

var driverRegistry struct {
	sync.Mutex
	drivers []Driver
}

// Register adds a driver for Open. Packages call it when they are initialized; a later
// driver takes precedence.
func Register(d Driver) {
	driverRegistry.Lock()
	defer driverRegistry.Unlock()
	driverRegistry.drivers = slices.Insert(driverRegistry.drivers, 0, d)
}

// ErrUnknown is returned by [Open] if no driver supports the URL's scheme.
var ErrUnknown = errors.New("no driver for this URL scheme is linked into the program")

// IsURL reports whether path is a URL rather than the path of a file.
func IsURL(path string) bool {
	scheme, _, ok := strings.Cut(path, "://")
	return ok && scheme != "" && !strings.ContainsAny(scheme, `/\.`)
}

// Open opens the bucket, or the prefix within a bucket, identified by a URL. A nonexistent bucket may not be
// detected until its first use.
func Open(ctx context.Context, rawURL string) (Bucket, error) {
	u, err := url.Parse(rawURL)
	if err != nil {
		return nil, fmt.Errorf("object store: %w", err)
	}
	driverRegistry.Lock()
	drivers := slices.Clone(driverRegistry.drivers)
	driverRegistry.Unlock()
	var known []string
	for _, d := range drivers {
		schemes := d.Schemes()
		if slices.Contains(schemes, u.Scheme) {
			b, err := d.Open(ctx, u)
			if err != nil {
				return nil, fmt.Errorf("object store %s: %w", u.Redacted(), err)
			}
			return b, nil
		}
		known = append(known, schemes...)
	}
	slices.Sort(known)
	return nil, fmt.Errorf("object store %s: %w, which supports %s; import _ \"github.com/millrace/millrace/objectstore/blobs\", and the driver, such as _ \"gocloud.dev/blob/s3blob\"",
		u.Redacted(), ErrUnknown, strings.Join(slices.Compact(known), ", "))
}

// wrapNotExist replaces a not-exist error with one that names the object. It returns other errors unchanged.
func wrapNotExist(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("object %s: %w", name, fs.ErrNotExist)
	}
	return err
}
