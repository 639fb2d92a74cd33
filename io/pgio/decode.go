package pgio

import (
	"bytes"
	"database/sql"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/internal/rowvar"
)

// A field is a struct field of the row type that maps to a column.
type field struct {
	name, tag  string
	index      []int
	optional   bool // the column need not exist: the field is a pointer, which stays nil, or see TextColumns.MayBeDropped
	incidental bool // the field is neither tagged nor promoted, so the program may not mean it to have a column
	// isText is set for an entry of [TextColumns], and inKey if it is also declared as part of the primary key.
	isText, inKey bool
}

func fieldsOf(t reflect.Type) (fields []field, err error) {
	if t.Kind() != reflect.Struct {
		return nil, fmt.Errorf("pgio: the row type %v is not a struct; use a struct with a field for each column that you need", t)
	}
	return appendFields(nil, t, t, nil, "")
}

// appendFields appends the fields of t, which is the row type or a struct that it embeds at the given index and path.
// A field that Go does not promote is named by its path.
func appendFields(fields []field, row, t reflect.Type, index []int, path string) (_ []field, err error) {
	for i := range t.NumField() {
		f := t.Field(i)
		next := field{name: f.Name, tag: f.Tag.Get("db"), index: append(slices.Clip(index), i), optional: f.Type.Kind() == reflect.Pointer}
		promoted, unambiguous := row.FieldByName(f.Name)
		hidden := !slices.Equal(promoted.Index, next.index)
		switch {
		case hidden && unambiguous && !f.Anonymous && next.isOverriddenBy(promoted):
		case f.Anonymous && f.Type.Kind() == reflect.Pointer:
			return nil, fmt.Errorf("pgio: the row type %v embeds the pointer %v; embed the struct itself", row, f.Type)
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			if fields, err = appendFields(fields, row, f.Type, next.index, path+f.Name+"."); err != nil {
				return nil, err
			}
		case f.IsExported() && next.tag != "-":
			if hidden {
				next.name, next.incidental = path+f.Name, next.tag == ""
			}
			fields = append(fields, next)
		}
	}
	return fields, nil
}

// isOverriddenBy reports whether an outer field of the same name replaces f, rather than reading another column.
func (f field) isOverriddenBy(outer reflect.StructField) bool {
	tag := outer.Tag.Get("db")
	return f.tag == "" || tag == "-" || field{name: outer.Name, tag: tag}.columnIndex([]string{f.tag}) == 0
}

// columnIndex returns the index of the field's column, or -1.
func (f field) columnIndex(columns []string) int {
	if f.tag != "" {
		return slices.Index(columns, f.tag)
	}
	name := f.name[strings.LastIndex(f.name, ".")+1:]
	if f.isText {
		if name = f.name; slices.Contains(columns, name) {
			return slices.Index(columns, name)
		}
	}
	if i := slices.Index(columns, strings.ToLower(name)); i >= 0 {
		return i
	}
	return slices.IndexFunc(columns, func(c string) bool {
		return columnname.Similar(c, name)
	})
}

// A decoder converts PostgreSQL rows in text format, with a fixed list of columns, to the row type. It always scans into
// the same variable, so that reflection is needed only once, to find the field addresses.
type decoder struct {
	row                 rowvar.Variable
	targets             []scanTarget
	keyColumnIndexes    []int      // columns of the primary key
	fieldsWithoutColumn []string   // optional fields without a column
	parser              *rowParser // may be nil
}

type scanTarget struct {
	field, column string
	index         int
	plan          pgtype.ScanPlan
	pointer       any
	isPadded      bool // the column is a char(n) of [TextColumns]
}

func newDecoder(newRow func() rowvar.Variable, fields []field, t *table, columns []string, oids []uint32) (*decoder, error) {
	d, types := new(decoder), pgtype.NewMap()
	types.RegisterType(&pgtype.Type{Name: "timestamptz", OID: pgtype.TimestamptzOID, Codec: &pgtype.TimestamptzCodec{ScanLocation: time.UTC}})
	numeric := &pgtype.Type{Name: "numeric", OID: pgtype.NumericOID, Codec: numericCodec{}}
	types.RegisterType(numeric)
	types.RegisterType(&pgtype.Type{Name: "_numeric", OID: pgtype.NumericArrayOID, Codec: &pgtype.ArrayCodec{ElementType: numeric}})
	d.row = newRow()
	row := reflect.ValueOf(d.row.Pointer).Elem()
	for _, f := range fields {
		switch i := f.columnIndex(columns); {
		case f.isText && i < 0 && f.optional:
			d.targets = append(d.targets, scanTarget{field: f.name, index: -1})
			d.fieldsWithoutColumn = append(d.fieldsWithoutColumn, f.name)
		case f.isText && i < 0:
			return nil, f.missingColumnError(columns)
		case f.isText:
			d.targets = append(d.targets, scanTarget{field: f.name, index: i, isPadded: oids[i] == pgtype.BPCharOID})
		case i >= 0:
			pointer := row.FieldByIndex(f.index).Addr().Interface()
			d.targets = append(d.targets, scanTarget{field: f.name, column: columns[i], index: i, plan: types.PlanScan(oids[i], pgtype.TextFormatCode, pointer), pointer: pointer})
		case f.optional || f.incidental:
			d.fieldsWithoutColumn = append(d.fieldsWithoutColumn, f.name)
		default:
			reason := fmt.Sprintf("field %s has no column among %v, because the column was dropped, renamed or added later; tag the field db:\"-\" to read past these changes", f.name, columns)
			return nil, &doubt{reason: reason, hasRemedy: true}
		}
	}
	for _, k := range t.key {
		d.keyColumnIndexes = append(d.keyColumnIndexes, slices.Index(columns, k.name))
	}
	if slices.Contains(d.keyColumnIndexes, -1) {
		return nil, changesLost("the primary key is not among the replicated columns %v", columns)
	}
	return d, nil
}

// numericCodec reads a whole number such as 12.00 into an integer, which pgx does only in the binary format.
type numericCodec struct{ pgtype.NumericCodec }

func (c numericCodec) PlanScan(m *pgtype.Map, oid uint32, format int16, target any) pgtype.ScanPlan {
	plan := c.NumericCodec.PlanScan(m, oid, format, target)
	switch target.(type) {
	case pgtype.NumericScanner, pgtype.Float64Scanner: // pgx prefers these
	case pgtype.Int64Scanner:
		return wholeNumberPlan{plan}
	}
	return plan
}

type wholeNumberPlan struct{ pgtype.ScanPlan }

func (p wholeNumberPlan) Scan(text []byte, target any) error {
	if whole, fraction, _ := bytes.Cut(text, []byte(".")); len(bytes.Trim(fraction, "0")) == 0 {
		text = whole
	}
	return p.ScanPlan.Scan(text, target)
}

// decode returns the decoded row, and the names of the fields whose columns PostgreSQL did not send. The second
// argument marks those columns and may be nil. See capture.newRow for the type of the row. An error makes d unusable.
func (d *decoder) decode(values [][]byte, omitted []bool) (row any, missing []string, err error) {
	if texts, ok := d.row.Pointer.(*[]sql.NullString); ok {
		*texts, missing = d.decodeTexts(values, omitted)
		return d.row.Take(), missing, nil
	}
	for i := range d.targets {
		t := &d.targets[i]
		if omitted != nil && omitted[t.index] {
			missing = append(missing, t.field)
		} else if err := t.plan.Scan(values[t.index], t.pointer); err != nil {
			// The error is not wrapped with %w, because an io.EOF from a value parser would be mistaken for a lost
			// connection.
			return nil, nil, fmt.Errorf("reading column %s into field %s: %v; change the field's type, to a pointer if the column is nullable, or to a string for a value such as infinity", t.column, t.field, err)
		}
	}
	return d.row.Take(), missing, nil
}

// appendKey appends a row's primary key: the text of each column followed by a NUL, which text cannot contain.
func (d *decoder) appendKey(b []byte, values [][]byte) []byte {
	for _, i := range d.keyColumnIndexes {
		b = append(append(b, values[i]...), 0)
	}
	return b
}

func splitKeyColumns(key string) []string {
	values := strings.Split(key, "\x00")
	return values[:len(values)-1]
}

func hashKey(key []byte) uint32 { return crc32.ChecksumIEEE(key) }
