package declared

// What 15d1c06 offered in package objectstore/blobs.

import (
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/objectstore/blobs"
	"gocloud.dev/blob"
)

var _ func(b *blob.Bucket) objectstore.Bucket = blobs.Bucket
