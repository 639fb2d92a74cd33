package filetable

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/spreadsheet"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

type csvFormat struct {
	table            *script.Table
	pattern          string
	options          csvio.Options[struct{}]
	header, detected bool
	// quotesAreText is set if the sample shows that the file does not quote its cells.
	quotesAreText bool
	// names has the columns by which the header is recognized below a title, or is nil.
	names []string
	columnNotations
	// readsMarkers is set if words such as NA are NULL in inferred columns other than text.
	readsMarkers bool
}

func newCSV(t *script.Table, pattern string, tabs bool) *csvFormat {
	character := func(option string) rune {
		text := strings.Replace(t.Text(option, ""), `\t`, "\t", 1)
		if text == "" && (option != "delimiter" || !t.Has(option)) {
			return 0
		} else if len(text) != 1 {
			t.Fail(option, "option %s must be one ASCII character", option)
		}
		return rune(text[0])
	}
	c := &csvFormat{table: t, pattern: pattern, header: !t.Has("header") || t.Bool("header"), options: csvio.Options[struct{}]{
		Comma: character("delimiter"), Quote: character("quote"), NoQuotes: t.Text("quote", `"`) == "", Escape: character("escape"), Comment: character("comment"),
		SkipLines: t.Int("skip_lines", 0), TrimSpace: t.Bool("trim_space"), LazyQuotes: t.Bool("lazy_quotes"), SingleLineRecords: t.Bool("split"),
		AllowShortRows: t.Bool("allow_short_rows"), AllowLongRows: t.Bool("allow_long_rows"), AllowNoFiles: t.Bool("allow_no_files"),
		Null:     strings.FieldsFunc(t.Text("null_values", ""), func(r rune) bool { return r == ',' }),
		Encoding: encoding(t), MaxRecordBytes: t.Int("max_record_bytes", 0), Follow: follow(t),
		LineEnd: map[string]charset.LineEnd{"lf": charset.LF, "cr": charset.CR}[t.Choice("line_end", "auto", "lf", "cr")],
	}}
	c.numbers, c.dates = declaredNotations(t)
	c.readsMarkers = !t.Has("null_values")
	c.options.KeepSpace = t.Has("trim_space") && !c.options.TrimSpace
	c.options.KeepEmptyRows = t.Bool("keep_empty_rows")
	totals := t.Choice("totals", "fail", "skip", "keep")
	c.options.SkipTotals = totals == "skip"
	c.options.KeepTotals = totals == "keep"
	if !t.Has("skip_lines") {
		for _, column := range t.Columns {
			c.names = append(c.names, column.Name)
		}
	}
	if c.options.Comma == 0 {
		if c.options.Comma = ','; tabs {
			c.options.Comma = '\t'
		}
	}
	for i, marker := range c.options.Null {
		c.options.Null[i] = strings.TrimSpace(marker)
	}
	if c.options.Escape == '"' && c.options.Quote == 0 { // doubled quotes need no escape character
		c.options.Escape = 0
	}
	if !c.header {
		for _, column := range t.Columns {
			c.options.Columns = append(c.options.Columns, column.Name)
		}
	}
	return c
}

func (c *csvFormat) input() records.Input[records.CSV] {
	var isHeader func([]string) bool
	if c.names != nil {
		isHeader = c.isHeader
	}
	input := csvio.Records(c.pattern, c.options, isHeader)
	if !c.quotesAreText {
		return input
	}
	options := c.options
	options.NoQuotes = true
	plain := csvio.Records(c.pattern, options, isHeader)

	// Checkpoints store the description. The guess stays out of it, so that a job that read the file with quotes resumes.
	plain.Format = input.Format
	return plain
}

func (c *csvFormat) files() *filesource.Files { return c.input().Files }

// scan passes up to the given number of records of a file to the function, until that returns false, and returns the
// header. It skips malformed records, which the job reports, and returns their number.
func (c *csvFormat) scan(ctx context.Context, f filesource.File, rows int, each func(cells [][]byte, in *filesource.Input) bool) (header []string, malformed int, err error) {
	// A line of totals is not evidence of the dialect or the types, unless it is a row.
	sampled := *c
	sampled.options.SkipTotals = !c.options.KeepTotals
	input := sampled.input()
	if err := input.Validate(); err != nil {
		return nil, 0, err
	}
	err = withFile(ctx, input.Files, f, func(in *filesource.Input) error {
		r, err := input.Open(ctx, in)
		if err != nil {
			return err
		}
		isFirst := true
		for header = r.Header(); rows > 0; rows-- {
			cells, err := r.Next()
			if in.InRefusedLine() && !service.Skips(c.table) { // the job fails here, so the rest of the line is not needed
				if isFirst {
					return err
				}
				break
			}
			isFirst = false
			if _, bad := err.(*csvio.RowError); bad {
				malformed++
			} else if err != nil || !each(cells[:len(header)], in) {
				break
			}
		}
		return nil
	})
	return header, malformed, err
}

// columnNames returns names that are distinct and not empty.
func columnNames(header []string) []string {
	names, used := make([]string, len(header)), map[string]int{}
	for _, name := range header {
		used[strings.TrimSpace(name)] = 0
	}
	for i, name := range header {
		if name = strings.TrimSpace(name); name == "" {
			name = fmt.Sprint("column", i)
		}
		for base, taken := name, used[name] > 0; taken; used[base]++ {
			name = fmt.Sprint(base, "_", used[base])
			_, taken = used[name]
		}
		names[i], used[name] = name, 1
	}
	return names
}

func (c *csvFormat) sample(ctx context.Context, f filesource.File, rows int, s *sample) error {
	if !c.detected {
		if err := c.detect(ctx, f, s); err != nil {
			return err
		}
	}
	var columns []guess
	joined := false
	guessesQuotes := c.guessesQuotes()
	header, _, err := c.scan(ctx, f, rows, func(cells [][]byte, in *filesource.Input) bool {
		joined = joined || guessesQuotes && joinsRows(in.Raw(), len(cells))
		columns = append(columns, make([]guess, len(cells)-len(columns))...)
		for i, cell := range cells {
			columns[i].addCell(value.View(cell), c.readsMarkers)
		}
		return true
	})

	// Other files, or lines that are written later, may need their quotes. Reading fails at joined rows in that case.
	if joined && s.files == 1 && c.options.Follow == nil && c.fitsWithoutQuotes(ctx, f, rows, header, columns) {
		c.quotesAreText = true
	}

	names := columnNames(header)
	for i, g := range s.columnsOf(names, c.table.Bool("union_by_name")) {
		if !utf8.ValidString(names[i]) && c.options.Encoding != charset.Bytes {
			return fmt.Errorf("%s: the column name %q is not %s; %s", f.Path, names[i], c.table.Text("encoding", "UTF-8"), filesource.EncodingRemedy(wording.SQL))
		}
		if g != nil && i < len(columns) {
			g.add(columns[i].kind)
			g.mixture.merge(&columns[i].mixture)
			g.readings.merge(&columns[i].readings)
		}
	}
	return err
}

func (c *csvFormat) source(r *reading) *filesource.Source[value.Row] {
	input := c.input()
	guessesQuotes := c.guessesQuotes()
	open := r.numbering(input.Files, func(ctx context.Context, in *filesource.Input, rowsBefore int64) (filesource.Decoder[value.Row], error) {
		reader, err := input.Open(ctx, in)
		if err != nil {
			return nil, err
		} else if reader.Header() == nil {
			return func(int, func(*value.Row, model.Timestamp)) error { return io.EOF }, nil
		}
		d := &csvDecoder{rowBuilder: r.newBuilder(in.File.Path), reader: reader, in: in, checksQuotes: guessesQuotes}
		if d.columns, err = d.match(columnNames(reader.Header())); err != nil {
			return nil, err
		}
		reader.Select(slices.DeleteFunc(slices.Clone(d.columns), func(c int) bool { return c < 0 }))
		if err := d.useNotations(c); err != nil {
			return nil, err
		}
		d.rowNumber = rowsBefore
		d.cursor = in
		return d.skipping(d.decode), nil
	})
	input.Check = checkFiles(input.Files, open)
	return filesource.NewParallel(input.Files, true, open)
}

type csvDecoder struct {
	*rowBuilder
	reader  records.CSV
	in      *filesource.Input
	columns []int // of the file, by slot
	// checksQuotes is set if a quote that joins rows is an error.
	checksQuotes bool
	notations    []notation // by slot
	readsMarkers bool
}

// useNotations sets the notation of each slot. It fails if a query uses a column that has two readings.
func (d *csvDecoder) useNotations(c *csvFormat) (err error) {
	d.readsMarkers = d.Inferred && c.readsMarkers
	d.notations, err = c.ofSlots(d.reading)
	if err != nil {
		return err
	}
	var withPeriods []int
	for i, s := range d.slots {
		if s.Type.Kind.IsNumber() && d.notations[i] == standard && d.columns[i] >= 0 && d.isUsed(s) {
			withPeriods = append(withPeriods, d.columns[i])
		}
	}
	d.reader.CheckPeriods(withPeriods)
	return nil
}

// parse converts a cell for slot i.
func (d *csvDecoder) parse(i int, cell string) (v value.Value, err error) {
	t := &d.slots[i].Type
	isSampled := d.Inferred && !d.slots[i].hasGivenType
	if isSampled && (t.Kind == value.Bool && kindOfText(cell) != value.Bool || t.Kind.IsNumber() && isCode(cell) && cell[0] == '0') {
		err = value.Error(fmt.Sprintf("%.80q is text, and not a %v", cell, t))
	} else {
		v, err = d.notations[i].parse(*t, cell, d.Zone)
	}
	switch {
	case err == nil && isSampled:
		err = d.checkNumber(i, cell, v)
	case err != nil && d.readsMarkers && isMarker(cell):
		return value.Null, nil
	}
	return v, err
}

func (d *csvDecoder) decode(max int, emit func(*value.Row, model.Timestamp)) error {
	for range max {
		cells, err := d.reader.Next()
		if err != nil {
			return err
		}
		if d.checksQuotes && joinsRows(d.in.Raw(), len(cells)) {
			return d.reader.Locate(-1, tableErrorf("a quote joins this line with the next, although each is a complete row; set quote to '' if quotes are text, or to a double quote if they enclose cells"))
		}
		d.begin()
		for i, column := range d.columns {
			if column >= 0 && cells[column] != nil && d.setPlain(i, value.View(cells[column])) {
				continue
			}
			v, t := d.absent[i], &d.slots[i].Type
			if column >= 0 {
				switch cell := value.View(cells[column]); {
				case t.Kind == value.Text && t.Precision == 0:
					v = value.Value{S: cell, Null: cells[column] == nil}
				case cell == "" && (t.Kind != value.Text || cells[column] == nil):
				default:
					v, err = d.parse(i, cell)
				}
			}
			if err != nil || !d.set(i, v) {
				remedy := ""
				if err != nil {
					remedy = notationRemedy(*t, value.View(cells[column]))
				}
				return d.reader.Locate(column, d.invalid(i, err, remedy))
			}
		}
		if err := d.end(); err != nil {
			return d.reader.Locate(-1, err)
		}
		emit(&d.row, model.NoTimestamp)
	}
	return nil
}

func (c *csvFormat) output(w *writing) encoder {
	for _, option := range []string{"quote", "escape", "skip_lines", "line_end", "decimal", "date_order"} {
		if w.Has(option) {
			w.Fail(option, "option %s is only for reading; remove it", option)
		}
	}
	delimiter, null := byte(c.options.Comma), append(slices.Clip(c.options.Null), "")[0]
	special := string(delimiter) + "\"\r\n"
	forSpreadsheet := w.Bool("spreadsheet")
	if forSpreadsheet {
		special += spreadsheet.Separators
	}
	appendCell := func(dst []byte, s string) []byte {
		// Other readers would drop a leading space, comment character or byte order mark.
		if s != "" && !strings.ContainsAny(s, special) && strings.IndexByte(" \t#\xef", s[0]) < 0 && s[len(s)-1] > ' ' && rune(s[0]) != c.options.Comment && !slices.Contains(c.options.Null, s) {
			return append(dst, s...)
		}
		return append(append(append(dst, '"'), strings.ReplaceAll(s, `"`, `""`)...), '"')
	}
	appendText := appendCell
	if forSpreadsheet {
		appendText = func(dst []byte, s string) []byte {
			var scratch [128]byte
			return appendCell(dst, string(spreadsheet.EscapeFormula(append(scratch[:0], s...), 0, true)))
		}
	}
	w.files.Format, w.files.Err = fmt.Sprintf("csv, delimiter %q, null %q, header %v", delimiter, null, c.header), c.files().Err
	if w.changeColumn != "" {
		w.files.Header, w.files.Inserted, w.files.Deleted = append(appendText(nil, w.changeColumn), delimiter), "insert"+string(delimiter), "delete"+string(delimiter)
	}
	for _, column := range w.Columns {
		w.files.Header = append(appendText(w.files.Header, column.Name), delimiter)
	}
	if w.files.Header[len(w.files.Header)-1] = '\n'; !c.header {
		w.files.Header = nil
	}
	if forSpreadsheet {
		w.files.Format += ", for spreadsheets"
		w.files.Header = append([]byte(spreadsheet.ByteOrderMark), w.files.Header...)
	}

	// Readers skip a line of only delimiters. Empty quotes prevent that, and are still NULL in any type but text.
	quotable := slices.IndexFunc(w.Columns, func(c value.Field) bool { return c.Type.Kind != value.Text })
	if len(w.Columns) == 1 || w.changeColumn != "" {
		quotable = -1
	}
	return func(dst []byte, row value.Row) []byte {
		start := len(dst)
		for i := range w.Columns {
			switch v, t, from := row.Get(i), &w.Columns[i].Type, len(dst); {
			case v.Null:
				dst = append(dst, null...)
			case t.Kind == value.Text:
				dst = appendText(dst, v.S)
			default:
				dst = value.Append(dst, *t, v, w.Zone)
				if forSpreadsheet {
					dst = spreadsheet.EscapeFormula(dst, from, false)
				}
				if strings.ContainsAny(value.View(dst[from:]), special) || slices.Contains(c.options.Null, value.View(dst[from:])) {
					dst = appendCell(dst[:from], string(dst[from:]))
				}
			}
			dst = append(dst, delimiter)
		}
		if len(dst)-start == len(w.Columns) && quotable >= 0 {
			dst = slices.Insert(dst, start+quotable, '"', '"')
		}
		return append(dst[:len(dst)-1], '\n')
	}
}
