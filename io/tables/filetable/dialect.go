package filetable

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/filesource"
)

// This file guesses the dialect of a CSV file. A restart guesses again, and a stored job depends on the columns and the
// dialect that it started with. A rule may therefore change a guess only for files that no job could read correctly.

const (
	// dialectRows is the number of records from which the delimiter and the header are detected.
	dialectRows = 200
	// titleRows is the number of lines after the first among which a later header is sought.
	titleRows = 20
	// maxHeadCellBytes is the length from which a head abbreviates a text.
	maxHeadCellBytes = 256
	// maxHeadBytes ends a head early if its records have thousands of cells, but not before it has minHeadRows.
	maxHeadBytes = 16 << 20
	minHeadRows  = 3
)

// A head holds the first records of a file.
type head struct {
	first      []string
	rows       [][]string // the well-formed records after the first, with abbreviated cells
	secondLine int        // the line number of the first of the rows
	malformed  int
}

func (c *csvFormat) readHead(ctx context.Context, f filesource.File) (h head, err error) {
	size := 0
	h.first, h.malformed, err = c.scan(ctx, f, dialectRows, func(cells [][]byte, in *filesource.Input) bool {
		row := make([]string, len(cells))
		for i, cell := range cells {
			row[i] = abbreviate(value.View(cell))
			size += len(row[i]) + int(unsafe.Sizeof(row[i]))
		}
		h.rows = append(h.rows, row)
		if len(h.rows) == 1 {
			h.secondLine, _ = in.LineNumber() // reading reports the error
		}
		return size < maxHeadBytes || len(h.rows) < minHeadRows
	})
	return h, err
}

// abbreviate returns a copy of a cell, and shortens a long text. The rules of this file judge the result like the cell: it
// is text with the same start, it is an address if the cell is one, and a checksum tells it from other texts.
func abbreviate(cell string) string {
	if len(cell) < maxHeadCellBytes || kindForHeader(cell) != value.Text {
		return strings.Clone(cell)
	}
	addressMark := ""
	if isAddress(cell) {
		addressMark = "://"
	}
	return fmt.Sprintf("%s…%x%s", cell[:maxHeadCellBytes], crc32.ChecksumIEEE([]byte(cell)), addressMark)
}

// columns returns the kinds of the rows from the given index on.
func (h head) columns(from int) []guess {
	columns := make([]guess, len(h.first))
	for _, row := range h.rows[from:] {
		for i, cell := range row {
			columns[i].add(kindForHeader(cell))
		}
	}
	return columns
}

// isTable reports whether all records have the same number of cells, and more than one.
func (h head) isTable() bool { return len(h.first) > 1 && h.malformed == 0 && len(h.rows) > 0 }

func isTyped(g guess) bool { return g.kind != value.Text && g.kind != value.Unknown }

// detect sets the options that the table does not specify.
func (c *csvFormat) detect(ctx context.Context, f filesource.File, s *sample) error {
	if !c.table.Has("delimiter") {
		c.detectDelimiter(ctx, f, s)
	}
	if !c.table.Has("trim_space") {
		loose := *c
		loose.options.KeepSpace = true
		loose.options.LazyQuotes = !c.options.NoQuotes
		first, _, _ := loose.scan(ctx, f, 0, nil)
		c.options.TrimSpace = len(first) > 1 && !slices.ContainsFunc(first[1:], func(cell string) bool { return !strings.HasPrefix(cell, " ") })
	}
	h, err := c.readHead(ctx, f)
	if c.skipTitle(ctx, f, h) {
		// An earlier release has taken a padded title for the header, and the job's columns would change.
		if c.table.LacksStoredTypes && h.isTable() {
			return fmt.Errorf("%s has a title, which the stored job may have read as the header; to keep that, set skip_lines to 0, and to skip the title, use a new state directory", f.Path)
		}
		s.doubt = nil // it concerns the title
		h, err = c.readHead(ctx, f)
	}
	c.detected = h.first != nil
	if !c.detected {
		return err
	}
	hasTitle := c.names != nil
	if !c.table.Has("header") && !hasTitle {
		c.header = !looksLikeData(h.first, h.columns(0), c.options.Null) && !h.isLog()
	}
	if c.header && !c.table.Has("skip_lines") {
		if line := h.laterHeader(); line > 1 && !hasTitle {
			return doubtfulTitleError(f, line)
		}
		if !hasTitle && c.mayStartWithPhrase(ctx, f, h) {
			s.doubt = doubtfulTitleError(f, h.secondLine)
		}
		c.names = columnNames(h.first)
	}
	if !hasTitle && s.doubt == nil {
		s.doubt = c.headerDoubt(h, f)
	}
	for i := 0; i < len(h.first) && !c.header; i++ {
		c.options.Columns = append(c.options.Columns, fmt.Sprint("column", i))
	}
	return err
}

// detectDelimiter sets the delimiter that best divides the first records of a file.
func (c *csvFormat) detectDelimiter(ctx context.Context, f filesource.File, s *sample) {
	delimiters := []rune{c.options.Comma, '\t', ';', ',', '|'}
	heads := map[rune]head{}
	best := c.options.Comma
	bestRank := []int{0}
	for _, delimiter := range delimiters {
		if _, tried := heads[delimiter]; tried {
			continue
		}
		candidate := *c
		candidate.options.Comma = delimiter
		candidate.options.AllowShortRows = false
		candidate.options.AllowLongRows = false
		candidate.options.TrimSpace = true
		heads[delimiter], _ = candidate.readHead(ctx, f) // detect reports the error
		rank := heads[delimiter].rank(delimiter)
		if slices.Compare(rank, bestRank) > 0 {
			best = delimiter
			bestRank = rank
		}
	}
	if best == ';' && !c.table.Has("header") && c.semicolonsAreText(heads[';'], heads[',']) {
		best = ','
	}
	c.options.Comma = best

	// Text rarely has tabs. Another delimiter is confirmed by the types that it reveals.
	isRival := func(d rune) bool {
		return d != best && heads[d].isTable() && heads[d].textColumns() <= heads[best].textColumns()
	}
	if i := slices.IndexFunc(delimiters, isRival); i >= 0 && best != '\t' {
		s.doubt = fmt.Errorf("%s: both %q and %q divide each line; set delimiter to %[2]q, which seems likelier, or to %[3]q", f.Path, best, delimiters[i])
	}
}

// textColumns returns the number of columns whose rows are text.
func (h head) textColumns() (n int) {
	for _, g := range h.columns(0) {
		if g.kind == value.Text {
			n++
		}
	}
	return n
}

// rank returns the quality of a head that was read with the given delimiter. A greater rank is better.
func (h head) rank(delimiter rune) []int {
	switch width := len(h.first); {
	case h.isTable() && (delimiter == '\t' || delimiter == ';'): // the cells may have commas, as in 1,5
		return []int{4, width}
	case width > 1 && h.malformed <= len(h.rows):
		return []int{3, -h.malformed, width}
	case width > 1:
		return []int{2, width}
	case width == 1 && h.malformed > len(h.rows): // the first line may be a title, which is an error and not the only column
		return []int{1}
	}
	return nil
}

// semicolonsAreText reports whether commas divide the first line into typed data, as in 1,red;blue,2.5, whereas
// semicolons yield only text and would turn that data into names.
func (c *csvFormat) semicolonsAreText(semicolons, commas head) bool {
	if !commas.isTable() || slices.ContainsFunc(semicolons.columns(0), isTyped) {
		return false
	}
	return looksLikeData(commas.first, commas.columns(0), c.options.Null)
}

// kindForHeader is kindOfText, except that text such as 1/2/2020, 12:30 or 007 has a kind of its own, because it is
// unlikely to be a name.
func kindForHeader(cell string) value.Kind {
	k := kindOfText(cell)
	if k == value.Text && strings.ContainsAny(cell, "0123456789") && strings.Trim(cell, "0123456789/:.,+- ") == "" {
		return value.Interval // any kind that kindOfText does not return
	}
	return k
}

// looksLikeData reports whether the first record has the types of the following ones, which must not all be text.
func looksLikeData(first []string, columns []guess, nulls []string) (typed bool) {
	for i, cell := range first {
		k, rest := kindForHeader(cell), columns[i].kind
		if k == value.Unknown || rest == value.Text || slices.Contains(nulls, cell) {
			continue
		} else if columns[i].add(k); columns[i].kind == value.Text && rest != value.Unknown {
			return false
		}
		typed = typed || k != value.Text
	}
	return typed
}

// isLog reports whether the file is a single column whose lines, including the first, all start with a date, a time or
// an address, followed by text.
func (h head) isLog() bool {
	if len(h.first) != 1 || len(h.rows) == 0 {
		return false
	}
	start := func(line string) value.Kind {
		word, _, _ := strings.Cut(line, " ")
		return kindForHeader(strings.Trim(word, "[]"))
	}
	k := start(h.first[0])
	if !k.IsTime() && k != value.Interval || h.columns(0)[0].kind != value.Text {
		return false
	}
	return !slices.ContainsFunc(h.rows, func(row []string) bool { return row[0] != "" && start(row[0]) != k })
}

// headerDoubt returns an error if the role of the first line is uncertain.
func (c *csvFormat) headerDoubt(h head, f filesource.File) error {
	isNamedCSV := formatsOfNames[extensionOf(f.Path)] != ""
	isUncertain := c.header && h.mayLackHeader(isNamedCSV) || !c.header && h.mayStartWithLabels()
	if !isUncertain || c.table.Has("header") {
		return nil
	}

	// The guess comes first, because a stored job has started with it.
	roles := map[bool]string{true: "the header", false: "a row"}
	return fmt.Errorf("%s: the first line seems to be %s, but may be %s; set header to %v to confirm that, or else to %v", f.Path, roles[c.header], roles[!c.header], c.header, !c.header)
}

// laterHeader returns the line number of the second record if it may be the header, and otherwise 0. A title can fill
// its row, so only a row of text above typed values shows that.
func (h head) laterHeader() int {
	if len(h.rows) > 2 && h.first[0] != "" && areNames(h.rows[0]) && slices.ContainsFunc(h.columns(1), isTyped) {
		return h.secondLine
	}
	return 0
}

// isTitle reports whether the second half of a record is empty, as in a title that a spreadsheet has padded.
func isTitle(record []string) bool {
	return len(record) > 1 && strings.Join(record[(len(record)+1)/2:], "") == ""
}

// isName reports whether a cell is text that does not stand for a missing value.
func isName(cell string) bool {
	return kindForHeader(cell) == value.Text && !slices.Contains(usualMarkers, strings.ToLower(cell))
}

func areNames(record []string) bool {
	return !slices.ContainsFunc(record, func(cell string) bool { return !isName(cell) })
}

// A labelKind is a pattern of numbers that may label columns.
type labelKind int

const (
	noLabels        labelKind = iota
	ascendingLabels           // 0.5, 0.9
	indexLabels               // 0, 1, 2
	yearLabels                // 2023, 2022
)

// labelsOf returns the pattern of the typed cells of a record.
func labelsOf(record []string) labelKind {
	var numbers []float64
	years := true
	indexes := true
	ascending := true
	for _, cell := range record {
		k := kindForHeader(cell)
		if k == value.Text || k == value.Unknown {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(cell), 64)
		if err != nil {
			return noLabels
		}
		years = years && k == value.BigInt && n >= 1800 && n <= 2200
		indexes = indexes && n == float64(len(numbers))
		ascending = ascending && (numbers == nil || n > numbers[len(numbers)-1])
		numbers = append(numbers, n)
	}
	switch {
	case years && len(numbers) > 0:
		return yearLabels
	case indexes && len(numbers) > 1:
		return indexLabels
	case ascending && len(numbers) > 1:
		return ascendingLabels
	}
	return noLabels
}

// mayStartWithLabels reports whether the numbers of the first record have a pattern that sets it apart from the rows.
func (h head) mayStartWithLabels() bool {
	kind := labelsOf(h.first)
	if kind == noLabels || len(h.rows) == 0 {
		return false
	}
	similar := 0
	for _, row := range h.rows {
		if labelsOf(row) == kind {
			similar++
		}
	}

	// Numbers often ascend by chance, so one similar row explains that pattern.
	if kind == ascendingLabels {
		return similar == 0
	}
	return 2*similar < len(h.rows)
}

// mayLackHeader reports whether the first record may be a row. A file that is named like CSV, or that has several
// columns, usually has a header, so it needs a cell that resembles data.
func (h head) mayLackHeader(isNamedCSV bool) bool {
	resemblesValues := false
	for i, cell := range h.first {
		if !h.isMostlyTyped(i) {
			continue
		}
		if isName(cell) {
			return false
		}
		resemblesValues = resemblesValues || cell != ""
	}
	if resemblesValues || len(h.first) == 1 && !isNamedCSV {
		return true
	}
	for i, cell := range h.first {
		short := abbreviate(cell)
		resembles := func(row []string) bool { return row[i] == short || isAddress(cell) && isAddress(row[i]) }
		if cell != "" && slices.ContainsFunc(h.rows, resembles) {
			return true
		}
	}
	return false
}

// isAddress reports whether a cell looks like an email address or a URL.
func isAddress(cell string) bool {
	return strings.Index(cell, "@") > 0 || strings.Contains(cell, "://")
}

// isMostlyTyped reports whether a column has values that are not text, and at least as many of them as of text.
func (h head) isMostlyTyped(column int) bool {
	var typed, text int
	for _, row := range h.rows {
		switch kindForHeader(row[column]) {
		case value.Unknown:
		case value.Text:
			text++
		default:
			typed++
		}
	}
	return typed > 0 && typed >= text
}

// guessesQuotes reports whether the file is TSV and the table does not say how it is quoted. Many programs write TSV
// without quoting, so a quote may be text.
func (c *csvFormat) guessesQuotes() bool {
	return c.options.Comma == '\t' && !c.table.Has("quote") && !c.quotesAreText
}

// joinsRows reports whether a TSV record spans several lines, each of which has a cell for each column.
func joinsRows(record []byte, columns int) bool {
	if columns < 2 || bytes.IndexByte(record, '\n') < 0 {
		return false
	}
	for line := range bytes.Lines(record) {
		if len(bytes.Trim(line, "\r\n")) > 0 && bytes.Count(line, []byte{'\t'}) != columns-1 {
			return false
		}
	}
	return true
}

// fitsWithoutQuotes reports whether each sampled line of a file is a row of the given header and columns if quotes are
// text. A column with a type must confirm this, and no cell may be enclosed in quotes.
func (c *csvFormat) fitsWithoutQuotes(ctx context.Context, f filesource.File, rows int, header []string, columns []guess) bool {
	if c.options.LazyQuotes || c.options.Escape != 0 || !slices.ContainsFunc(columns, isTyped) {
		return false
	}
	plain := *c
	plain.quotesAreText = true
	fits := true
	names, malformed, err := plain.scan(ctx, f, rows, func(cells [][]byte, _ *filesource.Input) bool {
		for i, cell := range cells {
			widened := guess{kind: columns[i].kind}
			widened.add(kindOfText(value.View(cell)))
			enclosed := len(cell) > 1 && cell[0] == '"' && cell[len(cell)-1] == '"'
			fits = fits && widened.kind == columns[i].kind && !enclosed
		}
		return fits
	})
	return fits && malformed == 0 && err == nil && slices.Equal(names, header)
}

// usualMarkers has the words that programs and people write for a missing value, in lower case. They are not
// evidence of a header.
var usualMarkers = []string{"", "na", "n/a", "n.a.", "#n/a", "<na>", "nan", "nat", "null", "(null)", "none", "nil", `\n`, "-", "--", "–", "—", ".", "..", "?", "missing", "unknown"}
