package textio

import (
	"github.com/millrace/millrace/io/internal/readall"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// ReadAll reads the files that elements name, and keys each line by that name: PCollection[string] ->
// PCollection[KV[string, string]]. A name is a literal path or bucket URL, not a pattern. A file is read once for each
// element that names it, and must not change meanwhile.
//
// A file that cannot be read fails the job, unless the option [github.com/millrace/millrace/io/files.FailedFiles]
// collects it or the runner quarantines it. AllowNoFiles skips a missing file.
//
// One task reads a file, in order and in chunks, between which checkpoints proceed. After a crash, reading resumes at the
// checkpointed line.
//
// A line has the timestamp of its name, unless EventTime returns another. The watermark of the names is held until the
// file has been read, so a line is late only if it was already late when its name arrived. Follow, OutOfOrderness, and
// names with windows or retractions are construction errors. See docs/connectors/read-all.md.
//
// Waiting names do not slow their source. A side input that is computed from the rows is ready once no name is waiting.
//
// A chunk has about 4 MiB, or takes about 100 ms. Resuming in a compressed file decompresses it again from the start.
//
// State: the names of the unfinished files, and their positions.
func ReadAll(names model.PCollection[string], opts Options, transformOpts ...model.Option) model.PCollection[model.KV[string, string]] {
	return readall.Read(names, func(name string) source.Source[string] { return Source(name, opts) }, opts.AllowNoFiles, transformOpts)
}
