package csvio

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A schema describes the columns of a row type.
type schema struct {
	typ reflect.Type
	timeDefaults
	fields []field
}

// A field maps a struct field to a column.
type field struct {
	path        string // "Order.Amount", for messages
	name        string // column name
	nameFromTag bool   // the name is from the tag
	optional    bool
	layout      string // from the tag, or ""
	index       []int
	codec       codec
}

// schemaOf derives the columns of t and reports all errors together.
func schemaOf(t reflect.Type, defaults timeDefaults) (*schema, error) {
	if t.Kind() != reflect.Struct {
		return nil, fmt.Errorf("row type %v is not a struct; use a struct with a field for each column", t)
	}
	s := &schema{typ: t, timeDefaults: defaults}
	err := s.addColumns(t, t.Name(), nil)
	names := map[string]field{}
	for _, f := range s.fields {
		if other, exists := names[f.name]; exists {
			err = errors.Join(err, fmt.Errorf("%s and %s both map to column %q; change one field's tag", other.path, f.path, f.name))
		}
		names[f.name] = f
	}
	if err == nil && len(s.fields) == 0 {
		err = fmt.Errorf("%v has no exported field; it needs one for each column", t)
	}
	return s, err
}

// addColumns adds a column for each field of struct type t. The index argument locates t within the row type, as in
// [reflect.Value.FieldByIndex].
func (s *schema) addColumns(t reflect.Type, path string, index []int) error {
	var errs []error
	for i := range t.NumField() {
		sf := t.Field(i)
		f := field{path: path + "." + sf.Name, name: sf.Name, index: append(index[:len(index):len(index)], i)}
		tag, tagged := sf.Tag.Lookup("csv")
		if tag == "-" {
			continue
		}
		if sf.Anonymous && !tagged && isFlattenedEmbedding(sf.Type) {
			errs = append(errs, s.addColumns(sf.Type, f.path, f.index))
			continue
		}
		if !sf.IsExported() {
			if tagged {
				errs = append(errs, fmt.Errorf("%s has a csv tag but is not exported; export it, or remove the tag", f.path))
			}
			continue
		}
		layout, err := f.parseTag(tag)
		if err == nil {
			f.layout = layout
			f.codec, err = codecFor(sf.Type, layout, s.timeDefaults)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.path, err))
			continue
		}
		s.fields = append(s.fields, f)
	}
	return errors.Join(errs...)
}

// isFlattenedEmbedding reports whether an embedded t is flattened into one column per field.
func isFlattenedEmbedding(t reflect.Type) bool {
	_, err := codecFor(t, "", timeDefaults{})
	return t.Kind() == reflect.Struct && err != nil
}

// parseTag parses a tag such as "name,optional,layout=2006-01-02".
func (f *field) parseTag(tag string) (layout string, err error) {
	name, options := cutColumnName(tag)
	if name != "" {
		f.name, f.nameFromTag = name, true
	}
	for options != "" {
		if l, ok := strings.CutPrefix(options, "layout="); ok {
			if l == "" {
				return "", errors.New("tag has an empty layout")
			}
			if strings.HasSuffix(l, ",optional") {
				return "", fmt.Errorf("tag has the layout %q, because the layout extends from \"layout=\" to the end of the tag; put optional before it", l)
			}
			return l, nil
		}
		var option string
		option, options, _ = strings.Cut(options, ",")
		if option != "optional" && strings.ContainsFunc(option, func(r rune) bool { return r < 'a' || r > 'z' }) {
			return "", fmt.Errorf("tag has the unknown option %q; valid options are \"optional\" and \"layout=\"; if it is part of the name, put the name in apostrophes: csv:\"'%s,%s'\"", option, name, option)
		}
		if option != "optional" {
			return "", fmt.Errorf("tag has the unknown option %q; valid options are \"optional\" and \"layout=\"", option)
		}
		f.optional = true
	}
	return "", nil
}

// cutColumnName splits a tag into the column name and the options. A name containing a comma must be in single quotes,
// unless the comma is followed by a space and text that does not look like an option.
func cutColumnName(tag string) (name, options string) {
	if rest, ok := strings.CutPrefix(tag, "'"); ok {
		if name, options, ok = strings.Cut(rest+",", "',"); ok && strings.Contains(name, ",") {
			return name, strings.TrimSuffix(options, ",")
		}
	}
	name, options, _ = strings.Cut(tag, ",")
	for strings.HasPrefix(options, " ") {
		part, rest, _ := strings.Cut(options, ",")
		if word := strings.TrimSpace(part); word == "optional" || word == "omitempty" || strings.HasPrefix(word, "layout=") {
			break
		}
		name, options = name+","+part, rest
	}
	return name, options
}

// hasOnlyTextPointers reports whether all fields are pointers to text. A row of nil pointers can then only be written as
// a line of commas.
func (s *schema) hasOnlyTextPointers() bool {
	return !slices.ContainsFunc(s.fields, func(f field) bool { return !f.codec.isPointer || !f.codec.isText })
}

// checkReadable returns an error for each field that cannot be read.
func (s *schema) checkReadable() error {
	return s.checkEachField(func(f field) bool { return f.codec.newSetter != nil }, "MarshalText but no UnmarshalText, so it cannot be read")
}

// checkWritable returns an error for each field that cannot be written.
func (s *schema) checkWritable() error {
	return s.checkEachField(func(f field) bool { return f.codec.newAppender != nil }, "UnmarshalText but no MarshalText, so it cannot be written")
}

func (s *schema) checkEachField(ok func(field) bool, missingMethod string) error {
	var errs []error
	for _, f := range s.fields {
		if !ok(f) {
			errs = append(errs, fmt.Errorf("%s: its type has %s; add that method, or omit the field with the tag csv:\"-\"", f.path, missingMethod))
		}
	}
	return errors.Join(errs...)
}

// columnNames returns the names of the columns.
func (s *schema) columnNames() []string {
	names := make([]string, len(s.fields))
	for i, f := range s.fields {
		names[i] = f.name
	}
	return names
}

// checkColumnUnused returns an error if a field maps to the named column, ignoring case.
func (s *schema) checkColumnUnused(name string) error {
	for _, f := range s.fields {
		if strings.EqualFold(f.name, name) {
			return fmt.Errorf("ChangeColumn %q conflicts with the column of %s; choose another name", name, f.path)
		}
	}
	return nil
}
