package csvio

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/wording"
)

// A dialect holds the options that define the CSV grammar.
type dialect struct {
	language          wording.Language
	comma             byte
	quote             byte
	noQuotes          bool // quotes are ordinary text
	declaresQuoting   bool // Quote or NoQuotes is set
	escape            byte // 0 if unset
	comment           byte // 0 if unset
	inlineComments    bool // a comment may begin anywhere
	singleLineRecords bool
	columns           []string // nil if the names come from a header
	maxRecordBytes    int
	maxColumns        int
	skipLines         int      // leading lines to skip
	nullMarkers       []string // null markers
	lazyQuotes        bool     // misplaced quotes are accepted
	trimsWhitespace   bool     // whitespace around fields is trimmed
	// allowShortRows and allowLongRows allow records with fewer or more fields than there are columns.
	allowShortRows, allowLongRows bool
	keepEmptyRows                 bool // a line of commas is a row
	numberFormat                  numberFormat
	skipTotals, keepTotals        bool
	// detectsSpacing is set if each file decides whether it is trimmed; see spacing.go.
	detectsSpacing bool
	// isHeader, if set, recognizes the header of the file with the given path below a title; see title.go.
	isHeader func(names []string, path string) bool
	timeDefaults
	textOptions filesource.Text
	// allowEmptyInput allows an input in which no file has a header.
	allowEmptyInput bool
}

const defaultMaxColumns = 100_000

func dialectOf(o Options[any], language wording.Language) (dialect, error) {
	comma, err := separatorByte(o.Comma, language)
	d := dialect{
		language: language, declaresQuoting: o.Quote != 0 || o.NoQuotes,
		comma: comma, quote: byte(cmp.Or(o.Quote, '"')), noQuotes: o.NoQuotes, escape: byte(o.Escape),
		comment: byte(o.Comment), inlineComments: o.InlineComments, singleLineRecords: o.SingleLineRecords, columns: o.Columns,
		maxRecordBytes: cmp.Or(o.MaxRecordBytes, filesource.DefaultMaxLineBytes), allowEmptyInput: o.AllowNoFiles,
		maxColumns: cmp.Or(o.MaxColumns, max(defaultMaxColumns, len(o.Columns))),
		skipLines:  o.SkipLines, nullMarkers: o.Null, lazyQuotes: o.LazyQuotes, trimsWhitespace: o.TrimSpace,
		allowShortRows: o.AllowShortRows, allowLongRows: o.AllowLongRows, keepEmptyRows: o.KeepEmptyRows,
		numberFormat: numberFormat{o.Decimal, o.Thousands}, timeDefaults: timeDefaults{zone: o.Zone, yearReferenceDate: o.LastDay},
		skipTotals: o.SkipTotals, keepTotals: o.KeepTotals, detectsSpacing: !o.TrimSpace && !o.KeepSpace && comma != ' ',
		textOptions: filesource.Text{Encoding: o.Encoding, LineEnd: o.LineEnd, CheckUTF8: true, Language: language},
	}
	d.textOptions.Sniff = func(head []byte) (bool, error) { return d.inspectFileStart(head) }
	errs := []error{err, d.numberFormat.validate()}
	rejectIf := func(is bool, format string, args ...any) {
		if is {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	rejectIf(o.Comment != 0 && (!isValidSeparator(o.Comment) || o.Comment == rune(comma)),
		"Comment is %q; it must be an ASCII character other than a letter, digit, quote or %s", o.Comment, language.Pick("Comma", "delimiter"))
	free := func(c rune) bool {
		return isValidSeparator(c) && c != ' ' && c != '\t' && c != rune(comma) && c != o.Comment
	}
	rejectIf(o.Quote != 0 && o.Quote != '"' && !free(o.Quote),
		"Quote is %q; it must be an ASCII character other than a letter, digit, whitespace, numeric sign or point, %s", o.Quote, language.Pick("Comma or Comment", "delimiter or comment"))
	rejectIf(o.Escape != 0 && (!free(o.Escape) || o.Escape == rune(d.quote)),
		"Escape is %q; it must be an ASCII character other than a letter, digit, whitespace, quote, %s (doubled quotes need no Escape)", o.Escape, language.Pick("Comma or Comment", "delimiter or comment"))
	rejectIf(o.NoQuotes && (o.Quote != 0 || o.LazyQuotes), "%s; set only one", language.Pick("NoQuotes cannot be combined with Quote or LazyQuotes", "an empty quote cannot be combined with lazy_quotes"))
	rejectIf(o.TrimSpace && o.KeepSpace, "TrimSpace and KeepSpace are both set; set only one")
	rejectIf(o.SkipTotals && o.KeepTotals, "SkipTotals and KeepTotals are both set; set only one")
	rejectIf(o.InlineComments && o.Comment == 0, "InlineComments is set and Comment is not; set Comment, too")
	rejectIf(o.EventTime == nil && o.OutOfOrderness != 0, "OutOfOrderness is set and EventTime is not; set EventTime, too")
	rejectIf(o.MaxColumns < 0, "MaxColumns is %d; it must be positive, or 0 for the default", o.MaxColumns)
	rejectIf(o.SkipLines < 0, "%s is %d; it must not be negative", language.Pick("SkipLines", "skip_lines"), o.SkipLines)
	for _, word := range o.Null {
		rejectIf(strings.ContainsAny(word, "\r\n"+string(rune(comma))) || !d.noQuotes && strings.IndexByte(word, d.quote) >= 0 ||
			word == "" || o.TrimSpace && len(d.trimSpace([]byte(word))) < len(word),
			"%s contains %q, which can never match a cell; correct or remove it (empty cells need no entry)", language.Pick("Null", "null_values"), word)
	}
	return d, errors.Join(errs...)
}

// String lists the settings that affect which rows a file yields. Package filesource adds the encoding and line ending
// settings. It omits the settings for totals and KeepSpace, so that a stored job can add them and resume.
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
	add(d.skipLines != 0, "%d lines skipped", d.skipLines)
	add(len(d.nullMarkers) > 0, "null %q", d.nullMarkers)
	add(d.lazyQuotes, "lazy quotes")
	add(d.trimsWhitespace, "trimmed")
	add(d.zone != nil, "times in %v", d.zone)
	add(d.singleLineRecords, "single-line records")
	add(d.quote != '"', "quote %q", d.quote)
	add(d.noQuotes, "no quotes")
	add(d.escape != 0, "escape %q", d.escape)
	add(d.inlineComments, "inline comments")
	add(d.allowShortRows, "short rows")
	add(d.allowLongRows, "long rows")
	add(d.keepEmptyRows, "empty rows")
	add(d.numberFormat.decimal != 0, "decimal %q", d.numberFormat.decimal)
	add(d.numberFormat.thousands != 0, "thousands %q", d.numberFormat.thousands)
	add(!d.yearReferenceDate.IsZero(), "last day %s", d.yearReferenceDate.Format(time.DateOnly))
	return text
}

// trimSpace returns field without leading and trailing whitespace.
func (d *dialect) trimSpace(field []byte) []byte {
	for len(field) > 0 && d.isSpace(field[0]) {
		field = field[1:]
	}
	for len(field) > 0 && d.isSpace(field[len(field)-1]) {
		field = field[:len(field)-1]
	}
	return field
}

func (d *dialect) isSpace(c byte) bool { return (c == ' ' || c == '\t') && c != d.comma }

// hasOnlySeparators reports whether line has only commas, like an empty spreadsheet row.
func (d *dialect) hasOnlySeparators(line []byte) bool {
	for _, c := range line {
		if c != d.comma && !((d.trimsWhitespace || d.detectsSpacing) && d.isSpace(c)) {
			return false
		}
	}
	return true
}

func separatorByte(comma rune, language wording.Language) (byte, error) {
	if comma == 0 {
		return ',', nil
	}
	if !isValidSeparator(comma) {
		return 0, fmt.Errorf("%s is %q; it must be an ASCII character other than a letter, digit, quote, or numeric sign or point", language.Pick("Comma", "delimiter"), comma)
	}
	return byte(comma), nil
}

// isValidSeparator reports whether c may be a separator: ASCII, but no letter, digit, quote, sign, point or line ending.
func isValidSeparator(c rune) bool {
	return c > 0 && c <= '~' && !strings.ContainsRune("\"+-.\r\n", c) && !isDigit(byte(c)) && !isLetter(byte(c))
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
