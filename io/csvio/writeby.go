package csvio

import (
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// WriteBy writes rows to one directory per day, customer or other key; see [SinkBy].
func WriteBy[T any](c model.PCollection[T], path string, by folders.By[T], opts WriteOptions, transformOpts ...model.Option) {
	filesink.WriteBy(c, SinkBy(path, by, opts), transformOpts)
}

// SinkBy returns a sink that partitions rows into directories, as specified by a [folders.By]. The directories are
// inserted before the last path element: out/sales becomes out/day=2024-02-29/sales-00000-of-00004.
//
// The file format and guarantees match [Sink], and each file has the header. A directory gets new files at
// each checkpoint for which it has new rows, including late ones. Empty files are never written.
func SinkBy[T any](path string, by folders.By[T], opts WriteOptions) sink.Sink[T] {
	return Sink[T](path, opts).(*filesink.Sink[T]).By(by)
}
