package schemas

import (
	"slices"

	"github.com/millrace/millrace/internal/util/columnname"
)

// A Kind is a class of the types of Avro and Protobuf.
type Kind uint8

// The kinds. A Document may be any JSON value.
const (
	Document Kind = iota
	Boolean
	Integer
	Float
	Double
	Decimal
	String
	Bytes
	Enum
	Time
	Array
	Map
	Record
	Union
)

// A Shape describes a type, and the JSON that a [Codec] produces for it, in the same terms for each format. Any value may
// also be null. Shapes may be cyclic, and are never modified once their codec is built.
type Shape struct {
	Kind Kind
	// Name and Aliases have no namespace.
	Name    string
	Aliases []string
	// Scale is that of a Decimal, or 0 if each value has its own.
	Scale int
	// Symbols has the JSON of each number of an Enum, if the numbers are part of the schema.
	Symbols map[string]string
	// Elem is the shape of the elements of an Array or Map.
	Elem *Shape
	// Fields has the fields of a Record, in the order of the members of its JSON.
	Fields   []Field
	Branches []*Shape
}

// A Field is a part of a record.
type Field struct {
	Name    string
	Aliases []string
	// Tag identifies a field of Protobuf by its number and wire type. It is 0 in Avro.
	Tag uint64
	// Default is the JSON of the field in a record whose schema lacks it, or "" if there is none.
	Default string
	Shape   *Shape
}

// BranchField is the member that names the branch of a union, if several of its records have the same fields.
const BranchField = "@type"

func (s *Shape) find(matches func(*Field) bool) *Field {
	for i := range s.Fields {
		if matches(&s.Fields[i]) {
			return &s.Fields[i]
		}
	}
	return nil
}

func (s *Shape) named(name string) *Field {
	return s.find(func(f *Field) bool { return f.Name == name })
}

// fieldFor returns the field that matches a column by its name or an alias, or nil. An exact match is preferred.
func (s *Shape) fieldFor(column string) *Field {
	isSimilar := func(name string) bool { return columnname.Fold(name) == columnname.Fold(column) }
	for _, matches := range []func(*Field) bool{
		func(f *Field) bool { return f.Name == column },
		func(f *Field) bool { return slices.Contains(f.Aliases, column) },
		func(f *Field) bool { return isSimilar(f.Name) },
		func(f *Field) bool { return slices.ContainsFunc(f.Aliases, isSimilar) },
	} {
		if f := s.find(matches); f != nil {
			return f
		}
	}
	return nil
}

// alternatives returns the branches of a union, or else the shape itself.
func (s *Shape) alternatives() []*Shape {
	if s.Kind == Union {
		return s.Branches
	}
	return []*Shape{s}
}

// A version is the shape that a value has in another version of its subject.
type version struct {
	*Shape
	isEarlier bool
}

// A history has the other versions of a value, in the order of [schemaregistry.Client.OtherVersions].
type history []version

func (h history) has(k Kind) bool {
	return slices.ContainsFunc(h, func(v version) bool { return v.Kind == k })
}

// ofRecord returns the versions of a record. The name of a record matters only where it is one of several, as in a topic
// or a union.
func (h history) ofRecord(record *Shape, isOneOfSeveral bool) (records history) {
	for _, v := range h {
		for _, s := range v.alternatives() {
			hasName := s.Name == record.Name || slices.Contains(s.Aliases, record.Name) || slices.Contains(record.Aliases, s.Name)
			if s.Kind == Record && (hasName || !isOneOfSeveral && v.Kind != Union) {
				records = append(records, version{s, v.isEarlier})
			}
		}
	}
	return records
}

// ofElements returns the versions of the elements of an array or map.
func (h history) ofElements() (elements history) {
	for _, v := range h {
		if v.Elem != nil {
			elements = append(elements, version{v.Elem, v.isEarlier})
		}
	}
	return elements
}

// ofField returns the versions of the field f of a record.
func (h history) ofField(record *Shape, f *Field) (fields history) {
	names := h.namesOf(record, f)
	for _, v := range h {
		if other := counterpart(record, f, names, v.Shape); other != nil {
			fields = append(fields, version{other.Shape, v.isEarlier})
		}
	}
	return fields
}

// namesOf returns the names that aliases connect to the field f of a record, through any number of versions.
func (h history) namesOf(record *Shape, f *Field) []string {
	names := append([]string{f.Name}, f.Aliases...)
	for i := 0; i < len(names); i++ {
		for _, v := range h {
			other := v.named(names[i])
			if other == nil {
				other = v.find(func(o *Field) bool { return slices.Contains(o.Aliases, names[i]) })
			}
			if other == nil {
				continue
			}
			for _, name := range append([]string{other.Name}, other.Aliases...) {
				if !slices.Contains(names, name) && record.named(name) == nil {
					names = append(names, name)
				}
			}
		}
	}
	return names
}

// counterpart returns the field of the record "to" that is the field f of the record "from", or nil. The names are those
// of [history.namesOf].
func counterpart(from *Shape, f *Field, names []string, to *Shape) *Field {
	if f.Tag != 0 {
		if same := to.find(func(o *Field) bool { return o.Tag == f.Tag }); same != nil {
			return same
		}
	}
	for _, name := range names {
		other := to.fieldFor(name)
		if other == nil {
			continue
		}
		owner := from.find(func(o *Field) bool { return o.Tag == other.Tag && (o.Tag != 0 || o.Name == other.Name) })
		if owner == nil || owner == f {
			return other
		}
	}
	return nil
}
