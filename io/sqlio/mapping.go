package sqlio

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// A field is a struct field that maps to a column.
type field struct {
	name   string // name of the Go field
	column string // from the tag, or else the name
	index  []int
}

// fieldsOf returns the mapped fields of a row type, including those of embedded structs.
func fieldsOf(t reflect.Type) ([]field, error) {
	if t.Kind() != reflect.Struct || isSingleColumnStruct(t) {
		return nil, fmt.Errorf("the row type is %v; it must be a struct with one exported field per column", t)
	}
	var fields []field
	for f := range t.Fields() {
		tag := f.Tag.Get("db")
		switch {
		case tag == "-":
		case f.Anonymous && tag == "" && f.Type.Kind() == reflect.Struct && !isSingleColumnStruct(f.Type):
			inner, err := fieldsOf(f.Type)
			if err != nil {
				return nil, err
			}
			for _, g := range inner {
				fields = append(fields, field{f.Name + "." + g.name, g.column, slices.Concat(f.Index, g.index)})
			}
		case f.IsExported() && tag == "":
			fields = append(fields, field{f.Name, f.Name, f.Index})
		case f.IsExported():
			fields = append(fields, field{f.Name, tag, f.Index})
		}
	}
	if len(fields) == 0 {
		return nil, fmt.Errorf("the row type %v has no exported fields; add one per column", t)
	}
	return fields, nil
}

// A rowLayout is a row type: a struct, or a slice with an element for each of the given columns.
type rowLayout struct {
	reflect.Type
	columns []string // nil for a struct
}

func layoutOf[T any]() rowLayout { return rowLayout{Type: reflect.TypeFor[T]()} }

func (l rowLayout) fields() (fields []field, err error) {
	if l.columns == nil {
		return fieldsOf(l.Type)
	} else if len(l.columns) == 0 {
		return nil, errors.New("the list of columns is empty")
	}
	for i, name := range l.columns {
		fields = append(fields, field{name, name, []int{i}})
	}
	return fields, nil
}

// of returns the field in *row.
func (f field) of(row any) reflect.Value {
	v := reflect.ValueOf(row).Elem()
	if v.Kind() == reflect.Slice {
		return v.Index(f.index[0])
	}
	return v.FieldByIndex(f.index)
}

// isSingleColumnStruct reports whether a struct type holds a single column.
func isSingleColumnStruct(t reflect.Type) bool {
	return t == reflect.TypeFor[time.Time]() || reflect.PointerTo(t).Implements(reflect.TypeFor[sql.Scanner]())
}

// A relation is a table or query in a database, with its columns matched to the fields of a row type.
type relation struct {
	dialect            dbcatalog.Dialect
	fromClause         string // SQL for a FROM clause
	columns            []*sql.ColumnType
	fields             []field
	quotedFieldColumns []string // quoted column of each field
}

// inspectRelation reads the columns of a table or, if table is empty, of a query.
func inspectRelation(ctx context.Context, q dbcatalog.Executor, table, query string, row rowLayout) (r *relation, err error) {
	r = new(relation)
	if r.dialect, err = dbcatalog.Detect(ctx, q); err != nil {
		return nil, err
	}
	if r.fromClause = r.dialect.QuoteTable(table); table == "" {
		r.fromClause = "(" + strings.TrimRight(query, "; \t\r\n") + "\n)" // the newline ends a trailing comment
	}
	rows, err := queryAfterMigrations(ctx, q, "SELECT * FROM "+r.fromClause+" t WHERE 1 = 0")
	if err != nil {
		return nil, fmt.Errorf("listing the columns: %w", err)
	}
	defer rows.Close()
	if r.columns, err = rows.ColumnTypes(); err != nil {
		return nil, fmt.Errorf("listing the columns: %w", err)
	}
	_, err = r.matchFields(row, lists.Map(r.columns, (*sql.ColumnType).Name))
	return r, err
}

// matchFields sets the fields of a row type and their columns. It returns the index of each in names.
func (r *relation) matchFields(row rowLayout, names []string) (positions []int, err error) {
	if r.fields, err = row.fields(); err != nil {
		return nil, err
	}
	for _, f := range r.fields {
		position, err := findName(names, f.column)
		if err != nil && row.columns != nil {
			return nil, fmt.Errorf("%w; correct the name of the column", err)
		} else if err != nil {
			return nil, fmt.Errorf("field %s of %v: %w; name its column with a tag such as `db:\"name\"`, or skip it with `db:\"-\"`", f.name, row, err)
		}
		if i := slices.Index(positions, position); i >= 0 && row.columns != nil {
			return nil, fmt.Errorf("%s and %s both match column %q; remove one", r.fields[i].name, f.name, names[position])
		} else if i >= 0 {
			return nil, fmt.Errorf("fields %s and %s of %v both map to column %q; skip one with `db:\"-\"`", r.fields[i].name, f.name, row, names[position])
		}
		positions = append(positions, position)
		r.quotedFieldColumns = append(r.quotedFieldColumns, r.dialect.Quote(names[position]))
	}
	return positions, nil
}

func (r *relation) findColumn(name string) (*sql.ColumnType, error) {
	i, err := findName(lists.Map(r.columns, (*sql.ColumnType).Name), name)
	if err != nil {
		return nil, err
	}
	return r.columns[i], nil
}

// findName finds a column by its exact name, or else ignoring case and underscores.
func findName(names []string, name string) (int, error) {
	if i := slices.Index(names, name); i >= 0 {
		return i, nil
	}
	similar, _ := lists.Partition(names, func(other string) bool { return columnname.Similar(other, name) })
	if len(similar) != 1 {
		return 0, fmt.Errorf("the name %q matches %d of the columns %q, but must match exactly one", name, len(similar), names)
	}
	return slices.Index(names, similar[0]), nil
}

// indexOfColumn finds the field of a column by its exact name, or else ignoring case and underscores. It may return -1.
func indexOfColumn(fields []field, column string) int {
	if i := slices.IndexFunc(fields, func(f field) bool { return f.column == column }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f field) bool { return columnname.Similar(f.column, column) })
}

// scanDestinations returns pointers to the mapped fields of *row, for [sql.Rows.Scan].
func (r *relation) scanDestinations(row any) []any {
	if values, ok := row.(*[]driver.Value); ok {
		*values = make([]driver.Value, len(r.fields))
	}
	pointers := make([]any, len(r.fields))
	for i, f := range r.fields {
		if texts, ok := row.(*[]sql.NullString); ok {
			c, _ := r.findColumn(f.column) // inspectRelation has found it
			pointers[i] = textScanner{texts, i, len(r.fields), c.DatabaseTypeName()}
		} else {
			pointers[i] = f.of(row).Addr().Interface()
		}
	}
	return pointers
}

// scanError adds the remedies for the common conversion errors.
func scanError(err error) error {
	return fmt.Errorf("%w; use a pointer or sql.Null field for a nullable column, and parseTime=true for times in MySQL", err)
}
