package declared

// What 15d1c06 offered in package objectstore.

import (
	"context"
	"github.com/millrace/millrace/objectstore"
	"io"
	"iter"
	"net/url"
)

var _ objectstore.Bucket
var _ func(objectstore.Bucket) error = objectstore.Bucket.Close
var _ func(_ objectstore.Bucket, ctx context.Context, name string, content []byte) error = objectstore.Bucket.Create
var _ func(_ objectstore.Bucket, ctx context.Context, name string) error = objectstore.Bucket.Delete
var _ func(_ objectstore.Bucket, ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] = objectstore.Bucket.List
var _ func(_ objectstore.Bucket, ctx context.Context, name string) (io.ReadCloser, error) = objectstore.Bucket.Open
var _ func(_ objectstore.Bucket, ctx context.Context, name string, r io.Reader) error = objectstore.Bucket.Put

type objectstoreStub1 struct{}

func (objectstoreStub1) Close() error                                                  { panic(0) }
func (objectstoreStub1) Create(ctx context.Context, name string, content []byte) error { panic(0) }
func (objectstoreStub1) Delete(ctx context.Context, name string) error                 { panic(0) }
func (objectstoreStub1) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	panic(0)
}
func (objectstoreStub1) Open(ctx context.Context, name string) (io.ReadCloser, error) { panic(0) }
func (objectstoreStub1) Put(ctx context.Context, name string, r io.Reader) error      { panic(0) }

var _ objectstore.Bucket = objectstoreStub1{} // a user's own
var _ objectstore.Driver
var _ func(_ objectstore.Driver, ctx context.Context, u *url.URL) (objectstore.Bucket, error) = objectstore.Driver.Open
var _ func(objectstore.Driver) []string = objectstore.Driver.Schemes

type objectstoreStub2 struct{}

func (objectstoreStub2) Open(ctx context.Context, u *url.URL) (objectstore.Bucket, error) { panic(0) }
func (objectstoreStub2) Schemes() []string                                                { panic(0) }

var _ objectstore.Driver = objectstoreStub2{} // a user's own
var _ *error = &objectstore.ErrUnknown
var _ func(path string) objectstore.Bucket = objectstore.Folder
var _ func(path string) bool = objectstore.IsURL
var _ objectstore.Object
var _ = func(a, b objectstore.Object) bool { return a == b }
var _ = func(x objectstore.Object) objectstore.Object {
	var f0 string = x.Name
	var f1 int64 = x.Size
	return objectstore.Object{Name: f0, Size: f1}
}
var _ func(ctx context.Context, rawURL string) (objectstore.Bucket, error) = objectstore.Open
var _ func(d objectstore.Driver) = objectstore.Register
