package csvio

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// Options say how files of rows T are read. The zero Options suit files with a
// header and commas.
type Options[T any] struct {
	// Columns are the names of the columns in files that have no header.
	Columns []string
	// Comma separates fields; 0 means ','. It must be ASCII.
	Comma rune
	// Comment, if not 0, begins lines that are skipped. It must be ASCII.
	Comment rune
	// SkipLines is how many lines are skipped at the beginning of each file, before the header
	// if there is one. Empty lines count, and quotes mean nothing.
	SkipLines int
	// Null has words that stand for an empty cell, such as "NULL", "NA" and `\N`. In quotes
	// they are text. In a header they are names.
	Null []string
	// LazyQuotes accepts a misplaced quote as part of its field: one in a field that does not
	// begin with a quote, and one in a quoted field without a comma or a line end behind it.
	// Otherwise the row is bad.
	LazyQuotes bool
	// TrimSpace drops blanks and tabs, unless they are the Comma, at both ends of a field
	// without quotes, and around the quotes of one with. It also skips lines that have nothing
	// else.
	TrimSpace bool
	// SingleLineRecords says that no field has a line end. Then big files are cut, and several
	// readers read them at the same time. Otherwise each file is one piece, since a line end
	// in the middle of a file could be one in quotes. With this option, a record with a line
	// end in a field is a bad row.
	SingleLineRecords bool
	// Zone is where times without a zone in their layout are from, such as what
	// time.LoadLocation("Europe/Berlin") returns; nil is UTC.
	//
	// A time that clocks skip there, when they are set forward, makes a bad row. Of a time that they
	// show twice, when they are set back, the first one counts. So rows of the second hour seem to be
	// an hour old. If they must not be late, set OutOfOrderness to an hour.
	Zone *time.Location
	// EventTime returns the event time of a row; without it, rows have none. A row also has
	// none if EventTime returns [model.NoTimestamp], or the time of a zero [time.Time], which
	// an empty optional column leaves. Such a row is not late, see [Source].
	EventTime func(T) model.Timestamp
	// OutOfOrderness is how far behind the latest event time of its split a row may be; see
	// [source.BoundedOutOfOrderness]. Bad rows do not count.
	OutOfOrderness time.Duration
	// Compression is how the files are compressed. Auto goes by the first bytes of each file,
	// and fails if they contradict its name.
	Compression compression.Format
	// AllowNoFiles makes a pattern that matches no file, or only files without a
	// header, an empty input. Otherwise it is an error.
	AllowNoFiles bool
	// MaxRecordBytes is the longest record that is accepted; a longer one is a bad
	// row. It bounds the memory of a reader. 0 means 16 MiB.
	MaxRecordBytes int
	// MinSplitBytes is the least size of a piece of a file that gets a reader of its own. 0
	// means 1 MiB.
	MinSplitBytes int64
	// Follow, if not nil, goes on reading files that come or grow, and the source has no end. See
	// docs/files.md for rotation, damaged files and the watermark.
	Follow *files.Follow
}

// WriteOptions say what files are written. The zero WriteOptions suit most.
type WriteOptions struct {
	// Comma separates fields; 0 means ','. It must be ASCII.
	Comma rune
	// NoHeader leaves out the line with the names of the columns.
	NoHeader bool
	// ChangeColumn is the name of a first column that says what happened to the row: "insert" or
	// "delete". With it, results may correct themselves; see [Sink]. "" is no such column.
	ChangeColumn string
	// Zone is where times are converted to if their layout has no zone; nil is UTC. When clocks are
	// set back there, they show an hour twice, which the file cannot tell apart. If that matters, put
	// the offset into the layout (-07:00).
	Zone *time.Location
	// Suffix ends the names of the files, such as ".csv". There is none by default.
	Suffix string
	// Shards is the number of files that are written at the same time. With 1 the name
	// of the file is the path and Suffix; with 0 the runner chooses how many.
	Shards int
	// Compression is how the files are compressed; Auto goes by their names.
	Compression compression.Format
	// Overwrite replaces the output of an earlier run when the new run first commits.
	// Otherwise it is an error if there is output already.
	Overwrite bool
}

// untyped returns the options for rows of any type. So Go compiles what looks at them once, and
// not for each type.
func (o Options[T]) untyped() Options[any] {
	u := Options[any]{
		Columns: o.Columns, Comma: o.Comma, Comment: o.Comment, SkipLines: o.SkipLines, Null: o.Null,
		LazyQuotes: o.LazyQuotes, TrimSpace: o.TrimSpace, SingleLineRecords: o.SingleLineRecords, Zone: o.Zone,
		OutOfOrderness: o.OutOfOrderness, Compression: o.Compression, AllowNoFiles: o.AllowNoFiles,
		MaxRecordBytes: o.MaxRecordBytes, MinSplitBytes: o.MinSplitBytes, Follow: o.Follow,
	}
	if o.EventTime != nil {
		u.EventTime = func(any) model.Timestamp { return model.MinTimestamp } // only whether it is set matters
	}
	return u
}

func filesOf(o Options[any]) filesource.Options {
	return filesource.Options{
		Compression: o.Compression, AllowNoFiles: o.AllowNoFiles,
		MaxLineBytes: o.MaxRecordBytes, MinSplitBytes: o.MinSplitBytes,
		Whole: !o.SingleLineRecords, Follow: o.Follow,
	}
}

// A dialect is the part of the options that is grammar.
type dialect struct {
	comma   byte
	comment byte // 0 is none
	oneLine bool
	columns []string // nil if they are in a header
	limit   int
	skip    int            // lines before all
	nulls   []string       // words for an empty cell
	lazy    bool           // quotes may be anywhere
	zone    *time.Location // of times without one; nil is UTC
	trim    bool           // blanks around fields are dropped
	// allowEmpty says that there may be no file with a header.
	allowEmpty bool
}

func dialectOf(o Options[any]) (dialect, error) {
	comma, err := commaOf(o.Comma)
	d := dialect{
		comma: comma, comment: byte(o.Comment), oneLine: o.SingleLineRecords, columns: o.Columns,
		limit: o.MaxRecordBytes, allowEmpty: o.AllowNoFiles,
		skip: o.SkipLines, nulls: o.Null, lazy: o.LazyQuotes, trim: o.TrimSpace, zone: o.Zone,
	}
	if d.limit == 0 {
		d.limit = filesource.DefaultMaxLineBytes
	}
	errs := []error{err}
	if o.Comment != 0 && (!separates(o.Comment) || o.Comment == rune(comma)) {
		errs = append(errs, fmt.Errorf("Comment is %q; it must be an ASCII character that is no letter, digit or quote, and not the comma", o.Comment))
	}
	if o.EventTime == nil && o.OutOfOrderness != 0 {
		errs = append(errs, errors.New("OutOfOrderness is set and EventTime is not; set EventTime, too"))
	}
	if o.SkipLines < 0 {
		errs = append(errs, fmt.Errorf("SkipLines is %d; it must not be negative", o.SkipLines))
	}
	for _, word := range o.Null {
		if strings.ContainsAny(word, "\"\r\n"+string(rune(comma))) || word == "" || o.TrimSpace && len(d.trimmed([]byte(word))) < len(word) {
			errs = append(errs, fmt.Errorf("Null has the word %q, which no cell can be; correct it, or take it out (an empty cell needs no word)", word))
		}
	}
	return d, errors.Join(errs...)
}

// String lists the settings that change which rows a file has.
func (d dialect) String() string {
	text := "csv"
	add := func(is bool, format string, args ...any) {
		if is {
			text += ", " + fmt.Sprintf(format, args...)
		}
	}
	add(d.comma != ',', "comma %q", d.comma)
	add(d.comment != 0, "comment %q", d.comment)
	add(d.columns != nil, "columns %q", d.columns)
	add(d.skip != 0, "%d lines skipped", d.skip)
	add(len(d.nulls) > 0, "null %q", d.nulls)
	add(d.lazy, "lazy quotes")
	add(d.trim, "trimmed")
	add(d.zone != nil, "times in %v", d.zone)
	add(d.oneLine, "single-line records")
	return text
}

// trimmed returns field without the blanks around it.
func (d dialect) trimmed(field []byte) []byte {
	for len(field) > 0 && d.blank(field[0]) {
		field = field[1:]
	}
	for len(field) > 0 && d.blank(field[len(field)-1]) {
		field = field[:len(field)-1]
	}
	return field
}

func (d dialect) blank(c byte) bool { return (c == ' ' || c == '\t') && c != d.comma }

func commaOf(comma rune) (byte, error) {
	if comma == 0 {
		return ',', nil
	}
	if !separates(comma) {
		return 0, fmt.Errorf("Comma is %q; it must be an ASCII character that is no letter, digit or quote, and not part of a number", comma)
	}
	return byte(comma), nil
}

// separates reports whether cells without quotes never contain c.
func separates(c rune) bool {
	return c == '\t' || c >= ' ' && c <= '~' && !strings.ContainsRune(`"+-.`, c) &&
		(c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z')
}
