package filetable

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
)

// A parquetDecoder converts the vectors of one split to those of SQL, and returns them as batches or as rows.
type parquetDecoder struct {
	*rowBuilder
	in      *filesource.Input
	reader  records.Parquet
	columns []parquetColumn // by slot
	// isExcluded is set if the ranges exclude the file, because of a column that it lacks.
	isExcluded bool
	// constants has, by slot, the vector of a column that the file lacks. All batches share them, and fileNames.
	constants []vector.Vector
	fileNames vector.Vector
	text      []byte
}

type parquetColumn struct {
	vector int // -1 if the file lacks the column
	kind   records.Kind
	scale  int32
	stored value.Type
	// keepsValues is set if a stored value needs no conversion, provided that its word is from low to high.
	keepsValues bool
	low, high   int64
}

// A parquetRowError is the error of a row, whose number counts from 1.
type parquetRowError struct {
	file string
	row  int64
	err  error
}

func (e *parquetRowError) Error() string { return fmt.Sprintf("%s: row %d: %v", e.file, e.row, e.err) }
func (e *parquetRowError) Unwrap() error { return e.err }

// selectColumns matches the slots with the columns of the file.
func (d *parquetDecoder) selectColumns() error {
	all := d.reader.Columns()
	if all == nil {
		return nil
	}
	indexes, err := d.match(namesOf(all))
	if err != nil {
		return err
	}

	var selected []int
	for i, index := range indexes {
		c := parquetColumn{vector: -1}
		if index >= 0 {
			c = newParquetColumn(len(selected), all[index], d.slots[i].Type)
			selected = append(selected, index)
		}
		d.columns = append(d.columns, c)
		d.restrict(i, index)
	}
	d.constants = make([]vector.Vector, len(d.columns))
	return d.reader.Select(selected)
}

func newParquetColumn(vector int, stored records.Column, to value.Type) parquetColumn {
	var g guess
	g.addColumn(stored)
	c := parquetColumn{vector: vector, kind: stored.Kind, scale: int32(stored.Scale), stored: g.result(), low: math.MinInt64, high: math.MaxInt64}
	switch from := c.stored.Kind; {
	case c.kind == records.TimeOfDay, c.kind >= records.JSONText:
	case c.stored.Equal(to), from == value.Int && to.Kind == value.BigInt:
		c.keepsValues = true
	case from == value.BigInt && to.Kind == value.Int:
		c.keepsValues = true
		c.low, c.high = math.MinInt32, math.MaxInt32
	case from == value.Numeric && to.Kind == value.Numeric && to.Precision > 0 && to.Scale == stored.Scale:
		c.keepsValues = true
		c.high = int64(math.Pow10(min(to.Precision, maxDecimalDigits))) - 1
		c.low = -c.high
	}
	return c
}

// restrict applies the ranges of slot i to the file's column with the given index, or -1.
func (d *parquetDecoder) restrict(i, index int) {
	c := d.columns[i]
	for _, r := range d.ranges {
		switch {
		case r.Column != d.slots[i].column:
		case index < 0:
			v := d.absent[i]
			d.isExcluded = d.isExcluded || !r.MayMatch(plan.Bounds{Min: v, Max: v, HasNoNulls: !v.Null, HasOnlyNulls: v.Null})
		case c.keepsValues: // a conversion may change the order
			bound := func(cell records.Cell) value.Value {
				return value.Value{N: cell.N, S: cell.S, Aux: c.scale, Null: cell.Null}
			}
			d.reader.Restrict(index, func(s records.Statistics) bool {
				return r.MayMatch(plan.Bounds{Min: bound(s.Min), Max: bound(s.Max), HasNoNulls: s.HasNoNulls, HasOnlyNulls: s.HasOnlyNulls})
			})
		}
	}
}

// decodeBatch returns at most one batch.
func (d *parquetDecoder) decodeBatch(batches []*vector.Batch) (int, error) {
	limit := vector.BatchLen
	if len(d.slots)+len(d.origins) == 0 {
		limit = vector.MaxBatchLen
	}
	stored, n, err := d.readStored(limit)
	if n == 0 {
		return 0, err
	}
	columns, n, invalid := d.convertVectors(stored, n)
	err = cmp.Or(invalid, err)
	if n == 0 {
		return 0, err
	}

	// The function must not refer to d, which would keep the pages in memory.
	path, before := d.path, d.rowNumber
	locate := func(row int) string { return fmt.Sprintf("%s: row %d", path, before+int64(row)+1) }
	for _, column := range d.origins {
		columns = append(columns, d.originVector(column, n))
	}
	batches[0] = &vector.Batch{Len: n, Columns: columns, Locate: locate}
	return 1, err
}

// originVector returns a column of origins for the n rows after d.rowNumber.
func (d *parquetDecoder) originVector(column string, n int) vector.Vector {
	switch column {
	case fileNameColumn:
		return repeated(&d.fileNames, value.Text, value.Value{S: d.path}, n)
	case rowNumberColumn:
		numbers := make([]int64, n)
		for i := range numbers {
			numbers[i] = d.rowNumber + int64(i) + 1
		}
		return vector.Vector{Words: numbers}
	}
	return vector.Vector{Texts: plan.Positions(d.position, d.rowNumber+1, n)}
}

func (d *parquetDecoder) decodeRows(rows []value.Row) (int, error) {
	stored, n, err := d.readStored(len(rows))
	before := d.rowNumber
	for done := 0; done < n; done++ {
		valid, invalid := d.buildRows(rows[done:n], stored)
		done += valid
		if !d.skip(invalid, before+int64(done)+1) {
			return done, cmp.Or(invalid, err)
		}
		rows[done] = d.row
		dropRows(stored, valid+1)
	}
	return n, err
}

// buildRows converts stored vectors to rows. It returns the number of rows before an invalid one.
func (d *parquetDecoder) buildRows(rows []value.Row, stored []records.Vector) (int, error) {
	columns, n, err := d.convertVectors(stored, len(rows))
	for row := range n {
		d.begin()
		for i := range columns {
			d.chunk = value.Set(d.chunk, d.start, i, d.slots[i].Type.Kind, columns[i].At(row))
		}
		number := d.rowNumber + 1
		if err := d.end(); err != nil {
			return row, &parquetRowError{d.in.File.Path, number, err}
		}
		d.rowNumber = number
		rows[row] = d.row
	}
	return n, err
}

// readStored returns the stored vectors, and their number of rows. It sets d.rowNumber to the number of the row
// before them. An error refers to the row after them.
func (d *parquetDecoder) readStored(limit int) ([]records.Vector, int, error) {
	if d.isExcluded {
		d.in.ClaimUpTo(d.in.Stop())
		return nil, 0, io.EOF
	}
	stored, n, err := d.reader.Read(limit)
	if n == 0 {
		return nil, 0, err
	}
	next, _ := d.in.NextRowIndex()
	d.rowNumber = next - int64(n)
	return stored, n, err
}

// convertVectors returns a vector for each slot, with the rows before an invalid one.
func (d *parquetDecoder) convertVectors(stored []records.Vector, read int) (columns []vector.Vector, n int, err error) {
	n = read
	columns = make([]vector.Vector, len(d.slots), len(d.slots)+len(d.origins))
	for i := range columns {
		valid, cause := d.fill(&columns[i], i, stored, read)
		if valid < n {
			n = valid
			cause = fmt.Errorf("column %q: %w", d.slots[i].Name, d.invalid(i, cause, ""))
			err = &parquetRowError{d.in.File.Path, d.rowNumber + int64(n) + 1, cause}
		}
	}
	if n < read {
		for i := range columns {
			columns[i] = firstRows(columns[i], n)
		}
	}
	return columns, n, err
}

// fill sets the vector of slot i to n rows. It returns the number of rows before an invalid one, and the cause, which is
// nil for a NULL.
func (d *parquetDecoder) fill(to *vector.Vector, i int, stored []records.Vector, n int) (valid int, cause error) {
	c := &d.columns[i]
	s := &d.slots[i]
	valid = n
	switch {
	case c.vector < 0:
		*to = repeated(&d.constants[i], s.Type.Kind, d.projected(i, d.absent[i]), n)
	case c.canKeep(&stored[c.vector]):
		from := &stored[c.vector]
		*to = vector.Vector{Words: from.Words, Scale: c.scale, Texts: from.Texts, Nulls: from.Nulls}
	default:
		values := make([]value.Value, n)
		valid, cause = d.convertAll(values, i, &stored[c.vector])
		*to = vectorOf(s.Type.Kind, values)
	}

	if s.notNull && (to.Nulls != nil || to.Values != nil) {
		for row := range valid {
			if to.At(row).Null {
				return row, nil
			}
		}
	}
	return valid, cause
}

// canKeep reports whether a stored vector needs no conversion.
func (c *parquetColumn) canKeep(v *records.Vector) bool {
	if !c.keepsValues || c.kind == records.BigDecimal && v.Words == nil {
		return false
	}
	return c.high == math.MaxInt64 || c.low <= slices.Min(v.Words) && slices.Max(v.Words) <= c.high
}

// convertAll converts a stored vector to values of slot i. It returns the number of rows before an invalid one.
func (d *parquetDecoder) convertAll(to []value.Value, i int, from *records.Vector) (int, error) {
	for row := range to {
		if from.Nulls != nil && from.Nulls[row] {
			to[row] = value.Null
			continue
		}
		v, err := d.convert(i, from, row)
		if err != nil {
			return row, err
		}
		to[row] = d.projected(i, v)
	}
	return len(to), nil
}

// convert returns a stored value as a value of slot i. Different types are converted through their text, which fails
// rather than lose a part of the value.
func (d *parquetDecoder) convert(i int, from *records.Vector, row int) (value.Value, error) {
	c := &d.columns[i]
	t := &d.slots[i].Type
	var v value.Value
	switch {
	case c.kind == records.TimeOfDay:
		v.N = from.Words[row] / 1000
		if t.Kind == value.Interval {
			return v, nil
		}
	case from.Words != nil:
		v = value.Value{N: from.Words[row], Aux: c.scale}
	case c.kind == records.List, c.kind == records.Struct:
		return value.FromJSON(*t, from.Texts[row], d.Zone)
	case c.kind == records.BigDecimal, c.kind == records.JSONText:
		return value.ParseInput(*t, from.Texts[row], d.Zone)
	default:
		v.S = from.Texts[row]
	}

	// A result may refer to its text, and outlives this call.
	d.text = value.Append(d.text[:0], c.stored, v, d.Zone)
	text := value.View(d.text)
	if !t.Kind.IsWord() && t.Kind != value.Numeric {
		text = string(d.text)
	}
	v, err := value.ParseInput(*t, text, d.Zone)
	if err == nil {
		d.checkNumber(i, text, v)
	}
	return v, err
}

// projected returns v without the members that the declared type of slot i lacks.
func (d *parquetDecoder) projected(i int, v value.Value) value.Value {
	if t := &d.slots[i].Type; t.Kind > value.JSON && !d.Inferred {
		return value.Project(*t, v)
	}
	return v
}

// repeated returns a vector with n times the value v. It reuses the cached vector if that is long enough.
func repeated(cached *vector.Vector, k value.Kind, v value.Value, n int) vector.Vector {
	if len(cached.Words)+len(cached.Texts)+len(cached.Values) < n {
		*cached = vectorOf(k, slices.Repeat([]value.Value{v}, n))
	}
	return firstRows(*cached, n)
}

func firstRows(v vector.Vector, n int) vector.Vector {
	v.Words = v.Words[:min(n, len(v.Words))]
	v.Texts = v.Texts[:min(n, len(v.Texts))]
	v.Nulls = v.Nulls[:min(n, len(v.Nulls))]
	v.Values = v.Values[:min(n, len(v.Values))]
	return v
}
