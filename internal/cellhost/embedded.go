package cellhost

import (
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/model/coder"
)

// This file is for cells that keep values of a user's type as their encodings, so that their code is compiled once for all
// types. The schemas of these types are saved with the cell, and the values are converted like any other.

// An Embedded is a type whose values a cell has as bytes.
type Embedded struct {
	Role  string
	Coder *coder.Untyped
}

// A Recoder turns a saved value of an embedded type into its present encoding. It is nil if that is the same.
type Recoder struct {
	to   *coder.Untyped
	from *coder.UntypedMigration
}

// Embed says that the contents of the cell have values of these types as bytes. Recode is called for what is read with an
// older schema: v points to a key or a value of the cell, and by has a Recoder for each type.
func (d *Declaration) Embed(recode func(v any, by []*Recoder) error, types ...Embedded) {
	d.embedded, d.recode = types, recode
	for _, t := range types {
		d.Types = append(d.Types, TypeSpec{Role: t.Role, Schema: t.Coder.Schema()})
	}
}

// Recode replaces an encoding.
func (r *Recoder) Recode(encoded *[]byte) error {
	if r == nil {
		return nil
	}
	v := reflect.New(r.to.Type()).Interface()
	rest, err := r.from.Decode(*encoded, v)
	if err == nil && len(rest) > 0 {
		err = errors.New("bytes are left over")
	}
	if err == nil {
		*encoded, err = r.to.Append(nil, v)
	}
	return err
}

// Merges reports whether different values may get the same encoding, since a field is gone.
func (r *Recoder) Merges() bool {
	return r != nil && slices.ContainsFunc(r.from.Changes(), func(d coder.Difference) bool { return d.Kind == coder.FieldRemoved })
}

// embed prepares h for the embedded types of s. A cell that was saved without the schema of one had it as it was first saved.
func (h *History) embed(s *Spec) {
	by := make([]*Recoder, len(s.embedded))
	for i, t := range s.embedded {
		var schemas []*coder.Schema
		for _, types := range slices.Concat([][]TypeSpec{h.stored}, h.later) {
			if schema := schemaOf(types, t.Role); schema != nil {
				schemas = append(schemas, schema)
			}
		}
		if !slices.ContainsFunc(schemas, func(s *coder.Schema) bool { return !s.Equal(t.Coder.Schema()) }) {
			continue
		}
		m, err := t.Coder.From(schemas[0], schemas[1:]...)
		if err != nil {
			h.err = err
			return
		}
		for _, d := range m.Changes() {
			h.changes = append(h.changes, d.String())
		}
		by[i] = &Recoder{t.Coder, m}
		h.Recode = func(v any) error { return s.recode(v, by) }
	}
}
