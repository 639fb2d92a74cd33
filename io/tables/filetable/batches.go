package filetable

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file reads a table as column batches. A decoder returns one batch per call, so that it is processed while it is in
// the processor's cache. Text is still decoded as rows, because parallel decoding needs the boundary of each record.

// readBatches adds a source whose elements are column batches.
func (r *reading) readBatches(p *model.Pipeline, f format, name string) (plan.Input, error) {
	var src *filesource.Source[*vector.Batch]
	if parquet, ok := f.(*parquetFormat); ok {
		src = parquetSource(parquet, r, (*parquetDecoder).decodeBatch)
	} else {
		src = r.batchesOfRows(f)
	}
	if err := r.configure(src.Files); err != nil {
		return plan.Input{}, err
	}

	indexes := slices.Repeat([]int{-1}, len(r.Columns))
	for i, s := range r.slots {
		indexes[s.column] = i
	}
	batches := transforms.Read[*vector.Batch](p, filesource.Convert(src, withPauses), r.SourceName(name))
	return plan.BatchInput(batches, indexes, func(column string) int { return r.addOrigin(src.Files, column) }), nil
}

// withPauses returns no batch after every few. A task otherwise reads as many batches as it would read rows, before it
// shares its split or notices that the job has ended.
func withPauses(_ context.Context, decode filesource.BatchDecoder[*vector.Batch]) filesource.BatchDecoder[*vector.Batch] {
	const batchesPerPause = 8
	count := 0
	return func(batches []*vector.Batch) (int, error) {
		if count >= batchesPerPause && len(batches) > 1 {
			count = 0
			return 0, nil
		}
		count++
		return decode(batches)
	}
}

func (r *reading) batchesOfRows(f format) *filesource.Source[*vector.Batch] {
	return filesource.Convert(f.source(r), func(ctx context.Context, decode filesource.BatchDecoder[value.Row]) filesource.BatchDecoder[*vector.Batch] {
		var kinds []value.Kind
		for _, s := range r.slots {
			kinds = append(kinds, s.Type.Kind)
		}
		for _, column := range r.origins {
			kinds = append(kinds, kindOfOrigin(column))
		}
		var buffer []value.Row

		return func(batches []*vector.Batch) (int, error) {
			if buffer == nil {
				buffer = make([]value.Row, vector.BatchLen)
			}
			n, err := decode(buffer)
			if n == 0 {
				return 0, err
			}
			columns := make([]vector.Vector, len(kinds))
			for i, k := range kinds {
				columns[i] = columnOfRows(buffer[:n], i, k)
			}
			locate := func(row int) string { return r.locate(ctx, f, rowOfColumns(columns, kinds, row)) }
			batches[0] = &vector.Batch{Len: n, Columns: columns, Locate: locate}
			return 1, err
		}
	})
}

// columnOfRows returns column i of some rows. Its texts share their memory.
func columnOfRows(rows []value.Row, i int, k value.Kind) (v vector.Vector) {
	setNull := func(row int) {
		if v.Nulls == nil {
			v.Nulls = make([]bool, len(rows))
		}
		v.Nulls[row] = true
	}
	switch {
	case k.IsWord():
		v.Words = make([]int64, len(rows))
		for j, row := range rows {
			x := row.Word(i)
			v.Words[j] = x.N
			if x.Null {
				setNull(j)
			}
		}
	case k == value.Text:
		v.Texts = make([]string, len(rows))
		for j, row := range rows {
			x := row.Get(i)
			v.Texts[j] = x.S
			if x.Null {
				setNull(j)
			}
		}
	default:
		values := make([]value.Value, len(rows))
		for j, row := range rows {
			values[j] = row.Get(i)
		}
		return vectorOf(k, values)
	}
	return v
}

// rowOfColumns is the inverse of columnOfRows.
func rowOfColumns(columns []vector.Vector, kinds []value.Kind, row int) value.Row {
	values := make([]value.Value, len(columns))
	for i := range columns {
		values[i] = columns[i].At(row)
	}
	return value.RowOf(kinds, values...)
}

// vectorOf returns values of kind k in the most compact form of a vector.
func vectorOf(k value.Kind, values []value.Value) vector.Vector {
	var v vector.Vector
	if first := slices.IndexFunc(values, func(x value.Value) bool { return !x.Null }); first >= 0 && k == value.Numeric {
		v.Scale = values[first].Aux
	}
	isIrregular := func(x value.Value) bool { return !x.Null && (x.S != "" || x.Aux != v.Scale) }
	switch {
	case k == value.Text:
		v.Texts = make([]string, len(values))
	case k.IsWord(), k == value.Numeric && !slices.ContainsFunc(values, isIrregular):
		v.Words = make([]int64, len(values))
	default:
		return vector.Vector{Values: values}
	}

	for row, x := range values {
		switch {
		case x.Null:
			if v.Nulls == nil {
				v.Nulls = make([]bool, len(values))
			}
			v.Nulls[row] = true
		case v.Texts != nil:
			v.Texts[row] = x.S
		default:
			v.Words[row] = x.N
		}
	}
	return v
}
