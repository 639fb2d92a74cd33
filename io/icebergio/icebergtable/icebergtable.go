// Package icebergtable is the SQL connector 'iceberg', which appends to an Iceberg table, or mirrors a result by its
// primary key. See docs/connectors/iceberg.md.
//
// Invariant: a value is stored exactly, or fails the job.
package icebergtable

import (
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/icebergio/internal/tablesink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// Connector returns the option that registers the connector for the tables of a catalog. The caller owns the catalog.
func Connector(cat catalog.Catalog) streamsql.Option {
	return func(s *script.Session) {
		s.Connectors["iceberg"] = &script.Connector{
			Name: "iceberg", Options: []string{"table", "partition_by", "properties", "add_columns", "commit_interval"},
			Write: func(t *script.Table, out script.Output) error { return write(cat, t, out) },
		}
	}
}

// A cell is a column that is not NULL. Checkpoints may store the rows of a sink with a key, so a cell has its name, which
// keeps its meaning when the columns change.
type cell struct{ Column, Text string }

type keyedRow = model.KV[value.Row, []cell]

func write(cat catalog.Catalog, t *script.Table, out script.Output) error {
	if t.Key == nil && out.Updating {
		return fmt.Errorf("the result is updating, and table %s can only append rows; declare its PRIMARY KEY to update and delete rows, or group by a window so that each row is final", t.Name)
	}
	opts := optionsOf(cat, t)
	if t.Key == nil {
		s := sinkOf(t, opts, func(row *plan.Pair, i int) (value.Value, error) { return row.Value.Get(i), nil })
		transforms.Write(out.Rows, s, model.Name(out.Name))
		return nil
	}
	rows := transforms.Map(out.Rows, func(kv plan.Pair) keyedRow {
		cells := make([]cell, 0, len(t.Columns))
		for i, c := range t.Columns {
			if v := kv.Value.Get(i); !v.Null {
				cells = append(cells, cell{c.Name, value.Format(c.Type, v, time.UTC)})
			}
		}
		return model.KVOf(kv.Key, cells)
	}, model.Name(out.Name+"/records"))
	transforms.Write(rows, sinkOf(t, opts, func(row *keyedRow, i int) (value.Value, error) {
		c := &t.Columns[i]
		if j := slices.IndexFunc(row.Value, func(stored cell) bool { return stored.Column == c.Name }); j >= 0 {
			return value.ParseInput(c.Type, row.Value[j].Text, time.UTC)
		}
		return value.Null, nil
	}), model.Name(out.Name))
	return nil
}

// listItem matches an item of a comma-separated list. The item may have commas in parentheses.
var listItem = regexp.MustCompile(`(?:\([^)]*\)|[^,])+`)

func optionsOf(cat catalog.Catalog, t *script.Table) tablesink.Options {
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

// sinkOf returns the sink for elements whose columns are returned by get.
func sinkOf[T any](t *script.Table, opts tablesink.Options, get func(row *T, column int) (value.Value, error)) sink.Sink[T] {
	columns, all := &iceberg.StructType{}, make([]int, len(t.Columns))
	for i, c := range t.Columns {
		all[i] = i
		columns.FieldList = append(columns.FieldList, iceberg.NestedField{Name: c.Name, Type: typeOf(t, c.Name, c.Type), Required: t.NotNull[i]})
	}
	encoder := func(indexes []int) func([]byte, *T) ([]byte, error) {
		return func(dst []byte, row *T) (_ []byte, err error) {
			defer value.Catch(&err)
			for _, i := range indexes {
				v, err := get(row, i)
				if err != nil {
					return dst, fmt.Errorf("the column %s of a stored row: %w; restore the column's former type", t.Columns[i].Name, err)
				}
				dst = appendValue(dst, t.Columns[i].Type, v)
			}
			return dst, nil
		}
	}
	return tablesink.New(opts, tablesink.Format[T]{Columns: columns, AppendRow: encoder(all), AppendKey: encoder(t.Key)})
}

var primitives = map[value.Kind]iceberg.Type{
	value.Bool: iceberg.BooleanType{}, value.SmallInt: iceberg.Int32Type{}, value.Int: iceberg.Int32Type{}, value.BigInt: iceberg.Int64Type{},
	value.Real: iceberg.Float32Type{}, value.Double: iceberg.Float64Type{}, value.Text: iceberg.StringType{}, value.JSON: iceberg.StringType{},
	value.Date: iceberg.DateType{}, value.Timestamp: iceberg.TimestampType{}, value.TimestampTZ: iceberg.TimestampTzType{},
}

func typeOf(table *script.Table, path string, t value.Type) iceberg.Type {
	switch t.Kind {
	case value.Array:
		return &iceberg.ListType{Element: typeOf(table, path, t.Elem())}
	case value.Struct:
		s := &iceberg.StructType{}
		for _, f := range t.Fields {
			s.FieldList = append(s.FieldList, iceberg.NestedField{Name: f.Name, Type: typeOf(table, path+"."+f.Name, f.Type)})
		}
		return s
	case value.Numeric:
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

// appendValue appends the encoding of v. It may call [value.Fail].
func appendValue(dst []byte, t value.Type, v value.Value) []byte {
	if v.Null {
		return append(dst, tablesink.Null)
	}
	switch t.Kind {
	case value.Real, value.Double:
		return tablesink.AppendFloat(dst, v.Float())
	case value.Date:
		return tablesink.AppendNumber(dst, v.N/value.Day)
	case value.Text:
		return tablesink.AppendText(dst, v.S)
	case value.JSON:
		return tablesink.AppendText(dst, value.Format(t, v, time.UTC))
	case value.Numeric:
		if v = value.FitNumeric(t, v); v.S != "" { // FitNumeric sets the scale
			n, _ := new(big.Int).SetString(v.S, 10)
			return tablesink.AppendDecimal(dst, decimal128.FromBigInt(n))
		}
	case value.Array:
		elements := value.Elements(t, v)
		dst = tablesink.AppendNumber(dst, int64(len(elements)))
		for _, e := range elements {
			dst = appendValue(dst, t.Elem(), e)
		}
		return dst
	case value.Struct:
		dst = append(dst, tablesink.Present)
		for _, f := range t.Fields {
			dst = appendValue(dst, f.Type, value.Nested(f.Type, value.Member(v.S, f.Name)))
		}
		return dst
	}
	return tablesink.AppendNumber(dst, v.N)
}
