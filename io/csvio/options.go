package csvio

import (
	"reflect"
	"time"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// Options configure how rows of type T are read. The zero value reads comma-separated files with a header.
type Options[T any] struct {
	// Columns are the names of the columns in files that have no header.
	Columns []string
	// Comma separates fields; 0 means ','. It must be ASCII.
	Comma rune
	// Comment, if not 0, begins lines that are skipped. It must be ASCII.
	Comment rune
	// InlineComments lets the Comment character start a comment anywhere outside quotes. The comment extends to the end
	// of the line, and whitespace before it is dropped.
	InlineComments bool
	// SkipLines is the number of lines to skip at the start of each file, before any header. Empty lines count, and
	// quotes are ignored. If it is 0, a title above the header is skipped; see Records in the package documentation.
	SkipLines int
	// Null lists markers for an empty cell, such as "NULL", "NA" and `\N`. They are not recognized in quotes or in
	// the header.
	Null []string
	// LazyQuotes treats a misplaced quote as ordinary text. A quote is misplaced if it is in an unquoted field, or if it
	// is inside a quoted field and no comma or line ending follows it. By default, a misplaced quote makes the row bad.
	LazyQuotes bool
	// Quote is the quote character; 0 means '"'. It must be ASCII.
	Quote rune
	// NoQuotes treats quotes as ordinary text, as in many tab-separated files.
	NoQuotes bool
	// Escape, if not 0, is the escape character, usually a backslash. It turns a following quote, line ending, or Comma,
	// Comment or Escape character into ordinary text. Before any other character, the escape character is itself ordinary
	// text.
	Escape rune
	// AllowShortRows accepts records with fewer cells than there are columns. The missing cells are treated as empty, so
	// the corresponding struct fields must be text, pointers or optional.
	AllowShortRows bool
	// AllowLongRows accepts records with more fields than there are columns and drops the extra fields. An unquoted
	// comma then silently shifts the cells that follow it.
	AllowLongRows bool
	// KeepEmptyRows reads a line of only commas as a row. By default such lines are skipped, because spreadsheets
	// write them for unused rows; see Records in the package documentation.
	KeepEmptyRows bool
	// SkipTotals drops a last line that has a label such as Total and a number, and KeepTotals reads it as a row. By
	// default it is a bad row, because a sum would count the other rows twice.
	SkipTotals, KeepTotals bool
	// Decimal is the decimal separator: '.' or ','. 0 means '.', but a number such as 1.200 then fails the job if the
	// file suggests that its period separates thousands.
	Decimal rune
	// Thousands, if not 0, is the optional separator between digit groups: a comma, period, space, apostrophe or
	// underscore. Groups of the wrong size make the row bad.
	Thousands rune
	// Encoding is the character encoding. With Auto, invalid UTF-8 makes a row bad, unless the file starts with a
	// UTF-16 byte order mark.
	Encoding charset.Encoding
	// LineEnd is the line ending. AutoEnd accepts a bare "\r" if one ends the header, or if no line near the start
	// of the file ends in "\n".
	LineEnd charset.LineEnd
	// TrimSpace trims spaces and tabs around unquoted fields and outside the quotes of quoted fields. It also skips
	// whitespace-only lines. If Comma is a space or a tab, that character is not trimmed.
	//
	// By default, a file is trimmed if a space follows each separator of its header, or of its first rows.
	TrimSpace bool
	// KeepSpace turns off that default.
	KeepSpace bool
	// SingleLineRecords declares that no field contains a line ending, which allows large files to be split among
	// tasks. A record that violates this is a bad row. By default each file is one split, because a line
	// ending at an arbitrary offset could be inside quotes.
	SingleLineRecords bool
	// Zone is the time zone for layouts without one, for example time.LoadLocation("Europe/Berlin"); nil means UTC.
	//
	// A time skipped by a daylight saving transition makes the row bad. A repeated time resolves to its first
	// occurrence, so rows from the second occurrence appear an hour old. To keep them from being late, set
	// OutOfOrderness to an hour.
	Zone *time.Location
	// LastDay supplies the year for time layouts that have no year: each date is placed in the twelve months ending on
	// LastDay. If LastDay is unset, such dates fall in year 0. An event time in year 0 is an error, unless Follow is set.
	LastDay time.Time
	// EventTime returns the event time of a row. A row has no event time if EventTime is nil or returns
	// [model.NoTimestamp] or the zero [time.Time], as left by an empty optional column. Such a row is never late;
	// see [Source].
	EventTime func(T) model.Timestamp
	// OutOfOrderness is the maximum lag of a row behind the latest event time in its split; see
	// [source.BoundedOutOfOrderness]. Bad rows are ignored. If it is 0 and Follow is not set, rows may be in any
	// order, and windows fire at the end of the input.
	OutOfOrderness time.Duration
	// Compression is the compression format. Auto detects it from each file's first bytes, and fails if they
	// contradict the file name.
	Compression compression.Format
	// AllowNoFiles makes a pattern that matches no file, or only files without a
	// header, an empty input. Otherwise it is an error.
	AllowNoFiles bool
	// MaxRecordBytes is the maximum record size, which bounds a reader's memory. A longer record is a bad row. 0
	// means 16 MiB.
	MaxRecordBytes int
	// MaxColumns is the largest number of fields in a header or a record; a wider record is a bad row.
	// It bounds the memory of a reader. 0 means 100,000.
	MaxColumns int
	// MinSplitBytes is the minimum size of a split. 0 means 1 MiB.
	MinSplitBytes int64
	// Follow, if not nil, makes the source unbounded: it keeps reading new and growing files. See docs/connectors/files.md for
	// rotation, corrupt files and the watermark.
	Follow *files.Follow
}

// WriteOptions configure the output files. The zero value is valid.
type WriteOptions struct {
	// Comma separates fields; 0 means ','. It must be ASCII.
	Comma rune
	// NoHeader omits the header line.
	NoHeader bool
	// ChangeColumn, if not empty, names an extra first column that holds "insert" or "delete". It lets the sink
	// accept retractions; see [Sink].
	ChangeColumn string
	// Zone is the time zone in which times are written if their layout has none; nil means UTC. Times in the hour
	// repeated by a daylight saving transition are ambiguous; to avoid that, include the offset in the layout
	// (-07:00).
	Zone *time.Location
	// Spreadsheet prevents formula injection in files opened in a spreadsheet. Text that starts with = + - @ or an
	// apostrophe is prefixed with an apostrophe, which other programs will read as part of the text. Each file
	// starts with a byte order mark so that Excel detects UTF-8.
	Spreadsheet bool
	// Suffix is appended to file names, for example ".csv". The default is none.
	Suffix string
	// Shards is the number of files written in parallel. With 1, the file name is the path plus Suffix; with 0, the
	// runner chooses.
	Shards int
	// Compression is the compression format; Auto infers it from the file name.
	Compression compression.Format
	// Overwrite replaces an earlier job's output at the first commit. By default, existing output is an error.
	Overwrite bool
	// MaxFileBytes rolls to a new file once the uncompressed size reaches this limit. Subsequent files get an
	// additional number: -part-00000_00001. 0 means no limit.
	MaxFileBytes int64
	// MaxOpenFiles limits the open files per [WriteBy] writer; 0 means 32. Once the limit is reached, rows for keys
	// without an open file spill to one temporary file until the next checkpoint, so the limit does not affect the
	// output.
	MaxOpenFiles int
}

// readPlanOf returns the read plan for the options. It converts them to a non-generic form, so that the planning code
// is not compiled again for each row type.
func readPlanOf[T any](pattern string, o *Options[T]) *readPlan {
	return newReadPlan(reflect.TypeFor[T](), pattern, untypedOptions(o))
}

func untypedOptions[T any](o *Options[T]) Options[any] {
	u := Options[any]{
		Columns: o.Columns, Comma: o.Comma, Comment: o.Comment, SkipLines: o.SkipLines, Null: o.Null,
		LazyQuotes: o.LazyQuotes, TrimSpace: o.TrimSpace, SingleLineRecords: o.SingleLineRecords, Zone: o.Zone,
		OutOfOrderness: o.OutOfOrderness, Compression: o.Compression, AllowNoFiles: o.AllowNoFiles,
		MaxRecordBytes: o.MaxRecordBytes, MaxColumns: o.MaxColumns, MinSplitBytes: o.MinSplitBytes, Follow: o.Follow,
		InlineComments: o.InlineComments, Quote: o.Quote, NoQuotes: o.NoQuotes, Escape: o.Escape,
		AllowShortRows: o.AllowShortRows, AllowLongRows: o.AllowLongRows, KeepEmptyRows: o.KeepEmptyRows,
		Decimal: o.Decimal, Thousands: o.Thousands, Encoding: o.Encoding, LineEnd: o.LineEnd, LastDay: o.LastDay,
		KeepSpace: o.KeepSpace, SkipTotals: o.SkipTotals, KeepTotals: o.KeepTotals,
	}
	if o.EventTime != nil {
		u.EventTime = placeholderEventTime
	}
	return u
}

// placeholderEventTime replaces an EventTime function when only its presence matters.
func placeholderEventTime(any) model.Timestamp { return model.MinTimestamp }

func fileSourceOptions(o Options[any], text filesource.Text) filesource.Options {
	return filesource.Options{
		Compression: o.Compression, AllowNoFiles: o.AllowNoFiles,
		MaxLineBytes: o.MaxRecordBytes, MinSplitBytes: o.MinSplitBytes,
		Unsplittable: !o.SingleLineRecords, Text: text, Follow: o.Follow,
	}
}
