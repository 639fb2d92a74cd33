package textio

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// Options configure how files are read. The zero value suits most uses.
type Options struct {
	// EventTime returns the event time of a line. If it is nil, lines have no event time. A line for which it
	// returns [model.NoTimestamp] is stamped with the watermark of its split.
	EventTime func(line string) model.Timestamp
	// OutOfOrderness is how far a line may lag the latest event time of its split without being late; see
	// [source.BoundedOutOfOrderness]. If it is 0 and Follow is not set, lines may be in any order, and windows fire
	// at the end of the input; see [source.AtEnd].
	OutOfOrderness time.Duration
	// LastDay supplies the year for event times that lack one, such as syslog times, which [time.Parse] leaves in year 0.
	// Such times are placed in the twelve months ending on this day, by UTC date. If LastDay is zero and Follow is set,
	// each time gets the latest year in which it is at most a day after the file's timestamp. If neither is set, a file
	// whose first event time is in year 0 is an error.
	LastDay time.Time
	// Encoding is the character encoding of the files; lines are converted to UTF-8. Auto converts UTF-16 with a
	// byte order mark and leaves all other bytes unchanged. A line that cannot be converted is an error.
	//
	// Truncating an open log leaves leading NUL bytes. Unless Encoding is charset.Bytes, the source skips four or more of
	// them.
	Encoding charset.Encoding
	// LineEnd selects whether a lone "\r" ends a line: charset.CR for yes, charset.LF for no. By default, the source
	// inspects the first 64 KiB of each file. If they contain no "\n" but have a "\r" with text on both sides, it treats
	// "\r" as a line end. This detection is disabled if Encoding is charset.Bytes.
	//
	// With Follow, set charset.CR for lines that end in a lone "\r".
	LineEnd charset.LineEnd
	// Compression is the compression format of the files. Auto detects it from the first bytes of each file, and
	// fails if they contradict the file name.
	Compression compression.Format
	// AllowNoFiles makes a pattern that matches no file an empty input. Otherwise
	// it is an error.
	AllowNoFiles bool
	// MaxLineBytes is the maximum line length, excluding "\n"; a longer line is an error. It bounds the memory of a
	// reader. 0 means 16 MiB.
	MaxLineBytes int
	// MinSplitBytes is the minimum size of a file split. 0 means 1 MiB.
	MinSplitBytes int64
	// Follow, if not nil, makes the source unbounded: it keeps reading new and growing files. See
	// docs/connectors/files.md for rotation, corrupt files and the watermark.
	Follow *files.Follow
}

func (o Options) sourceFiles(pattern string) *filesource.Files {
	return &filesource.Files{Name: "textio", Pattern: pattern, Options: filesource.Options{
		Compression: o.Compression, AllowNoFiles: o.AllowNoFiles,
		MaxLineBytes: o.MaxLineBytes, MinSplitBytes: o.MinSplitBytes, Follow: o.Follow,
		Text: o.textOptions(),
	}}
}

func (o Options) textOptions() filesource.Text {
	return filesource.Text{Encoding: o.Encoding, LineEnd: o.LineEnd, DetectCR: true}
}

// withEventTimes gives the elements of src the event times that o.EventTime returns for their lines.
func withEventTimes[T any](src *filesource.Source[T], o Options, line func(T) string) source.Source[T] {
	switch {
	case o.EventTime != nil && !o.LastDay.IsZero():
		src.Files.Format = "last day " + o.LastDay.Format(time.DateOnly)
		return filesource.WithEventTimes(src, func(v T) model.Timestamp { return withInferredYear(o.EventTime(line(v)), o.LastDay) }, o.OutOfOrderness)
	case o.EventTime != nil:
		src.Files.DatesByFile, src.Files.ChecksStdin = true, true
		src.Files.Check = func(ctx context.Context, files []filesource.File) error { return o.checkEventTimesHaveYear(ctx, files) }
		return filesource.WithEventTimes(src, func(v T) model.Timestamp { return o.EventTime(line(v)) }, o.OutOfOrderness)
	case o.OutOfOrderness != 0:
		src.Files.Err = errors.New("OutOfOrderness is set and EventTime is not; set EventTime, too")
	case !o.LastDay.IsZero():
		src.Files.Err = errors.New("LastDay is set and EventTime is not; set EventTime, too")
	}
	return src
}

// Read reads the lines of the files that match pattern, as [Source] describes.
func Read(p *model.Pipeline, pattern string, opts Options, transformOpts ...model.Option) model.PCollection[string] {
	return transforms.Read(p, Source(pattern, opts), transformOpts...)
}

// ReadLines is like [Read], with the file and the offset of each line.
func ReadLines(p *model.Pipeline, pattern string, opts Options, transformOpts ...model.Option) model.PCollection[Line] {
	return transforms.Read(p, LineSource(pattern, opts), transformOpts...)
}

// A Line is a line of text and its location.
type Line struct {
	Text string
	// File is the path by which the file was found.
	File string
	// Offset is the byte offset of the line's start, after decompression and before conversion to UTF-8.
	Offset int64
}

// Source returns a source of the lines of the files that match pattern.
//
// In the pattern, "*", "?" and "[a-z]" match within one path element, as in [path/filepath.Match], and "**" matches any
// number of directories. Wildcards do not match a dot at the start of a name. A link is skipped and logged if its
// target also matches the pattern.
//
// The pattern "-" reads standard input, and "./-" a file of that name. Lines are emitted as they arrive, and the input
// is bounded: it ends when the writer closes it. Standard input cannot be read again, so delivery is at most once, and a
// job that reads it fails instead of restarting or resuming from a checkpoint.
//
// Uncompressed files are divided into splits that are read in parallel. A compressed file is one split, and resuming
// in it decompresses it again from the start.
//
// Lines have no event time without Options.EventTime. With EventTime and OutOfOrderness, files are read in the order
// of their first event times, and windows fire during reading. OutOfOrderness applies to each file as a whole. For
// other watermark strategies, use [source.WithEventTime].
//
// Without Options.Follow, files are listed once, at the first start. A job restored from a checkpoint logs files
// that were added later but does not read them.
//
// Each line costs one allocation.
//
// In a bucket, reading a small object takes about six requests, and a stopping job waits up to two minutes for a
// request in progress. An object with the Content-Encoding gzip or zstd is read as a compressed file. Other encodings
// are an error.
func Source(pattern string, opts Options) source.Source[string] {
	return withEventTimes(filesource.New(opts.sourceFiles(pattern), func(_ context.Context, in *filesource.Input) (filesource.Decoder[string], error) {
		var text string // reused, because emit takes its address
		return func(max int, emit func(*string, model.Timestamp)) error {
			for range max {
				line, err := nextLine(in)
				if err != nil {
					return err
				}
				text = in.LineString(line)
				emit(&text, model.NoTimestamp)
			}
			return nil
		}, nil
	}), opts, func(line string) string { return line })
}

// LineSource is like [Source], with the file and the offset of each line.
func LineSource(pattern string, opts Options) source.Source[Line] {
	return withEventTimes(filesource.New(opts.sourceFiles(pattern), func(_ context.Context, in *filesource.Input) (filesource.Decoder[Line], error) {
		var l Line
		return func(max int, emit func(*Line, model.Timestamp)) error {
			for range max {
				line, err := nextLine(in)
				if err != nil {
					return err
				}
				l = Line{in.LineString(line), in.File.Path, in.Start()}
				emit(&l, model.NoTimestamp)
			}
			return nil
		}, nil
	}), opts, func(l Line) string { return l.Text })
}

// nextLine returns the next line, or an error if it cannot be converted to UTF-8.
func nextLine(in *filesource.Input) ([]byte, error) {
	line, err := in.NextLine()
	if err != nil || !in.MaybeInvalidUTF8() || utf8.Valid(line) {
		return line, err
	}
	number, err := in.LineNumber()
	if err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%s:%d: the line %s, or to charset.Bytes to keep the raw bytes", in.File.Path, number, in.InvalidTextMessage(wording.Go))
}
