package csvio

import (
	"github.com/millrace/millrace/io/internal/badrows"
	"github.com/millrace/millrace/io/internal/readall"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// ReadAll reads the files that elements name, and keys each row by that name: PCollection[string] ->
// PCollection[KV[string, T]]. It decodes rows like [Read], and also accepts a [BadRows]. For names, failed files,
// timestamps and state, see [github.com/millrace/millrace/io/textio.ReadAll].
func ReadAll[T any](names model.PCollection[string], opts Options[T], transformOpts ...model.Option) model.PCollection[model.KV[string, T]] {
	allowMissing := opts.AllowNoFiles
	opts.AllowNoFiles = true // one file without rows is not an empty input

	requests, transformOpts := model.PartRequests[badRowsRequest](transformOpts)
	if len(requests) == 0 {
		return readall.Read(names, func(name string) source.Source[T] { return Source(name, opts) }, allowMissing, transformOpts)
	}
	format := func(name string) source.Source[outcome[T]] { return sourceWithBadRows(name, opts) }
	unpack := func(o *outcome[T]) (T, *BadRow) { return o.Row, o.Bad }
	rows, bad := readall.ReadWithBadRows(names, format, allowMissing, unpack, append(transformOpts, badrows.Check(requests)))
	badrows.Attach(bad, requests...)
	return rows
}
