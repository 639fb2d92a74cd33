package engine

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
)

// This file migrates pre-encoded values ([binding.EmbeddedType]) in elements sent by an earlier pipeline version. The
// batch schema does not describe these values; the schema of the destination state cell does.

// NewMigratingCoder wraps c so that it also migrates pre-encoded values embedded in the elements. The coder c decodes
// batches that an earlier pipeline version sent to exchange n. The callback returns the schemas that the named state
// had up to that version, oldest first.
func NewMigratingCoder(n *model.Node, c BatchCoder, stored func(cell string) []string) (BatchCoder, error) {
	layout, schemas := ExchangeOf(n).Layout, stored(n.Name+"/cells")
	if layout == nil || len(schemas) == 0 {
		return c, nil
	}
	parts, err := backend.StoredCells(schemas[len(schemas)-1])
	if err != nil {
		return nil, err
	}
	for _, s := range layout.Specs {
		i := slices.IndexFunc(parts, func(p schema.StateCellSchema) bool { return p.Name == s.Name })
		if i < 0 {
			continue
		}
		// Several state cells may share the same values, which must be migrated only once.
		if recode, err := s.EmbeddedValueMigrator(parts[i].Types); recode != nil || err != nil {
			return migratingCoder{c, "Value", recode}, err
		}
	}
	return c, nil
}

// NewConvertingCoder wraps c, which decodes the elements for an aggregation without combiner lifting. It passes a pointer to
// each value to convert.
func NewConvertingCoder(c BatchCoder, convert func(v any)) BatchCoder {
	return migratingCoder{c, "Part", func(v any) error {
		convert(v)
		return nil
	}}
}

// A migratingCoder decodes Records, and migrates one field of each.
type migratingCoder struct {
	BatchCoder
	field  string
	recode func(v any) error
}

func (c migratingCoder) Decode(src []byte, spare any) (batch any, rows int, err error) {
	if batch, rows, err = c.BatchCoder.Decode(src, spare); err != nil {
		return nil, 0, err
	}
	list := reflect.ValueOf(batch).Elem().FieldByName("Rows")
	for i := range rows {
		if err := c.recode(list.Index(i).FieldByName(c.field).Addr().Interface()); err != nil {
			return nil, 0, err
		}
	}
	return batch, rows, nil
}
