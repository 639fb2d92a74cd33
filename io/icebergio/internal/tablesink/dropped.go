package tablesink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
)

// requireColumns keeps a commit from discarding the values of a field whose column was dropped. It checks the job's
// fields and not those of the pending rows, so removing a field from the job confirms the drop.
func (d *destination) requireColumns(ctx context.Context, t *table.Table) error {
	names, err := fieldNamesOf(t)
	if err != nil {
		return err
	}

	// Adding a key column again would not restore the keys of the table's rows, so deletes.go reports that case.
	var fields []iceberg.NestedField
	for i, f := range d.row.FieldList {
		if !slices.Contains(d.key, i) {
			fields = append(fields, f)
		}
	}
	b := binder{names: names, history: t.Metadata().Schemas()}
	missing := strings.Join(b.dropped(fields, t.Schema().Fields(), ""), ", ")
	if missing == "" {
		return nil
	}
	if !d.opts.AddColumns {
		return fmt.Errorf("the table has no column for %s, so a commit would discard its values; the rows are kept, "+
			"so add the column again, set WriteOptions.AddColumns, or remove the field from the job", missing)
	}
	if _, _, err := d.ensureTable(ctx); err != nil {
		return err
	}

	// The next attempt loads the table with the added columns.
	return transientError{errors.New("the table keeps losing the column for " + missing + "; remove the field from the job before you drop its column")}
}

// dropped returns the paths of the fields that have lost their columns.
func (b *binder) dropped(fields, columns []iceberg.NestedField, prefix string) (paths []string) {
	for _, f := range fields {
		if i := b.find(f, columns); i >= 0 {
			paths = append(paths, b.droppedInside(f.Type, columns[i].Type, prefix+f.Name+".")...)
		} else if b.hadColumn(f) {
			paths = append(paths, prefix+f.Name)
		}
	}
	return paths
}

// hadColumn reports whether a job has matched a field to a column. A new field has no values in restored rows.
func (b *binder) hadColumn(f iceberg.NestedField) bool {
	for _, names := range b.names {
		if slices.Contains(names, f.Name) {
			return true
		}
	}
	return f.ID > 0
}

// droppedInside is dropped for the fields within a type.
func (b *binder) droppedInside(field, column iceberg.Type, prefix string) (paths []string) {
	f, isNested := field.(iceberg.NestedType)
	if !isNested || field.Type() != column.Type() {
		return nil
	}
	columns := column.(iceberg.NestedType).Fields()
	if _, isStruct := field.(*iceberg.StructType); isStruct {
		return b.dropped(f.Fields(), columns, prefix)
	}

	// The element of a list, and the key and value of a map, match by position.
	for i, part := range f.Fields() {
		paths = append(paths, b.droppedInside(part.Type, columns[i].Type, prefix+part.Name+".")...)
	}
	return paths
}
