package binding

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/model/coder"
)

// This file supports state cells that store user values in encoded form, so that their code is compiled once for all
// types. The schemas of those types are saved with the cell, and the values are migrated like any others.

// An EmbeddedType describes a type whose values a state cell stores as bytes.
type EmbeddedType struct {
	Role  string
	Coder *coder.Untyped
	// Key names the field of this type whose encoding the cell uses as its lookup key. It is "" if there is no such
	// field.
	Key string
}

// A Recoder migrates a saved value of an embedded type to the current encoding. It is nil if the encoding is
// unchanged.
type Recoder struct {
	targetCoder *coder.Untyped
	migration   *coder.UntypedMigration
	mayCollide  bool
}

// DeclareEmbeddedTypes declares that the cell stores values of the given types as bytes. The recode function is called
// for data that was saved with an older schema. Its first argument points to a key or value of the cell, or to an
// element that will be added to the cell. Its second argument holds one Recoder per type.
func (d *Declaration) DeclareEmbeddedTypes(recode func(v any, recoders []*Recoder) error, types ...EmbeddedType) {
	d.embedded, d.recode = types, recode
	for _, t := range types {
		d.Types = append(d.Types, TypeSpec{Role: t.Role, Schema: t.Coder.Schema()})
	}
}

// Recode migrates *encoded to the current encoding.
func (r *Recoder) Recode(encoded *[]byte) error {
	if r == nil {
		return nil
	}
	v := reflect.New(r.targetCoder.Type()).Interface()
	rest, err := r.migration.Decode(*encoded, v)
	if err == nil && len(rest) > 0 {
		err = errors.New("unexpected trailing bytes")
	}
	if err == nil {
		*encoded, err = r.targetCoder.Append(nil, v)
	}
	return err
}

// MayCollide reports whether distinct values may get the same encoding because a field was removed.
func (r *Recoder) MayCollide() bool { return r != nil && r.mayCollide }

// dropsAnyField reports whether any later schema dropped a field of schemas[0]. A migration cannot provide this
// information, because it reports only the fields lost in the most recent schema change.
func dropsAnyField(schemas []*coder.Schema) bool {
	dropsField := func(previous, now *coder.Schema) bool {
		return slices.ContainsFunc(coder.Compare(previous, now), isFieldRemoval)
	}
	for i := 1; i < len(schemas); i++ {
		if dropsField(schemas[i-1], schemas[i]) && dropsField(schemas[0], schemas[i]) { // if only one test holds, the field was just renamed, or was added after the first schema
			return true
		}
	}
	return false
}

func isFieldRemoval(d coder.Difference) bool { return d.Kind == coder.FieldRemoved }

// checkKey returns an error if the encoding of the lookup key field (t.Key) has changed since the given schema.
func (t EmbeddedType) checkKey(last *coder.Schema) error {
	var rejected []coder.Difference
	for _, d := range coder.Compare(last, t.Coder.Schema()) {
		path, ok := strings.CutPrefix(d.Path, t.Key)
		if t.Key != "" && ok && (path == "" || path[0] == '.' || path[0] == '[') && !preservesEncoding(d) {
			d.Path = strings.TrimPrefix(path, ".")
			rejected = append(rejected, d)
		}
	}
	if rejected == nil {
		return nil
	}
	return &coder.MigrationError{Key: true, Refused: rejected}
}

// preservesEncoding reports whether difference d leaves encodings unchanged. An integer's encoding depends only on its
// signedness.
func preservesEncoding(d coder.Difference) bool {
	bothInFamily := func(family string) bool {
		return strings.HasPrefix(d.Stored, family) && strings.HasPrefix(d.Current, family)
	}
	return d.Kind == coder.FieldRenamed || d.Kind == coder.Widened && (bothInFamily("int") || bothInFamily("uint"))
}

// EmbeddedValueMigrator returns a function that migrates the encoded user values inside an element. The stored argument
// lists the types that the cell had when the element was created. The function is nil if no migration is needed.
func (s *Spec) EmbeddedValueMigrator(stored []TypeSpec) (recode func(v any) error, err error) {
	h := &TypeHistory{storedTypes: stored}
	h.prepareEmbeddedMigrations(s)
	return h.Recode, h.err
}

// checkInputCount returns an error if the transform has fewer inputs than in the previous pipeline version. The cell s
// has one embedded type per input. Older versions are not checked, because the upgrade from them was already accepted.
func (h *TypeHistory) checkInputCount(s *Spec) error {
	removed := len(h.storedTypes) - len(s.Types)
	if len(s.embedded) == 0 || len(h.laterVersionTypes) > 0 || removed <= 0 {
		return nil
	}
	return fmt.Errorf("the state has rows of %d inputs, but the transform now has %d, so some rows would never be deleted; keep all inputs, or rename the transform and start it with empty state (-allow-dropped-state)",
		len(s.embedded)+removed, len(s.embedded))
}

// prepareEmbeddedMigrations prepares the migrations for the embedded types of s. If a pipeline version did not record
// the schema of a type, it is assumed to have used the earliest recorded schema.
func (h *TypeHistory) prepareEmbeddedMigrations(s *Spec) {
	if h.err = h.checkInputCount(s); h.err != nil {
		return
	}
	recoders := make([]*Recoder, len(s.embedded))
	for i, t := range s.embedded {
		var schemas []*coder.Schema
		for _, types := range slices.Concat([][]TypeSpec{h.storedTypes}, h.laterVersionTypes) {
			if schema := schemaOf(types, t.Role); schema != nil {
				schemas = append(schemas, schema)
			}
		}
		if !slices.ContainsFunc(schemas, func(s *coder.Schema) bool { return !s.Equal(t.Coder.Schema()) }) {
			continue
		}
		m, err := t.Coder.From(schemas[0], schemas[1:]...)
		if err == nil {
			err = t.checkKey(schemas[len(schemas)-1])
		}
		if err != nil {
			h.err = err
			return
		}
		for _, d := range m.Changes() {
			h.changes = append(h.changes, d.String())
		}
		recoders[i] = &Recoder{t.Coder, m, slices.ContainsFunc(m.Changes(), isFieldRemoval) || dropsAnyField(schemas)}
		h.Recode = func(v any) error { return s.recode(v, recoders) }
	}
}
