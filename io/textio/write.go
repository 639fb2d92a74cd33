package textio

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// WriteOptions say what files are written. The zero WriteOptions suit most.
type WriteOptions struct {
	// ChangeColumn begins each line with a word and a tab, which say what happened to the rest of it:
	// "insert" or "delete". With it, results may correct themselves; see [Sink].
	ChangeColumn bool
	// Suffix ends the names of the files, such as ".txt". There is none by default.
	Suffix string
	// Shards is the number of files that are written at the same time. With 1 the name
	// of the file is the path and Suffix; with 0 the runner chooses how many.
	Shards int
	// Compression is how the files are compressed; Auto goes by their names.
	Compression compression.Format
	// Overwrite replaces the output of an earlier run when the new run first commits.
	// Otherwise it is an error if there is output already.
	Overwrite bool
	// MaxFileBytes ends a file with the line that brings it to this size, before compression. The next
	// file has a further number: -part-00000_00001. With 0, a file may have any size.
	MaxFileBytes int64
	// MaxOpenFiles is how many files each writer of [WriteBy] has open; 0 means 32. The lines of further
	// keys wait in one temporary file until the checkpoint. So it does not change which files are made.
	MaxOpenFiles int
}

func (o WriteOptions) files() filesink.Options {
	return filesink.Options{Suffix: o.Suffix, Shards: o.Shards, Compression: o.Compression, Overwrite: o.Overwrite, MaxFileBytes: o.MaxFileBytes, MaxOpenFiles: o.MaxOpenFiles}
}

// Write writes each string as a line of files named after path, as [Sink]
// describes.
func Write(c model.PCollection[string], path string, opts WriteOptions, more ...model.Option) {
	transforms.Write(c, Sink(path, opts), more...)
}

// Sink returns a sink that puts each string in a line of its own, in the files
//
//	<path>-00000-of-00004<suffix>
//
// and so on for each shard, or in <path><suffix> if Shards is 1. It makes the folder if
// need be. The path may be in a bucket, such as s3://bucket/out/words, if the program imports
// [github.com/millrace/millrace/objectstore/blobs] and the driver.
//
// A file appears, complete, when the runner commits it. In a run with checkpoints, that is
// after each checkpoint with new lines. From the second file of a shard on, names have a
// number: <path>-00000-of-00004-part-00001. If Shards is set, each file is made at the
// first checkpoint, even if it is empty. Otherwise only files with lines are made.
//
// A line with a "\n" in it is an error. A "\r" at its end is written, but [Source] drops it
// as part of the line's end.
//
// With ChangeColumn, the sink takes results that correct themselves: those of windows with Retracting panes,
// and tables. [github.com/millrace/millrace/io/csvio.Sink] says how to make the table of the files.
func Sink(path string, opts WriteOptions) sink.Sink[string] {
	return filesink.New(planned(path, opts), func() filesink.Encoder[string] { return appendLine })
}

// WriteBy writes a line for each element, in a folder for each day, customer or other key, as [SinkBy] describes.
func WriteBy[T any](c model.PCollection[T], path string, by folders.By[T], line func(T) string, opts WriteOptions, more ...model.Option) {
	transforms.Write(c, SinkBy(path, by, line, opts), more...)
}

// SinkBy returns a sink that writes the line of each element to the folder that by gives it. The folders stand before the
// last name of the path: out/log becomes out/day=2024-02-29/log-00000-of-00004. Several goroutines call line at once.
//
// The files are those of [Sink], with the same guarantee. A folder gets files at each checkpoint at which it has new
// lines, late ones too. No file is empty.
func SinkBy[T any](path string, by folders.By[T], line func(T) string, opts WriteOptions) sink.Sink[T] {
	encode := func(dst []byte, v *T) ([]byte, error) {
		text := line(*v)
		return appendLine(dst, &text)
	}
	s := filesink.New(planned(path, opts), func() filesink.Encoder[T] { return encode })
	if line == nil {
		s.Files.Err = errors.New("the function that makes the line of an element is nil")
	}
	return s.By(by)
}

// planned says which files are written.
func planned(path string, opts WriteOptions) *filesink.Files {
	s := &filesink.Files{Name: "textio", Path: path, Options: opts.files()}
	if opts.ChangeColumn {
		s.Format = "changes"
		s.Inserted, s.Deleted = transforms.Insert.String()+"\t", transforms.Delete.String()+"\t"
	}
	return s
}

func appendLine(dst []byte, v *string) ([]byte, error) {
	line := *v
	if i := strings.IndexByte(line, '\n'); i >= 0 {
		return dst, fmt.Errorf("the line %.40q has a line break at byte %d and would be read as two; split it before it is written", line, i)
	}
	return append(append(dst, line...), '\n'), nil
}
