package filetable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/hive"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A reading is one use of a table. Its rows have only the columns that are needed, followed by the event time, if any.
type reading struct {
	*script.Table
	slots     []slot
	eventTime expr.Eval
	// split lets several tasks read a file, which loses the order of its rows.
	split, unionByName bool
}

// A slot is a column that is needed.
type slot struct {
	value.Field
	column  int // in the table
	notNull bool
}

func read(p *model.Pipeline, t *script.Table, f format, name string, needed []bool) (plan.Input, error) {
	r, columns := &reading{Table: t, split: t.Bool("split") || !t.Has("split") && !t.InOrder, unionByName: t.Bool("union_by_name")}, make([]expr.Eval, len(t.Columns))
	for i, c := range t.Columns {
		if needed[i] || t.NotNull[i] || t.EventTime != nil { // the event time may use any column
			columns[i], r.slots = plan.RowColumn(0, len(r.slots), c.Type.Kind), append(r.slots, slot{c, i, t.NotNull[i]})
		}
	}
	if t.EventTime != nil {
		r.eventTime = t.EventTime(columns)
	}
	src := f.source(r)
	all := src.Files
	all.Name, all.Reword, all.DelayOption, all.Options.Unsplittable = script.FileConnector, reword, "the interval of WATERMARK FOR", !r.split
	if err := all.Validate(); err != nil {
		return plan.Input{}, reword(err)
	}
	var rows source.Source[value.Row] = src
	if last := len(r.slots); r.eventTime != nil {
		at := func(row value.Row) model.Timestamp { return model.Timestamp(row.Word(last).N) }
		if rows = filesource.WithEventTimes(src, at, t.Delay); t.Delay == 0 && all.Bounded() { // which would hold the watermark until the end
			rows = source.WithEventTime(src, at, source.Monotonic())
		}
	}
	return plan.InputOf(transforms.Read(p, rows, t.SourceName(name)), columns), nil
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

// A rowBuilder builds the rows of one split.
type rowBuilder struct {
	*reading
	// absent has the value of each slot in a row that lacks its column: that of a Hive partition, or NULL.
	absent []value.Value
	chunk  []byte
	start  int
	row    value.Row
	times  value.UTCParser
}

func (r *reading) newBuilder() *rowBuilder {
	return &rowBuilder{reading: r, absent: slices.Repeat([]value.Value{value.Null}, len(r.slots))}
}

// usePartition takes the value of a slot from a directory in the path, and reports whether there is such a directory.
func (b *rowBuilder) usePartition(i int, path string) (found bool, err error) {
	partition, found := hive.PartitionsOf(path).Find(b.slots[i].Name)
	if !found {
		return false, nil
	}
	text, err := partition.Value()
	if err == nil && text != "" {
		b.absent[i], err = value.ParseInput(b.slots[i].Type, text, b.Zone)
	}
	if err != nil {
		err = fmt.Errorf("%s: directory %s: %w; declare the type of %s in CREATE TABLE", path, partition.Directory, err, b.slots[i].Name)
	}
	return true, err
}

// match returns, for each slot, the index of its column among the names of a file, or -1.
func (b *rowBuilder) match(path string, names []string) (columns []int, err error) {
	const differ = "set union_by_name to read files with different columns"
	indexes := b.columnIndexes(names)
	for i, s := range b.slots {
		if columns = append(columns, indexes[s.column]); columns[i] >= 0 {
			continue
		}
		if found, err := b.usePartition(i, path); err != nil {
			return nil, err
		} else if !found && !b.unionByName {
			remedy := differ
			if !b.Inferred {
				remedy = "correct the name, or the options delimiter and header of a CSV file, or " + differ
			}
			return nil, fmt.Errorf("%s has no column %q; its columns are %.40q; %s", path, s.Name, names[:min(len(names), 30)], remedy)
		}
	}
	if b.selectsAll() {
		used := make([]bool, len(names)+1)
		for _, c := range columns {
			used[c+1] = true
		}
		if i := slices.Index(used[1:], false); i >= 0 {
			return nil, fmt.Errorf("%s has the column %q, which the first file lacks; %s, or select columns by name", path, names[i], differ)
		}
	}
	return columns, nil
}

// selectsAll reports whether the query may be SELECT *, whose result must not lack a column that was not sampled.
func (r *reading) selectsAll() bool { return r.Inferred && len(r.slots) == len(r.Columns) }

// columnIndexes returns the index among the names of each column of the table, or -1. A declared name that does not occur
// also matches in another case, because SQL folds names.
func (r *reading) columnIndexes(names []string) []int {
	exact, indexes := make(map[string]int, len(names)), make([]int, len(r.Columns))
	for i, name := range names {
		exact[name] = i + 1
	}
	for i, c := range r.Columns {
		if indexes[i] = exact[c.Name] - 1; indexes[i] < 0 && !r.Inferred {
			indexes[i] = slices.IndexFunc(names, func(name string) bool { return r.foldedColumn(name) == i })
		}
	}
	return indexes
}

// foldedColumn returns the column of the table with the given name, preferably in the same case, or -1.
func (r *reading) foldedColumn(name string) int {
	if i := slices.IndexFunc(r.Columns, func(c value.Field) bool { return c.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(r.Columns, func(c value.Field) bool { return strings.EqualFold(c.Name, name) })
}

func (b *rowBuilder) begin() {
	if len(b.chunk) > chunkBytes-chunkSlack || b.chunk == nil {
		b.chunk = make([]byte, 0, chunkBytes)
	}
	slots := len(b.slots)
	if b.eventTime != nil {
		slots++
	}
	b.start, b.chunk = len(b.chunk), value.StartRow(b.chunk, slots)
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

// setPlain sets slot i if the text is a number or a timestamp in its most common form, and reports whether it was.
func (b *rowBuilder) setPlain(i int, text string) (ok bool) {
	var n int64
	k := b.slots[i].Type.Kind
	switch k {
	case value.BigInt:
		n, ok = plainInteger(text)
	case value.TimestampTZ:
		n, ok = b.times.Parse(text)
	}
	if ok {
		value.SetWord(b.chunk[b.start:], i, k, n)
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
func (b *rowBuilder) end() error {
	if b.row = value.Row(value.View(b.chunk[b.start:])); b.eventTime == nil {
		return nil
	}
	return b.setEventTime()
}

func (b *rowBuilder) setEventTime() (err error) {
	defer value.Catch(&err)
	value.Set(b.chunk, b.start, len(b.slots), value.TimestampTZ, b.eventTime(unsafe.Pointer(&b.row))) // in place
	return nil
}

// invalid returns the error for a value that does not fit its column. Without a cause, the value is NULL.
func (r *reading) invalid(cause error, otherRemedy string) error {
	switch {
	case cause == nil:
		return value.Error("the value is NULL; correct it, or remove NOT NULL or the primary key from the column")
	case r.Inferred:
		return fmt.Errorf("%w; the type was inferred from a sample, so set sample_rows to 0 to sample all rows, or declare the columns in CREATE TABLE%s", cause, otherRemedy)
	}
	return fmt.Errorf("%w; correct the value, or declare the column with another type, such as text%s", cause, otherRemedy)
}
