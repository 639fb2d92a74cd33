package filetable

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
	"github.com/millrace/millrace/io/parquetio"
)

// kindsOfColumns maps the kinds of Parquet to those of SQL.
var kindsOfColumns = [...]value.Kind{
	records.Null: value.Unknown, records.Bool: value.Bool, records.Int32: value.Int, records.Int64: value.BigInt, records.Decimal: value.Numeric,
	records.Float: value.Real, records.Double: value.Double, records.Date: value.Date, records.Timestamp: value.Timestamp,
	records.TimestampTZ: value.TimestampTZ, records.TimeOfDay: value.Interval, records.BigDecimal: value.Numeric, records.Text: value.Text,
	records.JSONText: value.JSON, records.List: value.Array, records.Struct: value.Struct,
}

type parquetFormat struct {
	table   *script.Table
	pattern string
	options parquetio.Options[struct{}]
}

func newParquet(t *script.Table, pattern string) *parquetFormat {
	if t.Has("encoding") {
		t.Fail("encoding", "Parquet is always UTF-8; remove the option encoding")
	}
	limit := int64(t.Int("max_record_bytes", 0))
	return &parquetFormat{t, pattern, parquetio.Options[struct{}]{
		MaxRowBytes: limit, MaxPageBytes: 4 * limit, IgnoreTableLog: t.Bool("ignore_table_log"), AllowNoFiles: t.Bool("allow_no_files"), Follow: follow(t),
	}}
}

func (p *parquetFormat) input() records.Input[records.Parquet] {
	return parquetio.Records(p.pattern, p.options)
}

func (p *parquetFormat) files() *filesource.Files { return p.input().Files }

func namesOf(columns []records.Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return columnNames(names)
}

func (g *guess) addColumn(c records.Column) {
	g.add(kindsOfColumns[c.Kind])
	for _, f := range c.Fields {
		if c.Kind == records.List {
			f.Name = ""
		}
		g.field(f.Name).addColumn(f)
	}
}

func (p *parquetFormat) sample(ctx context.Context, f filesource.File, _ int, row *sample) error {
	input := p.input()
	return withFile(ctx, input.Files, f, func(in *filesource.Input) error {
		r, err := input.Open(ctx, in)
		if err != nil {
			return err
		}
		columns := r.Columns()
		for i, g := range row.columnsOf(namesOf(columns), p.table.Bool("union_by_name")) {
			if g != nil {
				g.addColumn(columns[i])
			}
		}
		return nil
	})
}

func (p *parquetFormat) source(r *reading) *filesource.Source[value.Row] {
	return parquetSource(p, r, (*parquetDecoder).decodeRows)
}

func parquetSource[T any](p *parquetFormat, r *reading, decode func(*parquetDecoder, []T) (int, error)) *filesource.Source[T] {
	input := p.input()
	open := func(ctx context.Context, in *filesource.Input) (filesource.BatchDecoder[T], error) {
		reader, err := input.Open(ctx, in)
		if err != nil {
			return nil, err
		}
		d := &parquetDecoder{rowBuilder: r.newBuilder(in.File.Path), in: in, reader: reader}
		return func(elements []T) (int, error) { return decode(d, elements) }, d.selectColumns()
	}
	input.Check = checkFiles(input.Files, open)
	return filesource.NewBatched(input.Files, open)
}

// maxDecimalDigits is the precision of a decimal that is stored in 64 bits.
const maxDecimalDigits = 18

func (p *parquetFormat) output(w *writing) encoder {
	columns := make([]records.Column, len(w.Columns))
	for i, c := range w.Columns {
		columns[i] = records.Column{Name: c.Name, Kind: records.Kind(slices.Index(kindsOfColumns[:], max(c.Type.Kind, value.Int))), Precision: c.Type.Precision, Scale: c.Type.Scale}
		switch k := c.Type.Kind; {
		case k == value.Bool:
			columns[i].Kind = records.Bool
		case k == value.Interval:
			columns[i].Kind = records.Text
		case k.IsJSON():
			columns[i].Kind = records.JSONText
		case k == value.Numeric && (c.Type.Precision == 0 || c.Type.Precision > maxDecimalDigits || c.Type.Scale < 0 || c.Type.Scale > c.Type.Precision):
			// The files of a table need one schema, so their values cannot determine it.
			if !w.isCopy {
				w.Fail("path", "a decimal in Parquet needs a precision of at most %d digits; declare %s as numeric(%[1]d,2), for example, or as double precision or text", maxDecimalDigits, c.Name)
			}
			columns[i].Kind = records.BigDecimal
		}
	}
	codecs := []string{"snappy", "zstd", "gzip", "none"} // in the order of the constants
	w.files.Format = "Parquet"
	appendCell := parquetio.WriteRecords(w.files, columns, parquetio.WriteOptions{
		ChangeColumn: w.changeColumn, Compression: parquetio.Codec(slices.Index(codecs, w.Choice("codec", codecs...))),
	})
	return func(dst []byte, row value.Row) []byte {
		for i := range columns {
			v, t := row.Get(i), &w.Columns[i].Type
			switch {
			case v.Null:
			case t.Kind.IsJSON():
				v.S = string(value.AppendJSON(nil, *t, v, w.Zone))
			case t.Kind == value.Interval, columns[i].Kind == records.BigDecimal:
				v.S = value.Format(*t, v, w.Zone)
			case t.Kind == value.Numeric:
				v = value.FitNumeric(*t, v)
			case t.Kind == value.Text && !utf8.ValidString(v.S):
				value.Fail("column %s is %.40q, which is not UTF-8, so Parquet cannot hold it; correct the encoding of the input", columns[i].Name, v.S)
			}
			dst = appendCell(dst, i, records.Cell{N: v.N, S: v.S, Null: v.Null})
		}
		return dst
	}
}
