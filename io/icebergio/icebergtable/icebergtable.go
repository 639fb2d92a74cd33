// Package icebergtable is the SQL connector 'iceberg', which appends to an Iceberg table, or mirrors a result by its
// primary key. See docs/connectors/iceberg.md.
//
// Invariant: a value is stored exactly, or fails the job.
package icebergtable

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"

	"github.com/millrace/millrace/io/icebergio/internal/tablesink"
	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/io/tables/sinktable"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector for the tables of a catalog. The caller owns the catalog.
func Connector(cat catalog.Catalog) streamsql.Option {
	options := []string{"table", "partition_by", "properties", "add_columns", "commit_interval", "ownership"}
	return sinktable.Connector("iceberg", options, func(t *sinktable.Table, out sinktable.Output) error { return write(cat, t, out) })
}

// A cell is a column that is not NULL. Checkpoints may store the rows of a sink with a key, so a cell has its name, which
// keeps its meaning when the columns change.
type cell struct{ Column, Text string }

type keyedRow = model.KV[sinktable.Encoded, []cell]

func write(cat catalog.Catalog, t *sinktable.Table, out sinktable.Output) error {
	if t.Key == nil && out.Updating {
		return fmt.Errorf("the result is updating, and table %s can only append rows; declare its PRIMARY KEY to update and delete rows, or group by a window so that each row is final", t.Name)
	}
	opts := optionsOf(cat, t)
	if t.Key == nil {
		format := formatOf(t, func(row *sinktable.Row, i int) (sinktable.Value, error) { return t.Get(row, i), nil })
		transforms.Write(out.Rows, tablesink.New(opts, format), model.Name(out.Name))
		return nil
	}
	rows := transforms.Map(out.Rows, func(kv sinktable.Row) keyedRow {
		cells := make([]cell, 0, len(t.Columns))
		for i, c := range t.Columns {
			if v := t.Get(&kv, i); !v.IsNull() {
				cells = append(cells, cell{c.Name, v.Text()})
			}
		}
		return model.KVOf(kv.Key, cells)
	}, model.Name(out.Name+"/records"))
	format := formatOf(t, func(row *keyedRow, i int) (sinktable.Value, error) {
		c := &t.Columns[i]
		if j := slices.IndexFunc(row.Value, func(stored cell) bool { return stored.Column == c.Name }); j >= 0 {
			return c.Type.Parse(row.Value[j].Text)
		}
		return sinktable.Value{}, nil
	})
	format.DescribeRows = func(d mirrorsink.Declaration) mirrorsink.Declaration {
		return mirrorsink.WithKeyRows(d, func(to, row *keyedRow) { copyKeyRow(to, row, opts.Key) })
	}
	transforms.Write(rows, tablesink.New(opts, format), model.Name(out.Name))
	return nil
}

// copyKeyRow copies a row without the cells outside the given key columns.
func copyKeyRow(to, row *keyedRow, key []string) {
	to.Key = row.Key
	to.Value = to.Value[:0]
	for _, c := range row.Value {
		if slices.Contains(key, c.Column) {
			to.Value = append(to.Value, c)
		}
	}
}

// listItem matches an item of a comma-separated list. The item may have commas in parentheses.
var listItem = regexp.MustCompile(`(?:\([^)]*\)|[^,])+`)

func optionsOf(cat catalog.Catalog, t *sinktable.Table) tablesink.Options {
	opts := tablesink.Options{
		Catalog: cat, Table: t.Required("table"), Properties: map[string]string{},
		AddColumns: t.Bool("add_columns"), CommitInterval: t.Duration("commit_interval"),
	}
	for _, i := range t.Key {
		opts.Key = append(opts.Key, t.Columns[i].Name)
	}
	for _, item := range listItem.FindAllString(t.Text("partition_by", ""), -1) {
		opts.PartitionBy = append(opts.PartitionBy, strings.TrimSpace(item))
	}
	for _, item := range listItem.FindAllString(t.Text("properties", ""), -1) {
		name, text, ok := strings.Cut(item, "=")
		if !ok {
			t.Fail("properties", "the property %q has no value; write properties = 'name=value, name=value'", item)
		}
		opts.Properties[strings.TrimSpace(name)] = strings.TrimSpace(text)
	}
	return opts
}

// formatOf returns the format of elements whose columns are returned by get.
func formatOf[T any](t *sinktable.Table, get func(row *T, column int) (sinktable.Value, error)) tablesink.Format[T] {
	columns, all := &iceberg.StructType{}, make([]int, len(t.Columns))
	for i, c := range t.Columns {
		all[i] = i
		columns.FieldList = append(columns.FieldList, iceberg.NestedField{Name: c.Name, Type: typeOf(t, c.Name, c.Type), Required: c.NotNull})
	}
	encoder := func(indexes []int) func([]byte, *T) ([]byte, error) {
		return func(dst []byte, row *T) ([]byte, error) {
			for _, i := range indexes {
				v, err := get(row, i)
				if err != nil {
					return dst, fmt.Errorf("the column %s of a stored row: %w; restore the column's former type", t.Columns[i].Name, err)
				}
				err = sinktable.Try(func() { dst = appendValue(dst, t.Columns[i].Type, v) })
				if err != nil {
					return dst, err
				}
			}
			return dst, nil
		}
	}
	return tablesink.Format[T]{Columns: columns, AppendRow: encoder(all), AppendKey: encoder(t.Key)}
}

var primitives = map[sinktable.Kind]iceberg.Type{
	sinktable.Bool: iceberg.BooleanType{}, sinktable.SmallInt: iceberg.Int32Type{}, sinktable.Int: iceberg.Int32Type{}, sinktable.BigInt: iceberg.Int64Type{},
	sinktable.Real: iceberg.Float32Type{}, sinktable.Double: iceberg.Float64Type{}, sinktable.Text: iceberg.StringType{}, sinktable.JSON: iceberg.StringType{},
	sinktable.Date: iceberg.DateType{}, sinktable.Timestamp: iceberg.TimestampType{}, sinktable.TimestampTZ: iceberg.TimestampTzType{},
}

func typeOf(table *sinktable.Table, path string, t *sinktable.Type) iceberg.Type {
	switch t.Kind {
	case sinktable.Array:
		return &iceberg.ListType{Element: typeOf(table, path, t.Element)}
	case sinktable.Struct:
		s := &iceberg.StructType{}
		for _, f := range t.Fields {
			s.FieldList = append(s.FieldList, iceberg.NestedField{Name: f.Name, Type: typeOf(table, path+"."+f.Name, f.Type)})
		}
		return s
	case sinktable.Numeric:
		if t.Precision == 0 || t.Precision > 38 || t.Scale < 0 || t.Scale > t.Precision {
			table.Fail("connector", "column %s has the type %v, but an Iceberg decimal has a fixed scale and at most 38 digits; declare a type such as numeric(38,2)", path, t)
		}
		return iceberg.DecimalTypeOf(t.Precision, t.Scale)
	}
	if primitives[t.Kind] == nil {
		table.Fail("connector", "column %s has the type %v, which Iceberg lacks; declare it as text or as a number", path, t)
	}
	return primitives[t.Kind]
}

// appendValue appends the encoding of v. It must run within [sinktable.Try].
func appendValue(dst []byte, t *sinktable.Type, v sinktable.Value) []byte {
	if v.IsNull() {
		return append(dst, tablesink.Null)
	}
	switch t.Kind {
	case sinktable.Real, sinktable.Double:
		return tablesink.AppendFloat(dst, v.Float())
	case sinktable.Text, sinktable.JSON:
		return tablesink.AppendText(dst, v.Text())
	case sinktable.Numeric:
		n, wide := v.Unscaled()
		if wide != nil {
			return tablesink.AppendDecimal(dst, decimal128.FromBigInt(wide))
		}
		return tablesink.AppendNumber(dst, n)
	case sinktable.Array:
		elements := v.Elements()
		dst = tablesink.AppendNumber(dst, int64(len(elements)))
		for _, e := range elements {
			dst = appendValue(dst, t.Element, e)
		}
		return dst
	case sinktable.Struct:
		dst = append(dst, tablesink.Present)
		for i, f := range t.Fields {
			dst = appendValue(dst, f.Type, v.Field(i))
		}
		return dst
	}
	return tablesink.AppendNumber(dst, v.Int())
}
