package parquetio

import (
	"github.com/millrace/millrace/io/internal/readall"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// ReadAll reads the files that elements name, and keys each row by that name: PCollection[string] ->
// PCollection[KV[string, T]]. It decodes rows like [Read]. For names, failed files, timestamps and state, see
// [github.com/millrace/millrace/io/textio.ReadAll].
func ReadAll[T any](names model.PCollection[string], opts Options[T], transformOpts ...model.Option) model.PCollection[model.KV[string, T]] {
	allowMissing := opts.AllowNoFiles
	opts.AllowNoFiles = true // a bucket also reports auxiliary files, such as _SUCCESS
	return readall.Read(names, func(name string) source.Source[T] { return Source(name, opts) }, allowMissing, transformOpts)
}
