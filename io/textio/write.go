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

// WriteOptions configure the output files. The zero value suits most uses.
type WriteOptions struct {
	// ChangeColumn prefixes each line with "insert" or "delete" and a tab. The sink then accepts retractions; see
	// [Sink].
	ChangeColumn bool
	// Suffix is appended to file names, such as ".txt". There is none by default.
	Suffix string
	// Shards is the number of files written in parallel. With 1, the file name is the path followed by Suffix; with
	// 0, the runner chooses the number.
	Shards int
	// Compression is the compression format; Auto derives it from the file name.
	Compression compression.Format
	// Overwrite replaces the output of an earlier job at the new job's first commit. Otherwise existing output is an
	// error.
	Overwrite bool
	// MaxFileBytes rolls a file after the line that brings it to this size, before compression. The next file gets
	// an additional number: -part-00000_00001. 0 means no limit.
	MaxFileBytes int64
	// MaxOpenFiles limits the open files of each [WriteBy] writer; 0 means 32. Lines for further keys are buffered
	// in one temporary file until the checkpoint, so the limit does not affect which files are created.
	MaxOpenFiles int
}

func (o WriteOptions) sinkOptions() filesink.Options {
	return filesink.Options{Suffix: o.Suffix, Shards: o.Shards, Compression: o.Compression, Overwrite: o.Overwrite, MaxFileBytes: o.MaxFileBytes, MaxOpenFiles: o.MaxOpenFiles}
}

// Write writes each string as a line of files named after path, as [Sink]
// describes.
func Write(c model.PCollection[string], path string, opts WriteOptions, transformOpts ...model.Option) {
	transforms.Write(c, Sink(path, opts), transformOpts...)
}

// Sink returns a sink that writes each string as one line of the files
//
//	<path>-00000-of-00004<suffix>
//
// and so on for each shard, or of <path><suffix> if Shards is 1. It creates the directory if necessary. The path may
// be in a bucket, such as s3://bucket/out/words, if the program imports
// [github.com/millrace/millrace/objectstore/blobs] and the driver.
//
// A file appears atomically when the runner commits it: with checkpointing, after each checkpoint that has new
// lines. A shard's files after the first are numbered: <path>-00000-of-00004-part-00001. If Shards is set, every
// shard creates a file at the first checkpoint, even an empty one. Otherwise no empty files are created.
//
// A line that contains "\n" is an error. A trailing "\r" is written, but [Source] drops it as part of the line
// terminator.
//
// With ChangeColumn, the sink accepts retractions, from tables and from windows with Retracting panes.
// [github.com/millrace/millrace/io/csvio.Sink] describes how to reconstruct the table from the files.
func Sink(path string, opts WriteOptions) sink.Sink[string] {
	return filesink.New(outputFileSpec(path, opts), func() filesink.Encoder[string] { return appendLine })
}

// WriteBy writes one line per element, partitioned into directories by day, customer or another key, as [SinkBy]
// describes.
func WriteBy[T any](c model.PCollection[T], path string, by folders.By[T], line func(T) string, opts WriteOptions, transformOpts ...model.Option) {
	filesink.WriteBy(c, SinkBy(path, by, line, opts), transformOpts)
}

// SinkBy returns a sink that writes each element's line to the directory chosen by the by argument. The directories
// are inserted before the last path element: out/log becomes out/day=2024-02-29/log-00000-of-00004. The line
// function is called concurrently.
//
// File names and guarantees are as for [Sink]. A directory gets new files at each checkpoint for which it has new
// lines, including late ones. No file is empty.
//
// Each writer buffers up to 16 MiB of rows in memory, and spills the rest to the output disk.
func SinkBy[T any](path string, by folders.By[T], line func(T) string, opts WriteOptions) sink.Sink[T] {
	encode := func(dst []byte, v *T) ([]byte, error) {
		text := line(*v)
		return appendLine(dst, &text)
	}
	s := filesink.New(outputFileSpec(path, opts), func() filesink.Encoder[T] { return encode })
	if line == nil {
		s.Files.Err = errors.New("the line function is nil")
	}
	return s.By(by)
}

// outputFileSpec describes the output files.
func outputFileSpec(path string, opts WriteOptions) *filesink.Files {
	s := &filesink.Files{Name: "textio", Path: path, Options: opts.sinkOptions()}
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
