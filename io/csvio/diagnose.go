package csvio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
)

// inspectFileStart is the Sniff function of [filesource.Text] for CSV. It rejects files that are clearly not CSV and
// detects CR line endings.
func (d dialect) inspectFileStart(head []byte) (cr bool, err error) {
	switch text := string(head[:min(len(head), 8)]); {
	case strings.HasPrefix(text, "PAR1\x15"):
		return false, errors.New("is a Parquet file, not CSV; read it as Parquet, or export it as CSV")
	case text == "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1":
		return false, errors.New("is an Excel or other Office file (.xls), not CSV; save the sheet as CSV")
	}
	return d.usesCRLineEnds(head), nil
}

// usesCRLineEnds reports whether the file that starts with head uses a bare "\r" as its line ending. That is the case
// if the header line ends in a bare "\r", or if no line ends in "\n". Line endings within quotes are ignored.
func (d dialect) usesCRLineEnds(head []byte) bool {
	if i := bytes.IndexByte(head, '\r'); bytes.IndexByte(head, '\n') < 0 { // quotes may be unbalanced, for example in a comment
		return i >= 0 && i+1 < len(head)
	}
	lines, quoted := 0, false
	for i := 0; i < len(head); i++ {
		switch c := head[i]; {
		case c == d.quote && !d.noQuotes && lines >= d.skipLines:
			quoted = !quoted
		case quoted:
		case c == '\n':
			return false
		case c != '\r' || i+1 == len(head) || head[i+1] == '\n':
		case d.columns == nil && lines >= d.skipLines, bytes.HasPrefix(head[i:], []byte("\r\r\n")): // Python on Windows writes "\r\r\n"
			return true
		default:
			lines++
		}
	}
	return lines > 0
}

// separators lists the common field separators.
const separators = ",;\t|\x01\x1e\x1f:~^ "

// explainHeaderMismatch refines err, a mismatch between the header of file f and schema s. It searches the first lines for
// the cause and names the option that fixes it.
func (d dialect) explainHeaderMismatch(ctx context.Context, s *schema, f filesource.File, err error) error {
	lines := d.firstLines(ctx, f)
	if len(lines) == 0 {
		return err
	}
	if formatName := detectNonCSVFormat([]byte(lines[0])); formatName != "" {
		return fmt.Errorf("%s looks like %s, not CSV: it begins with %s; read it in its own format, or export it as CSV", f.Path, formatName, quoteCell([]byte(lines[0])))
	}
	header := d.skipLines
	for header < len(lines) && (d.hasOnlySeparators([]byte(lines[header])) || d.comment != 0 && lines[header][0] == d.comment) {
		header++
	}
	g := d.guessDialect(s, lines, header)
	var causes, options []string
	if g.line != header {
		cause := fmt.Sprintf("the header is on line %d", g.line+1)
		if strings.HasPrefix(strings.ToLower(strings.Trim(lines[0], `"`)), "sep=") {
			cause += fmt.Sprintf(", below Excel's %q", lines[0])
		}
		causes, options = append(causes, cause), append(options, fmt.Sprintf("SkipLines to %d", g.line))
	}
	if g.comma != d.comma {
		causes, options = append(causes, fmt.Sprintf("fields are separated by %q", g.comma)), append(options, fmt.Sprintf("Comma to %q", g.comma))
	}
	if g.usesSingleQuotes {
		causes, options = append(causes, "fields are quoted with apostrophes"), append(options, `Quote to '\''`)
	}
	switch {
	case causes != nil:
		return fmt.Errorf("%s: %s; set %s", f.Path, strings.Join(causes, ", and "), strings.Join(options, " and "))
	case header < len(lines) && !utf8.ValidString(lines[header]) && d.textOptions.Encoding != charset.Bytes:
		return fmt.Errorf("%s: its header, %s, %s", f.Path, quoteCell([]byte(lines[header])), d.invalidHeaderMessage())
	case g.matchedFields == 0 && header < len(lines) && strings.ContainsAny(lines[header], "0123456789"):
		return fmt.Errorf("%w\nif the file has no header, name its columns in Options.Columns", err)
	}
	return err
}

// invalidHeaderMessage returns the end of the message about a header that is invalid in the configured encoding.
func (d *dialect) invalidHeaderMessage() string {
	name := "UTF-8"
	if d.textOptions.Encoding != charset.Auto {
		name = d.textOptions.Encoding.String()
	}
	return "is not " + name + "; " + filesource.EncodingRemedy(d.language) + d.rawBytesAdvice()
}

// rawBytesAdvice continues [filesource.EncodingRemedy].
func (d *dialect) rawBytesAdvice() string {
	return ", or to " + d.language.Pick("charset.Bytes", "'bytes'") + " to keep the raw bytes"
}

// A dialectGuess is a candidate header line and dialect, with the number of fields it matches.
type dialectGuess struct {
	line             int // zero-based
	comma            byte
	usesSingleQuotes bool
	matchedFields    int
}

// guessDialect returns the header line and dialect that match the most fields of the schema. The configured dialect and
// header line win ties. A different line is chosen as the header only if it also matches at least half of the fields.
func (d dialect) guessDialect(s *schema, lines []string, header int) dialectGuess {
	best := dialectGuess{line: header, comma: d.comma}
	if header < len(lines) {
		best.matchedFields = best.countMatchingFields(s, lines[header], d.quote)
	}
	for i, line := range lines {
		if i < header && i >= d.skipLines { // lines before the header are comments or empty
			continue
		}
		for _, comma := range []byte(string(rune(d.comma)) + separators) {
			if comma == ' ' && comma != d.comma && len(s.fields) == 1 { // splitting on spaces could find the only field name in any sentence
				continue
			}
			for _, apostrophes := range []bool{false, true} {
				g := dialectGuess{line: i, comma: comma, usesSingleQuotes: apostrophes}
				g.matchedFields = g.countMatchingFields(s, line, d.quote)
				if g.matchedFields > best.matchedFields && (2*g.matchedFields >= len(s.fields) || i == header) {
					best = g
				}
			}
		}
	}
	return best
}

func (g dialectGuess) countMatchingFields(s *schema, line string, quote byte) (known int) {
	if g.usesSingleQuotes {
		quote = '\''
	}
	names := strings.Split(line, string(rune(g.comma)))
	for i, name := range names {
		names[i] = normalizeName(strings.Trim(name, " "+string(rune(quote))))
	}
	for _, f := range s.fields {
		if slices.Contains(names, normalizeName(f.name)) {
			known++
		}
	}
	return known
}

// firstLines returns prefixes of the first lines of f, stopping at the first error.
func (d dialect) firstLines(ctx context.Context, f filesource.File) (lines []string) {
	const maxLines, longest = 100, 16 << 10
	in, err := filesource.OpenFirstLines(ctx, f, d.textOptions, d.maxRecordBytes)
	if err != nil {
		return nil
	}
	defer in.Close()
	for len(lines) < maxLines {
		line, err := in.NextLine()
		if err != nil {
			break
		}
		lines = append(lines, truncate(line, longest))
	}
	return lines
}

// detectNonCSVFormat returns the name of the non-CSV format that line appears to start, or "".
func detectNonCSVFormat(line []byte) string {
	text := strings.ToLower(strings.ReplaceAll(truncate(line, 40), " ", ""))
	hasPrefix := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(text, p) })
	}
	switch {
	case text == "{", text == "[", hasPrefix(`{"`, `[{`, `[[`, `["`):
		return "JSON"
	case hasPrefix("<!doctypehtml", "<html", "<table"):
		return "HTML"
	case hasPrefix("<?xml"):
		return "XML"
	case hasPrefix("versionhttps://git-lfs"):
		return "a Git LFS pointer"
	}
	return ""
}

// separatorAdvice returns advice if another separator would give record the right number of fields, or "".
func (d *dialect) separatorAdvice(record []byte, width int) string {
	if bytes.HasPrefix(record, []byte("sep=")) {
		return "this is Excel's separator line; set " + d.language.Pick("SkipLines to 1, and Comma", "skip_lines to 1, and delimiter") + " to that separator"
	}
	for _, comma := range []byte(strings.TrimRight(separators, ":~^ ")) {
		if comma != d.comma && width > 1 && bytes.Count(record, []byte{comma}) == width-1 {
			return fmt.Sprintf("if the separator is %q, set %s to it", comma, d.language.Pick("Comma", "delimiter"))
		}
	}
	return ""
}

// timeLayouts lists common layouts. Fractional seconds are accepted implicitly.
var timeLayouts = []string{
	"2006-01-02 15:04:05", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02T15:04", "2006-01-02",
	"2006-01-02 15:04:05Z07", "2006-01-02T15:04:05Z07", "2006-01-02 15:04:05Z0700", "2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05 Z0700",
	"2006/1/2 15:04:05", "2006/1/2 15:04", "2006/1/2", "2.1.2006 15:04:05", "2.1.2006 15:04", "2.1.2006",
	"1/2/2006 15:04:05", "2/1/2006 15:04:05", "1/2/2006 15:04", "2/1/2006 15:04", "1/2/2006", "2/1/2006",
	"1/2/2006 3:04:05 PM", "2/1/2006 3:04:05 PM", "1/2/2006 3:04 PM", "2/1/2006 3:04 PM", "2/Jan/2006", "2-Jan-2006", "2 Jan 2006", "2 Jan 2006 15:04:05", "Jan 2, 2006",
}

// layoutAdviceFor suggests a common layout that parses cell, or returns "". If the order of day and month is
// ambiguous, it suggests both.
func layoutAdviceFor(cell []byte) string {
	var matches []string
	for _, layout := range timeLayouts {
		if _, err := time.ParseInLocation(layout, unsafeString(cell), time.UTC); err == nil {
			matches = append(matches, "layout="+layout)
		}
	}
	switch days, _, _ := bytes.Cut(cell, []byte{'.'}); {
	case len(matches) == 0 && len(days) == 5 && allDigits(days):
		return "; if it is a spreadsheet serial date, format the column as a date and save the file again"
	case len(matches) == 0:
		return ""
	case len(matches) == 2 && strings.HasPrefix(matches[0], "layout=1/2"):
		return "; " + matches[0] + " reads it with the month first, and " + matches[1] + " with the day first"
	}
	return "; " + matches[0] + " reads it"
}
