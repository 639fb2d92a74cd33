package objectstore

import (
	"context"
	"io"
	"iter"
	"slices"
	"time"
)

// A FileBucket is a bucket that file connectors can read and write. Object names may be any UTF-8. The buckets of
// package blobs implement it.
type FileBucket interface {
	Bucket
	// Files lists the objects whose names begin with prefix, in any order.
	Files(ctx context.Context, prefix string) iter.Seq2[File, error]
	// Stat returns the metadata of one object. It returns false only if the store has confirmed that the object does
	// not exist.
	Stat(ctx context.Context, name string) (f File, there bool, err error)
	// OpenRange reads up to length bytes of an object, starting at the given offset. A negative length reads to the end
	// of the object. The bytes are returned as stored, without decoding a Content-Encoding, so they match the object's
	// reported Size.
	OpenRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	// Copy copies an object of any size. Like Put, it replaces an existing object.
	Copy(ctx context.Context, to string, from Object) error
	// Advice returns a remedy for an error from the bucket, or "".
	Advice(err error) string
}

// A File is the metadata of an object in a [FileBucket].
type File struct {
	Object
	Modified time.Time
	// Version is an opaque value that changes with the content, as far as the store reports changes.
	Version string
}

// Schemes returns the schemes of the URLs that [Open] can open in this program, sorted.
func Schemes() (schemes []string) {
	driverRegistry.Lock()
	drivers := slices.Clone(driverRegistry.drivers)
	driverRegistry.Unlock()
	for _, d := range drivers {
		schemes = append(schemes, d.Schemes()...)
	}
	slices.Sort(schemes)
	return slices.Compact(schemes)
}
