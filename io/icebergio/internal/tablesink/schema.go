package tablesink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/table"
)

// sameName compares column names without regard to case and underscores.
func sameName(a, b string) bool {
	return strings.EqualFold(strings.ReplaceAll(a, "_", ""), strings.ReplaceAll(b, "_", ""))
}

// IndexOfField returns the index of the named field, or -1. It prefers an exact match.
func IndexOfField(fields []iceberg.NestedField, name string) int {
	if i := slices.IndexFunc(fields, func(f iceberg.NestedField) bool { return f.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f iceberg.NestedField) bool { return sameName(f.Name, name) })
}

var (
	partitionSyntax = regexp.MustCompile(`^(\w+)\(\s*(?:(\d+)\s*,\s*)?(.+?)\s*\)$`)
	notInAvroName   = regexp.MustCompile(`^\d|\W`) // manifests have an Avro field for each partition field
)

// planTable sets the schema and partition spec of a new table.
func (d *destination) planTable() error {
	schema, err := numbered(d.row.FieldList)
	if err != nil {
		return err
	}
	fields := schema.Fields()
	var keyIDs []int
	for _, name := range d.opts.Key {
		i := IndexOfField(fields, name)
		if i < 0 || slices.Contains(d.key, i) {
			return fmt.Errorf("the Key column %q is repeated or is not a column of the rows; list top-level columns, once each", name)
		}
		f := fields[i]
		if _, nested := f.Type.(iceberg.NestedType); nested || !f.Required || isFloat(f.Type) {
			return fmt.Errorf("the Key column %q is optional, nested or a floating-point number, which Iceberg forbids; use other columns", name)
		}
		d.key, keyIDs = append(d.key, i), append(keyIDs, f.ID)
	}
	d.newSchema = iceberg.NewSchemaWithIdentifiers(0, keyIDs, fields...)
	var parts []iceberg.PartitionOption
	leaves := newShredder(fields).leaves
	for _, text := range d.opts.PartitionBy {
		column, function, suffix := text, "identity", ""
		if m := partitionSyntax.FindStringSubmatch(text); m != nil {
			if column, function, suffix = m[3], m[1], "_"+m[1]; m[2] != "" {
				function += "[" + m[2] + "]"
			}
		}
		source, _ := d.newSchema.FindFieldByName(column)
		if i := IndexOfField(fields, column); i >= 0 {
			source, column = fields[i], fields[i].Name
		}
		found := slices.ContainsFunc(leaves, func(l *leaf) bool { return l.ID == source.ID && !l.repeated })
		transform, err := iceberg.ParseTransform(function)
		if _, unknown := transform.(iceberg.UnknownTransform); err != nil || unknown || !found || !transform.CanTransform(source.Type) {
			return fmt.Errorf(`invalid PartitionBy field %q; name a primitive column outside of lists and maps, or a transform that fits its type, such as "day(at)" or "bucket(16, id)"`, text)
		}
		if _, fixed := source.Type.(iceberg.FixedType); function == "identity" && (fixed || source.Type.Equals(iceberg.UUIDType{})) {
			return fmt.Errorf(`the PartitionBy field %q is a %v, whose partition values Iceberg's Java library misreads; use "bucket(16, %[1]s)"`, text, source.Type)
		}
		parts = append(parts, iceberg.AddPartitionFieldBySourceID(source.ID, notInAvroName.ReplaceAllString(column, "_")+suffix, transform, d.newSchema, nil))
	}
	d.newSpec, err = iceberg.NewPartitionSpecOpts(parts...)
	return err
}

func isFloat(t iceberg.Type) bool {
	return t.Equals(iceberg.PrimitiveTypes.Float32) || t.Equals(iceberg.PrimitiveTypes.Float64)
}

// numbered returns a schema with a new field ID for each column.
func numbered(columns []iceberg.NestedField) (_ *iceberg.Schema, err error) {
	defer func() {
		if r := recover(); r != nil { // NewSchema panics if two columns have the same positive ID
			err = fmt.Errorf("%v; remove one of the fields, or correct its tag option id", r)
		}
	}()
	return iceberg.AssignFreshSchemaIDs(iceberg.NewSchema(0, columns...), nil)
}

// ensureTable creates the table or adds columns if necessary. It returns the table and the schema of its new files:
// the columns of the rows in their order, with the table's field IDs and types.
func (d *destination) ensureTable(ctx context.Context) (*table.Table, *segmentHeader, error) {
	t, err := d.load(ctx)
	if isMissing(err) {
		t, err = d.create(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	if t.Properties()["encryption.key-id"] != "" {
		return nil, nil, errors.New("the table is encrypted, but the sink writes unencrypted files; use a table without encryption.key-id")
	}
	names, err := fieldNamesOf(t)
	if err != nil {
		return nil, nil, err
	}
	tx := t.NewTransaction()
	b := binder{names: names, history: t.Metadata().Schemas(), update: tx.UpdateSchema(true, false)}
	fields, err := b.bindFields(d.row.FieldList, t.Schema().Fields(), nil)
	switch {
	case err != nil:
		return nil, nil, err
	case len(b.missing) > 0 && !d.opts.AddColumns:
		return nil, nil, fmt.Errorf("the table has no column for %s; set WriteOptions.AddColumns, or name a column in the field's tag", strings.Join(b.missing, ", "))
	case len(b.missing) > 0:
		if err = b.update.Commit(); err == nil {
			_, err = tx.Commit(ctx)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("adding columns: %w", err)
		}
		return d.ensureTable(ctx)
	}
	var keyIDs []int
	for _, i := range d.key {
		keyIDs = append(keyIDs, fields[i].ID)
	}
	if len(keyIDs) > 0 && t.Metadata().Version() < 2 {
		return nil, nil, errors.New("WriteOptions.Key needs delete files, which format version 1 lacks; set the table's format-version to 2")
	}
	if ids := slices.Sorted(slices.Values(t.Schema().IdentifierFieldIDs)); len(keyIDs) > 0 && len(ids) > 0 && !slices.Equal(ids, slices.Sorted(slices.Values(keyIDs))) {
		return nil, nil, fmt.Errorf("WriteOptions.Key has the field IDs %v, but the table's identifier fields are %v; use those columns as the key", keyIDs, ids)
	}
	if b.namesChanged {
		if err := names.store(ctx, t); err != nil {
			return nil, nil, fmt.Errorf("recording the names of the fields: %w", err)
		}
		// A catalog cannot make a commit conditional on a property, so check that no other job has overwritten it.
		return nil, nil, transientError{fmt.Errorf("the catalog does not keep the table property %s; use a catalog that stores table properties", namesKey(t))}
	}
	return t, &segmentHeader{iceberg.NewSchema(0, fields...), keyIDs}, nil
}

func isMissing(err error) bool {
	return errors.Is(err, catalog.ErrNoSuchTable) || errors.Is(err, catalog.ErrNoSuchNamespace)
}

func (d *destination) create(ctx context.Context) (*table.Table, error) {
	if iceberg.NewSchema(0, d.row.FieldList...).HighestFieldID() > 0 { // the catalog would assign other IDs
		return nil, errors.New("the table does not exist, so the tag option id refers to no column; create the table, or remove the option")
	}
	cat, namespace := d.opts.Catalog, d.id[:len(d.id)-1]
	if exists, err := cat.CheckNamespaceExists(ctx, namespace); err == nil && !exists {
		if err := cat.CreateNamespace(ctx, namespace, nil); err != nil {
			return nil, transientError{fmt.Errorf("creating the namespace: %w", err)}
		}
	}
	properties := iceberg.Properties{"format-version": "2", "write.metadata.delete-after-commit.enabled": "true"}
	maps.Copy(properties, d.opts.Properties)
	if _, err := cat.CreateTable(ctx, d.id, d.newSchema, catalog.WithPartitionSpec(&d.newSpec), catalog.WithProperties(properties)); err != nil {
		return nil, transientError{fmt.Errorf("creating the table: %w", err)} // another process may have been first
	}
	return d.load(ctx)
}

// A binder matches the columns of the rows to those of a table.
type binder struct {
	names        fieldNames
	namesChanged bool
	history      []*iceberg.Schema   // incomplete after maintenance
	update       *table.UpdateSchema // adds the missing columns, if it is committed
	missing      []string
}

// find returns the index of the column for f, or -1. A renamed column keeps its field ID, so its former names match.
func (b *binder) find(f iceberg.NestedField, columns []iceberg.NestedField) int {
	if f.ID > 0 {
		return slices.IndexFunc(columns, func(c iceberg.NestedField) bool { return c.ID == f.ID })
	}
	if i := IndexOfField(columns, f.Name); i >= 0 {
		return i
	}
	for _, matches := range []func(string) bool{
		func(name string) bool { return name == f.Name },
		func(name string) bool { return sameName(name, f.Name) },
	} {
		if i := slices.IndexFunc(columns, func(c iceberg.NestedField) bool { return slices.ContainsFunc(b.names[c.ID], matches) }); i >= 0 {
			return i
		}
	}
	return slices.IndexFunc(columns, func(c iceberg.NestedField) bool {
		return slices.ContainsFunc(b.history, func(s *iceberg.Schema) bool {
			former, ok := s.FindFieldByID(c.ID)
			return ok && sameName(former.Name, f.Name)
		})
	})
}

func (b *binder) bindFields(fields, columns []iceberg.NestedField, parent []string) ([]iceberg.NestedField, error) {
	bound, boundTo := make([]iceberg.NestedField, len(fields)), make([]string, len(columns))
	path := func(name string) []string { return append(slices.Clip(parent), name) }
	for n, f := range fields {
		name := strings.Join(path(f.Name), ".")
		switch i := b.find(f, columns); {
		case i < 0 && f.ID > 0:
			return nil, fmt.Errorf("the table has no column with the field ID %d for %s; correct or remove the tag option id", f.ID, name)
		case i < 0:
			b.missing = append(b.missing, name)
			b.update.AddColumn(path(f.Name), f.Type, "", false, nil)
		case boundTo[i] != "":
			return nil, fmt.Errorf("%s and %s both match the column %s; remove or rename one of the fields", boundTo[i], name, columns[i].Name)
		default:
			t, err := b.bindType(f.Type, columns[i].Type, path(columns[i].Name))
			if err != nil {
				return nil, err
			}
			if f.ID <= 0 && b.names.assign(f.Name, columns, i) {
				b.namesChanged = true
			}
			boundTo[i], bound[n] = name, iceberg.NestedField{ID: columns[i].ID, Name: columns[i].Name, Required: columns[i].Required, Type: t}
		}
	}
	for i, c := range columns {
		if boundTo[i] == "" && (c.Required || c.WriteDefault != nil || c.InitialDefault != nil) {
			return nil, fmt.Errorf("the column %s is required or has a default, but the rows have no field for it; add one", strings.Join(path(c.Name), "."))
		}
	}
	return bound, nil
}

func (b *binder) bindType(field, column iceberg.Type, path []string) (_ iceberg.Type, err error) {
	path = slices.Clip(path)
	switch c := column.(type) {
	case *iceberg.StructType:
		if f, ok := field.(*iceberg.StructType); ok {
			fields, err := b.bindFields(f.FieldList, c.FieldList, path)
			return &iceberg.StructType{FieldList: fields}, err
		}
	case *iceberg.ListType:
		if f, ok := field.(*iceberg.ListType); ok {
			list := *c
			list.Element, err = b.bindType(f.Element, c.Element, append(path, "element"))
			return &list, err
		}
	case *iceberg.MapType:
		if f, ok := field.(*iceberg.MapType); ok {
			m := *c
			if m.KeyType, err = b.bindType(f.KeyType, c.KeyType, append(path, "key")); err == nil {
				m.ValueType, err = b.bindType(f.ValueType, c.ValueType, append(path, "value"))
			}
			return &m, err
		}
	}
	if !primitiveFits(field, column) {
		return nil, fmt.Errorf("the column %s has the type %v, but its field maps to %v; change the field's type or tag", strings.Join(path, "."), column, field)
	}
	return column, nil
}

// primitiveFits reports whether a column of a primitive type can store the encoded values of a field.
func primitiveFits(field, column iceberg.Type) bool {
	switch c := column.(type) {
	case iceberg.DecimalType: // the shredder checks the precision of each value
		f, ok := field.(iceberg.DecimalType)
		return ok && f.Scale() == c.Scale()
	case iceberg.Int64Type:
		return field.Equals(column) || field.Equals(iceberg.PrimitiveTypes.Int32)
	case iceberg.Float64Type:
		return isFloat(field)
	case iceberg.TimestampType:
		return field.Equals(column) || field.Equals(iceberg.PrimitiveTypes.TimestampTz)
	}
	return field.Equals(column)
}
