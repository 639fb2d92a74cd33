package coder

import (
	"fmt"
	"slices"
	"strings"
)

// A DifferenceKind classifies a schema change by its effect on stored data.
type DifferenceKind uint8

const (
	// FieldAdded means that the stored data has no such field.
	FieldAdded DifferenceKind = iota + 1
	// FieldRemoved means that the stored data has a field that the type does not have.
	FieldRemoved
	// FieldMoved means that a struct's fields were reordered.
	FieldMoved
	// Widened means that a numeric type can represent all stored values: it is a larger type of the same family
	// (signed, unsigned, float, complex), or a larger signed type that replaces an unsigned one.
	Widened
	// Narrowed means that a numeric type cannot represent all stored values.
	Narrowed
	// Incompatible means that the stored values cannot be read as the type.
	Incompatible
	// FieldRenamed means that a field's tag maps it to a stored field of another name.
	FieldRenamed
)

func (k DifferenceKind) String() string {
	switch k {
	case FieldAdded:
		return "field added"
	case FieldRemoved:
		return "field removed"
	case FieldMoved:
		return "field moved"
	case Widened:
		return "widened"
	case Narrowed:
		return "narrowed"
	case Incompatible:
		return "incompatible"
	case FieldRenamed:
		return "field renamed"
	default:
		return fmt.Sprintf("DifferenceKind(%d)", uint8(k))
	}
}

// A Difference is one change between a stored schema and the current schema.
type Difference struct {
	Path    string // as in Items[].Price; empty for the whole type
	Kind    DifferenceKind
	Stored  string // stored type; empty for an added field
	Current string // current type; empty for a removed field
	Former  string // stored name of a renamed field
}

// String describes the difference in a sentence, such as "the field N was an int32 and is now an int64".
func (d Difference) String() string {
	switch text := d.describe("value"); d.Kind {
	case Narrowed:
		return text + ", which may not hold its values"
	case Incompatible:
		return text + ", which cannot hold its values"
	default:
		return text
	}
}

// describe formats the difference for a type whose role is "key" or "value".
func (d Difference) describe(role string) string {
	subject := "the " + role
	if d.Path != "" {
		subject = d.Path
		if !strings.HasSuffix(subject, "]") {
			subject = "the field " + subject
		}
		if role == "key" {
			subject += " of the key"
		}
	}
	switch d.Kind {
	case FieldAdded:
		return fmt.Sprintf("%s (%s) is new", subject, d.Current)
	case FieldRemoved:
		return fmt.Sprintf("%s (%s) was removed", subject, d.Stored)
	case FieldMoved:
		return subject + " has moved"
	case FieldRenamed:
		return subject + " was called " + d.Former
	default:
		return fmt.Sprintf("%s was %s and is now %s", subject, withArticle(d.Stored), withArticle(d.Current))
	}
}

// withArticle prefixes a type name with "a" or "an".
func withArticle(typ string) string {
	switch {
	case typ == "bytes" || typ == "nothing":
		return typ
	case strings.ContainsRune("aeio", rune(typ[0])):
		return "an " + typ
	default:
		return "a " + typ
	}
}

// Compare lists the differences between a stored schema and the current one. The current coder may read the stored data
// only if there are no differences. If every difference is an added, removed, renamed or moved field or a widened
// number, [Coder.From] returns a decoder for the stored data.
func Compare(stored, current *Schema) []Difference {
	c := schemaComparison{seen: map[comparedNodePair]bool{}}
	c.compare("", schemaRoot(stored), schemaRoot(current))
	return c.differences
}

func schemaRoot(s *Schema) *schemaNode {
	if s == nil || s.root == nil {
		return &schemaNode{}
	}
	return s.root
}

// equalTypes reports whether two types are equal, including their tags.
func equalTypes(a, b *schemaNode) bool {
	c := schemaComparison{seen: map[comparedNodePair]bool{}}
	c.compare("", a, b)
	return len(c.differences) == 0 && !c.renameTagsChanged
}

// SameEncoding reports whether the current coder can read the stored data without migration, because the schemas
// differ at most in fields renamed in place.
func SameEncoding(stored, current *Schema) bool {
	return len(withoutRenamedFields(Compare(stored, current))) == 0
}

// CompareKeys is [Compare] for keys, whose encoding must not change. It returns a [*MigrationError] for any
// difference other than a renamed field.
func CompareKeys(stored, current *Schema) ([]Difference, error) {
	changes := Compare(stored, current)
	if bad := withoutRenamedFields(changes); len(bad) > 0 {
		return changes, &MigrationError{Key: true, Refused: bad}
	}
	return changes, nil
}

func withoutRenamedFields(changes []Difference) []Difference {
	return slices.DeleteFunc(slices.Clone(changes), func(d Difference) bool { return d.Kind == FieldRenamed })
}

// compareStrictly is Compare, but structs without a common field count as different types.
func compareStrictly(stored, current *schemaNode) []Difference {
	c := schemaComparison{seen: map[comparedNodePair]bool{}, disjointStructsDiffer: true}
	c.compare("", stored, current)
	return c.differences
}

// A schemaComparison walks two schemas in parallel and collects their differences. It visits each pair of types only
// once, so no difference is listed twice.
type schemaComparison struct {
	seen     map[comparedNodePair]bool
	inMapKey bool // inside a map key
	// disjointStructsDiffer makes structs without a common field count as different types.
	disjointStructsDiffer bool
	differences           []Difference
	// renameTagsChanged is set if the former names in a field's rename tag differ from those recorded in the stored schema.
	renameTagsChanged bool
	// renameHints receives the likely former name of each added field, by path. It is nil unless hints are
	// requested.
	renameHints map[string]string
}

type comparedNodePair struct {
	stored, current *schemaNode
	inMapKey        bool
}

func (c *schemaComparison) compare(path string, stored, current *schemaNode) {
	if pair := (comparedNodePair{stored, current, c.inMapKey}); stored.isComposite() {
		if c.seen[pair] {
			return
		}
		c.seen[pair] = true
	}
	if stored.kind != current.kind || stored.name != current.name || stored.length != current.length || stored.kind == kindNone {
		c.addDifference(path, classifyChange(stored.kind, current.kind), stored, current)
		return
	}
	switch stored.kind {
	case kindStruct:
		c.compareFields(path, stored, current)
	case kindPointer:
		c.compare(path, stored.elem, current.elem)
	case kindSlice, kindArray:
		c.compare(path+"[]", stored.elem, current.elem)
	case kindMap:
		outer := c.inMapKey
		c.inMapKey = true
		c.compare(path+"[key]", stored.key, current.key)
		c.inMapKey = outer
		c.compare(path+"[value]", stored.elem, current.elem)
	}
}

func (n *schemaNode) isComposite() bool { return n.elem != nil || n.kind == kindStruct }

func (c *schemaComparison) compareFields(path string, stored, current *schemaNode) {
	from := storedFieldIndexes(stored, current)
	if c.disjointStructsDiffer && len(stored.fields) > 0 && len(from) > 0 && slices.Max(from) < 0 {
		c.addDifference(path, Incompatible, stored, current)
		return
	}
	if c.renameHints != nil {
		c.guessRenames(path, stored, current, from)
	}
	last := -1
	for at, f := range current.fields {
		fieldPath, i := joinFieldPath(path, f.name), from[at]
		if i < 0 {
			c.differences = append(c.differences, Difference{Path: fieldPath, Kind: FieldAdded, Current: shortTypeName(f.node)})
			continue
		}
		old := stored.fields[i]
		c.renameTagsChanged = c.renameTagsChanged || !slices.Equal(old.formerNames, f.formerNames)
		if old.name != f.name {
			c.differences = append(c.differences, Difference{Path: fieldPath, Kind: FieldRenamed, Stored: shortTypeName(old.node), Current: shortTypeName(f.node), Former: old.name})
		}
		if i < last {
			c.addDifference(fieldPath, FieldMoved, old.node, f.node)
		}
		last = max(last, i)
		c.compare(fieldPath, old.node, f.node)
	}
	for i, f := range stored.fields {
		if !f.dropped && !slices.Contains(from, i) {
			c.differences = append(c.differences, Difference{Path: joinFieldPath(path, f.name), Kind: FieldRemoved, Stored: shortTypeName(f.node)})
		}
	}
}

func (c *schemaComparison) addDifference(path string, k DifferenceKind, stored, current *schemaNode) {
	c.differences = append(c.differences, Difference{Path: path, Kind: k, Stored: shortTypeName(stored), Current: shortTypeName(current)})
}

// shortTypeName returns a short name of a type for error messages. The path distinguishes types with the same name.
func shortTypeName(n *schemaNode) string {
	switch {
	case n.label != "":
		return n.label
	case n.kind == kindNone:
		return "nothing"
	}
	return nodeText(n, shortTypeName)
}

// A numericKind is the family (such as signed or float) and bit width of a numeric type. These two properties determine
// which types it can be widened to.
type numericKind struct {
	family typeKind // the narrowest kind of the family
	bits   int
}

var numericKinds = map[typeKind]numericKind{
	kindInt8:       {kindInt8, 8},
	kindInt16:      {kindInt8, 16},
	kindInt32:      {kindInt8, 32},
	kindInt64:      {kindInt8, 64},
	kindUint8:      {kindUint8, 8},
	kindUint16:     {kindUint8, 16},
	kindUint32:     {kindUint8, 32},
	kindUint64:     {kindUint8, 64},
	kindFloat32:    {kindFloat32, 32},
	kindFloat64:    {kindFloat32, 64},
	kindComplex64:  {kindComplex64, 64},
	kindComplex128: {kindComplex64, 128},
}

// classifyChange classifies a change from one kind of type to another.
func classifyChange(stored, current typeKind) DifferenceKind {
	s, isNumber := numericKinds[stored]
	c, isToo := numericKinds[current]
	integers := (s.family == kindInt8 || s.family == kindUint8) && (c.family == kindInt8 || c.family == kindUint8)
	switch {
	case !isNumber || !isToo || s.family != c.family && !integers:
		return Incompatible
	case c.bits > s.bits && (s.family == c.family || s.family == kindUint8):
		return Widened
	default:
		return Narrowed
	}
}
