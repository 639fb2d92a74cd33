package filetable

import (
	"context"
	"fmt"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/hive"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A reading is one use of a table. Its rows have only the columns that are needed, followed by the event time, if any,
// and by the columns of origins.
type reading struct {
	*script.Table
	slots     []slot
	eventTime expr.Eval
	origins   []string
	// split lets several tasks read a file, which loses the order of its rows.
	split, unionByName bool
	sample             *sample
	pattern            string
	// skips is set by on_error; see skip.go.
	skips               bool
	ignoresExtraColumns bool
	// caseSensitive and caseInsensitive are both false unless the table has the option case_sensitive.
	caseSensitive, caseInsensitive bool
	// separateSpellings has the names that are separate columns, although they may mean one.
	separateSpellings []separateSpellings
	// aliases maps each spelling of a joined name to the column that reads it; see [reading.joinSpellings].
	aliases map[string]int
	// pipe is set if the table is read from the copy of a named pipe.
	pipe *pipe
	// sought, if set, is the row at which reading fails; see [reading.locate].
	sought *value.Row
	// ranges are those of this use. The next use replaces the ranges of the Table.
	ranges []plan.Range
}

// A slot is a column that is needed.
type slot struct {
	value.Field
	column       int // in the table
	notNull      bool
	joined       bool // the column also reads other sampled spellings of its name
	hasGivenType bool // by the option types
}

func read(p *model.Pipeline, t *script.Table, f format, s *sample, pipe *pipe, name string, needed []bool) (plan.Input, error) {
	r, columns := &reading{Table: t, sample: s, pipe: pipe, split: t.Bool("split") || !t.Has("split") && !t.InOrder, unionByName: t.Bool("union_by_name")}, make([]expr.Eval, len(t.Columns))
	r.skips = service.Skips(t)
	r.ignoresExtraColumns = t.Bool("ignore_extra_columns")
	r.caseSensitive = t.Bool("case_sensitive")
	r.caseInsensitive = t.Has("case_sensitive") && !r.caseSensitive
	if t.Has("types") && !t.Inferred {
		t.Fail("types", "option types is for inferred columns, and the table declares them; remove it")
	}
	for i, c := range t.Columns {
		// The event time may use any column, and every query must skip the same rows.
		if needed[i] || t.NotNull[i] || t.EventTime != nil || r.skips {
			_, hasGivenType := s.givenTypes[c.Name]
			columns[i] = plan.RowColumn(0, len(r.slots), c.Type.Kind)
			r.slots = append(r.slots, slot{Field: c, column: i, notNull: t.NotNull[i], hasGivenType: hasGivenType})
		}
	}
	r.joinSpellings(needed)
	if t.EventTime != nil {
		r.eventTime = t.EventTime(columns)
	}
	r.ranges = t.Ranges
	if r.skips {
		r.origins = []string{rejectionColumn}
	}
	if t.AcceptsBatches && !t.IsScripted && !r.skips && pipe == nil && f.files().Repeats() { // a row of a stream must not wait for others
		return r.readBatches(p, f, name)
	}

	src := f.source(r)
	all := src.Files
	if err := r.configure(all); err != nil {
		return plan.Input{}, err
	}
	rows, rejected := r.splitPlaceholders(transforms.Read(p, r.withEventTimes(src), t.SourceName(name)), name)
	scripted.DescribeInput(rows.Collection(), r.scriptedInput())
	input := plan.InputOf(rows, columns)
	input.Rejected = rejected
	input.Provide = func(column string) expr.Eval { return r.provide(all, column) }
	if all.Repeats() {
		input.Locate = func(ctx context.Context, row value.Row) string { return r.locate(ctx, f, row) }
	}
	return input, nil
}

// scriptedInput lets a test supply rows as JSON, whatever the table's format.
func (r *reading) scriptedInput() scripted.Input {
	in := service.ScriptedInput(r.Table)
	in.JSONLines = func() scripted.FileSource {
		// Like a followed file, one row cannot show that a column is never present.
		lines := &jsonFormat{path: r.Name, skips: r.skips}
		lines.options.Follow = new(files.Follow)
		return lines.source(r)
	}
	return in
}

// configure completes and validates the description of the input.
func (r *reading) configure(all *filesource.Files) error {
	r.pattern = r.pipe.named(all.String())
	all.Name = script.FileConnector
	all.DelayOption = "the interval of WATERMARK FOR"
	if !r.split { // otherwise the format decides
		all.Options.Unsplittable = true
	}
	if r.Gate != nil && r.EventTime == nil { // a split that waits could become idle
		all.MayRead = r.Gate.IsOpen
	}
	return all.Validate()
}

// withEventTimes returns the source of the table, with the timestamps and the watermark that it declares.
func (r *reading) withEventTimes(src *filesource.Source[value.Row]) source.Source[value.Row] {
	var rows source.Source[value.Row] = src
	if r.pipe != nil {
		rows = pipeSource{src, r.pipe}
	}
	if r.eventTime == nil {
		return rows
	}

	last := len(r.slots)
	at := func(row value.Row) model.Timestamp {
		if r.isPlaceholder(row) {
			return model.NoTimestamp
		}
		return model.Timestamp(row.Word(last).N)
	}
	if r.pipe != nil {
		return source.WithEventTime(rows, at, source.BoundedOutOfOrderness(r.Delay))
	}
	rows = filesource.WithEventTimes(src, at, r.Delay)
	if r.Delay == 0 && src.Files.Bounded() { // rows would hold the watermark until the end
		return source.WithEventTime(src, at, source.Monotonic())
	}
	return rows
}

// checkFiles returns the check that opens each file before any row is read, so that a job does not fail on its last file.
func checkFiles[D any](all *filesource.Files, open func(context.Context, *filesource.Input) (D, error)) func(context.Context, []filesource.File) error {
	return func(ctx context.Context, files []filesource.File) (err error) {
		for i := 0; i < len(files) && err == nil; i++ {
			if err = ctx.Err(); err == nil {
				err = withFile(ctx, all, files[i], func(in *filesource.Input) error {
					_, err := open(ctx, in)
					return err
				})
			}
		}
		return err
	}
}

// Rows are carved from chunks, which is safe because they are copied before they are stored.
const chunkBytes, chunkSlack = 32 << 10, 2 << 10

// maxExpectedRowBytes limits the memory that is wasted if a short row follows a long one.
const maxExpectedRowBytes = 1 << 20

// A rowBuilder builds the rows of one split.
type rowBuilder struct {
	*reading
	path string
	// absent has the value of each slot in a row that lacks its column: that of a Hive partition, or NULL.
	absent []value.Value
	chunk  []byte
	start  int
	row    value.Row
	times  value.UTCParser

	// rowNumber is that of the latest row, and position is the prefix of all positions. A text file has a cursor.
	rowNumber int64
	position  []byte
	cursor    *filesource.Input
}

func (r *reading) newBuilder(path string) *rowBuilder {
	return &rowBuilder{
		reading: r, path: r.pipe.named(path),
		absent:   slices.Repeat([]value.Value{value.Null}, len(r.slots)),
		position: r.positionPrefix(r.pipe.named(path)),
	}
}

// usePartition takes the value of a slot from a directory in the path, and reports whether there is such a directory.
func (b *rowBuilder) usePartition(i int) (found bool, err error) {
	partition, found := hive.PartitionsOf(b.path).Find(b.slots[i].Name)
	if !found {
		return false, nil
	}
	text, err := partition.Value()
	if err == nil && text != "" {
		b.absent[i], err = value.ParseInput(b.slots[i].Type, text, b.Zone)
	}
	if err != nil {
		err = fmt.Errorf("%s: directory %s: %w; declare the type of %s in CREATE TABLE", b.path, partition.Directory, err, b.slots[i].Name)
	}
	return true, err
}

// match returns, for each slot, the index of its column among the names of a file, or -1.
func (b *rowBuilder) match(names []string) (columns []int, err error) {
	if err := b.checkDoubts(); err != nil {
		return nil, err
	}
	const differ = "set union_by_name to read files with different columns"
	indexes := b.columnIndexes(names)
	for i, s := range b.slots {
		if columns = append(columns, indexes[s.column]); columns[i] >= 0 {
			continue
		}
		if found, err := b.usePartition(i); err != nil {
			return nil, err
		} else if !found && !b.unionByName {
			remedy := differ
			if !b.Inferred {
				remedy = "correct the name, or the options delimiter and header of a CSV file, or " + differ
			}
			return nil, fmt.Errorf("%s has no column %q; its columns are %.40q; %s", b.path, s.Name, names[:min(len(names), 30)], remedy)
		}
	}
	return columns, b.checkExtraColumns(names, columns)
}

// checkExtraColumns returns the error, if any, for the first name of a file that is not among the given indexes.
func (b *rowBuilder) checkExtraColumns(names []string, columns []int) error {
	if len(b.slots) < len(b.Columns) {
		return nil
	}
	used := make([]bool, len(names)+1)
	for _, c := range columns {
		used[c+1] = true
	}
	i := slices.Index(used[1:], false)
	if i < 0 {
		return nil
	}
	remedy := "set union_by_name"
	if b.unionByName { // the file appeared after the sample
		remedy = "restart the job"
	}
	if err := b.extraColumnError(names[i], "the first file lacks that column", remedy); err != nil {
		return fmt.Errorf("%s: %w", b.path, err)
	}
	return nil
}

func (b *rowBuilder) begin() {
	size := value.SlotBytes(b.firstOrigin() + len(b.origins))

	// The next row is probably as long as the last one. A row that does not fit enlarges its chunk, whose spare capacity
	// must not take further rows: the chunk would grow without end, and keep all earlier rows.
	expected := max(size, min(len(b.chunk)-b.start, maxExpectedRowBytes)) + chunkSlack
	if min(cap(b.chunk), chunkBytes)-len(b.chunk) < expected {
		b.chunk = make([]byte, 0, max(chunkBytes, expected))
	}

	// The rest of a chunk is zero, which is a row of NULLs.
	b.start = len(b.chunk)
	b.chunk = b.chunk[:b.start+size]
}

// set sets slot i, and reports whether its column permits the value.
func (b *rowBuilder) set(i int, v value.Value) bool {
	s := &b.slots[i]
	if s.Type.Kind > value.JSON && !b.Inferred {
		v = value.Project(s.Type, v)
	}
	b.chunk = value.Set(b.chunk, b.start, i, s.Type.Kind, v)
	return !v.Null || !s.notNull
}

// setPlain sets slot i if it has any text, or if the text is a number or a timestamp in its most common form. It reports
// whether it has done so.
func (b *rowBuilder) setPlain(i int, text string) (ok bool) {
	var n int64
	t := &b.slots[i].Type
	switch t.Kind {
	case value.Text:
		end := len(b.chunk)
		if t.Precision != 0 || t.Subtype != value.PlainText || len(text) > min(cap(b.chunk)-end, chunkBytes) {
			return false
		}
		b.chunk = b.chunk[:end+len(text)]
		value.SetText(b.chunk[b.start:], i, end-b.start, text)
		return true
	case value.BigInt:
		n, ok = plainInteger(text)
	case value.TimestampTZ:
		n, ok = b.times.Parse(text)
	}
	if ok {
		value.SetWord(b.chunk[b.start:], i, t.Kind, n)
	}
	return ok
}

// plainInteger parses up to 18 digits without a sign or a leading zero.
func plainInteger(s string) (n int64, ok bool) {
	for _, c := range []byte(s) {
		if c -= '0'; c > 9 {
			return 0, false
		}
		n = n*10 + int64(c)
	}
	return n, len(s) == 1 || len(s) > 1 && len(s) <= 18 && s[0] != '0'
}

// end completes b.row.
func (b *rowBuilder) end() (err error) {
	if b.origins != nil {
		b.setOrigins()
	}
	b.row = value.Row(value.View(b.chunk[b.start:]))
	if b.eventTime != nil {
		err = b.setEventTime()
	}
	if b.sought != nil && b.row == *b.sought {
		return errFound
	}
	return err
}

func (b *rowBuilder) setEventTime() (err error) {
	defer value.Catch(&err)
	value.Set(b.chunk, b.start, len(b.slots), value.TimestampTZ, b.eventTime(unsafe.Pointer(&b.row))) // in place
	return nil
}

// invalid returns the error for a value that does not fit slot i. Without a cause, the value is NULL.
func (r *reading) invalid(i int, cause error, otherRemedy string) error {
	_, hasRemedy := cause.(tableError)
	switch {
	case hasRemedy:
		return cause
	case cause == nil:
		return value.Error("the value is NULL; correct it, or remove NOT NULL or the primary key from the column")
	case r.slots[i].joined:
		return fmt.Errorf("%w; the type was inferred only from the files that spell the name %s, so declare the columns in CREATE TABLE%s", cause, r.slots[i].Name, otherRemedy)
	case r.slots[i].hasGivenType:
		return fmt.Errorf("%w; correct the value, or change the column's entry in the option types%s", cause, otherRemedy)
	case r.Inferred:
		return fmt.Errorf("%w; the type was inferred from a sample, so set sample_rows to 0 to sample all rows, or give the type in the option types or in CREATE TABLE%s", cause, otherRemedy)
	}
	return fmt.Errorf("%w; correct the value, or declare the column with another type, such as text%s", cause, otherRemedy)
}
