package coder

// A Schema describes an encoding: the order of its values and the names of their fields. It can be stored as text
// with the data, and compared with the schema of a later program.
//
// Go type names are informational, so renaming or moving a type does not change its schema. The exceptions are
// self-marshaling types and protobuf messages, which are identified only by name.
//
// A schema records the former names in field tags, so that each rename is applied only once.
//
// The zero value describes nothing and equals no other schema. A Schema is immutable, except for UnmarshalText.
type Schema struct {
	root *schemaNode
}

// A schemaNode is one type in a schema; a recursive type is a cycle of nodes. Nodes are immutable once the schema is
// built, and may be shared.
type schemaNode struct {
	kind   typeKind
	label  string      // sanitized Go type name, for structs and recursive types
	name   string      // identifies the encoding of a kindBinary or kindProto
	length int         // array length
	key    *schemaNode // map key type
	elem   *schemaNode // element type of a pointer, slice, array or map
	fields []nodeField // struct fields, in encoding order
	latest *schemaNode // if this struct has fields marked as dropped: the struct in the latest intermediate schema
}

type nodeField struct {
	name        string
	node        *schemaNode
	formerNames []string // former names, newest first
	dropped     bool     // stored, but removed in a later schema
}

type typeKind uint8

const (
	kindNone typeKind = iota
	kindBool
	kindInt8
	kindInt16
	kindInt32
	kindInt64
	kindUint8
	kindUint16
	kindUint32
	kindUint64
	kindFloat32
	kindFloat64
	kindComplex64
	kindComplex128
	kindString
	kindBytes
	kindTime
	kindBinary
	kindProto
	kindPointer
	kindSlice
	kindArray
	kindMap
	kindStruct
)

// kindNames holds the name of each non-composite kind in the schema's text format.
var kindNames = [...]string{
	kindBool:       "bool",
	kindInt8:       "int8",
	kindInt16:      "int16",
	kindInt32:      "int32",
	kindInt64:      "int64",
	kindUint8:      "uint8",
	kindUint16:     "uint16",
	kindUint32:     "uint32",
	kindUint64:     "uint64",
	kindFloat32:    "float32",
	kindFloat64:    "float64",
	kindComplex64:  "complex64",
	kindComplex128: "complex128",
	kindString:     "string",
	kindBytes:      "bytes",
	kindTime:       "time",
	kindBinary:     "binary",
	kindProto:      "proto",
}

// Equal reports whether both schemas describe the same encoding with the same field names.
func (s *Schema) Equal(other *Schema) bool {
	return len(Compare(s, other)) == 0 && len(Compare(other, s)) == 0 // compare both ways, because rename tags apply in only one direction
}

// String returns the text form.
func (s *Schema) String() string {
	text, err := s.MarshalText()
	if err != nil {
		return "no schema"
	}
	return string(text)
}
