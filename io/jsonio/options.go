package jsonio

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/model"
)

// A Layout specifies how rows are arranged in a file.
type Layout uint8

const (
	// Auto detects the layout from the start of each file. Reading fails if the content could be either a single row or
	// an array of rows.
	Auto Layout = iota
	// Lines is one row per line. Blank lines are skipped.
	Lines
	// Array is an array of rows, on any number of lines. Further arrays may follow.
	Array
	// Sequence is concatenated rows, which may span lines and need no separator.
	Sequence
)

func (l Layout) String() string {
	if l > Sequence {
		return fmt.Sprintf("Layout(%d)", uint8(l))
	}
	return [...]string{"auto", "lines", "array", "sequence"}[l]
}

// Options configure how rows of type T are read. The zero value is valid.
type Options[T any] struct {
	// Layout is the arrangement of rows in the files.
	Layout Layout
	// RefuseUnknown makes a row bad if it has a field that its struct lacks, at any depth. Otherwise such fields are skipped.
	RefuseUnknown bool
	// RefuseMissing makes a row bad if it lacks a field of its struct, at any depth, or has null for a field that cannot
	// be nil. Otherwise such fields are zero, unless the row has a key that is evidently a misspelling of the field.
	// Pointer fields and fields tagged omitempty or omitzero are optional and may always be missing.
	RefuseMissing bool
	// TimeField is the JSON name of the event time field of T; "meta.at" denotes a nested field. The field must be a
	// [time.Time], a [model.Timestamp], a timestamp string, or a number with a TimeUnit. A row without it is bad,
	// unless the field is optional, in which case the row has no event time (see [Source]). An optional number that is 0
	// also means no event time.
	TimeField string
	// TimeUnit is the unit of a numeric TimeField, measured from the Unix epoch: time.Second, Millisecond,
	// Microsecond or Nanosecond. A time outside the years 1 to 9999 makes the row bad.
	//
	// A time in January 1970 that would be recent in a larger unit makes the row bad too. If such times are right, set
	// EventTime instead.
	TimeUnit time.Duration
	// TimeLayout is the layout of the TimeField and of all [time.Time] and [model.Timestamp] fields: a layout of
	// [time.Parse], or "unix", "unixms", "unixus" or "unixns" for numbers. A struct tag such as `layout:"02.01.2006"`
	// overrides it for one field. Without a layout, ISO 8601 and the other common spellings that
	// docs/connectors/json-and-logs.md lists are accepted. RFC 3339 is always accepted.
	TimeLayout string
	// Zone is the time zone of timestamps that do not specify one; nil means UTC. It also resolves abbreviations such as
	// CST. At a daylight saving change, a local time that does not exist makes the row bad, and a local time that occurs
	// twice is read as its first occurrence.
	Zone *time.Location
	// EventTime is an alternative to TimeField. It returns the event time of a row, or [model.NoTimestamp] or the
	// zero [time.Time] if there is none.
	EventTime func(T) model.Timestamp
	// OutOfOrderness is the maximum lag of a row behind the latest event time in its split; see
	// [source.BoundedOutOfOrderness]. Bad rows are ignored. If it is 0 and Follow is not set, rows may be in any
	// order, and windows fire at the end of the input.
	OutOfOrderness time.Duration
	// Encoding is the character encoding. With Auto, invalid UTF-8 makes a row bad, unless the file starts with a
	// UTF-16 byte order mark.
	Encoding charset.Encoding
	// Compression is the compression format. Auto detects it from each file's first bytes, and fails if they
	// contradict the file name.
	Compression compression.Format
	// AllowNoFiles makes a pattern that matches no file an empty input. Otherwise it is an error.
	AllowNoFiles bool
	// MaxRecordBytes is the maximum row size, which bounds a reader's memory. A longer row is a bad row in the Lines
	// layout, and a file-level error otherwise. 0 means 16 MiB.
	MaxRecordBytes int
	// MaxDecodedBytes limits the estimated memory of the slices, maps and interface values of one row, which can
	// be many times the size of its JSON. A larger row is bad, and is not decoded. 0 means 64 MiB, or four times
	// MaxRecordBytes if that is more. Strings are not counted. Nesting is limited to 10,000 levels.
	MaxDecodedBytes int
	// MinSplitBytes is the minimum size of a split. 0 means 1 MiB.
	MinSplitBytes int64
	// Follow, if not nil, makes the source unbounded: it keeps reading new and growing files. See docs/connectors/files.md for
	// rotation, corrupt files and the watermark.
	Follow *files.Follow
}

// WriteOptions configure the output files. The zero value is valid.
type WriteOptions struct {
	// Array writes each file as one JSON array instead of one row per line.
	Array bool
	// ChangeColumn, if not empty, names a field that holds "insert" or "delete", with the row in a sibling field
	// "row". It lets the sink accept retractions; see [Sink].
	ChangeColumn string
	// ReplaceInvalidUTF8 writes U+FFFD for invalid UTF-8, which JSON cannot represent. By default it is an error.
	ReplaceInvalidUTF8 bool
	// Suffix is appended to file names, for example ".jsonl". The default is none.
	Suffix string
	// Shards is the number of files written in parallel. With 1, the file name is the path plus Suffix; with 0, the
	// runner chooses.
	Shards int
	// Compression is the compression format; Auto infers it from the file name.
	Compression compression.Format
	// Overwrite replaces an earlier job's output at the first commit. By default, existing output is an error.
	Overwrite bool
	// MaxFileBytes rolls to a new file at about this uncompressed size. Subsequent files get an additional number:
	// -part-00000_00001. 0 means no limit.
	MaxFileBytes int64
	// MaxOpenFiles limits the open files per [WriteBy] writer; 0 means 32. Rows for further keys spill to one
	// temporary file until the checkpoint, so the limit does not affect the output.
	MaxOpenFiles int
}
